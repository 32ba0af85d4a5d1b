"""Tests faults that use an operator's plain actions, on a model of a system in virtual time."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from itertools import chain, repeat

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.cluster import ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.core.faults import NOT_DONE, FaultSpec
from harness.core.operators import ACTION_S, ADD, COMPACT
from harness.nemesis.admin.membership import MembersFault
from harness.runs.plan import plugins
from tests.support.fakes import context, run
from tests.unit.nemesis.operator_model import NODES, Model

MISHAPS = st.lists(st.sampled_from(["refused", "request lost", "answer lost", "slow"]), max_size=4)


def inject(model, kind, **params):
    """Returns whether the fault took effect, the evidence, and the proof of its end."""
    spec = FaultSpec(kind, {"who": "one", "order": NODES[::-1], **params})
    fault, where = plugins.nemesis(kind).fault(spec), context(model.cluster, model)

    async def steps():
        try:
            await fault.begin(where)
            await asyncio.sleep(1)
            proof = await fault.prove(where)
            effect = proof.holds, proof.words
        except EnvironmentFailure as error:
            effect = False, str(error)
        undone = await fault.end(where)
        await asyncio.sleep(ACTION_S)  # for calls that were left behind
        return *effect, undone

    return run(steps())


@given(st.sampled_from(["remove", "race", "replace"]), st.booleans(), MISHAPS, MISHAPS)
def test_all_nodes_return_whatever_happens_to_some_calls(how, lists, removals, additions):
    rejoin = "{command} --join {node}" if how == "replace" else ""
    lists |= bool(rejoin)
    model = Model(rejoin=rejoin, lists=lists, remove_member=removals, add_member=additions)
    took_effect, words, undone = inject(model, "membership", how=how)
    assert took_effect, words
    assert undone.holds, undone.words
    assert model.voters == {*NODES}
    assert model.cluster.is_whole()
    assert model.wiped == (["n3"] if rejoin else [])
    assert model.commands == ({"n3": ("{command}", "--join", "n3")} if rejoin else {})


@pytest.mark.parametrize("mishap", ["refused", "request lost", "ignored", "hangs"])
def test_a_node_that_was_not_removed_keeps_its_disk(mishap):
    model = Model(rejoin="{command}", remove_member=repeat(mishap))
    took_effect, _, undone = inject(model, "membership", how="replace")
    assert (took_effect, model.wiped, model.cluster.is_whole()) == (False, [], True)
    # In the other cases the removal may still come.
    assert undone.holds == (mishap in ("refused", "request lost"))


def test_a_disk_stays_until_all_others_know_of_the_removal():
    model = Model(rejoin="{command}")
    model.is_ready = False
    *_, undone = inject(model, "membership", how="replace")
    assert (undone.holds, model.wiped) == (False, [])


@pytest.mark.parametrize("mishap", ["refused", "request lost", "ignored", "hangs"])
def test_a_broken_add_member_is_not_blamed_on_the_system(mishap):
    *_, undone = inject(Model(add_member=repeat(mishap)), "membership", how="remove")
    assert (undone.holds, undone.figures) == (False, {})
    assert ADD in undone.words


@pytest.mark.parametrize("is_late", [False, True])
def test_an_addition_that_has_worked_is_owed_when_the_recovery_is_over(is_late):
    model = Model(add_member=chain([""], repeat("refused")))
    spec = FaultSpec("membership", {"who": "one", "order": NODES[::-1], "how": "remove"})
    where = context(model.cluster, model)

    async def change():
        fault = plugins.nemesis("membership").fault(spec)
        await fault.begin(where)
        return await fault.end(replace(where, left_s=lambda: 0 if is_late else 1))

    first, second = run(change()), run(change())
    assert first.holds and not second.holds
    assert second.figures[NOT_DONE] == is_late
    assert "had worked before" in second.words and "--rejoin" not in second.words


@pytest.mark.parametrize("has_added", [False, True])
def test_members_that_stay_unknown_after_a_removal_are_the_fault_of_the_system(has_added):
    model = Model(members=chain([""], repeat("request lost")))
    fault = MembersFault(how="remove", who="one", order=NODES[::-1])
    where = context(model.cluster, model)
    where.seen.has_added = has_added

    async def change():
        await fault.begin(where)
        return await fault.end(replace(where, left_s=lambda: 0))

    undone = run(change())
    assert undone.figures[NOT_DONE] and "members() at n1 raised OSError" in undone.words


@pytest.mark.parametrize("is_disturbed", [False, True])
def test_a_removal_that_hangs_during_other_faults_is_not_blamed_on_the_system(is_disturbed):
    model = Model(remove_member=repeat("hangs"))
    fault = MembersFault(how="remove", who="one", order=NODES[::-1])
    fault.is_disturbed, where = is_disturbed, context(model.cluster, model)

    async def change():
        with pytest.raises(EnvironmentFailure):
            await fault.begin(where)
        return await fault.end(where)

    undone = run(change())
    assert (undone.holds, NOT_DONE in undone.figures) == (False, not is_disturbed)


def test_no_node_is_removed_if_members_is_broken():
    model = Model(members=repeat("request lost"))
    took_effect, words, undone = inject(model, "membership", how="remove")
    assert (took_effect, undone.holds, model.voters) == (False, True, {*NODES})
    assert "members() at n1 raised OSError" in words


@pytest.mark.parametrize("mishap", ["", "slow", "answer lost", "ignored", "refused", "hangs"])
def test_a_transfer_counts_if_the_leader_changes(mishap):
    model = Model(transfer_leadership=repeat(mishap))
    took_effect, *_ = inject(model, "transfer", moves=1)
    assert took_effect == (model.leader != "n1") == (mishap in ("", "slow", "answer lost"))


@pytest.mark.parametrize("kind", ["snapshot", "action"])
@pytest.mark.parametrize("mishap", ["", "slow", "refused", "answer lost", "hangs"])
def test_other_actions_count_if_they_return(kind, mishap):
    model = Model(compact=repeat(mishap))
    took_effect, words, undone = inject(model, kind, action=COMPACT, at_leader=True)
    assert (took_effect, undone.holds) == (mishap in ("", "slow"), mishap != "hangs")
    assert "compact()" in words


class Versions(Model):
    def __init__(self, folder, new):
        super().__init__()
        self.new = new
        vars(self.cluster)["home"] = lambda _: folder

    def server(self, place):
        return ServerSpec(("old",))

    def upgraded_server(self, place):
        return ServerSpec((self.new,))

    async def set_command(self, node, spec):
        await super().set_command(node, spec)
        self.cluster.processes.exits_at_start = {node} if spec.argv == ("wrong",) else set()


@pytest.mark.parametrize(
    ("new", "stays", "last", "starts"),
    [("new", True, "new", 2), ("new", False, "old", 3), ("wrong", True, "old", 1)],
)
def test_upgrades_by_a_command(new, stays, last, starts, tmp_path):
    model = Versions(tmp_path, new)
    took_effect, _, undone = inject(model, "upgrade", who="all", stays=stays)
    assert (took_effect, undone.holds, model.cluster.is_whole()) == (new != "wrong", True, True)
    assert {*model.commands.values()} == {(last,)}
    assert model.cluster.processes.states["n1"].starts == starts
