"""Writes the programs with which the kernel sorts packets into flows, and draws their lanes.

They are classic BPF (linux/filter.h), which needs no compiler and no privilege beyond that of tc.
The filters ``u32`` and ``flower`` cannot draw random numbers.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from itertools import accumulate

from harness.agent.machines import CLIENTS, ports_of
from harness.agent.network.probe_format import MAX_BYTES, PORT_MARK, UNUSED_PORT
from harness.agent.network.rules import NEIGHBOUR_DISCOVERY
from harness.agent.network.ruleset import Senders
from harness.agent.network.tc.lanes import Flow
from harness.agent.tools import Refused

NO_MATCH, MATCH = 0, 0xFFFFFFFF
INSTRUCTION = struct.Struct("=HBBI")

Results = Mapping[Flow, Sequence[tuple[float, int]]]
"""Flow → what the program returns with which probability. Otherwise it returns NO_MATCH."""
Code = list[bytes]

# Operations. A and X are the registers. The loads that end with _AT_X add X to their offset.
_CONSTANT, _WORD, _HALF, _BYTE = 0x00, 0x20, 0x28, 0x30
_WORD_AT_X, _HALF_AT_X, _BYTE_AT_X = 0x40, 0x48, 0x50
_LOAD, _STORE, _A_TO_X, _OR, _AND, _SHIFT_LEFT = 0x60, 0x02, 0x07, 0x44, 0x54, 0x64
_SKIP, _EQUALS, _AT_LEAST, _RETURN = 0x05, 0x15, 0x35, 0x06
# Offsets with a special meaning: the IP header, and values that are not in the packet.
_IP, _ETHERTYPE, _HAS_VLAN_TAG, _RANDOM = -0x100000, -0x1000, -0x1000 + 48, -0x1000 + 56
# The program's variables. _FLOW has a bit for probes, and then one for each part of the link.
_VARIABLES = _PROTOCOL, _FROM_PORT, _TO_PORT, _FLOW, _IS_SENDER = range(5)

_ETHERTYPES = {4: 0x0800, 6: 0x86DD}
_SOURCE_AT = {4: 12, 6: 8}
_UDP_HEADER = 8
_MAX_INSTRUCTIONS, _MAX_PARTS = 4096, 31
_TOO_MANY = "tc cannot tell this number of links and ports apart at once"


def program(results: Results, senders: Senders, spared: Sequence[int] = ()) -> bytes:
    """A program that returns these results. Packets of the ``spared`` TCP ports never match.

    Raises:
        Refused: the program would be too long for the kernel.
    """
    code = _read_headers() + _spare(spared) + _read_probe()
    for end in sorted({(flow.sender, flow.is_answer) for flow in results}):
        sender, is_answer = end
        own = {flow: results[flow] for flow in results if (flow.sender, flow.is_answer) == end}
        body = _choose_flow(own)
        if sender == CLIENTS:
            probe = [] if is_answer else _if_has(_TO_PORT, UNUSED_PORT, _set(_FLOW, 1))
            body = _if_has(_PROTOCOL, socket.IPPROTO_TCP, probe + body)
        code += _find_sender(senders[sender], is_answer=is_answer) + _if_has(_IS_SENDER, 1, body)
    code += _do(_RETURN, NO_MATCH)
    if len(code) > _MAX_INSTRUCTIONS:
        raise Refused(_TOO_MANY)
    return b"".join(code)


def _do(operation: int, operand: int = 0) -> Code:
    return [INSTRUCTION.pack(operation, 0, 0, operand & 0xFFFFFFFF)]


def _if(comparison: int, operand: int, body: Code) -> Code:
    # A conditional jump reaches only 255 instructions, so it skips an unconditional one.
    return [INSTRUCTION.pack(comparison, 1, 0, operand), *_do(_SKIP, len(body)), *body]


def _if_below(limit: int, body: Code) -> Code:
    return [INSTRUCTION.pack(_AT_LEAST, 0, 1, limit), *_do(_SKIP, len(body)), *body]


def _if_within(span: range, body: Code) -> Code:
    return _if(_AT_LEAST, span.start, _if_below(span.stop, body))


def _if_has(variable: int, value: int, body: Code) -> Code:
    return _do(_LOAD, variable) + _if(_EQUALS, value, body)


def _if_version(version: int, body: Code) -> Code:
    return _do(_WORD, _ETHERTYPE) + _if(_EQUALS, _ETHERTYPES[version], body)


def _if_bytes(load: int, offset: int, wanted: bytes, body: Code) -> Code:
    for index, (word,) in enumerate(struct.iter_unpack("!I", wanted)):
        body = _do(load, offset + 4 * index) + _if(_EQUALS, word, body)
    return body


def _set(variable: int, value: int) -> Code:
    return _do(_CONSTANT, value) + _do(_STORE, variable)


def _read_headers() -> Code:
    """Sets the protocol and the ports, and X to the length of the IP header."""
    code = [instruction for variable in _VARIABLES for instruction in _set(variable, 0)]
    ipv4 = _do(_BYTE, _IP) + _do(_AND, 0xF) + _do(_SHIFT_LEFT, 2) + _do(_A_TO_X)
    ipv4 += _do(_BYTE, _IP + 9) + _do(_STORE, _PROTOCOL)
    # Only the first fragment of a packet has ports.
    fragment_offset = _do(_HALF, _IP + 6) + _do(_AND, 0x1FFF)
    code += _if_version(4, fragment_offset + _if(_EQUALS, 0, ipv4))
    ipv6 = _do(_CONSTANT, 40) + _do(_A_TO_X) + _do(_BYTE, _IP + 6) + _do(_STORE, _PROTOCOL)
    code += _if_version(6, ipv6)
    ports = _do(_HALF_AT_X, _IP) + _do(_STORE, _FROM_PORT)
    ports += _do(_HALF_AT_X, _IP + 2) + _do(_STORE, _TO_PORT)
    for protocol in (socket.IPPROTO_TCP, socket.IPPROTO_UDP):
        code += _if_has(_PROTOCOL, protocol, ports)
    return code


def _spare(ports: Sequence[int]) -> Code:
    leave = _do(_RETURN, NO_MATCH)
    # A packet with a tag arrives again, at the device of its VLAN.
    code = _do(_WORD, _HAS_VLAN_TAG) + _if(_EQUALS, 1, leave)
    for kind in NEIGHBOUR_DISCOVERY:
        of_kind = _do(_BYTE_AT_X, _IP) + _if(_EQUALS, kind, leave)
        code += _if_has(_PROTOCOL, socket.IPPROTO_ICMPV6, of_kind)
    for port in ports:
        at_port = _if_has(_FROM_PORT, port, leave) + _if_has(_TO_PORT, port, leave)
        code += _if_has(_PROTOCOL, socket.IPPROTO_TCP, at_port)
    return code


def _read_probe() -> Code:
    """Gives a probe the port for which it stands."""
    port_at = _UDP_HEADER + len(PORT_MARK)
    code = _do(_HALF_AT_X, _IP + port_at) + _do(_STORE, _FROM_PORT) + _do(_STORE, _TO_PORT)
    code = _if_bytes(_WORD_AT_X, _IP + _UDP_HEADER, PORT_MARK, code + _set(_FLOW, 1))
    # A load that fails ends the program, so the length is checked first.
    lengths = range(port_at + 2, _UDP_HEADER + MAX_BYTES + 1)
    code = _do(_HALF_AT_X, _IP + 4) + _if_within(lengths, code)
    return _if_has(_PROTOCOL, socket.IPPROTO_UDP, code)


def _find_sender(addresses: Sequence[str], *, is_answer: bool) -> Code:
    code = _set(_IS_SENDER, 0)
    for address in map(ip_address, addresses):
        offset = _IP + _SOURCE_AT[address.version] + (len(address.packed) if is_answer else 0)
        found = _if_bytes(_WORD, offset, address.packed, _set(_IS_SENDER, 1))
        code += _if_version(address.version, found)
    return code


def _choose_flow(results: Results) -> Code:
    """Returns the result for a packet of the one sender that these flows have."""
    parts = sorted({part for flow in results for part in flow.parts})
    if len(parts) > _MAX_PARTS:
        raise Refused(_TOO_MANY)
    bits, code = {part: 2 << index for index, part in enumerate(parts)}, []
    for part, bit in bits.items():
        mark = _do(_LOAD, _FLOW) + _do(_OR, bit) + _do(_STORE, _FLOW)
        for span in ports_of(part):
            code += _do(_LOAD, _FROM_PORT) + _if_within(span, mark)
            code += _do(_LOAD, _TO_PORT) + _if_within(span, mark)
    for flow, choices in results.items():
        number = flow.is_probe + sum(bits[part] for part in flow.parts)
        code += _if_has(_FLOW, number, _draw(choices))
    return code + _do(_RETURN, NO_MATCH)


def _draw(choices: Sequence[tuple[float, int]]) -> Code:
    code = _do(_WORD, _RANDOM)
    for total, (_, result) in zip(accumulate(share for share, _ in choices), choices):
        limit = round(total * 2**32)
        if limit >= 2**32:
            return code + _do(_RETURN, result)
        code += _if_below(limit, _do(_RETURN, result))
    return code + _do(_RETURN, NO_MATCH)
