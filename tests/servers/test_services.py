"""Tests a real service whose followers refuse calls and whose failover is slow."""

from __future__ import annotations

import pytest

import harness
from harness.analysis.reachability import spared_majority
from harness.core.operations import Outcome
from tests import services
from tests.cli.commands import need
from tests.support.rates import at_rate

pytestmark = [pytest.mark.netns, pytest.mark.soak]


def test_the_old_log_of_a_killed_leader_is_found(tmp_path):
    """The client cannot name the leader, and the planned faults are shorter than an election."""
    need("netns")
    options = services.options("store", bug=True)

    def once(seed):
        return harness.run(**options, nemesis="kill:leader", time_limit=20, seed=seed, out=tmp_path)

    result = at_rate(2, 6, once, lambda run: run.ending.word == "invalid")
    fault = result.faults[0]
    spared = spared_majority(fault, ("n1", "n2", "n3"))
    answers = [it for it in result.history.operations if it.outcome is Outcome.OK]
    assert fault.hit == (next(it.node for it in answers),)
    assert any(it.node in spared and fault.in_force(it.start) for it in answers)


@pytest.mark.parametrize(("bug", "word"), [(True, "invalid"), (False, "valid")])
@pytest.mark.parametrize("service", ["registers", "polite_followers"])
def test_writes_that_a_returning_leader_loses_are_found(tmp_path, service, bug, word):
    need("netns")
    options = services.options(service, bug=bug)

    def once(seed):
        result = harness.run(
            **options, nemesis="partition,kill", time_limit=20, seed=seed, out=tmp_path
        )
        assert bug or result.ending.word != "invalid", result.story
        return result.ending

    at_rate(1, 4 if bug else 3, once, lambda ending: ending.word == word)
