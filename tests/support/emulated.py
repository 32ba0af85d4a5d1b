"""Runs a command in the machine of ``--runtime vm``, whose kernel has what this host's may lack."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import ExitStack

from harness.core.errors import EnvironmentFailure
from harness.optional.vm import init, kernel
from harness.optional.vm.file_server import FileServer
from harness.optional.vm.machine import Machine
from harness.optional.vm.recipe import boot_of_today
from tests.cli.commands import ROOT
from tests.support.packages import need_emulator, need_file

MEMORY_MB = 1024
SCRIPT = """
export PATH={path} LANG=C.UTF-8 HOME=/tmp
ip link set lo up
# A guest that asks the host for nothing counts as hanging.
(while sleep 1; do test -e /alive-$((count += 1)); done) &
cd {folder} && {command}
echo "exit code $?"
sleep 1
"""


def run_emulated(command: Sequence[str]) -> str:
    """Returns the output, and after it a line such as ``exit code 0``."""
    need_emulator()
    need_file("ip", "iproute2")
    script = SCRIPT.format(
        path=kernel.SYSTEM_PATH, folder=shlex.quote(str(ROOT)), command=shlex.join(command)
    )
    start = b"\0".join(map(os.fsencode, (kernel.modules(), "/bin/sh", "-c", script)))
    answers = {init.FILES: FileServer({}, {}).answer, init.HARNESS: lambda _: start}
    with ExitStack() as stack:
        machine = Machine(stack, boot_of_today(MEMORY_MB), answers)
        machine.start(None)
        try:
            while True:
                machine.serve()
        except EnvironmentFailure as end:
            return f"{machine.console().decode(errors='replace')}\n{end}"
