"""Keeps the homes of live nodes inside the harness's container.

A folder that a Mac shares with the container may lack Unix sockets, owners and locks. A mount keeps
the paths of the homes, and the folders above them, in which tools look for their project.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.agent import linux
from harness.core.errors import UsageError

VARIABLE = "HARNESS_HOMES"
"""``container/run`` sets it to a folder of the container."""


@contextmanager
def local_homes(
    homes: Path, runtime: str, keep: Callable[[Path], None] = lambda _: None
) -> Iterator[None]:
    """Mounts a folder of the container on ``homes``. Afterwards, ``keep`` gets this folder.

    Does nothing for other runtimes than netns, because Docker's engine would not see the mount.

    Raises:
        UsageError: the variable names no folder.
    """
    with ExitStack() as stack:
        if runtime == "netns" and (parent := os.environ.get(VARIABLE)):
            if not Path(parent).is_dir():
                raise UsageError(f"{VARIABLE}: {parent} is no folder. Create it, or unset this.")
            made = TemporaryDirectory(prefix="harness-", dir=parent, ignore_cleanup_errors=True)
            local = Path(stack.enter_context(made))
            shutil.copymode(homes, local)
            with suppress(PermissionError):  # Namespaces may work without the right to mount.
                linux.mount(str(local), str(homes), "none", linux.MS_BIND)
                stack.callback(keep, local)
                stack.callback(linux.unmount, str(homes))
        yield
