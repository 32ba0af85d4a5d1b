"""Tests that a walk demands acknowledged changes of the members from later leaders."""

import asyncio
from functools import partial

import pytest

from harness.core import findings
from harness.core.verdict import ExitCode, gravest
from harness.debug.walk_plans import steps_in
from harness.nemesis.walk import voters as asking
from harness.nemesis.walk.steps import Add, Flood, Heal, Remove, Transfer
from harness.runs.plan.prepare import plan_of
from tests.support import walks
from tests.support.walks import hop

walked = partial(walks.walked, rate=30, recovery_timeout=3, min_operations=1)
REMOVAL = Remove(nodes=(2,), way="remove")
TO_NEXT = Transfer(nodes=(1,))


def let_later_leaders_forget(monkeypatch, *, for_s=float("inf")):
    """Any leader except the first one has the opposite opinion about the last place."""
    ask, first, since_s = asking._voters_at, [], []

    async def forgetful(walker, leader):
        voters, now_s = await ask(walker, leader), asyncio.get_running_loop().time()
        first.append((leader, walker.order[2]))
        witness, node = first[0]
        since_s.extend([now_s] if leader != witness else [])
        return (*{*voters} ^ {node},) if since_s and now_s < since_s[0] + for_s else voters

    monkeypatch.setattr(asking, "_voters_at", forgetful)


@pytest.mark.parametrize(
    ("steps", "change"), [([REMOVAL, Add()], "addition"), ([REMOVAL, hop(0, 1)], "removal")]
)
def test_a_later_leader_must_show_a_change(tmp_path, monkeypatch, steps, change):
    assert walked(tmp_path, [*steps, TO_NEXT]).ending.exit_code is ExitCode.VALID
    let_later_leaders_forget(monkeypatch)
    record = walked(tmp_path, [*steps, TO_NEXT])
    assert gravest(record.results)[1].kind == findings.LOST_CHANGE
    assert f"The {change} of" in record.ending.sentence


def test_a_leader_may_show_it_late(tmp_path, monkeypatch):
    let_later_leaders_forget(monkeypatch, for_s=2)
    record = walked(tmp_path, [REMOVAL, Add(), TO_NEXT])
    assert record.ending.exit_code is ExitCode.VALID, record.ending.sentence


@pytest.mark.parametrize("steps", [[REMOVAL, Add(), hop(0, 1), Flood()], [REMOVAL, Flood()]])
def test_a_system_may_drop_absent_nodes_and_take_present_ones(tmp_path, monkeypatch, steps):
    let_later_leaders_forget(monkeypatch)
    record = walked(tmp_path, [*steps, TO_NEXT])
    assert record.ending.exit_code is ExitCode.INADEQUATE
    assert "automatically" in record.ending.sentence


def test_it_is_blamed_if_it_has_kept_a_node_through_a_longer_absence(tmp_path, monkeypatch):
    steps = [hop(0, 2, is_busy=True), Flood(), Heal(), REMOVAL, Add(), hop(0, 1), TO_NEXT]
    let_later_leaders_forget(monkeypatch)
    record = walked(tmp_path, steps)
    assert gravest(record.results)[1].kind == findings.LOST_CHANGE
    monkeypatch.undo()
    let_later_leaders_forget(monkeypatch)
    last_steps = steps_in(plan_of(record), "WK1")[3:]
    assert gravest(walked(tmp_path, last_steps).results)[1].kind == findings.LOST_CHANGE


def test_a_leader_that_lacks_a_change_and_then_falls_silent_does_not_pass(tmp_path, monkeypatch):
    let_later_leaders_forget(monkeypatch)
    ask, lacking = asking._voters_at, []

    async def silent(walker, leader):
        voters = () if lacking else await ask(walker, leader)
        lacking.extend(walker.roster.lost_in(voters, ()) if voters else ())
        return voters

    monkeypatch.setattr(asking, "_voters_at", silent)
    record = walked(tmp_path, [REMOVAL, Add(), TO_NEXT])
    assert record.ending.exit_code is ExitCode.INADEQUATE
    assert "stopped answering" in record.ending.sentence
