"""The evidence for the checks of a run's servers."""

from __future__ import annotations

from harness.checker.service.checks import service_results
from harness.core.operations import History
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import Evidence

NODES = ("n1", "n2", "n3")


def evidence(events=(), faults=(), operations=(), plan=None):
    plan = plan or Plan(RunSpec(), "netns", NODES, ())
    history = History(tuple(operations))
    return Evidence(history, plan.nodes, faults=tuple(faults), plan=plan, events=[*events])


def judged(*arguments, **options):
    """The result of each check by its name, the most telling first."""
    return {one.checker: one for one in service_results(evidence(*arguments, **options))}


def published(injector):
    """The events that have reached the journal of a mock."""
    return [call.args[0] for call in injector.journal.publish.call_args_list]
