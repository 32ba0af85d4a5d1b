"""Makes the bugs of ``blind-3`` occur in the set-ups that the suites get, and tests their patterns.

    python track-record/prove_published.py                        # all proven bugs
    python track-record/prove_published.py 'raft#697' --times 3
    python track-record/prove_published.py 'ovn#235' --fixed      # must not show the bug

The logs of the servers are kept in ``--out``.
"""

from __future__ import annotations

import argparse
import asyncio
import re
from importlib import import_module
from pathlib import Path

from count_published import ask_before_installing
from published.catalogue import BLIND, Bug, Version, counted_bugs
from published.proofs.stage import Missed, staged


def keep(logs: dict[str, str], out: Path) -> None:
    out.mkdir(parents=True, exist_ok=True)
    for node, log in logs.items():
        (out / f"{node}.txt").write_text(log)


async def attempt(bug: Bug, version: Version, out: Path) -> tuple[bool, bool]:
    """Whether the script saw the harm, and whether a log matches the bug's pattern."""
    module = import_module(f"published.proofs.{version.folder.name}")
    async with staged(version, disks=getattr(module, "NEEDS_DISKS", False)) as stage:
        is_harmed = False
        try:
            await getattr(module, bug.proof)(stage)
            is_harmed = True
        except (Missed, TimeoutError) as error:
            print(f"  {error}", flush=True)
        finally:
            logs = {node: stage.log(node) for node in stage.cluster.nodes}
            keep(logs, out)
    return is_harmed, any(re.search(bug.evidence["logs"], log) for log in logs.values())


def main() -> None:
    proven = {bug.name: bug for bug in counted_bugs()[BLIND.name]}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("bugs", nargs="*", choices=proven)
    parser.add_argument("--times", type=int, default=1, help="How often each script runs.")
    parser.add_argument("--fixed", action="store_true", help="Use the fixed versions.")
    parser.add_argument("--out", type=Path, default=Path("runs/proofs"))
    parser.add_argument("--yes", action="store_true", help="Install from PyPI without asking.")
    given = parser.parse_args()
    chosen = [proven[name] for name in given.bugs or proven]
    if not given.yes:
        ask_before_installing(chosen)
    wrong = []
    for bug in chosen:
        version = bug.fixed if given.fixed else bug.affected
        if version is None:
            print(f"{bug.name}: we have no fixed version.")
            continue
        out = given.out.absolute() / version.name / bug.proof
        results = [asyncio.run(attempt(bug, version, out / str(it))) for it in range(given.times)]
        harms, matches = map(sum, zip(*results, strict=True))
        print(
            f"{bug.name} in {version.name}: the harm occurred in {harms} of {given.times} runs, "
            f"and the pattern matched in {matches}.",
            flush=True,
        )
        if bool(harms) == given.fixed or any(harm != match for harm, match in results):
            wrong.append(bug.name)
    if wrong:
        raise SystemExit(f"Unexpected outcome for {', '.join(wrong)}. See the logs in {given.out}.")


if __name__ == "__main__":
    main()
