"""A client for keys in NATS JetStream. As in a bucket, a key's value is its last message."""

from contextlib import suppress
from uuid import uuid4

from nats.aio.client import Client
from nats.errors import MaxPayloadError
from nats.js import JetStreamContext
from nats.js.api import RawStreamMsg
from nats.js.errors import BadRequestError, NoStreamResponseError, NotFoundError

import harness

STREAM = "keys"
WRONG_LAST_SEQUENCE = (10071, 10164)


async def ignore(_: Exception) -> None:
    """Keeps the driver from printing errors. The calls raise them too."""


def value_of(message: RawStreamMsg | None) -> bytes | None:
    """The value in a message, or None if the key is missing or deleted."""
    if message is None or "KV-Operation" in (message.headers or {}):
        return None
    return message.data or b""


class Keys:
    value_type = bytes
    position: int | None = None

    def __init__(self, node: harness.Node) -> None:
        self.url, self.client = f"nats://{node.address(4222)}", Client()

    async def set_up_cluster(self) -> None:
        await (await self._stream()).add_stream(name=STREAM, subjects=["keys.>"], num_replicas=3)

    async def read(self, key: str) -> bytes | None:
        message = await self._last(key)
        self.position = message.seq if message else None
        return value_of(message)

    async def write(self, key: str, value: bytes) -> None:
        self.position = await self._publish(f"keys.{key}.value", value, {})

    async def delete(self, key: str) -> None:
        self.position = await self._publish(f"keys.{key}.value", b"", {"KV-Operation": "DEL"})

    async def cas(self, key: str, old: bytes | None, new: bytes) -> bool:
        self.position = None
        try:
            message = await self._last(key)
        except Exception as error:
            raise harness.Failed(f"read failed: {error}") from error
        if value_of(message) != old:
            return False
        subject, last, once = f"keys.{key}.value", (message and message.seq) or 0, uuid4().hex
        headers = {"Nats-Expected-Last-Subject-Sequence": str(last), "Nats-Msg-Id": once}
        try:
            self.position = await self._publish(subject, new, headers)
        except BadRequestError as error:
            if error.err_code not in WRONG_LAST_SEQUENCE:
                raise
            # A replaced leader can refuse a message that the new leader stores.
            winner = await (await self._stream()).get_msg(STREAM, last + 1, subject, next=True)
            if (winner.headers or {}).get("Nats-Msg-Id") != once:
                raise harness.Failed("another write came first") from error
            self.position = winner.seq
        return True

    async def leader(self) -> str | None:
        cluster = (await (await self._stream()).stream_info(STREAM)).cluster
        return cluster.leader if cluster else None

    def settings(self) -> dict[str, object]:
        return {"replicas": 3, "reads": "up to a mark that is written first", "retries": "none"}

    async def close(self) -> None:
        await self.client.close()

    async def _last(self, key: str) -> RawStreamMsg | None:
        # A replaced leader can answer with an old message, so write a mark and read up to it.
        stream, subject, last = await self._stream(), f"keys.{key}.value", None
        mark = await self._publish(f"keys.{key}.mark", b"", {})
        with suppress(NotFoundError):
            last = await stream.get_last_msg(STREAM, subject)
        reached = (last and last.seq) or 0
        while reached < mark:
            message = await stream.get_msg(STREAM, reached + 1, f"keys.{key}.*", next=True)
            reached = message.seq or 0
            if message.subject == subject:
                last = message
        return last

    async def _publish(self, subject: str, value: bytes, headers: dict[str, str]) -> int:
        # Without an id, an old and a new leader could both store the message.
        stream, headers = await self._stream(), {"Nats-Msg-Id": uuid4().hex} | headers
        try:
            return (await stream.publish(subject, value, headers=headers)).seq
        except (MaxPayloadError, NoStreamResponseError) as error:
            raise harness.Failed(str(error)) from error

    async def _stream(self) -> JetStreamContext:
        if not self.client.is_connected:
            await self.client.connect(
                self.url, ignore, allow_reconnect=False, reconnect_time_wait=1
            )
        return self.client.jetstream(timeout=2)
