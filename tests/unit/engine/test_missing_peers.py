"""Tests when a server may exit because a fault keeps another server from it."""

from unittest.mock import Mock

import pytest

from harness.core.effects import Effect, EffectSpan
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import Call, Operation, Outcome
from harness.core.service_events import Recovery
from harness.core.units import SECOND
from harness.core.util.reference_counts import ReferenceCounts
from harness.core.verdict import REMARK, Verdict
from harness.engine.liveness.exits import Exits
from tests.unit.checker.service_evidence import NODES, judged, published

GIVES_UP = "the primary is not up yet"
PEER_DOWN = EffectSpan(Effect.DOWN, ("n1",))
RECOVERED = Recovery(50 * SECOND, 51 * SECOND, 30)


def answer_of(node, at_s):
    return Operation(0, 0, Call("read", "k"), Outcome.OK, at_s * SECOND, 99 * SECOND, node=node)


@pytest.fixture
def check(tmp_path):
    """Judges an exit of n2, some time after the end of a fault."""

    def judge(
        span=PEER_DOWN,
        log=GIVES_UP,
        code=1,
        after_s=1,
        answers=(),
        end=RECOVERED,
        loop=True,
        **more,
    ):
        (tmp_path / "log.txt").write_text(log)
        proof = Proof(True, "")
        fault = FaultRecord("F1", "any", 1, 1, 2, "", {}, proof, proof, effects=(span,))
        injector = Mock(target=None, started={"F1": 1}, records={"F1": fault}, is_delayed=False)
        injector.claims = ReferenceCounts()
        injector.cluster = Mock(processes=None, nodes=NODES, home=lambda _: tmp_path)
        injector.aiming.spec.services = ()
        injector.journal = Mock(now=lambda: after_s * SECOND, operations=answers)
        Exits(injector, exact=False).add("n2", exit_code=code, restarted=loop, **more)
        return judged([*published(injector), end], [fault], answers)["crashes"]

    return judge


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"span": EffectSpan(Effect.DOWN, NODES)},
        {"span": EffectSpan(Effect.PAUSED, ("n1",))},
        {"span": EffectSpan(Effect.CUT, links=(("n1", "n2"),))},
        {"log": "level=fatal msg=no primary"},
        {"after_s": 20},
        {"after_s": 40, "in_set_up": True},
    ],
    ids=["killed", "all killed", "paused", "cut off", "fatal", "the peer starts slowly", "set-up"],
)
def test_an_orderly_exit_passes_and_is_named(check, options):
    result = check(**options)
    assert result.verdict is Verdict.VALID
    assert options.get("log", GIVES_UP) in result.figures[REMARK]


@pytest.mark.parametrize(
    "options",
    [
        {"code": -11},
        {"code": -6},
        {"log": 'Traceback:\n  File "a.py", line 1\n    f()\nKeyError: 1'},
        {"log": "assertion failed: size > 0"},
        {"span": EffectSpan(Effect.DOWN, ("n2",))},
        {"after_s": 20, "answers": [answer_of("n1", 3)]},
        {"loop": False},
        {"end": Recovery(50 * SECOND, 80 * SECOND, 30, error="n2 does not serve")},
    ],
    ids=str,
)
def test_other_exits_stay_violations(check, options):
    assert check(**options).verdict is Verdict.INVALID


def test_a_cut_between_other_nodes_explains_nothing(check):
    assert check(EffectSpan(Effect.CUT, links=(("n1", "n3"),))).verdict is Verdict.UNKNOWN
