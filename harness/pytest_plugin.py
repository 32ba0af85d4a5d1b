"""The pytest plug-in: runs of the harness as tests (entry point ``pytest11``).

    @pytest.mark.nemesis("partition,kill", time_limit=30)
    def test_survives(cluster): ...

The test fails unless the run passes. The system under test comes from ``harness.toml`` and from the
fixture ``harness_options``. ``seeds=20`` makes up to 20 runs and stops at the first one that fails.
A test can also call ``cluster.run(…)`` itself, or inject its own faults after ``cluster.start()``.
A test whose runs have only accepted findings ends as an expected failure.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:  # pytest loads this file in every project, so it must not import the harness
    from harness.core.run import RunRecord
    from harness.library import ClusterContext, Result

MARKER = "nemesis"
SHOWN, ABSENT = "harness accepted finding", "harness absent finding"
"""The names of a test's properties, with the ids of accepted findings."""

_NOT_FOR_ONE_RUN = ("seeds", "test_count", "swarm", "guided", "json")
NO_SYSTEM = (
    "No system given. Add a harness.toml to the folder where pytest starts, or override the "
    "fixture harness_options. For the reference Raft pass target='raft'."
)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Adds command-line options that override the options in the tests."""
    group = parser.getgroup("harness", "Quorum Harness: runs of a replicated system")
    group.addoption("--harness-runtime", help="Where the nodes run: docker, netns or sim.")
    group.addoption("--harness-seed", type=int, help="Decides every random choice.")
    group.addoption(
        "--harness-time-limit", type=float, help="How long clients send requests, in seconds."
    )
    group.addoption("--harness-out", help="The folder of all runs. Default: runs.")
    group.addoption(
        "--harness-yes",
        action="store_const",
        const=True,
        help="Inject faults into other machines without asking.",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Registers the marker ``nemesis``, so that pytest knows it."""
    config.addinivalue_line(
        "markers",
        f"{MARKER}(faults, seeds=1, **options): run the fixture `cluster` with these faults",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Gives marked tests the fixture ``cluster``. Moves them to the front if they failed last time.

    Without the fixture, a marked test would pass without a run.
    """
    for item in items:
        if isinstance(item, pytest.Function) and _marked(item) and not _takes_cluster(item):
            item.fixturenames.append("cluster")
    cache = getattr(config, "cache", None)  # `-p no:cacheprovider` leaves none
    if cache is not None and any(map(_takes_cluster, items)):
        failed = cache.get("cache/lastfailed", {})
        items.sort(key=lambda item: not (_takes_cluster(item) and item.nodeid in failed))


def _takes_cluster(item: pytest.Item) -> bool:
    return "cluster" in getattr(item, "fixturenames", ()) and _marked(item) is not None


def _marked(item: pytest.Item) -> pytest.Mark | None:
    return item.get_closest_marker(MARKER)


class Runs:
    """The fixture ``cluster``: makes runs, and fails the test if one does not pass."""

    def __init__(self, item: pytest.Item, options: Mapping[str, Any]) -> None:
        self._item = item
        self._options = options
        self.results: list[Result] = []

    @property
    def options(self) -> dict[str, Any]:
        """The options of this test, as for :func:`harness.run`.

        They come from ``harness.toml``, the fixture ``harness_options``, the marker ``nemesis`` and
        pytest's command line. Later ones override earlier ones.
        """
        return _of_one_run(self._chosen({}))

    def start(self, **options: Any) -> ClusterContext:
        """Like :func:`harness.cluster`, with the options of this test."""
        import harness

        chosen = _of_one_run(self._chosen(options))
        chosen.pop("out", None)
        return harness.cluster(**chosen)

    def run(self, nemesis: str | None = None, *, seeds: int = 1, **options: Any) -> Result:
        """Makes a run, or up to ``seeds`` runs with successive seeds until one of them fails.

        The options are those of :func:`harness.run`. They override those of the test's marker.
        """
        import harness
        from harness.core.errors import HarnessError

        chosen = self._chosen({**options, "nemesis": nemesis} if nemesis else options)
        seeds = max(seeds, *(int(chosen.get(name, 1)) for name in ("seeds", "test_count")))
        for number in range(seeds):
            more = {"seed": chosen["seed"] + number} if "seed" in chosen else {}
            try:
                result = harness.run(**_of_one_run(chosen | more))
            except HarnessError as error:
                pytest.fail(str(error), pytrace=False)
            self.results.append(result)
            self._judge(result)
        return result

    def replay(self, plan: str | Path, *, seeds: int = 1, **options: Any) -> Result:
        """Repeats the faults and calls that ``harness shrink --pytest`` has stored in a file.

        The test needs ``seeds`` runs that go through the same as the failed run, and pass.
        """
        from harness.core.errors import HarnessError
        from harness.core.verdict import ExitCode
        from harness.debug.calm_run import calm_plan, why_no_write
        from harness.debug.confirmation import Answer, Tally
        from harness.debug.course import has_written
        from harness.debug.shrink.pytest_file import demands_in, prepare_replay
        from harness.debug.wanted import judge_pass
        from harness.result import result_of
        from harness.runs.execute import going_on, run_blocking
        from harness.runs.plan.options import spec_from
        from harness.runs.plan.prepare import prepare_again
        from harness.store.accepted import accepted_for

        chosen = _of_one_run(self._chosen(options))
        out = Path(chosen.pop("out", "runs"))
        records: list[RunRecord] = []
        try:
            demands, accepted = demands_in(Path(plan)), accepted_for()
            tally = Tally(max(1, seeds), demands.rounds)
            while tally.missing:
                prepared = prepare_replay(Path(plan), spec_from(chosen), len(records))
                records.append(run_blocking(going_on(prepared, accepted), out))
                self.results.append(result := result_of(records[-1], kept=True, accepted=accepted))
                if result.ending.command_exit_code is not ExitCode.INADEQUATE:
                    self._judge(result)
                tally.add(
                    judged := judge_pass(demands.course, replace(records[-1], ending=result.ending))
                )
            if tally.answer is not Answer.FIXED:
                reason = judged.shortfall or result.ending.sentence
                pytest.fail(f"The runs do not repeat the failed one: {reason}", pytrace=False)
            if not any(map(has_written, records)):
                calm = run_blocking(prepare_again(calm_plan(prepared.plan)), out)
                if reason := why_no_write(calm):
                    pytest.fail(reason, pytrace=False)
        except HarnessError as error:
            pytest.fail(str(error), pytrace=False)
        return result

    def _chosen(self, options: Mapping[str, Any]) -> dict[str, Any]:
        from harness.core.errors import UsageError
        from harness.runs.plan.config import FILE, SYSTEMS, default_file, overridden, with_file

        mark = _marked(self._item)
        marked = dict(mark.kwargs) if mark else {}
        if mark and mark.args:
            marked["nemesis"] = mark.args[0]
        given = {
            name.removeprefix("harness_"): value
            for name, value in vars(self._item.config.option).items()
            if name.startswith("harness_") and value is not None
        }
        try:
            project = with_file(self._options)
            chosen = overridden(project, {**marked, **options, **given})
        except UsageError as error:
            pytest.fail(str(error), pytrace=False)
        if not any(chosen.get(name) for name in SYSTEMS):
            # The default system is the reference Raft. Its success must not count for the user's.
            files = (it / FILE for it in self._item.path.parents)
            unread = None if default_file() else next((it for it in files if it.is_file()), None)
            if unread and chosen.get("runtime") != "sim":
                words = f"No system given. Start pytest in {unread.parent} to use its {FILE}."
                pytest.fail(words, pytrace=False)
            if not project:
                pytest.fail(NO_SYSTEM, pytrace=False)
        return chosen

    def _judge(self, result: Result) -> None:
        self._item.user_properties.append(("harness report", str(result.report)))
        self._item.user_properties.append(("harness command", result.command))
        if not result.passed:
            pytest.fail(result.story, pytrace=False)


def _of_one_run(options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: it for name, it in options.items() if name not in _NOT_FOR_ONE_RUN}


@pytest.fixture(scope="session")
def harness_options() -> Mapping[str, Any]:
    """The options of ``harness.toml``. Override this fixture to add other options to them."""
    from harness.runs.plan.config import with_file

    return {name: _converted(name, value) for name, value in with_file({}).items()}


def _converted(name: str, value: Any) -> Any:
    """A value of the file with the type of its option: ``"4s"`` becomes ``4.0``."""
    import click

    from harness.core.errors import UsageError
    from harness.runs.plan.options import FIELDS, parse

    flag = f"--{name.replace('_', '-')}"
    try:
        if flag in FIELDS:
            return parse(FIELDS[flag], value)
        if name == "out":
            return Path(value)
        return click.INT(value) if name == "test_count" else click.BOOL(value)
    except (UsageError, click.BadParameter):
        return value  # A test may override it. Otherwise its run reports the mistake.


@pytest.fixture
def cluster(request: pytest.FixtureRequest, harness_options: Mapping[str, Any]) -> Runs:
    """The fixture ``cluster``: makes runs of the system under test, or starts its nodes."""
    return Runs(request.node, harness_options)


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> Iterator[None]:
    """Makes one run after a marked test if the test itself has made none.

    Accepted findings count only now, so that they hide no later seed or assertion of the test.
    """
    answer = yield
    runs = pyfuncitem.funcargs.get("cluster")
    if isinstance(runs, Runs) and _marked(pyfuncitem) is not None and not runs.results:
        runs.run()
    if isinstance(runs, Runs):
        _report_accepted(pyfuncitem, runs.results)
    return answer


def _report_accepted(item: pytest.Item, results: Sequence[Result]) -> None:
    from harness.reports.findings import accepted_words

    found = {one.id: one for result in results for one in result.findings if one.accepted}
    absent = {one.id for result in results for one in result.ending.absent}
    item.user_properties += [(ABSENT, name) for name in sorted(absent)]
    item.user_properties += [(SHOWN, name) for name in found]
    if found:
        pytest.xfail(" ".join(map(accepted_words, found.values())))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Names the accepted findings that the tests could have shown, but did not."""
    listed = (report for reports in terminalreporter.stats.values() for report in reports)
    tests = (report for report in listed if isinstance(report, pytest.TestReport))
    noted = [pair for report in tests for pair in report.user_properties]
    absent, shown = (
        {str(value) for name, value in noted if name == key} for key in (ABSENT, SHOWN)
    )
    for name in sorted(absent - shown):
        from harness.core.results.findings import Absent
        from harness.reports.findings import absent_words

        terminalreporter.write_line(absent_words(Absent(name, ""), "these tests"), yellow=True)
