"""Tests that faults on real nodes count the voters that the system names."""

from itertools import repeat
from typing import Any
from unittest.mock import AsyncMock

import pytest

from harness.core.errors import EnvironmentFailure
from harness.nemesis.majority import UnreplicatedFault, UnsyncedFault
from tests.support.fakes import context, run
from tests.unit.nemesis.operator_model import NODES, Model
from tests.unit.nemesis.refusals import fault, is_refused


def real(voters=NODES, **mishaps):
    model: Any = Model(**mishaps)
    model.voters = {*voters}
    del model.remove_member  # members() alone is enough.
    where = context(model.cluster, model)
    where.seen.sets_pace = True
    return where


@pytest.mark.parametrize(("voters", "hit"), [(NODES, "n1"), (("n1", "n2"), "n3")])
def test_damage_spares_the_last_two_voters(voters, hit):
    assert run(fault("flip", *NODES).begin(real(voters))).data["nodes"] == (hit,)


def test_nothing_is_damaged_while_the_voters_are_unknown():
    assert run(is_refused(fault("flip", *NODES), real(members=repeat("refused"))))


def test_no_further_node_is_damaged_while_one_keeps_its_damage():
    async def twice(where):
        where.cluster.disks.accepts_damage = True
        first = fault("flip", "n2")
        await first.begin(where)
        await first.end(where)
        return await fault("flip", *NODES, who="leader").begin(where)

    assert run(twice(real())).data["nodes"] == ("n2",)


@pytest.mark.parametrize(("voters", "held"), [(NODES, ("n2", "n3")), (("n1",), NODES)])
def test_unsynced_holds_a_majority_of_the_voters(voters, held):
    unsynced = UnsyncedFault(how="followers", order=NODES)
    vars(unsynced).update(hold=AsyncMock(), _run=AsyncMock())
    assert run(unsynced.begin(real(voters, members=["refused"]))).data["held"] == held


def test_a_single_voter_need_not_replicate():
    with pytest.raises(EnvironmentFailure, match="3 or more voters"):
        run(UnreplicatedFault(how="followers", order=NODES).begin(real(("n1",))))
