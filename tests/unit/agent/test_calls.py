"""The names of calls, and the traps that catch them."""

import re
import socket
import struct
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.network.call_names import Reader
from harness.agent.network.calls import IDLE_NS, MOST_NAMES, POSITIONS, Calls
from harness.agent.network.nfqueue import Packet, verdict
from harness.agent.network.segments import as_reset

SERVICES = {"api1": "api", "db": "db"}
EXPECTING = b"PUT /a HTTP/1.1\r\nExpect: 100-continue\r\n"
CONTINUE, OK = b"HTTP/1.1 100 Continue\r\n\r\n", b"HTTP/1.1 200 OK\r\n\r\n"
QUERY, PREPARE, EXECUTE, LONG_DATA, CLOSE, RESET, BULK = 3, 22, 23, 24, 25, 26, 250
LAST = b"\xff" * 4
TRACE = b"\1\1\0\1\xfe\0\x0btraceparent\x0900-ab-c-1"
ATTRIBUTES = b"\3\1\2\1\x08\0\1n\xfe\0\1x\xfe\0\1s12345678\xfc\x2c\1" + b"DELETE b;;" * 30
"""A number, NULL and a long text."""


def postgresql(kind, *texts):
    body = "".join(f"{text}\0" for text in texts).encode()
    return kind.encode() + struct.pack(">I", len(body) + 4) + body


def mysql(command, body):
    return struct.pack("<IB", len(body) + 1, command) + body


def mysql_answer(body=bytes(7), sequence=1):
    return len(body).to_bytes(3, "little") + bytes([sequence]) + body


def prepared(number):
    return mysql_answer(struct.pack("<xI7x", number)) + mysql_answer(b"\3def", 2)


def redis(command):
    words = command.split()
    return (
        f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    ).encode()


class Wire:
    """One connection from api1 to db."""

    def __init__(self):
        self.calls, self.verdicts, self.sent, self.now_ns = Calls(), [], Counter[bool](), 0
        self.obey()

    def obey(self, calls=None, resets=False, link=("api1", "db")):
        traps = {"t": {"links": [[*link]], "calls": calls, "resets": resets}} if calls else {}
        return self.calls.obey(SERVICES, traps)

    def send(self, data, back=False, again=False):
        self.sent[back] += not again
        ports, nodes = (
            ((40000, 5432), ("api1", "db")) if not back else ((5432, 40000), ("db", "api1"))
        )
        tcp = struct.pack(">HHI4xBB6x", *ports, self.sent[back], 5 << 4, 0x18)
        payload = struct.pack("B8xB10x", 0x45, socket.IPPROTO_TCP) + tcp + data
        self.packet = Packet(self.sent.total(), socket.AF_INET, "", payload)
        return self.calls.holds(self.packet, *nodes, self.verdicts.append, self.now_ns)

    def names(self, *requests):
        for request in requests:
            self.send(request)
            self.send(b"\x0c\0\0\1\0\7\0\0\0", back=True)
        return [re.sub("api → db: | #..", "", call[2]) for call in self.obey()["seen"]]


@pytest.mark.parametrize(
    ("requests", "names"),
    [
        ([b"POST /v1/orders/17/pay?token=abc HTTP/1.1\r\n\r\n", b"{}"], ["POST /v1/orders/*/pay"]),
        ([redis("AUTH secret"), redis("SET cart:c7:total 5")], ["SET cart:*"]),
        ([redis("MULTI") + redis("lpush jobs x") + redis("EXEC")], ["LPUSH jobs + EXEC"]),
        ([redis("EVALSHA abcdef0123 1 lock:k1 secret")], ["EVAL abcdef lock:*"]),
        (
            [postgresql("Q", sql) for sql in ("BEGIN", 'insert into s."orders" (a)', "COMMIT")],
            ["INSERT orders", "COMMIT, after INSERT orders"],
        ),
        ([postgresql("Q", "/* x */ SELECT 'a; from b' FROM t_17 FOR UPDATE")], ["SELECT t_*"]),
        ([postgresql("Q", "WITH due AS (SELECT 1) UPDATE jobs SET a = 1")], ["UPDATE jobs"]),
        ([postgresql("P", "s", "DELETE FROM jobs"), postgresql("B", "", "s")], ["DELETE jobs"]),
        ([mysql(3, b"\0\1UPDATE `orders` SET a = 1")], ["UPDATE orders"]),
        ([mysql(22, b"SELECT a FROM b"), mysql(23, b"\7\0\0\0\0")], ["SELECT b"]),
        ([mysql(PREPARE, b"INSERT INTO a"), mysql(BULK, b"\7\0\0\0\x80\0")], ["INSERT a"]),
        ([mysql(PREPARE, b"INSERT INTO a") + mysql(EXECUTE, LAST + b"\0")], ["INSERT a"]),
        ([mysql(PREPARE, b"INSERT INTO a") + mysql(BULK, LAST + b"\0")], ["INSERT a"]),
        ([mysql(CLOSE, bytes(4)) + mysql(QUERY, b"UPDATE a")], ["UPDATE a"]),
        ([mysql(RESET, bytes(4)) + mysql(EXECUTE, bytes(9))], ["EXECUTE"]),
        ([mysql(QUERY, b"UPDATE a") + mysql(QUERY, b"COMMIT")], ["UPDATE a + COMMIT"]),
        ([mysql(QUERY, TRACE + b"UPDATE a")], ["UPDATE a"]),
        ([mysql(QUERY, ATTRIBUTES + b"UPDATE a")], ["UPDATE a"]),
        ([mysql(QUERY, b"INSERT INTO a VALUES " + b"(1)," * 9000)[:1400]], ["INSERT a"]),
        ([struct.pack("<IIII", 16, QUERY, 0, 2013)], ["message 1 on port 5432"]),
        ([b"MKCOL /a HTTP/1.1\r\n\r\n"], ["MKCOL /a"]),
        ([b"\x17\3\3secret"] * 2, ["message 1 on port 5432", "message 2 on port 5432"]),
    ],
)
def test_names(requests, names):
    assert Wire().names(*requests) == names


@given(
    st.sampled_from([b"", b"*2\r\n$3\r\n", b"*0\r\n", b"P\0\0\0\5", b"B\0\0\0\0", b"\5\0\0\0\3"]),
    st.binary(min_size=1, max_size=40),
)
def test_any_bytes_get_plain_names(start, rest):
    for request in Reader().requests(start + rest) or ():
        assert (request.verb + request.subject).isprintable()


def test_no_length_makes_one_database_look_like_the_other():
    for padding in (" " * length for length in range(100)):
        bind = postgresql("B", "", "", padding) + postgresql("S")
        assert Wire().names(postgresql("P", "", "UPDATE a"), bind) == ["UPDATE a"]
        assert Wire().names(mysql(3, f"UPDATE a{padding}".encode())) == ["UPDATE a"]


def test_changes_of_a_table_differ_by_their_words_but_not_by_their_values():
    first, same, other = (
        Reader().requests(postgresql("Q", f"UPDATE jobs SET {change}"))
        for change in ("state = 'new', n = 1", "state = 'done', n = NULL", "lease = now()")
    )
    assert first == same != other


def test_values_without_digits_make_a_limited_number_of_points():
    keys = [first + second for first in "abcdefgh" for second in "abcdefgh"]
    assert len({*Wire().names(*(redis(f"GET {key}") for key in keys))}) == MOST_NAMES + 1


def test_positions_begin_again_after_a_pause():
    wire = Wire()
    first = wire.names(b"x")
    wire.now_ns += IDLE_NS
    assert wire.names(b"x") == first != wire.names(b"x")


def test_a_request_and_its_copy_wait_until_the_trap_is_removed():
    wire, calls = Wire(), {"api → db: DEL a": False}
    wire.obey(calls)
    assert not wire.send(redis("SET lock me NX PX 7000"))
    assert wire.send(redis("DEL a"))
    assert wire.send(redis("DEL a"), again=True)
    assert wire.obey(calls)["caught"]["t"]["lock_ms"] == 7000
    assert not wire.verdicts
    wire.obey()
    assert wire.verdicts == [verdict(wire.packet, True)] * 2
    assert not wire.send(redis("DEL a"))


def test_an_answer_becomes_a_reset():
    wire, calls = Wire(), {"api → db: DEL a": True}
    wire.obey(calls)
    assert not wire.send(redis("DEL a"))
    assert wire.send(b":1\r\n", back=True)
    wire.obey(calls, resets=True)
    wire.obey()
    assert wire.verdicts == [verdict(wire.packet, True, as_reset(wire.packet))]


def aimed_at_the_answer(*requests):
    """A wire whose trap waits for the answer to the last call of these segments."""
    wire = Wire()
    for request in requests:
        assert not wire.send(request)
    wire.obey({wire.obey()["seen"][-1][2]: True})
    return wire


@pytest.mark.parametrize(
    "segments",
    [
        [CONTINUE, OK],
        [b"HTTP/1.0 100\n\n", OK],
        [CONTINUE + OK],
        [CONTINUE + b"HTTP/1.1 ", b"200 OK\r\n\r\n"],
        [b"HTTP/1.1 102 Processing\r\n\r\n"] * 2 * POSITIONS + [OK],
        [b"HTTP/1.1 103 Early Hints\r\n", b"Link: </a>\r\n", b"\r\n" + CONTINUE, OK],
        [*(bytes([byte]) for byte in CONTINUE), OK],
        [b"HTTP/1.1 101 Switching Protocols\r\n\r\n"],
        [b"HTTP/1.1 417 Expectation Failed\r\n\r\n"],
        [OK + CONTINUE],
    ],
)
def test_only_the_final_answer_of_http_is_caught(segments):
    wire = aimed_at_the_answer(EXPECTING + b"\r\n")
    caught = [wire.send(segment, back=True) for segment in segments]
    assert caught == [False] * (len(segments) - 1) + [True]


@pytest.mark.parametrize("body", [b"GET /b HTTP/1.1\r\n\r\n", redis("DEL b"), b"\x17\3\3", b"7"])
@pytest.mark.parametrize("header", ["Content-Length: {}", "Transfer-Encoding: chunked"])
@pytest.mark.parametrize("is_split", [False, True])
def test_the_body_after_an_interim_answer_is_no_call(body, header, is_split):
    end = header.format(2 * len(body)).encode() + b"\r\n\r\n"
    wire = aimed_at_the_answer(*([EXPECTING, end] if is_split else [EXPECTING + end]))
    assert not (wire.send(CONTINUE, back=True) or wire.send(body) or wire.send(body))
    assert wire.send(OK, back=True)
    assert wire.names() == []
    assert wire.names(b"GET /c HTTP/1.1\r\n\r\n") == ["GET /c"]


def test_a_request_may_follow_a_complete_body_before_the_answer():
    wire = Wire()
    wire.send(b"PUT /a HTTP/1.1\r\ncontent-length: 3\r\n\r\n1")
    assert wire.names(b"23GET /b HTTP/1.1\r\n\r\n") == ["PUT /a", "GET /b"]


LONG_RESULT = b"".join(mysql_answer(b"\1x", row % 256) for row in range(1, 300))


@pytest.mark.parametrize(
    ("requests", "earlier", "answer"),
    [
        (
            [mysql(PREPARE, b"UPDATE a") + mysql(EXECUTE, LAST)],
            [prepared(7)[:-6], prepared(7)[-6:]],
            mysql_answer(),
        ),
        ([mysql(PREPARE, b"UPDATE a"), mysql(BULK, LAST)], [], prepared(7) + mysql_answer()),
        ([mysql(QUERY, b"BEGIN"), mysql(QUERY, b"UPDATE a")], [mysql_answer()], mysql_answer()),
        (
            [mysql(QUERY, b"SELECT a") + mysql(QUERY, b"UPDATE a")],
            [LONG_RESULT[:1001], LONG_RESULT[1001:]],
            mysql_answer(),
        ),
        (
            [mysql(CLOSE, bytes(4)) + mysql(LONG_DATA, bytes(9)) + mysql(EXECUTE, bytes(9))],
            [],
            mysql_answer(),
        ),
        (
            [mysql(QUERY, b"LOAD DATA LOCAL INFILE 'a'")],
            [mysql_answer(b"\xfba"), mysql_answer(b"\xff\xff\xff\1", 4)],
            mysql_answer(sequence=5),
        ),
        (
            [postgresql("Q", "COPY a FROM STDIN")],
            [postgresql("G", ""), postgresql("N", "a notice") + postgresql("A", "news")],
            postgresql("N", "a notice") + postgresql("C", "COPY 1"),
        ),
    ],
)
def test_what_a_database_sends_before_the_answer_passes(requests, earlier, answer):
    wire = aimed_at_the_answer(*requests)
    assert not any(wire.send(segment, back=True) for segment in earlier)
    assert wire.send(answer, back=True)


def test_pipelined_statements_get_their_own_numbers():
    wire = Wire()
    wire.send(b"".join(mysql(PREPARE, b"UPDATE " + table) for table in (b"a", b"wrong", b"b")))
    wire.send(prepared(1) + mysql_answer(b"\xff\2\0\0\0") + prepared(2), back=True)
    executions = [mysql(EXECUTE, struct.pack("<I5x", number)) for number in (2, 1)]
    assert wire.names(*executions) == ["UPDATE b", "UPDATE a"]


def test_the_rest_of_a_long_packet_is_no_call():
    wire = Wire()
    inner = mysql(QUERY, b"DELETE FROM b")
    wire.send(mysql(QUERY, b"INSERT INTO a VALUES " + inner).removesuffix(inner))
    assert wire.names(inner + mysql(QUERY, b"UPDATE c")) == ["INSERT a", "UPDATE c"]


def test_a_catch_has_its_own_body_and_not_that_of_the_last_call():
    wire, calls, head = Wire(), {"api → db: POST /": False}, b"POST / HTTP/1.1"
    wire.names(head + b"old")
    wire.obey(calls)
    assert wire.send(head) and wire.send(b"new")
    assert wire.obey(calls)["caught"]["t"]["recent"] == [b"new".hex(), head.hex()]


def test_a_trap_spares_other_links():
    wire = Wire()
    wire.obey({"api → db: DEL a": False}, link=("api2", "db"))
    assert not wire.send(redis("DEL a"))


@pytest.mark.parametrize(("back", "link"), [(False, ("api1", "db")), (True, ("db", "api1"))])
def test_messages_without_answers_are_caught(back, link):
    wire, ends = Wire(), " → ".join(SERVICES[node] for node in link)
    wire.obey({f"{ends}: message 1 on port 5432": True}, link=link)
    assert [wire.send(b"x", back) for _ in range(POSITIONS + 1)] == [False] * POSITIONS + [True]
