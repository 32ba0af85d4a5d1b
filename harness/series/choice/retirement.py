"""The rule that retires a suite's choices: three runs in a row without news are enough."""

from __future__ import annotations

from collections import defaultdict, deque

from harness.core.checklist import FAILED_IN
from harness.core.modes import mode_of
from harness.core.plan import RunSpec
from harness.core.results.findings import Finding, guessed
from harness.core.results.sightings import Sighting
from harness.core.verdict import ExitCode
from harness.reports.words import counted
from harness.suite_results.grouping import group
from harness.suite_results.turns import Turn

ENOUGH = 3
ENOUGH_ACCEPTED = 2
"""The same for runs that have only accepted findings."""


def faults_of(spec: RunSpec) -> str:
    """Names the choice of a run's faults: ``kill:all on 3 nodes``."""
    # With --upgrade, every run gets that fault besides the chosen ones.
    faults = ",".join(name for name in spec.asked_nemeses if name != "upgrade")
    return f"{faults} on {counted(spec.nodes, 'node')}"


class Retirement:
    """Retires faults that only repeat one failure, which hides all others, or give no verdict.

    Attributes:
        reasons: why each retired choice gets no more runs.
    """

    def __init__(self) -> None:
        self.reasons: dict[str, str] = {}
        self._avoided: set[str] = set()
        self._latest = defaultdict[str, deque[Turn]](lambda: deque(maxlen=ENOUGH))

    def learn(self, turn: Turn) -> None:
        """Retires the faults of a run if their latest runs have brought nothing new."""
        choice = faults_of(turn.spec)
        latest = self._latest[choice]
        latest.append(turn)
        codes = {recent.exit_code for recent in latest}
        has_chosen_faults = any(name != "upgrade" for name in turn.spec.nemeses)
        if not has_chosen_faults:
            return
        # Later walks avoid the power loss that has preceded a failure, so they may get further.
        failed_in = {name for name in turn.reached if name.startswith(FAILED_IN)}
        if newly_avoided := failed_in - self._avoided:
            self._avoided |= newly_avoided
            if len(self._avoided) < ENOUGH:
                latest.clear()
        accepted = sum(recent.is_accepted for recent in [*latest][-ENOUGH_ACCEPTED:])
        if accepted == ENOUGH_ACCEPTED and not mode_of(turn.spec).restores_disks:
            self.reasons.setdefault(choice, f"{accepted} runs in a row had only accepted findings")
        if len(latest) < ENOUGH:
            return
        if codes.isdisjoint((ExitCode.VALID, ExitCode.VIOLATION)):
            self.reasons.setdefault(choice, f"{ENOUGH} runs in a row had no verdict")
        # A search continues after a finding, so a known failure hides nothing there.
        is_hiding = codes == {ExitCode.VIOLATION} and not mode_of(turn.spec).restores_disks
        if is_hiding and len(group(map(_finding, latest))) == 1:
            self.reasons.setdefault(choice, f"{ENOUGH} runs in a row had the same failure")


def _finding(turn: Turn) -> Finding:
    return guessed("", Sighting(turn.symptom, turn.causes[0], faults=turn.faults))
