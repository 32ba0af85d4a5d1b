"""Builds the queues of one of the agent's devices with the command tc, and reads their counts.

``tc -s qdisc show dev quorum-shape`` shows them in a node::

    tbf            splits the kernel's large packets into those that a wire would carry
    └ htb          runs the classifier
      └ class      a token bucket for each rate limit, if the lane has any
        └ class    a lane: netem if it delays, and otherwise a plain queue

A lane never changes. After its fault, it stays until it is empty, so packets keep their delay.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterator, Sequence

from harness.agent import tools
from harness.agent.network.ruleset import Senders
from harness.agent.network.tc import classifier, devices, filters
from harness.agent.network.tc.lanes import Lane, Routes
from harness.agent.tools import Command, ToolFailed

Rates = tuple[tuple[str, int], ...]

_HTB, _UNMATCHED, _FIRST_FREE = 2, 3, 4
"""A class and its queue have the same number."""
_UNLIMITED = "ceil 1tbit cburst 100mb"
_ON_ITS_OWN, _BORROWS = "rate 1tbit burst 100mb", "rate 8bit burst 1"
_MAX_PACKETS = 100_000
_LINK_HEADER, _USUAL_MTU, _USUAL_PACKET = 18, 1500, 256
_BUFFER_S = 0.5
"""A lane with a rate limit drops the packets that would wait longer than about this time."""
_BURST_S = 0.002
"""A token bucket makes up for a timer that is this late."""


class Queues:
    """A device with lanes."""

    def __init__(self, netns: int | None, name: str, *, copies: bool = False) -> None:
        """Creates the device. Packets without a lane pass, unless they are ``copies``."""
        self._netns, self._name, self._copies = netns, name, copies
        self._lanes: dict[Lane, int] = {}
        self._buckets: dict[Rates, int] = {}
        self._draining: dict[int, Lane] = {}
        self._earlier: Counter[tuple[str, str]] = Counter()
        with devices.connect(netns) as netlink:
            mtus = [device.mtu for device in devices.entrances(netlink)]
            self._frame = max([_USUAL_MTU, *mtus]) + _LINK_HEADER
            self.device = devices.create(netlink, name)
        self._run(
            [
                f"qdisc add dev {name} root handle 1: tbf rate 1tbit burst {self._frame} limit 1mb",
                f"qdisc add dev {name} parent 1:1 handle {_HTB}: htb default {_UNMATCHED}",
                *self._lane_commands(_UNMATCHED, Lane(drops=copies)),
            ]
        )

    def route(self, routes: Routes, senders: Senders) -> None:
        """Sends the packets that arrive from now on into these lanes."""
        wanted = dict.fromkeys(lane for choices in routes.values() for _, lane in choices)
        commands = [*self._remove_empty()]
        for lane in wanted:
            if lane not in self._lanes:
                commands += self._add(lane)
        self._run(commands)
        classes = {
            flow: [(share, _HTB << 16 | self._lanes[lane]) for share, lane in choices]
            for flow, choices in routes.items()
        }
        options = filters.classifying(classifier.program(classes, senders))
        with devices.connect(self._netns) as netlink:
            filters.attach(netlink, filters.Slot(self.device, _HTB << 16, 1), options)
        ended = [lane for lane in self._lanes if lane not in wanted]
        self._earlier += self._count(ended)
        self._draining |= {self._lanes.pop(lane): lane for lane in ended}

    def redirection(self, program: bytes) -> bytes:
        """The options of a filter that sends the packets which a program matches to this device."""
        return filters.redirecting(program, self.device, copies=self._copies)

    def counts(self) -> Counter[tuple[str, str]]:
        """(Sender, name of a count) → its value since the device was created."""
        return self._earlier + self._count([*self._lanes])

    def _count(self, lanes: Sequence[Lane]) -> Counter[tuple[str, str]]:
        counts: Counter[tuple[str, str]] = Counter()
        for lane, queue in zip(lanes, self._read([self._lanes[lane] for lane in lanes])):
            for counter in lane.counters:
                counts[counter] += queue.sent + queue.dropped + queue.waiting
            for source, _ in lane.rates:
                counts[source, "carried"] += queue.sent_bytes
        return counts

    def _read(self, numbers: Sequence[int]) -> list[filters.Queue]:
        with devices.connect(self._netns) as netlink:
            found = filters.queues(netlink)
        try:
            return [found[self.device, number << 16] for number in numbers]
        except KeyError:
            raise ToolFailed("another program has removed the queues of tc") from None

    def _free_number(self) -> int:
        used = {*self._lanes.values(), *self._buckets.values(), *self._draining}
        return next(number for number in itertools.count(_FIRST_FREE) if number not in used)

    def _add(self, lane: Lane) -> Iterator[str]:
        for rates in _buckets_of(lane):
            if rates not in self._buckets:
                number = self._buckets[rates] = self._free_number()
                _, rate = rates[-1]
                burst = max(self._frame, round(rate * _BURST_S))
                own = _BORROWS if rates[:-1] else f"rate {rate}bps burst {burst}"
                yield self._class(number, rates[:-1], f"{own} ceil {rate}bps cburst {burst}")
        self._lanes[lane] = self._free_number()
        yield from self._lane_commands(self._lanes[lane], lane)

    def _lane_commands(self, number: int, lane: Lane) -> Iterator[str]:
        own = _BORROWS if lane.rates else _ON_ITS_OWN
        yield self._class(number, lane.rates, f"{own} {_UNLIMITED}")
        place = f"dev {self._name} parent {_HTB}:{number:x} handle {number:x}:"
        yield f"qdisc add {place} {self._queue(lane)}"

    def _class(self, number: int, bucket: Rates, limits: str) -> str:
        parent = self._buckets[bucket] if bucket else 0
        place = f"dev {self._name} parent {_HTB}:{parent:x} classid {_HTB}:{number:x}"
        return f"class add {place} htb {limits} quantum {self._frame}"

    def _queue(self, lane: Lane) -> str:
        if lane.drops:
            return "pfifo limit 0"
        rate = min((rate for _, rate in lane.rates), default=0)
        room = round(rate * (_BUFFER_S + lane.delay_ns / 1e9)) + self._frame
        if lane.delay_ns or lane.jitter_ns:
            packets = min(room // _USUAL_PACKET, _MAX_PACKETS) if rate else _MAX_PACKETS
            times = f"{lane.delay_ns // 1000}us {lane.jitter_ns // 1000}us"
            return f"netem limit {packets} delay {times}"
        return f"bfifo limit {room}" if rate else f"pfifo limit {_MAX_PACKETS}"

    def _remove_empty(self) -> Iterator[str]:
        numbers = [*self._draining]
        empty = [number for number, queue in zip(numbers, self._read(numbers)) if not queue.waiting]
        for number in empty:
            del self._draining[number]
        lanes = (*self._lanes, *self._draining.values())
        unused = self._buckets.keys() - {rates for lane in lanes for rates in _buckets_of(lane)}
        empty += [self._buckets.pop(rates) for rates in sorted(unused, key=len, reverse=True)]
        return (f"class del dev {self._name} classid {_HTB}:{number:x}" for number in empty)

    def _run(self, commands: Sequence[str]) -> None:
        if commands:
            text = "".join(f"{command}\n" for command in commands)
            tools.run(Command(("tc", "-batch", "-"), text, self._netns))


def _buckets_of(lane: Lane) -> list[Rates]:
    """The token buckets of a lane, the outermost first. Each is named by the path to it."""
    return [lane.rates[: depth + 1] for depth in range(len(lane.rates))]
