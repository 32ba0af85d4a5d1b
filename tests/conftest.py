"""Settings for all tests: Hypothesis profiles, the order of the tests, and skipped tests.

Under CI, a test fails if it would be skipped because the machine lacks something.
"""

from __future__ import annotations

import fcntl
import gc
import os
import re
import sys
from collections import defaultdict
from collections.abc import Generator, Iterator
from contextlib import nullcontext
from pathlib import Path
from types import ModuleType
from typing import Any, NoReturn

import hypothesis
import pytest
from hypothesis.internal.conjecture import providers
from xdist.scheduler import LoadScopeScheduling

from harness.privacy.redaction import REMEMBERED
from tests.support import soak_log
from tests.support.leftover_processes import none_left

TESTS = Path(__file__).parent
CI = os.environ.get("CI") == "true"
SOAK_LOG = os.environ.get(soak_log.VARIABLE)

UNTIMED = hypothesis.settings(
    deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow], print_blob=True
)
hypothesis.settings.register_profile(
    "quick", UNTIMED, max_examples=25, derandomize=True, database=None
)
hypothesis.settings.register_profile("soak", UNTIMED, max_examples=150, derandomize=False)
PROFILE = os.environ.get("HYPOTHESIS_PROFILE", "quick")
hypothesis.settings.load_profile(PROFILE)
if PROFILE == "quick":
    # Hypothesis also draws the constants of all loaded modules. The examples of a test would then
    # depend on the tests that its process has run before.
    providers.is_local_module_file = lambda _: False

LAST = "tests/sim/test_nemeses.py"
"""Its many short runs keep all processes busy until the other files have ended."""
SPREAD = ("tests/systems/", LAST)
"""The tests of these files are spread over all processes, because they outlast their fixtures."""
if PROFILE == "soak":
    SPREAD += ("tests/clients/", "tests/faults/", "tests/servers/", "tests/storage/")
    SPREAD += ("tests/cli/test_manual.py",)
BROWSER = "tests/browser/"
COSTLY_FIXTURES = "tests/clients/test_client_templates.py", "tests/systems/test_emulated_machine.py"

current_marks: set[str] = set()
"""The marks of the test that is running."""


def unavailable(reason: str) -> NoReturn:
    """Skips a test that needs something which this machine lacks. Under CI, the test fails."""
    if CI:
        pytest.fail(f"required under CI: {reason}")
    pytest.skip(reason)


@pytest.fixture(scope="session", autouse=True)
def _no_process_is_left(request: pytest.FixtureRequest) -> Iterator[None]:
    """Fails after the last test if a process is left.

    Tests on real nodes use :mod:`tests.support.audit` instead, because the supervisor of their
    clients stays as long as a driver keeps a thread in this process.
    """
    real = {"docker", "netns", "systems", "remote"}
    has_real_nodes = any(marks(item) & real for item in request.session.items)
    with nullcontext() if has_real_nodes else none_left():
        yield


@pytest.fixture(scope="module", autouse=True)
def _no_secret_of_other_files() -> None:
    """Each remembered secret would be searched for in the files of all later runs."""
    REMEMBERED.clear()


@pytest.fixture(scope="module", autouse=True)
def _no_module_of_other_files(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Forgets the modules that a file's clients have imported from their temporary folders.

    Otherwise the client of a later file would get them in place of its own with the same names.
    """
    yield
    temporary = f"{tmp_path_factory.getbasetemp()}/"
    sys.path[:] = [folder for folder in sys.path if not str(folder).startswith(temporary)]
    for name, module in [*sys.modules.items()]:
        # getattr would wake up lazy modules.
        file = vars(module).get("__file__") if type(module) is ModuleType else None
        if str(file).startswith(temporary):
            del sys.modules[name]


@pytest.fixture(scope="module")
def image() -> Iterator[str]:
    """An image with Python that exists without a registry. It is also in the variable ``BASE``."""
    from harness.core.errors import EnvironmentFailure
    from harness.runtime.docker import compose_config, images
    from harness.runtime.docker.engine import Engine
    from tests.cli.commands import need

    need("docker")
    try:
        compose_config.command()
    except EnvironmentFailure as error:
        unavailable(str(error))
    engine = Engine.connect()
    base = images.ensure(engine, lambda _: None)
    engine.close()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("BASE", base)
        yield base


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Hides the modules and the tests from the garbage collector, because they stay to the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(20_000)  # Histories have many objects, and hardly any cycles.
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Lets one process compile a file and its imports. The others wait, and use the result."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return (yield)


def marks(item: pytest.Item) -> set[str]:
    return {mark.name for mark in item.iter_markers()}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Starts with the kinds of tests that take longest, so that all processes end together.

    A file with a test that is marked ``alone`` follows the other Docker tests, for which it waits.
    """
    waiting = {item.path for item in items if "alone" in marks(item)}

    def rank(item: pytest.Item) -> tuple[bool, ...]:
        names = marks(item)
        kinds = {"systems"}, {"docker"}, {"browser"}, {"systems", "netns"}
        is_quicker = (names.isdisjoint(kind) for kind in kinds)
        return *is_quicker, item.path in waiting, "alone" in names, item.nodeid.startswith(LAST)

    items.sort(key=rank)


@pytest.hookimpl(wrapper=True, tryfirst=True)  # The wait does not count for the test's time limit.
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Gives a test that is marked ``alone`` the Docker engine for itself.

    Each run removes the leftovers of dead runs, so a test can only expect them while it is alone.
    """
    names = marks(item)
    current_marks.clear()
    current_marks.update(names)
    with Path(__file__).open() as lock:
        if "docker" in names:
            fcntl.flock(lock, fcntl.LOCK_EX if "alone" in names else fcntl.LOCK_SH)
        note_in_soak(f"begins {item.nodeid}")
        try:
            return (yield)
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)  # A forked process may keep the file open.
            note_in_soak(f"ends {item.nodeid}")


def note_in_soak(text: str) -> None:
    if SOAK_LOG:
        soak_log.append(Path(SOAK_LOG), text)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skips the tests that need Linux. The agent never runs anywhere else."""
    needs_linux = "linux" in marks(item) or item.path.is_relative_to(TESTS / "unit/agent")
    if needs_linux and sys.platform != "linux":
        pytest.skip("needs Linux")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Lists each reason for a skip once, with the files that have such tests."""
    files = defaultdict(set)
    for report in terminalreporter.stats.get("skipped", ()):
        _, _, reason = report.longrepr
        files[reason.removeprefix("Skipped: ")].add(report.nodeid.partition("::")[0])
    if files:
        terminalreporter.section("skipped")
    for reason, names in sorted(files.items()):
        terminalreporter.line(reason, yellow=True)
        for name in sorted(names):
            terminalreporter.line(f"    {name}")


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LoadScopeScheduling:
    return ByFixtures(config, log)


class ByFixtures(LoadScopeScheduling):
    """Runs tests in the same process if they share a file, a cluster or a browser."""

    def _split_scope(self, nodeid: str) -> str:
        if cluster := re.match(r"tests/conformance/.*\b((docker|netns)-(nft|iptables))", nodeid):
            return cluster[1]
        if nodeid.startswith(BROWSER):
            return BROWSER
        file = nodeid.partition("::")[0]
        return nodeid if file.startswith(SPREAD) and file not in COSTLY_FIXTURES else file
