"""A store with watches and optional bugs, with its client as a class and as a program.

watch_server.py serve BUG
watch_server.py call ADDRESS
"""

from __future__ import annotations

import json
import socket
import sys
import threading
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

KEPT = 100
"""Each time after this number of revisions, all but as many are compacted."""


class Store:
    def __init__(self, bug: str = "") -> None:
        self.bug, self.revision, self.compacted = bug, 0, 0
        self.logs: dict[str, list[tuple[int, int | None]]] = {}

    def answer(self, session: dict[str, Any], f: str, key: str, value: Any) -> Any:
        log = self.logs.setdefault(key, [])
        if f in ("write", "delete"):
            return self._change(log, value)
        if f == "request_progress":
            session["wants_progress"] = True
            return None
        if f == "watch" and session.pop("wants_progress", False):
            is_behind = bool(self._watch(log, value))
            if not is_behind or self.bug == "early-progress":
                return {"progress": self.revision}
        session["calls"] = session.get("calls", 0) + 1
        if self.bug == "forgets-watchers" and session["calls"] > 40:
            return []
        return self._watch(log, value) if f == "watch" else self._listen(session, key)

    def _change(self, log: list[Any], value: int | None) -> None:
        if value is None and (self.bug == "no-deletes" or not log or log[-1][1] is None):
            return
        self.revision += 1
        if self.bug != "loses-changes" or self.revision % 20:
            log.append((self.revision, value))
        if self.revision % KEPT == 0:
            self.compacted = self.revision - KEPT

    def _watch(self, log: list[Any], after: int) -> Any:
        if after < self.compacted and self.bug != "hides-compaction":
            return {"compacted": self.compacted}
        gone = self.compacted + (self.bug == "compacts-too-much" and self.compacted > 0)
        events = [it for it in log if it[0] > max(gone, after - (self.bug == "resumes-early"))]
        return events[::-1] if self.bug == "newest-first" else events

    def _listen(self, session: dict[str, Any], key: str) -> list[int | None]:
        values = [None, *(it for _, it in self.logs[key])]
        last, session["sent"] = session.get("sent"), (key, len(values))
        if last == session["sent"]:
            return []
        if self.bug == "notifies-before-storing" and last and last[0] == key:
            return [values[-2]]
        return values[:-4:-1] if self.bug == "newest-first" else values[-1:]


def serve(store: Store) -> None:
    lock = threading.Lock()

    class Handler(StreamRequestHandler):
        def handle(self) -> None:
            session: dict[str, Any] = {}
            for line in self.rfile:
                with lock:
                    answer = store.answer(session, **json.loads(line))
                self.wfile.write(json.dumps(answer).encode() + b"\n")

    ThreadingTCPServer(("", 8000), Handler).serve_forever()


def ask(stream: Any, f: str, key: str, value: int | None = None) -> Any:
    print(json.dumps({"f": f, "key": key, "value": value}), file=stream, flush=True)
    return json.loads(stream.readline())


class Client:
    def __init__(self, node: Any) -> None:
        with socket.create_connection(node.address(8000)) as connection:
            self.stream = connection.makefile("rw")
        self.close = self.stream.close

    def write(self, key: str, value: int) -> None:
        ask(self.stream, "write", key, value)

    def delete(self, key: str) -> None:
        ask(self.stream, "delete", key)

    def watch(self, key: str, after: int) -> Any:
        return ask(self.stream, "watch", key, after)

    def request_progress(self, key: str) -> None:
        ask(self.stream, "request_progress", key)

    def listen(self, key: str) -> Any:
        return ask(self.stream, "listen", key)


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(Store(sys.argv[2]))
    host, port = sys.argv[2].split(":")
    server = socket.create_connection((host, int(port))).makefile("rw")
    for request in map(json.loads, sys.stdin):
        known = hasattr(Client, request["f"])
        print(json.dumps({"ok": ask(server, **request)} if known else {"fail": "?"}), flush=True)
