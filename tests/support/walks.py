"""Runs with a walk whose steps are given."""

from dataclasses import replace

from harness.core.checklist import HOP
from harness.core.values import freeze, thaw
from harness.nemesis.walk.episodes import chooser
from harness.nemesis.walk.episodes.moves import FOR_ROWS, MOVES
from harness.nemesis.walk.steps import Ending, Heal, Hop, stored_steps
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.store.upgrade.walks import todays_walk
from harness.target.raft.core import Raft


def hop(*nodes, **more):
    return Hop(nodes=nodes, **more)


CIRCLE = [hop(0, 1), hop(1, 2), hop(0, 2), hop(0, 1), hop(1, 2, ending=Ending("election"))]
CIRCLE += [hop(0, 2), Heal()]
"""After these steps, each majority of three nodes must serve."""


def numbered(steps):
    return [step.but(number=number) for number, step in enumerate(steps, 1)]


def with_steps(plan, steps):
    """The plan with these steps, which count from 1. Dicts are steps of version 0.5.0."""
    (walk,) = plan.schedule
    params = dict(walk.fault.params)
    if isinstance(steps[0], dict):
        params["steps"] = freeze([{**old, "number": number} for number, old in enumerate(steps, 1)])
        params["ways"] = ("bridge", *(way for way in params["ways"] if way != "hold"))
        params = {name: freeze(value) for name, value in todays_walk(thaw(freeze(params))).items()}
    else:
        params["steps"] = stored_steps(numbered(steps))
    return replace(plan, schedule=(replace(walk, fault=replace(walk.fault, params=params)),))


def planned(**options):
    usual = {"runtime": "sim", "nemesis": "walk", "nodes": 3, "seed": 1, "time_limit": 4}
    return prepare(spec_from(usual | options)).plan


def walked(out, steps=None, **options):
    """Makes a run, and returns its record."""
    plan = planned(**options)
    return run_quietly(prepare_again(plan if steps is None else with_steps(plan, steps)), out)


def enable_only(monkeypatch, *values):
    """Lets walks choose only the moves that have all these values.

    If none of them is possible, a walk makes an election with a cut.
    """
    wanted = [move for move in MOVES if {*values} <= {*move}]
    choose = chooser.Chooser.next

    def choose_wanted(self, episode, last):
        possible = [move for move in wanted if chooser.is_possible(episode, move)]
        self._enabled = possible or [FOR_ROWS[HOP]]
        return choose(self, episode, last)

    monkeypatch.setattr(chooser.Chooser, "_draw_subset", lambda _: None)
    monkeypatch.setattr(chooser.Chooser, "next", choose_wanted)


def allow_elections_until(monkeypatch, term):
    campaign = Raft._campaign

    def limited(raft, *, transfer):
        if raft.term < term:
            campaign(raft, transfer=transfer)
        else:
            raft.leader = None  # Otherwise it would forward each write to a follower without end.
            raft._wait_for_election()

    monkeypatch.setattr(Raft, "_campaign", limited)
    monkeypatch.setattr(
        Raft, "_check_quorum", lambda raft: setattr(raft, "_quorum_due_ms", 1 << 60)
    )
