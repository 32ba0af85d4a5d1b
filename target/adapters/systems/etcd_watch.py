"""A watch of one key in etcd. The gateway sends a JSON object per line in an endless answer."""

from __future__ import annotations

import asyncio
import json
from base64 import b64decode
from itertools import takewhile
from typing import Any

from harness.core.history.watches import COMPACTED, PROGRESS, REQUEST_PROGRESS, WATCH, WatchEvent
from harness.core.operations import Call, Completion, Outcome
from harness.core.util.tasks import is_set_within
from harness.core.values import Value, freeze
from harness.target.adapters.http import Broken, HttpClient, NotSent
from harness.target.adapters.systems.etcd_store import EtcdStore, base64_text
from harness.target.adapters.systems.etcd_transactions import EtcdClient
from harness.target.adapters.systems.versioned import Refused

WAIT_S = 0.2
"""How long a call waits for an event. etcd looks up old events for new watches every 0.1 s."""


class WatchingClient(EtcdClient):
    """A client that can also delete and watch keys."""

    def __init__(self, store: EtcdStore, watch: EtcdWatch, node: str) -> None:
        super().__init__(store, node)
        self._watch = watch

    async def _invoke(self, call: Call, key: str, timeout_s: float) -> Completion:
        if call.f == WATCH.name and isinstance(call.value, int):
            answer = await self._watch.after(key, call.value, timeout_s)
            return Completion(Outcome.OK, answer, node=self._node)
        if call.f == REQUEST_PROGRESS.name:
            self._watch.request_progress()
            return Completion(Outcome.OK, node=self._node)
        if call.f == "delete":
            await self._etcd.ask("kv/deleterange", {"key": base64_text(key)}, timeout_s)
            return Completion(Outcome.OK, node=self._node)
        return await super()._invoke(call, key, timeout_s)

    async def close(self) -> None:
        await super().close()
        await self._watch.close()


class EtcdWatch:
    """The watch of one client. It stays open while each call continues where the last one ended."""

    def __init__(self, http: HttpClient) -> None:
        self._http = http
        self._at: tuple[str, int] | None = None
        self._reader: asyncio.Task[None] | None = None
        self._events: list[WatchEvent | int] = []
        """A number is the revision of a progress notice."""
        self._news = asyncio.Event()
        self._end: Any = None
        """Why the watch has ended: etcd's last message, or an exception."""

    async def after(self, key: str, revision: int, timeout_s: float) -> Value:
        """The events that have arrived, exactly as etcd sent them, or else a progress notice.

        Raises:
            Refused: the watch could not be opened, or has ended.
        """
        if self._at != (key, revision):
            await self.close()
            self._events, self._end = [], None
            self._reader = asyncio.create_task(self._read(key, revision, timeout_s))
            if not await self._await_news(timeout_s):
                raise Refused("timed out")
        if not (self._events or self._end):
            await self._await_news(WAIT_S)
        if self._events and isinstance(self._events[0], int):
            self._at = key, revision
            return freeze({PROGRESS: self._events.pop(0)})
        events: list[Any] = [*takewhile(lambda event: isinstance(event, tuple), self._events)]
        del self._events[: len(events)]
        if events or not self._end:
            self._at = key, events[-1][0] if events else revision
            return tuple(events)
        await self.close()
        match self._end:
            case {"result": {"compact_revision": oldest}}:  # etcd keeps this revision.
                return freeze({COMPACTED: int(oldest) - 1})
            case {"result": {"cancel_reason": why}} | {"error": {"message": why}} | why:
                raise Refused(str(why))

    def request_progress(self) -> None:
        """Asks for a progress notice, if the watch is open. etcd need not send one."""
        self._http.send_more({"progress_request": {}})

    async def _await_news(self, limit_s: float) -> bool:
        self._news.clear()
        return await is_set_within(self._news, limit_s)

    async def _read(self, key: str, after: int, timeout_s: float) -> None:
        request = {"create_request": {"key": base64_text(key), "start_revision": str(after + 1)}}
        try:
            await self._http.stream("POST", "/v3/watch", request, timeout_s, self._receive)
        except (NotSent, Broken) as error:
            self._end = self._end or error
            self._news.set()

    def _receive(self, message: Any) -> None:
        result = message.get("result")
        if result is None or result.get("canceled"):
            self._end = self._end or message
        elif result.get("events"):
            self._events += map(_event, result["events"])
        elif not (result.get("created") or self._end):
            self._events.append(int(result["header"]["revision"]))
        self._news.set()

    async def close(self) -> None:
        """Ends the watch. Idempotent."""
        reader, self._reader, self._at = self._reader, None, None
        if reader is not None:
            reader.cancel()
            await asyncio.wait([reader])


def _event(event: Any) -> WatchEvent:
    revision, is_delete = int(event["kv"]["mod_revision"]), event.get("type") == "DELETE"
    return revision, None if is_delete else freeze(json.loads(b64decode(event["kv"]["value"])))
