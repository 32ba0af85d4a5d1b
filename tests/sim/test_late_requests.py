"""Tests clusters that refuse a change of their members for good, or only for a while."""

import pytest

from harness import run
from harness.core.verdict import ExitCode
from harness.nemesis.walk.episodes.moves import Activity, Harm, Role
from harness.target.driver import Driver
from harness.target.events import Change
from harness.target.node import Node
from tests.support.walks import enable_only

WALK = {"runtime": "sim", "nodes": 3, "nemesis": "walk:servers", "rate": 2}


def refuse(monkeypatch, action, is_refused):
    submit = Driver.submit

    def submit_or_refuse(driver, event, respond):
        if isinstance(event, Change) and event.action == action and is_refused(driver, event):
            return respond(409, {"error": "not_now", "definite": True})
        return submit(driver, event, respond)

    monkeypatch.setattr(Driver, "submit", submit_or_refuse)


def test_removals_that_stay_refused_after_an_interrupted_change_are_a_violation(
    tmp_path, monkeypatch
):
    end_writes, interrupted = Node._end_writes, []

    def note_changes(node):
        interrupted.extend(write for write in node._writes.values() if not write.command)
        end_writes(node)

    monkeypatch.setattr(Node, "_end_writes", note_changes)
    refuse(monkeypatch, "remove", lambda *_: interrupted)
    enable_only(monkeypatch, Role.FOLLOWER, Activity.REMOVAL, Harm.CUT)
    result = run(**WALK, time_limit=15, recovery_timeout=5, seed=1, out=tmp_path)
    assert result.ending.exit_code is ExitCode.VIOLATION
    assert "remove_member()" in result.ending.sentence and "not_now" in result.ending.sentence


@pytest.mark.soak
def test_a_cluster_may_make_only_one_new_voter_in_70_s(tmp_path, monkeypatch):
    promoted_ns, refusals = [-(10**12)], []

    def is_too_soon(driver, _event):
        if not driver.leads():
            return False
        now_ns = driver._host.true_ns()
        is_soon = promoted_ns[-1] + 10**9 < now_ns < promoted_ns[-1] + 70 * 10**9
        (refusals if is_soon else promoted_ns).append(now_ns)
        return is_soon

    refuse(monkeypatch, "promote", is_too_soon)
    result = run(**WALK, time_limit=12, recovery_timeout=300, seed=2, out=tmp_path)
    assert result.passed, result.story
    assert refusals[-1] - refusals[0] > 60 * 10**9
