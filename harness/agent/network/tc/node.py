"""Applies the behaviours of the links to one node, and keeps their lease."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress

from harness.agent.machines import Behaviour
from harness.agent.netlink import Netlink
from harness.agent.network import rules
from harness.agent.network.ruleset import Senders
from harness.agent.network.tc import classifier, devices, filters, lanes
from harness.agent.network.tc.devices import COPIES, PACKETS
from harness.agent.network.tc.filters import EGRESS, INGRESS, Slot
from harness.agent.network.tc.lease import new_lease
from harness.agent.network.tc.queues import Queues
from harness.agent.tools import Refused, ToolFailed

_LEASE, _PRIORITIES = 0xFFFD, {COPIES: 0xFFFE, PACKETS: 0xFFFF}
"""The agent's filters are the last ones, so the user's filters get all packets as before."""


class ShapedNode:
    """The agent's devices and filters in one network namespace."""

    def __init__(self, netns: int, guard: rules.Guard) -> None:
        self._netns, self._guard = netns, guard
        self._queues: dict[str, Queues] = {}
        self._slots: set[Slot] = set()
        self._applied: tuple[Mapping[str, Behaviour], Senders] | None = None
        self._renewed_s = 0.0
        self._gap = ""
        """Why the behaviours did not apply at some time since there were none."""
        self._latest: Counter[tuple[str, str]] = Counter()
        self._earlier: Counter[tuple[str, str]] = Counter()
        """The counts of devices that no longer exist."""

    def shape(self, behaviours: Mapping[str, Behaviour], senders: Senders) -> None:
        """Sets the behaviour of each sender's packets. After a failure, all packets pass."""
        if (behaviours, senders) == self._applied:
            return
        self._gap = self._why_gap() if behaviours else ""
        try:
            self._attach(self._route(behaviours, senders))
        except (Refused, ToolFailed, OSError) as error:
            self.remove()
            if behaviours:
                self._gap = str(error)
                raise
        self._applied = behaviours, senders

    def _route(
        self, behaviours: Mapping[str, Behaviour], senders: Senders
    ) -> dict[tuple[int, int], bytes]:
        """Builds the lanes. Returns the filters that lead to them, by direction and priority."""
        wanted = {}
        routes_of = {PACKETS: lanes.routes(behaviours), COPIES: lanes.routes_of_copies(behaviours)}
        for name, routes in routes_of.items():
            if routes and name not in self._queues:
                self._queues[name] = Queues(self._netns, name, copies=name == COPIES)
            if name in self._queues:
                self._queues[name].route(routes, senders)
            for direction in (INGRESS, EGRESS):
                if flows := [flow for flow in routes if flow.is_answer == (direction == EGRESS)]:
                    matches = dict.fromkeys(flows, ((1.0, classifier.MATCH),))
                    program = classifier.program(matches, senders, self._guard.spared)
                    wanted[direction, _PRIORITIES[name]] = self._queues[name].redirection(program)
        return wanted

    def _attach(self, wanted: Mapping[tuple[int, int], bytes]) -> None:
        with devices.connect(self._netns) as netlink:
            options = {}
            for device in devices.entrances(netlink):
                for direction, priority in wanted:
                    if direction not in devices.allow_filters(netlink, device.number):
                        raise ToolFailed(
                            f"tc cannot delay the answers to clients, because {device.name} has "
                            "the qdisc ingress. Replace it with clsact"
                        )
                    options[Slot(device.number, direction, priority)] = wanted[direction, priority]
            slots = self._lease(netlink, options) | options.keys()
            for slot, chosen in options.items():
                filters.attach(netlink, slot, chosen)
            for slot in sorted(self._present(netlink) - slots, reverse=True):
                filters.detach(netlink, slot)
            self._slots = slots

    def _lease(self, netlink: Netlink, slots: Iterable[Slot]) -> set[Slot]:
        """Puts a new lease before these filters if they need one, and returns its places."""
        leases = {slot._replace(priority=_LEASE) for slot in slots if self._guard.lease}
        if leases:
            began_s = time.monotonic()
            with new_lease() as options:
                for slot in leases:
                    filters.attach(netlink, slot, options)
            self._renewed_s = began_s
        return leases

    def _present(self, netlink: Netlink) -> set[Slot]:
        numbers = {slot.device for slot in self._slots}
        return {slot for number in numbers for slot in filters.attached(netlink, number)}

    def _why_gap(self) -> str:
        if not self._slots:
            return self._gap
        with devices.connect(self._netns) as netlink:
            # A container that stops loses its devices, and then gets no packets at all.
            existing = {device.number for device in devices.listed(netlink).values()}
            self._slots = {slot for slot in self._slots if slot.device in existing}
            if self._slots - self._present(netlink):
                return "another program has removed the filters of tc"
        if self._guard.lease and time.monotonic() > self._renewed_s + rules.SURE_LEASE_S:
            return "the filters of tc expired, because the agent has stalled"
        return self._gap

    def renew(self) -> None:
        """Renews the lease."""
        self._gap = self._why_gap()
        with devices.connect(self._netns) as netlink:
            self._lease(netlink, self._present(netlink))

    def counts(self) -> Counter[tuple[str, str]]:
        """(Sender, name of a count) → its value.

        Raises:
            ToolFailed: the current behaviours were not in force all the time.
        """
        if reason := self._why_gap():
            raise ToolFailed(reason)
        return self._read_counts()

    def _read_counts(self) -> Counter[tuple[str, str]]:
        # A reading can miss a packet that just leaves its queue, but counts must never fall.
        self._latest |= sum((queues.counts() for queues in self._queues.values()), self._earlier)
        return self._latest

    def move(self, netns: int) -> None:
        """Continues in another network namespace, from the next call of :meth:`shape` on."""
        self.remove()
        self._netns = netns

    def remove(self) -> None:
        """Removes the devices and filters, and keeps their counts."""
        with suppress(ToolFailed):
            self._read_counts()
        self._earlier = Counter(self._latest)
        self._queues, self._slots, self._applied = {}, set(), None
        devices.remove_all(self._netns)
