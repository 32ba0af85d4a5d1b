"""The process of one node.

    python3 -m harness.target.server --node n1 --home DIR --peers n1=…,n2=…

The process has a single thread. It first sends new entries to the other nodes, then syncs its own
disk, and then reads the answers. A second thread for the disk was not faster, and needed 10 % more
CPU time per write (measured with benchmarks/target/write_throughput.py).
"""

from __future__ import annotations

import asyncio
import gc
import random
import secrets
import signal
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from harness.target.clock import Clock
from harness.target.driver import Driver
from harness.target.files import Directory, InUse
from harness.target.http import Connection
from harness.target.options import OptionError, Options, parse
from harness.target.peers import Incoming, Link
from harness.target.storage import Storage, StorageError
from harness.target.trace import Trace

if TYPE_CHECKING:
    from harness.core.simulation import Files

TICK_MS = 20
"""The longest time between two readings of the node's clock, in milliseconds.

It is short, because a clock fault can make this clock run faster than the timers of asyncio. After
a longer wait, the node would notice its time-outs too late.
"""

USAGE, DAMAGED, FAILED = 2, 3, 4
"""Exit codes. USAGE: the command line is not valid. DAMAGED: the data directory cannot be used.
FAILED: the disk failed, or an address is not available."""


class Process:
    """The host of a node: sockets, files and clocks. Implements
    :class:`harness.core.simulation.Host`."""

    def __init__(self, options: Options) -> None:
        """Reads the data directory.

        Raises:
            StorageError, InUse: the data directory cannot be used.
        """
        self.node, self.home = options.node, options.home
        self.nodes: Sequence[str] = tuple(options.peers)
        self.home.mkdir(parents=True, exist_ok=True)
        self.files: Files = Directory(self.home / "data")
        self.true_ns, self.log = time.monotonic_ns, log
        clock = self._clock = Clock(self.home / "clock.json")
        self.monotonic_ms, self.wall_ns = clock.monotonic_ms, clock.wall_ns
        self._clock_error: str | None = None
        self._options = options
        self._links = {
            name: Link(self.node, name, address, self._on_link)
            for name, address in options.peers.items()
            if name != self.node
        }
        raft, identity = options.config.raft, secrets.randbits(62) + 2
        storage = Storage(self.files, limits=raft.limits, bugs=raft.bugs, new_identity=identity)
        trace = (self.home / "trace.jsonl").open("a", buffering=1, encoding="utf-8")
        # Each start has its own random numbers. Otherwise a cluster whose nodes are all killed
        # together would always elect the same leader again.
        seed = f"{options.seed}/{self.node}/{trace.tell()}" if options.seed is not None else None
        self.driver = Driver(
            self,
            replace(options.config, incarnation=time.time_ns()),
            storage,
            Trace(trace, self.node, self.true_ns),
            random.Random(seed),
        )
        self._wake_ms = 0
        self._wake_scheduled = False
        self._ended: asyncio.Future[int] | None = None

    async def run(self) -> int:
        """Serves until SIGTERM, SIGINT or a failure. Returns the exit code.

        Raises:
            OSError: an address is not available.
        """
        loop, options = asyncio.get_running_loop(), self._options
        ended: asyncio.Future[int] = loop.create_future()
        self._ended = ended
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._end, 0)
        _, peer_port = options.peers[self.node]
        last: dict[str, Incoming | None] = dict.fromkeys(self._links)
        receive = partial(self._call, self.driver.receive)
        peers = await loop.create_server(
            partial(Incoming, self.node, last, receive, self.log), options.bind, peer_port
        )
        request = partial(self._call, self.driver.request)
        clients = await loop.create_server(
            partial(Connection, request), options.bind, options.client_port
        )
        self.log(f"peers at {options.bind}:{peer_port}, clients at {options.client_port}")
        tasks = [loop.create_task(link.run()) for link in self._links.values()]
        # Objects that exist now are kept until the end, so the garbage collector need not look at
        # them. Later garbage is rarely circular. With a long log, a full collection would stop the
        # node for as long as a slow disk does.
        gc.freeze()
        gc.set_threshold(50_000, 50, 50)
        try:
            self._tick()
            code = await ended
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            peers.close()
            clients.close()
        if code == 0:
            self.driver.stop()
        else:
            self.driver.abandon()
        return code

    def _end(self, code: int) -> None:
        assert self._ended is not None
        if not self._ended.done():
            self._ended.set_result(code)

    def _on_link(self, peer: str, connected: bool) -> None:
        if connected:
            self.log(f"connected to {peer}")
        else:
            self._call(self.driver.lost, peer)

    # -- event loop -----------------------------------------------------------------------------

    def _call(self, call: Callable[..., None], *arguments: Any) -> None:
        """Calls a method of the driver, and wakes the driver later in this step of the event loop.

        So everything that arrives in one step becomes one batch.
        """
        call(*arguments)
        if not self._wake_scheduled:
            self._wake_scheduled = True
            asyncio.get_running_loop().call_soon(self._wake)

    def _wake(self) -> None:
        self._wake_scheduled = False
        assert self._ended is not None
        # After a failed write nothing may be written or sent, because the earlier data is missing
        # on disk. The event loop can run another step before the process ends.
        if not self._ended.done():
            self.driver.wake()

    def _tick(self) -> None:
        """Wakes the driver if it is due. Then schedules the next check."""
        if self.monotonic_ms() >= self._wake_ms:
            self._wake()
        if self._clock.error != self._clock_error:
            self._clock_error = self._clock.error
            self.log(f"clock file: {self._clock_error or 'fine again'}")
        wait = min(TICK_MS, max(1, self._wake_ms - self.monotonic_ms()))
        asyncio.get_running_loop().call_later(wait / 1000, self._tick)

    # -- Host -----------------------------------------------------------------------------------

    def connected(self, peer: str) -> bool:
        return self._links[peer].connected

    def send(
        self, messages: Iterable[tuple[Sequence[str], Any]], encode: Callable[[Any], bytes]
    ) -> None:
        for peers, message in messages:
            links = [link for peer in peers if (link := self._links[peer]).connected]
            if links:
                framed = encode(message)
                for link in links:
                    link.put(framed)
        for link in self._links.values():
            link.flush()

    def wake_at(self, due_ms: int) -> None:
        self._wake_ms = due_ms

    def sync_then(self, done: Callable[[], None]) -> None:
        """Calls ``done`` at once, because the files are already synced."""
        self._call(done)

    def fail(self, words: str) -> None:
        log(f"gives up: {words}")
        self._end(FAILED)


def log(words: str) -> None:
    """Prints a line with the host's time of day."""
    now = time.time()
    stamp = time.strftime("%H:%M:%S", time.gmtime(now))
    sys.stdout.write(f"{stamp}.{int(now * 1000) % 1000:03d} {words}\n")
    sys.stdout.flush()


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs a server. Returns the exit code."""
    if not __debug__:
        sys.stderr.write("assertions guard the reference cluster: run it without -O\n")
        return USAGE
    try:
        options = parse(sys.argv[1:] if arguments is None else arguments)
    except OptionError as error:
        sys.stderr.write(f"harness.target.server: {error}\n")
        return USAGE
    try:
        return asyncio.run(Process(options).run())
    except (StorageError, InUse) as error:
        log(f"cannot start: {error}")
        return DAMAGED
    except OSError as error:
        log(f"gives up: {error}")
        return FAILED


if __name__ == "__main__":
    sys.exit(main())
