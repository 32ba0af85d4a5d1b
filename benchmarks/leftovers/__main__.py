"""Kills runs at random moments, and checks that they leave nothing behind on the host.

    python -m benchmarks.leftovers.box --data DIR python -m benchmarks.leftovers
        [--runtimes netns,docker] [--moments 20] [--time-limit 8] [--signals KILL] [--seed 1]
        [--restart-engine DIR] [--system '--compose FILE --client FILE']

For each moment, the benchmark:

1. lists containers, networks, images, firewall rules, links, qdiscs, namespaces, mounts, loop
   devices, cgroups and stopped processes of the host, and the processes of the run
2. starts a run with ``--nemesis all --intensity brutal``, and sends it the signals at a random
   moment, which can also be after the end of the run
3. cleans up as the next run would
4. makes the same list again, which must be equal to the first

Run the benchmark in the box, an environment with its own Docker engine
(:mod:`benchmarks.leftovers.box`). Elsewhere, other programs could change what is listed.

``--system`` tests another system instead of the reference cluster. It works only with docker.
Before you start the benchmark, build the images of the Compose file, because runs do not remove
them. If the system needs containers that the Compose file does not start, start them, too.

The signals are KILL, INT, TERM, or several in succession, such as INT+INT. ``--restart-engine``
restarts the Docker engine of the box instead of sending signals. It works only with docker, and DIR
is the folder of the box.
"""

from __future__ import annotations

import argparse
import random
import shlex
import signal
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.leftovers.audit import audit, settled
from benchmarks.leftovers.box import restart_engine
from harness.core.verdict import ExitCode
from tests.support.killing import Run, sweep

SPAN = 1.6, 6.0
"""Two numbers to estimate how long a run takes, in seconds.

The estimate is the length of the load times the first number, plus the second number.
"""
END_S = 120.0


def one(
    runtime: str,
    seed: int,
    load_s: float,
    signals: list[signal.Signals],
    engine: Path | None,
    system: tuple[str, ...],
) -> bool:
    """Kills one run at a random moment. Returns whether it started and left nothing behind."""
    rng = random.Random(f"{runtime}/{seed}")
    moment = rng.uniform(0, load_s * SPAN[0] + SPAN[1])
    sweep(runtime)
    before = audit("")
    with TemporaryDirectory() as folder:
        run = Run(runtime, Path(folder), seed, time_limit_s=load_s, nodes=5, system=system)
        began = time.monotonic()
        while time.monotonic() < began + moment and run.process.poll() is None:
            time.sleep(0.005)
        phase = run.phase() or "before the set-up"
        faults = run.active_faults()
        if run.process.poll() is not None:
            phase = "over"
        elif engine is not None:
            restart_engine(engine)
        else:
            run.send(*signals)
        output = run.ended(END_S)
        ended = time.monotonic()
        swept = sweep(runtime)
        left = settled(before, run.token)
        took = time.monotonic() - ended
    how = f"{len(swept)} things for the next run" if swept else "nothing for the next run"
    status = run.process.returncode
    print(
        f"{runtime:7} {moment:5.1f} s  {phase:20} {faults:2} faults  exit {status:4}"
        f"  {how}, clean after {took:.1f} s: {'same' if not left else 'NOT THE SAME'}",
        flush=True,
    )
    for line in left:
        print(f"    {line}")
    refused = status == ExitCode.USAGE
    if left or refused:
        print(output)
    if refused:
        print("    the run did not start, so nothing was tested")
    return not left and not refused


def main() -> int:
    """Prints a line for each moment. Returns 1 if a run left something behind."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--runtimes", default="netns,docker")
    parser.add_argument("--moments", type=int, default=20)
    parser.add_argument("--time-limit", type=float, default=8.0)
    parser.add_argument("--signals", default="KILL")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--restart-engine", type=Path, default=None)
    parser.add_argument("--system", type=shlex.split, default=[])
    options = parser.parse_args()
    signals = [signal.Signals[f"SIG{name}"] for name in options.signals.split("+")]
    engine = options.restart_engine
    wrong = 0
    for runtime in options.runtimes.split(","):
        if runtime == "docker":
            # The image of the nodes is kept for later runs, so it must exist before the first list.
            with TemporaryDirectory() as folder:
                Run(runtime, Path(folder), 0, nemesis="none", time_limit_s=1).ended(END_S)
        for number in range(options.moments):
            seed = options.seed + number
            wrong += not one(
                runtime, seed, options.time_limit, signals, engine, tuple(options.system)
            )
    print(f"{options.moments} moments on each of {options.runtimes}: {wrong} left something")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
