"""Tests which exits and outages a disk fault excuses."""

from unittest.mock import Mock

import pytest

from harness.analysis.exits import Exited, exit_words, kind_of_exit
from harness.checker.service.excuses import Excuses
from harness.core import findings
from harness.core.errors import DiskFull
from harness.core.faults import Effect, FaultRecord, Proof
from harness.core.operations import Outcome
from harness.core.service_events import Damage, Ended, Recovery, ServerExit, Setting
from harness.core.units import FOREVER
from harness.core.util.reference_counts import MAY_EXIT, ReferenceCounts
from harness.core.verdict import Anomaly, CheckResult, Verdict, gravest
from harness.engine.liveness.exits import Exits
from harness.nemesis.faults import having
from tests.unit.checker.service_evidence import evidence, judged, published

FAILING = (Effect.DISK_FAILING,)
FULL = "write: No space left on device\n"


def during(claim, effects=(), home=None):
    proof = Proof(True, "")
    fault = FaultRecord(
        "F1", "any", 5, 5, None, "", {}, proof, proof, effects=having(["n1"], *effects)
    )
    injector = Mock(target=None, started={"F1": 5}, records={"F1": fault}, claims=ReferenceCounts())
    injector.claims.of(claim).take("F1", ["n1"])
    injector.cluster = Mock(processes=None, home=lambda _: home)
    injector.aiming.spec.services = ()
    injector.journal = Mock(now=lambda: 9, operations=[])
    return injector


@pytest.mark.parametrize(
    ("effects", "code", "log", "crashes"),
    [
        (FAILING, -11, FULL, 1),
        (FAILING, 135, "", 1),
        (FAILING, -6, "", 1),
        (FAILING, -6, FULL + "db: log.c:9: append: Assertion `n > 0' failed.", 1),
        (FAILING, 2, "panic: nil pointer\n[signal SIGSEGV: segmentation violation]", 1),
        (FAILING, None, "Segmentation fault (core dumped)", 1),
        (FAILING, -6, FULL, 0),
        (FAILING, 139, "[FATAL] fsync() returned 5\nmysqld got signal 6 ;", 0),
        (FAILING, 2, "panic: " + FULL, 0),
        (FAILING, 11, "got signal 15", 0),
        ((*FAILING, Effect.SYNC_LOST), -7, "", 0),
        ((Effect.DISK_DAMAGED,), -11, "", 0),
    ],
)
def test_refused_writes_excuse_no_crash_by_a_signal(tmp_path, effects, code, log, crashes):
    (tmp_path / "log.txt").write_text(log)
    exits = Exits(during(MAY_EXIT, effects, tmp_path), exact=False)
    exits.add("n1", exit_code=code)
    result = judged(published(exits.injector), exits.injector.records.values())["crashes"]
    assert result.figures["violations"] == crashes


@pytest.mark.parametrize(
    ("code", "log", "kind"),
    [
        (-11, "lost leadership", "crash"),
        (139, "FATAL: lost leadership", "crash"),
        (-7, "session expired", "crash"),
        (-4, "no quorum", "crash"),
        (1, "lost leadership\nSegmentation fault", "crash"),
        (-6, "free(): invalid pointer\nlost leadership", "crash"),
        (-6, "lost leadership", "expected"),
        (1, "lost leadership", "expected"),
        (2, "panic: lost leadership", "expected"),
        (2, "panic: entry 7 was committed without a majority", "crash"),
        (2, "panic: served a read although the lease has expired", "crash"),
        (101, "thread 'main' panicked at a.rs:1:1:\nleader without a quorum", "crash"),
        (1, '  File "a.py", line 1\n    assert votes\nAssertionError: no quorum', "crash"),
    ],
)
def test_no_log_line_excuses_a_crash_by_a_signal(tmp_path, code, log, kind):
    (tmp_path / "log.txt").write_text(log)
    exits = Exits(during("a partition", (), tmp_path), exact=False)
    exits.add("n1", exit_code=code)
    assert [*map(kind_of_exit, exits.found)] == [kind]


def test_a_server_fails_since_the_first_exit_for_which_it_had_no_reason(tmp_path):
    (tmp_path / "log.txt").write_text("cannot join")
    injector = during(MAY_EXIT, (), tmp_path)
    exits = Exits(injector, exact=True)
    for at_ns, node in enumerate(["n1", "n2", "n3", "n2", "n3"], 10):
        injector.journal.now = lambda at_ns=at_ns: at_ns
        exits.add(node)
    call = Mock(function=Mock(local=False))
    injector.journal.operations.append(Mock(node="n2", outcome=Outcome.OK, start=12, call=call))
    assert [*map(exits.failing_since_ns, ["n1", "n2", "n3"])] == [FOREVER, 13, 12]


@pytest.mark.parametrize(("dead", "first"), [("n1", "liveness"), ("n2", "crashes")])
def test_a_node_that_does_not_start_does_not_hide_the_crash_of_another(dead, first):
    crash = ServerExit(0, Ended("n1", 1, ("panic: nil",)), Setting())
    recovery = Recovery(2, 3, 1, error="down", failed_start=Ended(dead, 3, ("no",)))
    assert gravest([*judged([crash, recovery]).values()])[0].checker == first


def test_an_exit_on_a_nearly_full_disk_is_no_crash(tmp_path, monkeypatch):
    monkeypatch.setattr("shutil.disk_usage", lambda _: Mock(free=64 << 10))
    exits = Exits(during("a partition", (), tmp_path), exact=True)
    exits.add("n1", exit_code=-11)
    assert not judged(published(exits.injector))["crashes"].anomalies
    with pytest.raises(DiskFull):
        exits.require_no_shortage()


def test_an_exit_does_not_quote_the_crash_of_an_earlier_process(tmp_path):
    exits, messages = Exits(during(MAY_EXIT, (), tmp_path), exact=True), ["panic: nil", "gives up"]
    for message in messages:
        with (tmp_path / "log.txt").open("a") as log:
            print(message, file=log)
        exits.add_next("n1")
    assert [Exited.of(found.ended).line for found in exits.found] == messages


@pytest.mark.parametrize(
    ("kind", "nodes", "at_ns", "verdict"),
    [
        (findings.DOES_NOT_START_AGAIN, ("n1",), 9, Verdict.UNKNOWN),
        (findings.DOES_NOT_START_AGAIN, ("n2",), 9, Verdict.INVALID),
        (findings.NO_SERVICE, (), 9, Verdict.UNKNOWN),
        (findings.NO_SERVICE, (), 1, Verdict.INVALID),
    ],
)
def test_damage_excuses_only_its_node_and_later_outages(kind, nodes, at_ns, verdict):
    result = CheckResult("any", Verdict.INVALID, "", (Anomaly(kind, "", at_ns=at_ns, nodes=nodes),))
    excuses = Excuses.of(evidence([Damage("F1", 5, ("n1",))]))
    assert excuses.unless_damaged(result).verdict is verdict


@pytest.mark.parametrize(
    ("log", "words"),
    [("serving", "after it had logged “serving”"), ("panic: nil map", "with “panic: nil map”")],
)
def test_an_ordinary_last_line_is_not_the_message_of_a_crash(tmp_path, log, words):
    (tmp_path / "log.txt").write_text(log)
    exits = Exits(during("a partition", (), tmp_path), exact=False)
    exits.add("n1", exit_code=-11)
    assert words in exit_words(exits.found[0])
