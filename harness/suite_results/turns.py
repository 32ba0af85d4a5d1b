"""What a suite stores about each run that it chose, so that ``--resume`` learns from it."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from harness.core.checklist import CHECKLIST
from harness.core.plan import RunSpec
from harness.core.points import OF_STATES
from harness.core.verdict import REPAIRS, ExitCode
from harness.core.walks import Tally
from harness.suite_results.campaign import RunSummary


@dataclass(frozen=True, slots=True)
class Turn:
    """A run of a scenario, and its result. Most fields are those of :class:`RunSummary`.

    Attributes:
        group, theme: the names of the group and of the scenario.
        causes: those of the run's own finding, and then those of its further findings.
        states: the number of visits to crash points.
        reached: what the run adds to the checklist.
    """

    group: str
    theme: str
    spec: RunSpec
    exit_code: ExitCode
    wall_s: float = 0.0
    sentence: str = ""
    symptom: str = ""
    causes: tuple[str, ...] = ("",)
    found_by: tuple[str, ...] = ()
    faults: tuple[str, ...] = ()
    operations: int = 0
    states: int = 0
    diskless: bool = False
    is_accepted: bool = False
    tally: Tally | None = None
    reached: dict[str, int] = field(default_factory=dict)

    @classmethod
    def of(cls, group: str, theme: str, run: RunSummary) -> Turn:
        """Builds the turn of a finished run.

        A doubt does not count, and neither does an accepted failure that the harness has repaired,
        because they have not kept the run from testing the system.
        """
        if run.exit_code is ExitCode.UNKNOWN and run.otherwise is not None:
            run = replace(run, exit_code=run.otherwise, judged=None)
        if run.is_accepted and run.found_by == (REPAIRS,):
            run = replace(run.without_accepted(), judged=None)
        return cls(
            group,
            theme,
            run.spec,
            run.exit_code,
            wall_s=run.wall_s,
            sentence=run.sentence,
            symptom=run.symptom,
            causes=(
                run.cause,
                *(one.cause_id for one in run.findings if not one.witness.has_headline),
            ),
            found_by=run.found_by,
            faults=tuple(dict.fromkeys(run.faults)),
            operations=run.operations,
            states=sum(sum(run.points.get(kind, {}).values()) for kind in OF_STATES),
            diskless=run.diskless,
            is_accepted=run.is_accepted,
            # The names of files may have secrets.
            tally=run.tally and replace(run.tally, crash_points={}, power_losses=[], learnt={}),
            reached=dict(run.points.get(CHECKLIST, {})),
        )

    @property
    def is_error(self) -> bool:
        """Whether this machine or the user's code kept the run from testing the system."""
        return self.exit_code in (ExitCode.ENVIRONMENT, ExitCode.USAGE)
