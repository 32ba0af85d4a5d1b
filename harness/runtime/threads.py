"""Holds threads by requests to the agent, and finds the source lines of their functions.

There are source lines if the program is written in Go, or has debug data for ``addr2line``.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePath
from typing import Any

from harness.core.capabilities.threads import Held, Hold, HoldOrder
from harness.runtime.transport import Requests

PLACES_S = 3.0
"""The time for the source lines of one fault. Debug data can have gigabytes."""
RELEASE_S = 55.0
"""The time limit for removing all breakpoints. The threads are released first."""


class Threads:
    """Implements :class:`~harness.core.capabilities.threads.ThreadControl`."""

    def __init__(self, agent: Requests) -> None:
        self._agent = agent
        self._unplaced: dict[str, dict[str, Any]] = {}
        self._places: dict[str, str] = {}

    async def hold(self, node: str, order: HoldOrder) -> None:
        await self._agent.request("hold_threads", node=node, order=order._asdict())

    async def held(self, node: str, share: float, fatal: Mapping[str, int]) -> Held:
        news = await self._agent.request("held_threads", node=node, share=share, fatal=fatal)
        for point, function in news["functions"].items():
            if source := function.get("source"):
                self._places[point] = f"{point.rpartition(' in ')[0]} in {source}"
            elif "files" in function and point not in self._places:
                self._unplaced[point] = function

        def hold(fields: list[Any]) -> Hold:
            return Hold(fields[0], node, *fields[1:])

        last = news["stopped_at"] and hold(news["stopped_at"])
        return Held(news["now_ns"], [*map(hold, news["holds"])], [*news["functions"]], last)

    async def release(self, node: str, *, freezes: bool = False) -> int:
        answer = await self._agent.request("release_threads", RELEASE_S, node=node, freezes=freezes)
        return int(answer["processes"])

    async def places(self, points: Sequence[str]) -> dict[str, str]:
        by_file = defaultdict[str, dict[str, int]](dict)
        for point in points:
            if (function := self._unplaced.get(point)) and (file := _same_file(function)):
                by_file[file][point] = function["address"]
        deadline = time.monotonic() + PLACES_S
        for file, addresses in by_file.items():
            found = await asyncio.to_thread(_look_up, file, addresses, deadline - time.monotonic())
            self._places |= found
            for point in found:
                del self._unplaced[point]
        return {point: self._places[point] for point in points if point in self._places}


def _same_file(function: Mapping[str, Any]) -> str | None:
    """The path of a function's file on this host. That of a container is below its process."""
    for file in function["files"]:
        with suppress(OSError):
            if Path(file).stat().st_size == function["size"]:
                return str(file)
    return None


def _look_up(file: str, addresses: Mapping[str, int], limit_s: float) -> dict[str, str]:
    """Asks ``addr2line`` of binutils, if it is installed."""
    command = ["addr2line", "--functions", "--demangle", "--inlines", "--addresses", "-e", file]
    asked = "".join(f"{address:x}\n" for address in addresses.values()).encode()
    env = os.environ | {"DEBUGINFOD_URLS": ""}
    try:
        output = subprocess.run(
            command, input=asked, capture_output=True, timeout=limit_s, env=env, check=False
        ).stdout
    except subprocess.TimeoutExpired as late:
        output = (late.stdout or b"").rpartition(b"\n0x")[0]
    except OSError:
        return {}
    places = {}
    answers = output.decode(errors="replace").split("\n0x") if output else []
    for point, answer in zip(addresses, answers, strict=False):
        *_, name, source = answer.splitlines()  # The outermost function comes last.
        own, _, library = point.rpartition(" in ")
        source = PurePath(source.partition(" (discriminator")[0]).name
        has_line = source.rpartition(":")[2] not in ("?", "0")
        # Without a line, the name may be that of an earlier function.
        name = name if name != "??" and (has_line or not own.startswith("0x")) else own
        places[point] = f"{name} in {source if has_line else library}"
    return places
