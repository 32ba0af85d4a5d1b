"""Registers in a log with group commit. ``EagerLog`` takes writes during a sync for synced."""

import json
import os
import threading
from pathlib import Path


class Log:
    shared = True

    def __init__(self, node):
        path = Path(node.data) / "log"
        self.file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        self.values, size = {}, 0
        for line in path.read_bytes().splitlines(keepends=True):
            if not line.endswith(b"\n") or b"\0" in line:
                break
            self.values.update([json.loads(line)])
            size += len(line)
        os.ftruncate(self.file, size)
        os.fsync(self.file)
        self.entries, self.durable = [], 0
        self.appending = threading.Lock()
        self.changed = threading.Condition()
        threading.Thread(target=self._commit, daemon=True).start()

    def _sync(self):
        count = len(self.entries)
        os.fsync(self.file)
        return count

    def _commit(self):
        while True:
            with self.changed:
                self.changed.wait_for(lambda: len(self.entries) > self.durable)
            count = self._sync()
            with self.changed:
                self.values.update(self.entries[self.durable : count])
                self.durable = count
                self.changed.notify_all()

    def read(self, key):
        return self.values.get(key)

    def write(self, key, value):
        with self.appending:
            os.write(self.file, json.dumps([key, value]).encode() + b"\n")
            self.entries.append((key, value))
            own = len(self.entries)
        with self.changed:
            self.changed.notify_all()
            self.changed.wait_for(lambda: self.durable >= own)


class EagerLog(Log):
    def _sync(self):
        os.fsync(self.file)
        return len(self.entries)
