"""Copies the output of the servers' containers into the nodes' homes."""

from __future__ import annotations

import asyncio
import math
import time
from collections import defaultdict
from pathlib import Path

from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure
from harness.runtime.remote.kubernetes.members import Member


class PodLogs:
    """The logs since this object was created.

    The kubelet keeps only the current container and the one before it. So call :meth:`fetch`
    after each restart. Each line begins with the kubelet's time, by which the parts are merged.
    """

    def __init__(self, kubectl: Kubectl, folder: Path) -> None:
        self._kubectl, self._folder = kubectl, folder
        self._began = time.monotonic()
        self._lines: defaultdict[str, dict[bytes, None]] = defaultdict(dict)

    async def fetch(self, member: Member) -> None:
        """Adds the new lines to the node's ``log.txt``, or writes why there are none."""
        lines, problem = self._lines[member.name], b""
        for which in (["--previous"], []) if member.restarts else ([],):
            try:
                output = await asyncio.to_thread(self._read, member, which)
            except KubectlFailure as failure:
                problem = f"There is no log: {failure.words}\n".encode()
            else:
                # If a container is gone, kubectl prints a remark without a time.
                lines |= dict.fromkeys(it for it in output.split(b"\n") if it[:4].isdigit())
                problem = b""
        ordered = sorted(lines, key=lambda line: line.partition(b" ")[0])
        home = self._folder / member.name
        home.mkdir(parents=True, exist_ok=True)
        (home / "log.txt").write_bytes(b"".join(it + b"\n" for it in ordered) or problem)

    def _read(self, member: Member, which: list[str]) -> bytes:
        # A duration is right even if the clock of the Kubernetes node differs from this one.
        since = f"--since={math.ceil(time.monotonic() - self._began) + 1}s"
        container = f"--container={member.container}"
        return self._kubectl.run("logs", member.name, container, since, "--timestamps", *which)
