"""Measures how long a large report takes to write, to open in Chromium, and to search.

python -m benchmarks.report [OPERATIONS LOG_LINES]

"Open" lasts from the start of the navigation until the plots and the list are painted.
On a busy machine, only the CPU times say something.
"""

from __future__ import annotations

import os
import sys
import time
from collections import defaultdict
from dataclasses import replace
from functools import partial
from itertools import accumulate
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory

from playwright.sync_api import sync_playwright

from harness import reports
from harness.core.cluster.node_logs import save_times
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND
from harness.store.node_logs import read_logs
from tests.browser.chromium import chromium
from tests.unit.reports import records

REPEATS = 5
PAINTED = """async () => {
  await report.ready;
  await new Promise(done => requestAnimationFrame(() => setTimeout(done)));
  return performance.now() / 1000;
}"""


def large_run(folder: Path, operations: int, lines: int) -> RunRecord:
    """A run with a stale read. Its log lines look like etcd's, and no two are equal."""
    run, random, nodes = records.stale_read(), Random(1), records.PLAN.nodes
    history = [*records.WITNESSES]
    for number in range(operations - len(history)):
        start = run.duration_ns * number // operations
        end = start + round(random.lognormvariate(1, 0.7) * MILLISECOND)
        call, node = Call("write", f"k{number % 97}", number), random.choice(nodes)
        history.append(
            Operation(9000 + number, number % 20, call, Outcome.OK, start, end, node=node)
        )
    for node in nodes:
        times = sorted(random.randrange(run.duration_ns) for _ in range(lines // len(nodes)))
        log = [
            f'{{"level":"{"info" if at % 50 else "warn"}","ts":"2026-11-23T00:00:'
            f'{at / SECOND:09.6f}Z","caller":"etcdserver/apply.go:{at % 900}",'
            f'"msg":"applied request","id":"{random.getrandbits(64):x}"}}\n'
            for at in times
        ]
        home = folder / "nodes" / node
        home.mkdir(parents=True)
        (home / "log.txt").write_text("".join(log))
        save_times(home, dict(zip(accumulate(map(len, log)), times, strict=True)))
    ordered = History(tuple(sorted(history, key=lambda operation: operation.start)))
    return replace(run, history=ordered, wall_ns=0, read_logs=partial(read_logs, folder, 0))


def main(operations: int = 100_000, lines: int = 200_000) -> None:
    """Prints the times."""
    with TemporaryDirectory() as folder, sync_playwright() as playwright:
        run, began = large_run(Path(folder), operations, lines), time.process_time()
        path = reports.write(run, Path(folder))
        print(
            f"write, CPU: {time.process_time() - began:.1f} s, {path.stat().st_size / 1e6:.1f} MB"
        )
        times: dict[str, list[float]] = defaultdict(list)
        for _ in range(REPEATS):
            browser = playwright.chromium.launch(executable_path=chromium(), args=["--no-sandbox"])
            page = browser.new_page(offline=True)
            session = page.context.new_cdp_session(page)
            session.send("Performance.enable")
            page.goto(path.as_uri())
            times["open"].append(page.evaluate(PAINTED))
            metrics = session.send("Performance.getMetrics")["metrics"]
            cpu = {metric["name"]: metric["value"] for metric in metrics}
            times["open, CPU of the page's main thread"].append(cpu["ThreadTime"])
            times["open, CPU of the page's process"].append(cpu["ProcessTime"])
            content = page.locator("#filters p").last.inner_text()
            began = page.evaluate(PAINTED)
            page.locator("#search").fill("warn apply.go:350")
            times["first search"].append(page.evaluate(PAINTED) - began)
            browser.close()
    for name, seconds in times.items():
        print(f"{name}: median {median(seconds):.2f} s, slowest of {REPEATS} {max(seconds):.2f} s")
    print(*content.split(), f"(load average {os.getloadavg()[0]:.1f})")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
