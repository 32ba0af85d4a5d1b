"""Cuts the power of a user's server, from the command line to the stored fault."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import harness
from harness.core.results.outcome import RunOutcome
from harness.store.load import load_run
from tests.cli.commands import ROOT, harness_process, need
from tests.programs import PROGRAMS
from tests.support.load import without_report

pytestmark = [pytest.mark.netns, pytest.mark.soak]

STORE = ROOT / "examples" / "store"


@pytest.mark.parametrize("writes", [True, False])
def test_a_power_loss_records_the_lost_files(tmp_path: Path, writes: bool) -> None:
    need("netns")
    writer = "while sleep 0.02; do echo x >>data/ledger; done &" * writes
    (tmp_path / "start.sh").write_text(f'{writer} exec "$@"')
    server = f"sh start.sh python3 {STORE}/store.py --me {{address}}:8000 --nodes {{nodes:8000}}"
    done = harness_process(
        *("run", "--server", server, "--client", str(STORE / "client.py"), "--nodes", "1"),
        *("--nemesis", "power", "--intensity", "brutal", "--time-limit", "5", "--seed", "1"),
        *("--runtime", "netns", "--keep-going"),
        cwd=tmp_path,
    )
    stored = next(tmp_path.rglob("faults.jsonl")).read_text()
    assert bool(re.search(r'"detail": ?"[^"]* of ledger', stored)) == writes, done.stdout
    assert ("WAS ONLY A KILL" in done.stdout) != writes and "HAD NO EFFECT" not in done.stdout


@pytest.mark.parametrize(
    ("log", "outcome"), [("Log", RunOutcome.PASSED), ("EagerLog", RunOutcome.BROKEN)]
)
@without_report()
def test_a_write_during_a_sync_is_not_synced(tmp_path: Path, log: str, outcome: RunOutcome) -> None:
    need("netns")
    done = harness.run(
        embedded=f"{PROGRAMS / 'group_log.py'}:{log}",
        runtime="netns",
        nemesis="power",
        intensity="brutal",
        time_limit=20,
        seed=1,
        out=tmp_path,
    )
    record = load_run(done.folder)
    assert record.ending.outcome is outcome
    assert bool(record.copies.short) == (outcome is RunOutcome.BROKEN)
