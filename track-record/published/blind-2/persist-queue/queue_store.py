"""Queues in persist-queue's files. Each key has a folder, which only one object may open."""

from threading import Lock

import persistqueue

from harness import Node


class Queues:
    shared = True
    value_type = bytes

    def __init__(self, node: Node) -> None:
        self.folder = node.data
        self.queues: dict[str, persistqueue.Queue] = {}
        self._lock = Lock()

    def _queue(self, key: str) -> persistqueue.Queue:
        with self._lock:
            if key not in self.queues:
                self.queues[key] = persistqueue.Queue(f"{self.folder}/{key}", tempdir=self.folder)
            return self.queues[key]

    def enqueue(self, key: str, element: bytes) -> None:
        self._queue(key).put(element)

    def dequeue(self, key: str) -> bytes | None:
        queue = self._queue(key)
        with self._lock:  # Until task_done(), a restart returns the element to the queue.
            try:
                element = queue.get_nowait()
            except persistqueue.Empty:
                return None
            queue.task_done()
            return element

    def settings(self) -> dict[str, str]:
        return {"server": f"persist-queue {persistqueue.__version__}"}
