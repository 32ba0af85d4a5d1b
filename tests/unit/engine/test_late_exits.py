"""Tests how long after a fault a server may exit because of it."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from harness.analysis.exits import CRASH, EXPECTED, kind_of_exit
from harness.core.operations import Call, Operation, Outcome
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT
from harness.engine.liveness.exits import Exits


@pytest.mark.parametrize(
    ("after_s", "serving", "kind"),
    [(4, "n1", EXPECTED), (6, "n1", CRASH), (6, "n2", EXPECTED), (31, "n2", CRASH)],
)
def test_a_server_that_never_recovered_from_an_error_may_exit_late(
    tmp_path, after_s, serving, kind
):
    (tmp_path / "log.txt").write_text("panic: cannot write\n")
    injector = Mock(target=None, started=["F1"], records={"F1": Mock(ended_ns=10, undone=True)})
    injector.cluster = Mock(processes=None, home=lambda _: tmp_path)
    injector.claims.of = lambda it: Mock(by_fault={"F1": ["n1"]} if it == MAY_EXIT else {})
    injector.journal.now = lambda: after_s * SECOND
    calls = ("n1", Outcome.OK, 5), ("n1", Outcome.FAIL, 20), (serving, Outcome.OK, 20)
    injector.journal.operations = [
        Operation(0, 0, Call("read", "k"), outcome, start, 30, node=node)
        for node, outcome, start in calls
    ]
    injector.aiming.spec.services = ()
    exits = Exits(injector, exact=False)
    exits.add("n1")
    assert [*map(kind_of_exit, exits.found)] == [kind]
