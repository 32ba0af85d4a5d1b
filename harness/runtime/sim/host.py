"""A simulated host: a server process, a disk and clocks."""

from __future__ import annotations

import traceback
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, NamedTuple

from harness.agent.disk.stalls import IDLE
from harness.core.cluster import ClockSkew, DiskTrouble, ProcessState
from harness.core.simulation import Files, Simulable, SimulatedServer
from harness.core.util.rng import derive
from harness.runtime.sim.disk import SimDisk, Stalled
from harness.runtime.sim.loop import EPOCH_NS, SimLoop
from harness.runtime.sim.network import SimNetwork
from harness.runtime.sim.random_stream import random_stream
from harness.runtime.sim.sim_random import SimRandom

TURN_NS = 100_000
"""The time from the arrival of a message to the next turn of a waiting process.

In a turn, the process handles everything that has arrived since its previous turn.
"""
FLOOD_MESSAGES = 300
FLOOD_NS = 300_000_000
SLOW_TURN_NS = 10_000_000
"""A process that gets ``FLOOD_MESSAGES`` in ``FLOOD_NS`` and syncs nothing is slow until it syncs.

Faulty servers can repeat a request and its refusal without end. At full speed, such a run would
take minutes of processor time.
"""
SYNC_NS = 400_000
SYNC_SPREAD_NS = 300_000
"""A sync takes at least ``SYNC_NS``, plus a random time whose average is ``SYNC_SPREAD_NS``."""
SHORT_SYNC_NS = 1_000_000_000
"""A sync that a fault delays by at most this time may outlast the fault. Seeds depend on this."""
BOOT_NS = 40_000_000
"""The time from the start of a process to its first turn."""

CODEC_EVERY = 16
"""One of every ``CODEC_EVERY`` messages is encoded and decoded, to test the server's codec.

This is enough to notice within a second that the codec changes messages of some kind. To encode and
decode all messages would take a third of a run's time.
"""

UNCAUGHT = (Exception, SystemExit)
"""If a server's code raises one of these, only this server ends, like a real process."""

Answer = Callable[[int, Mapping[str, object]], None]


class _SlowSync(NamedTuple):
    epoch: int
    began_ns: int
    done: Callable[[], None]


class HostClocks:
    """A simulated node's clocks. A skew changes them in the same way as in the reference server.

    The wall clock shows the true time + ``offset_ns`` + (``rate`` - 1) · the time since the skew
    was set. In every second strobe period, it is also ahead by ``strobe_ns``.

    The monotonic clock never jumps. Its speed is ``rate`` · ``monotonic_rate``.
    """

    def __init__(self, loop: SimLoop) -> None:
        self._queue = loop.queue
        self.skew = ClockSkew()
        self._rate = 1.0
        self._since_ns = self._base_ns = self._queue.now_ns

    def set_skew(self, skew: ClockSkew) -> None:
        """Applies a skew from now on."""
        self._base_ns = self.monotonic_ns()
        self._since_ns = self._queue.now_ns
        self.skew = skew
        self._rate = skew.rate * skew.monotonic_rate

    def reset(self) -> None:
        """Resets the clocks when a new process starts.

        The monotonic clock then shows the true time, and the drift starts again at zero.
        """
        self._base_ns = self._since_ns = self._queue.now_ns

    def monotonic_ns(self) -> int:
        """The node's monotonic clock."""
        elapsed = self._queue.now_ns - self._since_ns
        return self._base_ns + (elapsed if self._rate == 1.0 else int(elapsed * self._rate))

    def wall_ns(self) -> int:
        """The node's time of day."""
        skew, now_ns = self.skew, self._queue.now_ns
        elapsed = now_ns - self._since_ns
        wall = EPOCH_NS + now_ns + skew.offset_ns + int((skew.rate - 1.0) * elapsed)
        period = skew.strobe_period_ns
        if period > 0 and elapsed // period % 2 == 1:
            wall += skew.strobe_ns
        return wall

    def simulated_ns(self, due_ms: int) -> int:
        """The simulated time at which the node's monotonic clock will show ``due_ms``.

        This is the current time if the clock already shows ``due_ms`` or more.
        """
        now_ns = self._queue.now_ns
        if self._rate == 1.0:  # the usual case, and this runs at every turn
            due_ns = due_ms * 1_000_000 - self._base_ns + self._since_ns
            return due_ns + 1 if due_ns > now_ns else now_ns
        left_ns = due_ms * 1_000_000 - self.monotonic_ns()
        # Round up, because a call that comes a nanosecond early finds nothing to do.
        return now_ns + int(left_ns / self._rate) + 1 if left_ns > 0 else now_ns


class SimHost:
    """A simulated node.

    Implements :class:`~harness.core.simulation.Host` for its server, and
    :class:`~harness.runtime.sim.network.Endpoint` for the network.
    """

    def __init__(
        self,
        loop: SimLoop,
        network: SimNetwork,
        target: Simulable,
        node: str,
        nodes: Sequence[str],
        home: Path,
        seed: int,
    ) -> None:
        self.node, self.nodes, self.home = node, nodes, home
        self.clocks = HostClocks(loop)
        self.disk = SimDisk(
            node, derive(seed, f"sim/disk/{node}"), derive(seed, f"sim/removals/{node}")
        )
        self.sync_spread_ns = SYNC_SPREAD_NS
        self.files: Files = self.disk
        self._trouble = DiskTrouble()
        self._slow_sync: _SlowSync | None = None
        self.state = "gone"
        self.starts = 0
        self.report_exit: Callable[[str], None] = lambda _node: None
        self._queue, self._network, self._seed = loop.queue, network, seed
        self._random = random_stream(loop.queue, seed, f"sim/machine/{node}")
        self._target = target
        self._server: SimulatedServer | None = None
        self._boot_pending = False
        self._epoch = 0
        self._sent = 0
        self._inbox: deque[tuple[Callable[..., None], tuple[Any, ...]]] = deque()
        self._turn_scheduled = self.syncing = False
        self._reset_flood()
        self._requested_ns = 0
        """The time that the server asked for last."""
        self._alarm_ns = 0
        """The time of the scheduled event, which may be earlier; 0 if there is none."""
        self._alarm_number = 0
        self._unanswered: dict[int, Answer] = {}
        self._requests = 0
        network.attach(node, self)

    # -- processes ------------------------------------------------------------------------------

    def process(self) -> ProcessState:
        """The state of the node's process, as a kernel would report it."""
        pid = 100 * (1 + self.nodes.index(self.node)) + self.starts
        return ProcessState(self.state, None if self.state == "gone" else pid, self.starts)

    def start(self) -> None:
        """Starts a process. Does nothing if one is running."""
        if self.state != "gone":
            return
        self.starts += 1
        self.state = "running"
        self.clocks.reset()
        self._epoch += 1
        self._queue.at(self._queue.now_ns + BOOT_NS, self._boot, self._epoch)

    def _boot(self, epoch: int) -> None:
        if epoch != self._epoch:
            return
        if self.state == "stopped":
            self._boot_pending = True
            return
        self._boot_pending = False
        name = f"sim/server/{self.node}/{self.starts}"
        try:
            rng = SimRandom(random_stream(self._queue, self._seed, name))
            self._server = self._target.simulated(self, rng)
        except (OSError, ValueError) as error:
            self.log(f"cannot start: {error}")
            self.fail(str(error))
            return
        except Stalled:
            self.syncing = True
            return
        except UNCAUGHT as error:
            self._crash(error)
            return
        self.disk.settle()
        self._network.connect(self.node)
        self._turn_soon()

    def kill(self, *, power: bool = False) -> int:
        """Kills the process. With ``power`` the host loses its power, and the disk loses what was
        not synced. Returns the number of bytes lost."""
        if self._server is not None:
            self._server.abandon()
        self._end()
        if power:
            return self.disk.lose_power()
        # The kernel completes a running sync although the process was killed. A stalled sync
        # counts as not begun, as on real nodes.
        if self._trouble.slow_ns > SHORT_SYNC_NS:
            for file in self.disk.files.values():
                file.syncing = file.durable
        self.disk.settle()
        return 0

    def stop(self) -> None:
        """Stops the server in an orderly way, or kills it if it is paused or still starting."""
        if self._server is not None:
            if self.state == "running":
                try:
                    self._server.stop()
                except UNCAUGHT as error:
                    self._crash(error)
            else:
                self._server.abandon()
        self._end()

    def fail(self, words: str) -> None:
        self.log(f"gives up: {words}")
        if self._server is not None:
            self._server.abandon()
        if self.state != "gone":
            self._end()
            self.report_exit(self.node)

    def _crash(self, error: BaseException) -> None:
        self.log("".join(traceback.format_exception(error)).rstrip())
        self.fail(f"{type(error).__name__}: {error}")

    def _end(self) -> None:
        if self.state == "gone":
            return
        self.state = "gone"
        self._server = None
        self._boot_pending = False
        self._epoch += 1
        self._inbox.clear()
        self.disk.stalls.forget()
        self._turn_scheduled = self.syncing = False
        self._cancel_alarm()
        self._reset_flood()
        self._network.disconnect(self.node)
        unanswered, self._unanswered = self._unanswered, {}
        for answer in unanswered.values():
            answer(0, {})  # a reset

    def pause(self) -> None:
        """Pauses the process, as SIGSTOP does."""
        if self.state == "running":
            self.state = "stopped"

    def resume(self) -> None:
        """Resumes the process, as SIGCONT does. The server then handles what arrived meanwhile."""
        if self.state == "stopped":
            self.state = "running"
            if self._boot_pending:
                self._boot(self._epoch)
            self._turn_soon()

    # -- turns ----------------------------------------------------------------------------------

    def _enqueue(self, call: Callable[..., None], *arguments: Any) -> None:
        self._inbox.append((call, arguments))
        self._turn_soon()

    def _reset_flood(self) -> None:
        self._turn_ns, self._arrivals, self._counted_from_ns = TURN_NS, 0, self._queue.now_ns

    def _turn_soon(self) -> None:
        if not self._turn_scheduled and not self.syncing and self.state == "running":
            self._turn_scheduled = True
            self._queue.at(self._queue.now_ns + self._turn_ns, self._turn, self._epoch)

    def _turn(self, epoch: int) -> None:
        if epoch != self._epoch:
            return
        self._turn_scheduled = False
        server = self._server
        if self.state != "running" or server is None:
            return
        inbox = self._inbox
        try:
            while inbox and self._epoch == epoch:
                call, arguments = inbox.popleft()
                call(*arguments)
            if self._epoch == epoch:
                server.wake()
        except Stalled:
            self.syncing = True  # The server waits for its disk until it is killed.
        except UNCAUGHT as error:
            self._crash(error)

    # -- Endpoint -------------------------------------------------------------------------------

    def listening(self) -> bool:
        return self._server is not None

    def leads(self) -> bool:
        server = self._server
        return server is not None and server.leads()

    def arrive(self, peer: str, message: Any) -> None:
        server = self._server
        if server is not None:
            self._inbox.append((server.receive, (peer, message)))
            self._arrivals += 1
            if self._arrivals == FLOOD_MESSAGES:
                if self._queue.now_ns - self._counted_from_ns < FLOOD_NS:
                    self._turn_ns = SLOW_TURN_NS
                self._arrivals, self._counted_from_ns = 0, self._queue.now_ns
            if not self._turn_scheduled:
                self._turn_soon()

    def disconnected(self, peer: str) -> None:
        server = self._server
        if server is not None:
            self._enqueue(server.lost, peer)

    def arrive_corrupted(self, peer: str, data: bytes) -> bool:
        server = self._server
        if server is None:
            return False
        try:
            message = server.decode(data)
        except ValueError as error:
            self.log(f"dropped a connection from {peer}: {error}")
            return False
        except UNCAUGHT as error:
            self._crash(error)
            return False
        self.arrive(peer, message)
        return True

    def request(self, method: str, path: str, body: bytes, answer: Answer) -> None:
        """Handles a client's request and passes the response to ``answer``.

        The status 0 means that the connection was reset.
        """
        server = self._server
        if server is None:
            answer(0, {})
            return
        self._requests += 1
        number = self._requests
        self._unanswered[number] = answer

        def answer_once(status: int, data: Mapping[str, object]) -> None:
            if self._unanswered.pop(number, None) is not None:
                answer(status, data)

        self._enqueue(server.request, method, path, body, answer_once)

    # -- Host -----------------------------------------------------------------------------------

    def monotonic_ms(self) -> int:
        return self.clocks.monotonic_ns() // 1_000_000

    def wall_ns(self) -> int:
        return self.clocks.wall_ns()

    def true_ns(self) -> int:
        return self._queue.now_ns

    def connected(self, peer: str) -> bool:
        return self._network.channels[self.node, peer].connected

    def send(
        self, messages: Iterable[tuple[Sequence[str], Any]], encode: Callable[[Any], bytes]
    ) -> None:
        for peers, message in messages:
            self._sent += 1
            if self._sent % CODEC_EVERY == 0 and self._server is not None:
                message = self._server.decode(encode(message))
            self._network.send(self.node, peers, message, encode)

    def wake_at(self, due_ms: int) -> None:
        """Calls the server's ``wake`` when the node's monotonic clock shows ``due_ms``.

        Each call of this method replaces the time that the previous call has set. If the new time
        is later, the event for the old time stays in the queue. When it is due, it only schedules
        an event for the new time. This saves events, because each message from the leader postpones
        an election time-out.
        """
        due_ns = self._requested_ns = self.clocks.simulated_ns(due_ms)
        if self._alarm_ns == 0 or due_ns < self._alarm_ns:
            self._set_alarm(due_ns)

    def _set_alarm(self, due_ns: int) -> None:
        self._alarm_ns = due_ns
        self._alarm_number += 1
        self._queue.at(due_ns, self._alarm, self._alarm_number)

    def _alarm(self, number: int) -> None:
        if number != self._alarm_number:
            return
        self._alarm_ns = 0
        if self._requested_ns > self._queue.now_ns:
            self._set_alarm(self._requested_ns)
        else:
            self._turn_soon()

    def _cancel_alarm(self) -> None:
        """Cancels the call that :meth:`wake_at` has scheduled."""
        self._alarm_ns = 0
        self._alarm_number += 1

    def set_skew(self, skew: ClockSkew) -> None:
        """Changes the clocks. Timers are scheduled again, because they are due at other times."""
        self.clocks.set_skew(skew)
        self._cancel_alarm()
        self._turn_soon()

    def sync_then(self, done: Callable[[], None]) -> None:
        took_ns = SYNC_NS + self._random.exponential(self.sync_spread_ns)
        self._reset_flood()
        self.syncing = True
        now_ns = self._queue.now_ns
        if extra_ns := self.disk.extra_ns():
            self._slow_sync = sync = _SlowSync(self._epoch, now_ns, done)
            self._queue.at(now_ns + took_ns + extra_ns, self._end_slow_sync, sync)
        else:
            self._queue.at(now_ns + took_ns, self._synced, self._epoch, done)

    def set_trouble(self, trouble: DiskTrouble) -> None:
        """Sets the faults of the disk. A long sync ends with its fault, as on real nodes."""
        self.disk.obey(**asdict(trouble))
        if self._slow_sync and self._trouble.slow_ns > SHORT_SYNC_NS:
            self._queue.at(self._queue.now_ns, self._end_slow_sync, self._slow_sync)
        self._trouble = trouble

    def _end_slow_sync(self, sync: _SlowSync) -> None:
        if sync is self._slow_sync and sync.epoch == self._epoch:
            self._slow_sync = None
            self.disk.time_sync(self._queue.now_ns - sync.began_ns)
            self._synced(sync.epoch, sync.done)

    def _synced(self, epoch: int, done: Callable[[], None]) -> None:
        if epoch == self._epoch:
            self.disk.settle()
            if self.disk.stalls.chance and self.disk.stalls.before(IDLE):
                return
            self.syncing = False
            self._inbox.appendleft((done, ()))
            self._turn_soon()

    def log(self, words: str) -> None:
        """Writes a line with the simulated time of day into the node's log."""
        seconds, rest = divmod(EPOCH_NS + self._queue.now_ns, 1_000_000_000)
        clock = seconds % 86_400
        stamp = f"{clock // 3600:02}:{clock // 60 % 60:02}:{clock % 60:02}.{rest // 1_000_000:03}"
        with (self.home / "log.txt").open("a", encoding="utf-8") as file:
            file.write(f"{stamp} {words}\n")
