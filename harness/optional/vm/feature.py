"""The entry point through which a run uses the emulated machine."""

from __future__ import annotations

from pathlib import Path
from threading import Event

from harness.core.events import Subscriber
from harness.engine import PreparedRun, Recording
from harness.optional.vm.host import conduct_in_vm
from harness.optional.vm.recipe import Recipe
from harness.runs.features import Emulator
from harness.store.run import RunFolder


class Qemu(Emulator):
    """A machine whose time follows its instructions."""

    def conduct(
        self, run: PreparedRun, folder: RunFolder, observer: Subscriber, stop: Event | None
    ) -> Recording:
        return conduct_in_vm(run, folder, observer, stop)

    def guest_kernel(self, folder: Path) -> str:
        return Path(Recipe.load(folder).start[0]).name
