"""Tests the checks of traces on whole simulated clusters.

Correct clusters must satisfy all invariants, and seeded bugs must violate them.
"""

from __future__ import annotations

import time
from contextlib import nullcontext, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker.checks.registry import CHECKERS
from harness.core.operations import History
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from harness.target.files import Directory
from harness.target.raft.membership import Configuration, Member
from harness.target.raft.messages import COMMAND, Entry, HardState
from harness.target.raft.ready import Save
from harness.target.storage import Storage
from harness.target.trace import Trace
from tests.datadriven.chaos import Chaos, drawn
from tests.datadriven.transcripts import SCRIPTS, rewritten
from tests.property.recording import Recording

pytestmark = pytest.mark.slow

DECISIONS = st.lists(st.integers(0, 1 << 24), min_size=100, max_size=600)


def chaos(
    nodes: int,
    decisions: list[int],
    bugs: tuple[str, ...] = (),
    seed: int = 0,
    *,
    members: bool = False,
) -> set[str]:
    """Runs random events. Returns the invariants that are violated according to the traces.

    With a seeded bug, violations that clients or nodes notice during the run are ignored.
    """
    with TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        recording = Recording(checks=not bugs)
        patch.setattr("tests.datadriven.chaos.World", recording)
        run = Chaos(nodes, bugs, seed, members=members)
        with suppress(AssertionError) if bugs else nullcontext():
            run.play(decisions)
            run.finish()
        results = recording.judged(Path(folder))
    if not bugs:
        assert not [result for result in results.values() if result.verdict is Verdict.INVALID]
        # A short run may end before any leader was elected. Then there is nothing to check.
        unknown = [result for result in results.values() if result.verdict is Verdict.UNKNOWN]
        assert all("nothing to check" in result.reason for result in unknown), unknown
    return {name for name, result in results.items() if result.verdict is Verdict.INVALID}


@given(nodes=st.sampled_from((1, 2, 3, 4, 5)), members=st.booleans(), decisions=DECISIONS)
def test_correct_clusters_keep_all_invariants(
    nodes: int, members: bool, decisions: list[int]
) -> None:
    assert chaos(nodes, decisions, members=members) == set()


# test_machine_clocks.py has the other three combinations.
@pytest.mark.parametrize(("seed", "members"), [(0, True), (1, False), (2, True)])
def test_correct_clusters_keep_all_invariants_for_long(seed: int, members: bool) -> None:
    assert chaos(3 + seed % 3, drawn(seed), (), seed, members=members) == set()


@pytest.mark.parametrize(
    ("bug", "expected"),
    [
        ("early-ack", {"majority-commit"}),
        ("quorum-off-by-one", {"leader-completeness", "one-leader", "log-matching"}),
        ("vote-not-persisted", {"one-leader", "monotonic-state"}),
        ("vote-behind-log", {"leader-completeness", "state-machine-safety"}),
        ("truncates-on-stale-append", {"leader-completeness"}),
        ("snapshot-drops-sessions", {"state-machine-safety"}),
        ("snapshot-off-by-one", {"state-machine-safety"}),
    ],
)
def test_bugs_violate_invariants(bug: str, expected: set[str]) -> None:
    missing = set(expected)
    # The rarest violation shows in one of fifty seeds. The first such seed was 25.
    first = 25 if bug == "truncates-on-stale-append" else 0
    for seed in range(first, first + 200):
        missing -= chaos(3 + seed % 3, drawn(seed), (bug,), seed)
        if not missing:
            return
    raise AssertionError(f"{bug} was not seen by {missing}")


VIOLATED = {
    "bug_17_two_changes_at_once": {"leader-completeness"},
    "bug_12_truncates_on_stale_append": {"leader-completeness", "state-machine-safety"},
    "bug_14_no_step_down": set(),  # two leaders in different terms are allowed
    "bug_19_stale_snapshot": {"state-machine-safety"},
    "bug_1_early_ack": {"majority-commit"},
    "bug_25_no_prevote": {"pre-vote"},  # this violates no safety property
    "bug_3_commit_earlier_term": {"leader-completeness", "state-machine-safety"},
    "bug_4_vote_not_persisted": {"one-leader"},
}


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_scripts(path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Transcripts without a seeded bug satisfy all invariants.

    Transcripts with a seeded bug violate the expected ones.
    """
    recording = Recording()
    monkeypatch.setattr("tests.datadriven.interpreter.World", recording)
    rewritten(path.read_text())
    results = recording.judged(tmp_path).items()
    violated = {name for name, result in results if result.verdict is Verdict.INVALID}
    assert violated == VIOLATED.get(path.stem, set())


def test_accepted_damage_is_found(tmp_path: Path) -> None:
    """The content of an entry on the disk has changed since it was written.

    Because of a seeded bug, the server accepts the changed entry.
    """
    hard = HardState(1, "n1")
    entries = tuple(Entry(index, 1, COMMAND, b"command %d" % index) for index in (1, 2, 3))
    bugs = frozenset({"damage-accepted"})
    trace = Trace((tmp_path / "trace.jsonl").open("a", buffering=1), "n1", time.monotonic_ns)
    for life in ("clean", "clean", "damaged"):
        storage = Storage(Directory(tmp_path / "data"), bugs=bugs)
        members = Configuration(0, (Member("n1"),))
        trace.boot(storage.boot, 0, ("damage-accepted",), members)
        if not storage.boot.entries:
            save = Save(1, hard, entries)
            storage.save([save])
            trace.saved(save)
        storage.close()
        evidence = Evidence(History(()), ("n1",), traces={"n1": tmp_path / "trace.jsonl"})
        result = CHECKERS["log-matching"].check(evidence, Limits())
        assert result.verdict is (Verdict.INVALID if life == "damaged" else Verdict.VALID)
        (segment,) = (tmp_path / "data").glob("log-*")
        if life == "clean" and storage.boot.entries:
            segment.write_bytes(segment.read_bytes().replace(b"command 2", b"command 7"))
    trace.close()
    (anomaly,) = result.anomalies
    assert anomaly.sentence == "Entry 2 of term 1 has a different content on n1 than before."
