"""Counts the seeded bugs that a user would find, who has no traces and does not know the bug.

    python track-record/count_seeded.py                  # all bugs that can change an answer
    python track-record/count_seeded.py early-ack none   # `none` is the correct server

The reference server is started through ``--server``, with an ordinary client. Each bug gets the
same ``harness suite --budget 5m``, which is stopped at the first violation or after three minutes.
"""

from __future__ import annotations

import argparse
import json
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from tempfile import mkdtemp

from harness.target.bugs import BUGS

SEEDED = Path(__file__).absolute().with_name("seeded")
LIMIT_S = 180
LEFT_OUT = {
    "vote-forgotten": "changes no answer",
    "no-prevote": "changes no answer",
    "autocommit": "is in the built-in client",
    "forward-taken-twice": "needs a duplicated message, which TCP prevents",
    "duplicate-refused": "needs a duplicated message, which TCP prevents",
}
SERVER = (
    shlex.join(["sh", str(SEEDED / "server.sh"), sys.executable])
    + " {home} {data} --node {node} --peers {nodes:{node}={address}}"
)


def search(out: Path, seed: int, bug: str) -> bool:
    """Runs the suite, and prints its result. Returns whether it reported a violation."""
    server = SERVER + ("" if bug == "none" else f" --bug {bug}")
    return finds_violation(out, bug, server, SEEDED / "client.py", seed, LIMIT_S)


def finds_violation(
    out: Path, name: str, server: str, client: Path, seed: int, limit_s: float
) -> bool:
    """Gives a server one suite, which is stopped at its first violation or at the limit."""
    out.mkdir(parents=True, exist_ok=True)
    folder = Path(mkdtemp(prefix=f"{name}.", dir=out))
    (folder / "harness.toml").write_text(
        f"[target]\nserver = {json.dumps(server)}\n[client]\nfile = {json.dumps(str(client))}\n"
    )
    command = [sys.executable, "-m", "harness", "suite", "--budget", "5m", "--seed", str(seed)]
    began = time.monotonic()
    with (folder / "output.txt").open("w") as output:
        suite = subprocess.Popen(command, cwd=folder, stdout=output, stderr=output)
    while suite.poll() is None and time.monotonic() < began + limit_s and not violation(folder):
        time.sleep(1)
    found, took = violation(folder), time.monotonic() - began
    suite.terminate()
    code = suite.wait()
    result = f"found: {found}" if found else f"not found (exit code {code})"
    print(f"{folder.name:40} {took:4.0f} s  {result}", flush=True)
    return bool(found)


def violation(folder: Path) -> str:
    """The sentence of a violation that the suite has found so far, or an empty text."""
    endings = (json.loads(it.read_text())["ending"] for it in folder.glob("runs/*/*/verdict.json"))
    return next((it["sentence"] for it in endings if it["exit_code"] == 1), "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=4, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/blind"))
    given = parser.parse_args()
    bugs = given.bugs or [it.name for it in BUGS if it.name not in LEFT_OUT]
    with ThreadPoolExecutor(given.jobs) as pool:
        found = sum(pool.map(partial(search, given.out, given.seed), bugs))
    print(f"{found} of {len(bugs)} found")


if __name__ == "__main__":
    main()
