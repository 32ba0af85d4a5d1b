"""Prepares the exact repetition of a stored run, and compares the two runs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import zip_longest
from pathlib import Path
from typing import cast

from harness.core.errors import EnvironmentFailure
from harness.core.protocols import Target
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode, worst_exit
from harness.debug.replay import Replay, Replayed
from harness.engine import PreparedRun
from harness.optional.vm import cache, inputs, kernel
from harness.optional.vm.recipe import (
    Recipe,
    Repetition,
    boot_of_today,
    outputs_of,
    qemu_version,
    secret_digest,
)
from harness.optional.vm.runtime import VmRuntime, lacks_emulator
from harness.runs.plan import plugins
from harness.runs.plan.workload import make_workload
from harness.runs.versions import changed
from harness.store.layout import HISTORY

NAMED = 3
"""The most paths in a message."""


def repetition(record: RunRecord) -> Repetition:
    """A run with the recorded inputs. This host needs neither the server nor the client.

    Raises:
        HarnessError: an input is no longer available.
    """
    assert record.plan is not None
    recipe = Recipe.load(record.folder)
    if reason := lacks_emulator():
        raise EnvironmentFailure(f"runtime vm: {reason}")
    wrong = [name for name, digest in recipe.secrets.items() if secret_digest(name) != digest]
    if wrong:
        raise EnvironmentFailure(
            f"The environment variable {wrong[0]} had another value in this run. Set it as it was."
        )
    needed_files(recipe)
    workload = make_workload(plugins.with_plugins(record.plan.spec))  # for the checks
    recipe = replace(recipe, qemu=qemu_version())
    return Repetition(record.plan, VmRuntime(), cast(Target, None), workload, {}, recipe=recipe)


def needed_files(recipe: Recipe) -> list[Path]:
    """The files of a run in the cache. Those that it lacks are taken from this host again.

    Raises:
        EnvironmentFailure: a file has changed, and its old content is gone.
    """
    boot = recipe.boot
    read = dict(inputs.cached(recipe.inputs))
    uncached = {question: digest for question, digest in read.items() if not cache.has(digest)}
    lost = inputs.changed(uncached)
    for name, digest in (("the kernel", boot.kernel), ("the harness or its Python", boot.ram_disk)):
        if not cache.has(digest) and kernel.modules():
            boot_of_today(boot.memory_mb)  # This puts today's files into the cache.
        if not cache.has(digest):
            lost.append(name)
    if lost:
        raise EnvironmentFailure(
            f"Changed since the run, and not in the cache: {_some(lost)}. Restore this, or use "
            "`harness replay RUN --pack FILE` on the host that made the run."
        )
    return [*map(cache.path_of, sorted({boot.kernel, boot.ram_disk, *read.values()}))]


def changed_inputs(folder: Path) -> Iterator[str]:
    """Sentences about what is different on this host today."""
    recipe = Recipe.load(folder)
    if paths := inputs.changed(dict(inputs.cached(recipe.inputs))):
        paths.sort(key=lambda path: not Path(path).is_relative_to(Path.cwd()))
        yield (
            f"Changed since the run: {_some(paths)}. A replay uses the recorded files. To test a "
            "change, make new runs."
        )
    if recipe.qemu != qemu_version():
        yield f"The run used QEMU {recipe.qemu}, and this host has {qemu_version()}."


def first_difference(then: Path, now: Path) -> str | None:
    """Where the files of two runs differ. Those of a run that was cut off may be shorter."""
    is_whole = bool(Recipe.load(then).outputs)
    before = outputs_of(then)
    after = outputs_of(now)
    history_first = sorted({*before, *after}, key=lambda name: (name != HISTORY, name))
    for name in history_first:
        old = _bytes_or_empty(then / name)
        new = _bytes_or_empty(now / name)
        if not is_whole:
            new = new[: len(old)]
        pairs = zip_longest(
            old.splitlines(keepends=True), new.splitlines(keepends=True), fillvalue=b"(no line)"
        )
        for number, (old_line, new_line) in enumerate(pairs, 1):
            if old_line != new_line:
                return f"{name}, line {number}: before, {_shown(old_line)}; now, {_shown(new_line)}"
    return None


def _bytes_or_empty(path: Path) -> bytes:
    return path.read_bytes() if path.exists() else b""


def _shown(line: bytes) -> str:
    return line.decode(errors="replace").strip()[:200]


def is_same_until(then: RunRecord, now: RunRecord, at_ns: int) -> bool:
    """Whether the operations that ended before a moment are equal, with their nanoseconds."""
    before, after = (
        [call for call in run.history.operations if call.end is not None and call.end < at_ns]
        for run in (then, now)
    )
    return before == after


def _some(paths: list[str]) -> str:
    more = len(paths) - NAMED
    return ", ".join(paths[:NAMED]) + (f" and {more:,} more" if more > 0 else "")


class VmReplay(Replay):
    """Gives an emulated machine the recorded inputs."""

    is_exact = True

    def __init__(self, then: RunRecord) -> None:
        self._repetition = repetition(then)
        super().__init__(then, self._repetition.plan)

    def prepare(self) -> PreparedRun:
        return self._repetition

    def compare(self, now: RunRecord) -> Replayed:
        if now.ending.command_exit_code is ExitCode.INTERRUPTED:
            return self._same_answers(now)
        return _same_files(self.then, now)


def _same_files(then: RunRecord, now: RunRecord) -> Replayed:
    """Compares the files of a run and its repetition, and names a likely reason if they differ."""
    code = now.ending.command_exit_code
    why = [*changed_inputs(then.folder)]
    before = Recipe.load(then.folder)
    after = Recipe.load(now.folder)
    where = first_difference(then.folder, now.folder)
    if where is None:
        words = "The run repeated exactly: the history, the faults and the logs have the same bytes"
        end = "." if before.outputs else ", as far as the original run got."
        return Replayed(now, True, (*why, words + end), code)
    why.append(f"The run differs first in {where}")
    if not after.outputs:
        why.append("The repetition ended early.")
    elif before.outputs and before.outputs != outputs_of(then.folder):
        why.append("The files of the original run were changed after it had ended.")
    elif others := changed(then.plan.versions if then.plan else {}):
        why.append(f"The two runs used different versions: {'; '.join(others)}.")
    elif before.qemu == after.qemu:
        why.append("The inputs are the same. This is a bug in the harness: please report it.")
        code = worst_exit((code, ExitCode.INTERNAL))
    # Another run that passes says nothing about the original one.
    return Replayed(now, False, tuple(why), worst_exit((code, ExitCode.INADEQUATE)))
