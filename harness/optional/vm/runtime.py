"""What the runtime ``vm`` needs of this host, and what it offers."""

from __future__ import annotations

import platform
import shutil
import sys
from collections import defaultdict
from collections.abc import Sequence
from itertools import product
from pathlib import Path
from typing import NoReturn

from harness.core.cluster import Provision
from harness.core.errors import UsageError
from harness.core.plan import VM
from harness.core.protocols import Containers
from harness.optional.vm import cache, init, kernel
from harness.optional.vm.exported.project import Project
from harness.optional.vm.inputs import OF_THE_GUEST
from harness.optional.vm.machine import QEMU
from harness.runtime.controls import ChoosesShaper, why_unavailable


def lacks_emulator() -> str | None:
    """Why no guest can start. The replay of a packed run needs nothing else."""
    if not shutil.which(QEMU):
        return f"{QEMU} is missing (Debian: apt-get install qemu-system-x86)"
    return None


class VmRuntime(ChoosesShaper):
    """Implements :class:`~harness.core.cluster.Runtime`, but the engine runs in the guest too."""

    name = VM

    def __init__(self) -> None:
        self.why_nodes = ""
        self._projects: dict[tuple[Containers, tuple[str, ...]], Project] = {}

    def missing(self) -> str | None:
        """Everything that this host lacks. None if it lacks nothing."""
        if (platform.machine(), platform.libc_ver()[0]) != ("x86_64", "glibc"):
            return "the guest runs the programs of this host, which must be x86-64 Linux with glibc"
        if Path(init.FOLDER).exists():
            return "a file starts a run when it is imported. Use `if __name__ == '__main__':`"
        for path, own in product((Path.cwd(), Path(sys.prefix), cache.root()), OF_THE_GUEST):
            if path.is_relative_to(own):
                return f"the guest has its own {own}, so it cannot see {path}. Use another folder"
        reasons = (
            lacks_emulator(),
            None if Path("/sbin/modprobe").exists() else kernel.NEEDS_KMOD,
            None if kernel.modules() else f"the kernel is missing (harness get {kernel.KERNEL})",
        )
        return "; ".join(filter(None, reasons)) or None

    def lacks(self, capability: str) -> str | None:
        """The guest's kernel allows all faults, so only programs can be missing."""
        abilities: dict[str, str | None] = defaultdict(lambda: None)
        for tool in ("nft", "iptables", "tc"):
            if not shutil.which(tool, path=kernel.SYSTEM_PATH):
                abilities[tool] = f"{tool} is not installed"
        abilities["nfqueue"] = abilities["nft"] and abilities["iptables"]
        abilities["netem"] = abilities["tc"]
        return why_unavailable(capability, abilities, self.shaper)

    def project(self, containers: Containers, wanted: tuple[str, ...]) -> Project:
        """Exports a Compose file, once."""
        from harness.optional.vm.exported.export import (
            export,  # Other runs need no code for Docker.
        )

        if (containers, wanted) not in self._projects:
            made = export(containers, wanted, cache.folder("images"))
            self._projects[containers, wanted] = self._projects[containers, made.nodes] = made
        return self._projects[containers, wanted]

    def nodes_of(self, containers: Containers, wanted: tuple[str, ...]) -> tuple[str, ...]:
        """The same nodes as with Docker."""
        project = self.project(containers, wanted)
        self.why_nodes = project.why_nodes
        return project.nodes

    def lacks_data(self, containers: Containers, wanted: tuple[str, ...]) -> str | None:
        """Why disk faults are not possible. None if they are."""
        return self.project(containers, wanted).lacks_data

    def provision(self, request: Provision) -> NoReturn:  # noqa: ARG002
        """Raises UsageError."""
        raise UsageError("This host cannot reach the nodes of the runtime vm. Use netns or docker.")

    def leftovers(self) -> Sequence[str]:
        """Nothing, because QEMU ends with the harness."""
        return ()

    clean = leftovers

    def old_images(self) -> Sequence[str]:
        """The whole cache, because nothing tells which runs a user still wants to repeat."""
        if not cache.root().is_dir():
            return []
        return [f"the snapshots and files of guests in {cache.root()}"]

    def remove_old_images(self) -> Sequence[str]:
        """Removes the cache. The kernel stays."""
        found = self.old_images()
        shutil.rmtree(cache.root(), ignore_errors=True)
        return found
