"""The life of a suite: begin or resume it, make its runs, reduce its findings, and publish them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError
from harness.core.outputs import REPORT, require_replaceable
from harness.core.plan import RunSpec
from harness.core.util.signals import uninterrupted, upon_ctrl_c
from harness.core.verdict import ExitCode, worst_exit
from harness.debug.repeats import note_suite
from harness.reports.exports.brief import Brief
from harness.reports.model import JUNIT_FILE
from harness.runs.judge.verdict import FAILS_A_SUITE
from harness.runs.setup.tested_code import code_now, images_now
from harness.series import suite_advice as advice
from harness.series.choice.explorer import Explorer
from harness.series.driver import Budget
from harness.series.resumption import blind_spot, check_still_accepted, check_unchanged
from harness.series.small_runs import SmallRuns
from harness.series.suite import checked, confirm_all, run_suite, specs_of
from harness.series.suite_log import Progress, SuiteLog
from harness.series.suite_outputs import INDEX_FILE, SuiteOutputs
from harness.series.tested import subject_of, tested_of
from harness.store.accepted import accepted_for
from harness.store.latest import OTHER_OUT
from harness.store.results import Results
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import Combination, Suite, of_suite

DEFAULT_BUDGET_S = 120.0


@dataclass(frozen=True, slots=True)
class SuiteOptions:
    """The options of ``harness suite``.

    Attributes:
        listed: the options of each combination, with its label. Empty if the suite is resumed.
        is_listed: whether the user has given lists or a number of runs, which leave no choice.
        typed: the options of each run that the command line has.
        names_config: whether the command line has ``config``.
    """

    config: Path
    budget: float | None
    test_count: int
    seed: int
    fail_on: tuple[str, ...]
    fail_fast: bool
    shrink: bool
    keep: int
    resume: bool
    scheduler: str
    jobs: int
    yes: bool
    out: Path
    listed: Sequence[tuple[RunSpec, str]]
    is_listed: bool
    typed: Mapping[str, Any]
    names_config: bool

    @property
    def explorer_budget_s(self) -> float:
        """A suite that chooses its runs needs a budget."""
        return DEFAULT_BUDGET_S if self.budget is None else self.budget


def planned(options: SuiteOptions) -> tuple[list[Combination], Explorer | None]:
    """The combinations that the user has listed, or else an explorer that chooses them."""
    if not options.is_listed:
        ((spec, _),) = options.listed
        chooses_workloads = options.budget is not None and "workload" not in spec.given
        if "nemeses" not in spec.given or chooses_workloads:
            return [], Explorer(spec, options.explorer_budget_s, accepted_for(options.config))
    return [*checked(options.listed, elsewhere=bool(options.scheduler))], None


@contextmanager
def whole_suite(
    options: SuiteOptions,
    say: Callable[..., None],
    new_meter: Callable[[int | None, float], Progress],
) -> Iterator[Brief]:
    """Makes a suite, and yields its summary. A Ctrl-C cannot interrupt the block.

    ``say`` prints lines. ``new_meter`` gets the number of runs, if it is known, and the end of the
    budget.
    """
    began = time.time()
    out = options.out
    # All options are checked before anything starts.
    for name in (INDEX_FILE, JUNIT_FILE):
        require_replaceable(out / name, REPORT, OTHER_OUT)
    accepted = accepted_for(options.config)
    made, explorer = ([], None) if options.resume else planned(options)
    specs = specs_of(made, explorer)
    if few_faults := advice.only_partitions(specs, explorer):
        say(few_faults)
    confirm_all(specs, options.config, yes=options.yes)
    with ExitStack() as signals:
        with closing(Results(out, make=True)) as results:
            if options.resume:
                number, specs, explorer = _resume(results, options, accepted)
                say(*filter(None, [blind_spot(specs)]))
                confirm_all(specs, options.config, yes=options.yes)
            else:
                number = _begin(results, options, made, explorer)
            stored = results.combinations(number).values()
            missing = sum(combination.planned - combination.done for combination in stored)
            if any(spec.is_remote for spec in specs):  # The user may have taken long to answer.
                began = time.time()
            budget_s = options.explorer_budget_s if explorer else options.budget
            budget = Budget() if budget_s is None else Budget(began + budget_s)
            total = None if explorer else missing
            say(advice.heading(specs, total, budget_s, results.seeds(number).start))
            outputs = SuiteOutputs(out, {*FAILS_A_SUITE, *options.fail_on}, say)
            meter = new_meter(total, budget.until)
            log = SuiteLog(results, number, out, options.keep, meter, accepted)
            jobs = options.jobs
            runs_code = ExitCode.INTERRUPTED
            signals.enter_context(upon_ctrl_c(partial(outputs.publish_stored, number)))
            with suppress(KeyboardInterrupt):  # It must not cost the results.
                with meter:
                    runs_code = run_suite(
                        log, explorer, budget, jobs, options.scheduler, options.fail_fast
                    )
                _note_pulled_images(results, number, specs)
                if runs_code is ExitCode.VALID and not log.full_disk:
                    results.end(number)
                if options.shrink and not log.full_disk:
                    is_interrupted = runs_code is ExitCode.INTERRUPTED
                    SmallRuns(results, number, out, accepted, jobs, say, is_interrupted).make()
            signals.enter_context(uninterrupted())
            found = _with_absent(results.suite(number), accepted)
        note_suite(found, out)

        def brief_with(full_disk: str) -> Brief:
            ended = worst_exit([runs_code, ExitCode.ENVIRONMENT]) if full_disk else runs_code
            code = worst_exit([ended, of_suite(found, options.fail_on)])
            needed_s = advice.needed_s(found, missing, budget_s)
            obstacle = advice.obstacle(found, out, ended, full_disk, needed_s)
            if code is ExitCode.VALID:  # More time would only bring more partitions.
                obstacle = obstacle or few_faults
            return Brief(found, out, code, obstacle, explorer.next_budget_s if explorer else 0)

        unwritten = outputs.publish(brief_with(log.full_disk))
        yield brief_with(log.full_disk or unwritten)


def _begin(
    results: Results, options: SuiteOptions, made: list[Combination], explorer: Explorer | None
) -> int:
    """Stores a new suite, and returns its number."""
    code = code_now(specs_of(made, explorer), options.config)
    tested = tested_of(code, options.config)
    if explorer:
        number = results.begin((), options.seed, 0, tested, explorer.spec)
        results.set_hints(number, explorer.hints)
    else:
        number = results.begin(made, options.seed, options.test_count, tested)
    results.set_subject(number, subject_of(code, options.config, options.typed))
    return number


def _resume(
    results: Results, options: SuiteOptions, accepted: Accepted
) -> tuple[int, list[RunSpec], Explorer | None]:
    """Reopens the last suite. Returns its number, the options of its runs, and its explorer.

    Raises:
        UsageError: there is no suite, or its stored runs no longer count.
    """
    if (number := results.last()) is None:
        raise UsageError(f"{options.out}: There is no suite to continue.")
    suite = results.suite(number)
    explorer = None
    check_still_accepted(suite, accepted)
    if asked := results.explores(number):
        explorer = Explorer(asked, options.explorer_budget_s, accepted)
        for turn in results.turns(number):
            explorer.recall(turn)
    specs = specs_of(results.combinations(number).values(), explorer)
    stored = results.subject(number)
    config = Path(stored.config) if stored and not options.names_config else options.config
    code = code_now(specs, config)
    current = subject_of(code, config, options.typed)
    check_unchanged(suite, stored, current)
    results.resume(number, tested_of(code, config))
    subject = replace(stored or current, code=current.code, images=current.images)
    results.set_subject(number, subject)
    return number, specs, explorer


def _note_pulled_images(results: Results, number: int, specs: list[RunSpec]) -> None:
    if (images := images_now(specs)) and (subject := results.subject(number)):
        results.set_subject(number, replace(subject, images={**images, **subject.images}))


def _with_absent(found: Suite, accepted: Accepted) -> Suite:
    """Adds the accepted findings that no run has shown.

    A suite with other violations gets none, because these may have hidden an accepted finding.
    """
    if any(failure.finding for failure in found.failures):
        return found
    tested = [made.spec for made in found.combinations for _ in range(made.conclusive)]
    absent = accepted.absent((one.finding for one in found.accepted), tested) if tested else []
    return replace(found, absent=tuple(absent))
