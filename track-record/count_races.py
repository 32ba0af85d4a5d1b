"""Counts the runs that show a published race, with and without ``--nemesis pause:threads``.

    python track-record/count_races.py [NAME…]

Runs that have a result in --out are not repeated.
"""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

from published.evidence import FILES
from published.suite import install

RACES = Path(__file__).absolute().with_name("races")
HOLDS, SEEDS = "pause:threads", (1, 2, 3)
LOAD = "--rate 1000 --time-limit 40 --keep-going"


def run(race: dict[str, Any], version: str, nemesis: str, seed: int, out: Path) -> str:
    """Makes one run. Returns "hit" or "miss", with the exit code unless it agrees."""
    out = out / race["name"] / f"{version}-{nemesis.replace(':', '-')}-{seed}"
    if not (result := out / "exit-code").exists():
        folders = [install(origin) for origin in (race[version], *race.get("drivers", ()))]
        env = os.environ | {
            "PACKAGE": str(folders[0]),
            "PATH": f"{folders[0]}/bin:{os.environ['PATH']}",
            "PYTHONPATH": ":".join(map(str, (RACES.parent, *folders))),
        }
        if "preload" in race:
            env["LD_PRELOAD"] = f"{folders[0]}/{race['preload']}"
        options = f"{race['options']} {LOAD} --nemesis {nemesis} --seed {seed}".split()
        command = [sys.executable, "-P", "-m", "harness", "run", *options, f"--out={out}"]
        out.mkdir(parents=True, exist_ok=True)
        with (out / "output.txt").open("w") as output:
            folder = RACES / race.get("folder", "")
            code = subprocess.call(command, cwd=folder, env=env, stdout=output, stderr=output)
        result.write_text(str(code))
    is_hit = all(
        any(re.search(pattern, file.read_text(errors="replace")) for file in files)
        for key, pattern in race["evidence"].items()
        for files in [(out / "latest").glob(FILES[key])]
    )
    code = int(result.read_text())
    return ("hit" if is_hit else "miss") + ("" if code == is_hit else f" (exit code {code})")


def main() -> None:
    races = tomllib.loads((RACES / "races.toml").read_text())["race"]
    races = {race["name"]: race for race in races}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=[*races], help="The races. Default: all.")
    parser.add_argument("--out", type=Path, default="runs/races", help="The folder of all runs.")
    given = parser.parse_args()
    if unknown := set(given.names) - races.keys():
        parser.error(f"There is no race {min(unknown)}. Name {', '.join(races)}.")
    out = given.out.absolute()
    print("| race | with holds | without | fixed version with holds |\n|---|---|---|---|")
    for race in (races[name] for name in given.names):
        held, free = (
            ", ".join(run(race, "affected", nemesis, seed, out) for seed in SEEDS)
            for nemesis in (HOLDS, "none")
        )
        needs_control = "fixed" in race and "hit" in held + free
        control = run(race, "fixed", HOLDS, SEEDS[0], out) if needs_control else "–"
        print(f"| [{race['name']}]({race['url']}) | {held} | {free} | {control} |", flush=True)


if __name__ == "__main__":
    main()
