"""Runs an example on real nodes, in a way that suits Hypothesis.

Hypothesis expects fast tests that repeat exactly. A run on real nodes takes seconds, and may end
differently each time. So the harness does the shrinking, and no example is run twice.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, TypeAlias

from hypothesis import HealthCheck, Phase, currently_in_test_context, note, reject, settings
from hypothesis.control import current_build_context

from harness.core.errors import UsageError
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.debug.wanted import first_violation
from harness.hypothesis.calls import require_checks
from harness.hypothesis.scenario import Scenario, plan_of
from harness.hypothesis.shrinking import Shrinker
from harness.result import Result, result_of
from harness.runs.execute import run_blocking
from harness.runs.plan.config import SYSTEMS
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again

Check: TypeAlias = Callable[[Result], object]

REAL_NODES = settings(
    max_examples=10,
    deadline=None,
    phases=(Phase.explicit, Phase.reuse, Phase.generate),
    # Every example starts its own cluster, so examples can share the fixture ``cluster``.
    suppress_health_check=(HealthCheck.too_slow, HealthCheck.function_scoped_fixture),
)
"""Settings for :func:`execute`."""

MOST_INCONCLUSIVE = 3
"""This number of inconclusive examples in a row is not skipped, because the test tests nothing."""


@dataclass(frozen=True, slots=True)
class _Example:
    """The result of an example. ``inconclusive`` refers to its run before shrinking."""

    result: Result
    inconclusive: bool = False


@dataclass(slots=True)
class _Memory:
    """What the latest examples have shown.

    Attributes:
        outcomes: the result or the exception of each run of ``scenario``, by its options.
        inconclusive: the number of inconclusive runs since the last other run.
    """

    scenario: Scenario | None = None
    outcomes: dict[str, _Example | BaseException] = field(default_factory=dict)
    inconclusive: int = 0


_memory = _Memory()


def execute(
    scenario: Scenario,
    *,
    check: Check | None = None,
    shrink_s: float = 120.0,
    out: str | Path = "runs",
    **options: Any,
) -> Result:
    """Runs a scenario on real nodes. Shrinks a violation, and returns the smallest failing run.

    If a Hypothesis example fails, its steps are printed. Up to two inconclusive examples in a row
    are skipped. For the third, the result is returned, and its ``passed`` is false.

    Args:
        check: a function with assertions about a result. If one fails, the scenario is shrunk as
            after a violation, and the ``AssertionError`` of the smallest run is raised.
        shrink_s: how long to search for a smaller run, in seconds.
        options: as for :func:`harness.run`. The scenario decides the workload, faults and calls.

    Raises:
        UsageError: an option is wrong, or the test lacks the settings :data:`REAL_NODES`.
        EnvironmentFailure: the system did not start, or this machine lacks something.
    """
    run = partial(_run, scenario, check, shrink_s, Path(out), options)
    if currently_in_test_context():
        result = _as_example(scenario, repr((out, options)), run)
        note(result.story)
    else:
        result = run().result
    if check is not None and result.ending.exit_code is not ExitCode.VIOLATION:
        check(result)
    return result


def _as_example(scenario: Scenario, key: str, run: Callable[[], _Example]) -> Result:
    """Returns the result of ``run``. The final repetition of an example gets the stored result.

    ``key`` stands for the options of the run. An inconclusive example is rejected, until there have
    been :data:`MOST_INCONCLUSIVE` in a row.
    """
    if Phase.shrink in settings().phases or settings().deadline is not None:
        raise UsageError("Runs on real nodes need other settings. Add @settings(REAL_NODES).")
    if scenario != _memory.scenario:
        _memory.scenario = scenario
        _memory.outcomes = {}
    # Hypothesis repeats a failed example to print it, and reports a flaky test if it then passes.
    is_repetition = current_build_context().is_final
    outcome = _memory.outcomes.pop(key, None)
    if outcome is None or not is_repetition:
        try:
            outcome = run()
        except BaseException as error:  # Hypothesis also repeats an example after a time limit.
            outcome = error
    if not is_repetition:
        _memory.outcomes[key] = outcome
    if isinstance(outcome, BaseException):
        raise outcome
    if outcome.inconclusive and not is_repetition:
        _memory.inconclusive += 1
    else:
        _memory.inconclusive = 0
    if 0 < _memory.inconclusive < MOST_INCONCLUSIVE:
        reject()
    return outcome.result


def _run(
    scenario: Scenario, check: Check | None, shrink_s: float, out: Path, options: dict[str, Any]
) -> _Example:
    """Runs a scenario, and shrinks it if it has a violation or fails ``check``."""
    if not any(options.get(name) for name in SYSTEMS):
        raise UsageError(
            "No system given. Pass the options of harness.run(), or **cluster.options in pytest."
        )
    given = {"seed": secrets.randbelow(10**7), **options}
    system = prepare(spec_from(given | {"workload": scenario.workload, "nemesis": "none"}))
    plan = plan_of(scenario, system)
    assert plan.script is not None
    require_checks(plan.script, scenario.workload, system.workload.model)
    record = run_blocking(prepare_again(plan), out)
    result = result_of(record, kept=True)
    if record.ending.exit_code is ExitCode.USAGE:
        raise UsageError(record.ending.sentence)
    violation = first_violation(record)

    def has_failed(other: RunRecord) -> bool:
        if violation is not None:
            return replace(violation, varies=True).is_in(other)
        return check is not None and _fails_check(other, check)

    inconclusive = not result.passed and record.ending.exit_code is not ExitCode.VIOLATION
    if inconclusive or not has_failed(record):
        return _Example(result, inconclusive)
    shrinker = Shrinker(system, record, has_failed, out)
    try:
        shrinker.search(scenario, shrink_s)
    except BaseException as error:
        story = result_of(shrinker.smallest, kept=True).story
        error.add_note(f"This interrupted the shrinking of a failure:\n{story}")
        raise
    return _Example(
        result if shrinker.smallest is record else result_of(shrinker.smallest, kept=True)
    )


def _fails_check(record: RunRecord, check: Check) -> bool:
    """Whether an assertion of the user's ``check`` fails for this run."""
    # A smaller run may lack the calls or faults that the function expects. Its error is then not
    # the failure that is being shrunk.
    with suppress(Exception):
        try:
            check(result_of(record, kept=False))
        except AssertionError:
            return True
    return False
