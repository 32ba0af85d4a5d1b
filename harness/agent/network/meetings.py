"""Finds out which servers have ever sent data to each other, over TCP or UDP.

Raw sockets in each node get copies of the packets from other groups, and each such packet joins two
groups. When one group is left, the sockets are closed. So a cluster pays only during its start.
"""

from __future__ import annotations

import asyncio
import ctypes
import socket
import struct
from collections.abc import Callable, Collection
from contextlib import suppress

from harness.agent import linux
from harness.agent.machines import Machine

# Constants of asm/socket.h and linux/filter.h.
_ATTACH_FILTER = 26
_LOAD_WORD, _LOAD_HEADER_LENGTH, _LOAD_PAYLOAD_BYTE = 0x20, 0xB1, 0x50
_JUMP_IF_EQUAL, _JUMP_IF_SET, _RETURN = 0x15, 0x45, 0x06
_SOURCE_AT, _TCP_FLAGS_AT, _PUSH = 12, 13, 8
_HEADERS_BYTES = 64


class Meetings:
    """Watches nodes whose servers have not started yet.

    ``probe_port`` gives the port at which a node gets the agent's own datagrams.
    """

    def __init__(self, machines: Collection[Machine], probe_port: Callable[[str], int]) -> None:
        self._probe_port = probe_port
        self._nodes = {socket.inet_aton(machine.address): machine.node for machine in machines}
        self._groups = {machine.node: {machine.node} for machine in machines}
        self._taps: dict[socket.socket, str] = {}
        try:
            for machine in machines:
                for protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP):
                    self._open(machine, protocol)
            self._update()
        except OSError:  # Without a tap in each node, silence proves nothing.
            self._close()

    def groups(self) -> list[list[str]]:
        """The groups between which no data has passed. Empty if there is one, or it is unknown."""
        for tap in [*self._taps]:
            self._read(tap)
        groups = {tuple(sorted(group)) for group in self._groups.values()}
        return sorted(map(list, groups)) if self._taps else []

    def _open(self, machine: Machine, protocol: int) -> None:
        with linux.in_netns(machine.netns):
            tap = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
        self._taps[tap] = machine.node
        asyncio.get_running_loop().add_reader(tap, self._read, tap)

    def _read(self, tap: socket.socket) -> None:
        with suppress(OSError):  # No more packets wait.
            while node := self._taps.get(tap):
                packet = tap.recv(_HEADERS_BYTES)
                sender = self._nodes.get(packet[_SOURCE_AT : _SOURCE_AT + 4], node)
                port = int.from_bytes(packet[4 * (packet[0] & 15) :][2:4], "big")
                is_probe = tap.proto == socket.IPPROTO_UDP and port == self._probe_port(node)
                if not is_probe and sender not in self._groups[node]:
                    joined = self._groups[node] | self._groups[sender]
                    self._groups.update(dict.fromkeys(joined, joined))
                    self._update()

    def _update(self) -> None:
        if all(len(group) == len(self._groups) for group in self._groups.values()):
            self._close()
        for tap, node in self._taps.items():
            group = self._groups[node]
            _filter(tap, [address for address, other in self._nodes.items() if other not in group])

    def _close(self) -> None:
        for tap in self._taps:
            asyncio.get_running_loop().remove_reader(tap)
            tap.close()
        self._taps.clear()


def _filter(tap: socket.socket, senders: Collection[bytes]) -> None:
    """Lets only the data of these senders pass. A refused connection has none."""
    drop, keep = (_RETURN, 0, 0, 0), (_RETURN, 0, 0, _HEADERS_BYTES)
    program = [(_LOAD_WORD, 0, 0, _SOURCE_AT)]
    for place, address in enumerate(senders):
        program.append((_JUMP_IF_EQUAL, len(senders) - place, 0, int.from_bytes(address, "big")))
    program.append(drop)
    if tap.proto == socket.IPPROTO_TCP:
        program += [
            (_LOAD_HEADER_LENGTH, 0, 0, 0),
            (_LOAD_PAYLOAD_BYTE, 0, 0, _TCP_FLAGS_AT),
            (_JUMP_IF_SET, 1, 0, _PUSH),
            drop,
        ]
    program.append(keep)
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in program))
    reference = struct.pack("HP", len(program), ctypes.addressof(code))
    tap.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, reference)
