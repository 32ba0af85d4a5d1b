"""Starts an agent on another machine, and keeps it alive with heartbeats.

The agent's code is sent over the same pipe as the requests. It stays in the machine's memory.
"""

from __future__ import annotations

import asyncio
import functools
import io
import zipfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, NoReturn

from harness.agent.guest import SILENCE_S
from harness.core.errors import EnvironmentFailure
from harness.core.util.tasks import shielded
from harness.runtime.remote.site import Site
from harness.runtime.sources import sources
from harness.runtime.transport import ANSWER_S, Agent, RequestFailed, SubprocessTransport

HEARTBEAT_S = 0.5
CONNECT_S = 60.0
UNDO_S = 45.0
"""How long an agent may take at its end, for example to start a killed server again."""

_STARTED = b"quorum-harness agent\n"
"""The agent's first line. A login script may print others before it."""

_LOADER = f"""\
import os, sys, tempfile
if sys.version_info < (3, 9):
    sys.exit("Python 3.9 or newer is needed, but %s is %s" % (sys.executable, sys.version[:6]))
if "code" not in globals():  # A Pod has opened a file that survives its container.
    code = os.memfd_create("agent") if hasattr(os, "memfd_create") else tempfile.TemporaryFile()
number = code if isinstance(code, int) else code.fileno()
while size:
    size -= os.write(number, os.read(0, min(size, 65536)) or sys.exit("the connection has ended"))
sys.path.insert(0, "/proc/%d/fd/%d" % (os.getpid(), number))
from harness.agent.__main__ import main
os.write(1, {_STARTED!r})
sys.exit(main(["guest"] + sys.argv[1:]))
"""


@functools.cache
def zipped(package: str) -> bytes:
    """A package of the harness as a zip file from which Python can import it."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("harness/__init__.py", "")
        for path, content in sources(f"harness/{package}/").items():
            archive.writestr(path, content)
    return packed.getvalue()


def _greeting() -> bytes:
    """The line that :data:`~harness.runtime.remote.site.FIRST_LINE` runs, and the agent's code."""
    code = zipped("agent")
    return f"size = {len(code)}; exec({_LOADER!r})\n".encode() + code


class Connection:
    """The agent of one site. Its errors begin with the site's name.

    Attributes:
        hello: the agent's answer to ``hello``.
        lost: why the agent no longer answers, or an empty text. ``is_lost`` is set with it.
    """

    def __init__(self, site: Site, transport: SubprocessTransport) -> None:
        self.site, self._transport, self._agent = site, transport, Agent(transport)
        self.hello: dict[str, Any] = {}
        self.lost = ""
        self.is_lost = asyncio.Event()
        self._is_closing = False

    async def request(self, op: str, limit_s: float = ANSWER_S, **fields: Any) -> Any:
        """See :meth:`~harness.runtime.transport.Agent.request`."""
        if self._is_closing:
            raise EnvironmentFailure(f"{self.site.name}: {self.lost or 'the agent was ended'}")
        try:
            return await self._agent.request(op, limit_s, **fields)
        except RequestFailed as error:
            raise RequestFailed(self.site.name, self.lost or error.reason, error.code) from None
        except EnvironmentFailure as error:
            raise EnvironmentFailure(f"{self.site.name}: {self.lost or error}") from None

    async def start(self) -> None:
        """Sends the agent's code, and waits for its first answer."""
        try:
            async with asyncio.timeout(CONNECT_S):
                with suppress(OSError):  # the reason follows on standard error
                    await self._transport.send(_greeting())
                while (line := await self._transport.receive()) and not line.endswith(_STARTED):
                    pass
        except TimeoutError:
            line = b""
        if not line:
            self.lost = self._transport.last_lines() or "no answer"
            raise EnvironmentFailure(f"Cannot start the agent on {self.site.name}: {self.lost}")
        await self._agent.start()
        self.hello = await self.request("hello")

    async def keep_alive(self) -> None:
        """Sends heartbeats. If the agent does not answer, ends all requests and the connection."""
        try:
            async with asyncio.TaskGroup() as group:
                while not self._is_closing:
                    # The next one does not wait for the answer, which may be behind a long one.
                    group.create_task(self._agent.request("time", 2 * SILENCE_S))
                    await asyncio.sleep(HEARTBEAT_S)
        except* EnvironmentFailure:
            if not self._is_closing:
                reason = self._transport.last_lines() or "no answer"
                self.lost = f"the connection to the agent is lost ({reason})"
                self.is_lost.set()
                await self._transport.close(0)

    async def fail_when_lost(self) -> NoReturn:
        """Waits until the agent no longer answers.

        Raises:
            EnvironmentFailure: always.
        """
        await self.is_lost.wait()
        raise EnvironmentFailure(
            f"{self.site.name}: {self.lost}. Its faults end automatically. To make sure, call "
            "`harness clean` with the same machines."
        )

    async def close(self) -> None:
        """Lets the agent undo everything, and waits for its end.

        Raises:
            EnvironmentFailure: the agent could not undo something.
        """
        self._is_closing = True
        await self._transport.close(UNDO_S if self.hello and not self.lost else 0)
        await self._agent.close()
        if "not undone" in (words := self._transport.last_lines()):
            raise EnvironmentFailure(f"{self.site.name}: {words[words.index('not undone') :]}")


@asynccontextmanager
async def connected(site: Site) -> AsyncIterator[Connection]:
    """Runs an agent at a site while the block runs.

    Raises:
        EnvironmentFailure: the agent does not start, or cannot undo something at its end.
    """
    connection = Connection(site, await SubprocessTransport.start(site.command))
    heartbeats = None
    try:
        await connection.start()
        heartbeats = asyncio.create_task(connection.keep_alive(), name="heartbeats")
        yield connection
    finally:
        if heartbeats is not None:
            heartbeats.cancel()
        await shielded(connection.close())
