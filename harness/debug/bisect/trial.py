"""Builds a commit and makes one run of it, each in a new process.

A run needs a new process, because the harness imports clients and plug-ins, and these files differ
between commits. This module is also the program of that process.

If the bad commit lacks a file of ``--server`` after its build, such as ``.venv/bin/python``, all
commits use the user's file.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import HarnessError
from harness.core.findings import kind_of
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.util.children import Child
from harness.core.verdict import ExitCode
from harness.debug.bisect import git
from harness.debug.wanted import Shown, Wanted
from harness.runs.execute import run_once
from harness.runs.plan.prepare import prepare_again
from harness.runtime.docker.compose_builds import NOT_BUILT
from harness.store import load_run
from harness.store.codec import parse, to_json
from harness.store.latest import require_own_latest
from harness.store.load import load_meta


class CannotTest(Exception):
    """No run of this commit can have a result. The message is the reason."""


@dataclass(frozen=True, slots=True)
class Trial:
    """The result of one run.

    Attributes:
        found: whether the run had the violation that is searched for. None if the run was
            inconclusive, did not start, or had only other violations.
        sentence: how the run ended.
        folder: the folder of the run, if it has one.
    """

    found: bool | None
    sentence: str
    folder: Path | None = None


def build(command: str, folder: Path) -> None:
    """Runs a shell command in ``folder``.

    Raises:
        CannotTest: the command failed.
    """
    code, last_line = _call(["sh", "-c", command], folder, os.killpg)
    if code:
        raise CannotTest(f"The build ended with exit code {code}: {last_line}")


def trial(plan: Plan, wanted: Wanted, folder: Path, out: Path) -> Trial:
    """Starts a run in ``folder``, and stores it in ``out``.

    Raises:
        CannotTest: the images of a Compose file cannot be built.
        KeyboardInterrupt: the run was interrupted.
    """
    require_own_latest(out)
    latest = out / "latest"
    latest.unlink(missing_ok=True)
    with TemporaryDirectory() as scratch:
        file = Path(scratch, "plan.json")
        file.write_bytes(to_json(plan))
        # With -P, a folder named `harness` in the user's repository is not imported.
        argv = [sys.executable, "-P", "-m", __name__, str(file), str(out.absolute())]
        code, last_line = _call(argv, folder, os.kill)
    if code == ExitCode.INTERRUPTED:
        raise KeyboardInterrupt
    if not latest.exists():
        return Trial(None, last_line)
    record = load_run(latest.resolve())
    for note in load_meta(record.folder).notes:
        if note.startswith(NOT_BUILT):  # The run has tested the images of another commit.
            raise CannotTest(f"Compose cannot build the images{note.removeprefix(NOT_BUILT)}")
    ending = record.ending
    if code != ending.exit_code:
        return Trial(None, f"The run ended with exit code {code}: {last_line}", record.folder)
    return result_of(wanted, record)


def result_of(wanted: Wanted, record: RunRecord) -> Trial:
    """What a run says about its commit."""
    shown, _, shortfall, _ = wanted.judge(record)
    ending = record.ending
    if shown in (Shown.RELATED, Shown.OTHER):
        return Trial(None, f"Not {kind_of(wanted.kind)}, but: {ending.sentence}", record.folder)
    if shown is Shown.UNCLEAR:
        sentence = f"The run does not count: {shortfall}." if shortfall else ending.sentence
        return Trial(None, sentence, record.folder)
    return Trial(shown is Shown.SAME, ending.sentence, record.folder)


def _call(argv: Sequence[str], folder: Path, stop: Callable[[int, int], None]) -> tuple[int, str]:
    """Runs a command, and returns its exit code and the last line of its output.

    After Ctrl-C, ``stop`` sends a signal to the command, which then has time to remove its nodes.
    """
    if not folder.is_dir():
        raise CannotTest(f"The commit has no folder {folder.name}.")
    # Python would use the compiled files of another commit if time and size of a file are equal.
    env = git.environment() | {"PYTHONDONTWRITEBYTECODE": "1", "PWD": str(folder)}
    with Child(argv, cwd=folder, env=env) as child:
        try:
            child.wait()
            child.detach()  # A build may leave a daemon for the next build.
        finally:
            if child.poll() is None:
                stop(child.pid, signal.SIGTERM)
                child.wait()
    return child.returncode, child.last_lines(1) or "There was no output."


def _main(file: str, out: str) -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        plan = parse(Path(file).read_bytes(), Plan, file)
        record = run_once(prepare_again(plan), Path(out))
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except HarnessError as error:
        sys.stderr.write(" ".join(str(error).splitlines()))
        return error.exit_code
    return ExitCode.INTERRUPTED if record.interrupted else record.ending.exit_code


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
