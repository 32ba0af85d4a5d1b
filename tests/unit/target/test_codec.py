"""Tests that messages are the same after encoding and decoding.

The result must not depend on the pieces in which the stream arrives. Invalid frames must be
refused.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.target.codec import CodecError, Hello, Unframer, WireMessage, frame, parse
from harness.target.events import Forward, ForwardReply
from harness.target.raft.messages import (
    Append,
    AppendReply,
    Entry,
    InstallSnapshot,
    ReadReply,
    ReadRequest,
    RequestVote,
    SnapshotReply,
    TimeoutNow,
    VoteReply,
)

numbers = st.integers(0, (1 << 64) - 1)
entries = st.builds(Entry, numbers, numbers, st.integers(0, 255), st.binary(max_size=20))
messages: st.SearchStrategy[WireMessage] = st.one_of(
    st.builds(Hello, numbers, st.text(), st.text()),
    st.builds(RequestVote, numbers, numbers, numbers, st.booleans(), st.booleans()),
    st.builds(VoteReply, numbers, st.booleans(), st.booleans(), numbers),
    st.builds(
        Append,
        numbers,
        numbers,
        numbers,
        numbers,
        numbers,
        st.lists(entries, max_size=4).map(tuple),
    ),
    st.builds(AppendReply, numbers, st.booleans(), numbers, numbers, numbers, numbers, numbers),
    st.builds(
        InstallSnapshot,
        numbers,
        numbers,
        numbers,
        numbers,
        st.booleans(),
        numbers,
        st.binary(),
        st.binary(),
    ),
    st.builds(SnapshotReply, numbers, numbers, numbers, numbers, numbers),
    st.builds(TimeoutNow, numbers),
    st.builds(ReadRequest, numbers),
    st.builds(ReadReply, numbers, numbers),
    st.builds(Forward, numbers, st.binary()),
    st.builds(ForwardReply, numbers, st.binary()),
)


@given(st.lists(messages, max_size=5), st.lists(st.integers(1, 30), min_size=1))
def test_decoding_inverts_encoding_for_any_pieces(
    sent: list[WireMessage], sizes: list[int]
) -> None:
    stream = b"".join(frame(message) for message in sent)
    unframer = Unframer()
    received = []
    at = turn = 0
    while at < len(stream):
        size = sizes[turn % len(sizes)]
        received += [parse(payload) for payload in unframer.feed(stream[at : at + size])]
        at, turn = at + size, turn + 1
    assert received == sent


@given(messages, st.data())
def test_a_flipped_bit_is_detected(message: WireMessage, data: st.DataObject) -> None:
    framed = bytearray(frame(message))
    place = data.draw(st.integers(0, len(framed) - 1))
    framed[place] ^= 1 << data.draw(st.integers(0, 7))
    try:
        payloads = Unframer().feed(bytes(framed))
    except CodecError:
        return
    assert payloads == [], "a longer frame than there is: it waits for the rest"


@given(st.binary(max_size=40))
def test_random_bytes_are_refused(payload: bytes) -> None:
    try:
        message = parse(payload)
    except CodecError:
        return
    assert Unframer().feed(frame(message))[0][:1] == payload[:1]


def test_error_messages() -> None:
    with pytest.raises(CodecError, match="a frame of"):
        Unframer().feed(b"\xff" * 8)
    with pytest.raises(CodecError, match="TimeoutNow: 10 bytes, 9 expected"):
        parse(Unframer().feed(frame(TimeoutNow(1)))[0] + b"x")


@given(messages)
def test_the_code_of_each_type_stays_the_same(message: WireMessage) -> None:
    raft = RequestVote, VoteReply, Append, AppendReply, InstallSnapshot, SnapshotReply, TimeoutNow
    types = Hello, *raft, ReadRequest, ReadReply, Forward, ForwardReply
    (payload,) = Unframer().feed(frame(message))
    assert types[payload[0]] is type(message)
