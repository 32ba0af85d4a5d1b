"""A correct store of sets, in threads of this process. One of its answers can be unusual."""

from __future__ import annotations

import json
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer


class UpsettingServer(ThreadingTCPServer):
    """``upsets`` says whether the next answer is unusual. It gets whether the call is a write.

    Attributes:
        on_upset: is called after that.
        is_serving: requests wait while it is not set.
    """

    daemon_threads = True
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.sets = defaultdict[str, list[int]](list)
        self.writes = 0
        self.upsets: Callable[[bool], bool] = lambda is_write: is_write and self.writes == 30
        self.on_upset: Callable[[], object] = lambda: None
        self.has_upset = False
        self.is_serving = threading.Event()
        self.is_serving.set()
        self.lock = threading.Lock()

    def answer(self, key: str, *element: int) -> tuple[list[int], bool]:
        self.is_serving.wait()
        with self.lock:
            self.sets[key] += element
            self.writes += len(element)
            elements = [*self.sets[key]]
            is_unusual = not self.has_upset and self.upsets(bool(element))
            if is_unusual:
                self.has_upset = True
                self.on_upset()
        return elements, is_unusual


class _Handler(StreamRequestHandler):
    server: UpsettingServer

    def handle(self) -> None:
        with suppress(OSError, ValueError):  # The client's process has ended.
            answer = self.server.answer(*json.loads(self.rfile.readline()))
            self.wfile.write(json.dumps(answer).encode() + b"\n")


@contextmanager
def serving() -> Iterator[UpsettingServer]:
    with UpsettingServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.is_serving.set()
            server.shutdown()
