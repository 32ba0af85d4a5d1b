"""Sets in a log with checksums. The test defines ``DEFECTS`` before this text."""

import os
import threading
import zlib
from pathlib import Path

DEFECTS = globals().get("DEFECTS", ())


def record(key, element):
    body = f"{key} {element}".encode()
    return b"%08x %s\n" % (zlib.crc32(body), body)


def sync(path):
    file = os.open(path, os.O_RDONLY)
    try:
        os.fsync(file)
    finally:
        os.close(file)


class Store:
    shared = True

    def __init__(self, node):
        self.folder, self.lock, self.sets = Path(node.data), threading.Lock(), {}
        self.path, self.waiting, size = self.folder / "log", b"", 0
        self.file = os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        for line in self.path.read_bytes().splitlines(keepends=True):
            if line != b"%08x %s\n" % (zlib.crc32(line[9:-1]), line[9:-1]):
                break
            key, element = line[9:].decode().split()
            self.sets.setdefault(key, []).append(int(element))
            size += len(line)
        if "keeps a torn record" not in DEFECTS and size < self.path.stat().st_size:
            os.ftruncate(self.file, size)
        if "trusts what it finds" not in DEFECTS or not size:
            os.fsync(self.file)
        sync(self.folder)

    def read(self, key):
        with self.lock:
            return self.sets.get(key, [])

    def add(self, key, element):
        with self.lock:
            try:
                self._append(record(key, element))
            except OSError:
                if "ignores errors" not in DEFECTS:
                    os._exit(1)
            self.sets.setdefault(key, []).append(element)

    def _append(self, data):
        if "writes late" in DEFECTS:
            data, self.waiting = self.waiting, data
        while data:
            data = data[os.write(self.file, data) :]
        if "no sync of the log" not in DEFECTS:
            os.fsync(self.file)

    def compact(self):
        with self.lock:
            try:
                self._rewrite()
            except OSError:
                os._exit(1)

    def _rewrite(self):
        new = self.path if "in place" in DEFECTS else self.folder / f"new-{os.getpid()}"
        new.write_bytes(b"".join(record(key, one) for key in self.sets for one in self.sets[key]))
        if "no sync of the copy" not in DEFECTS:
            sync(new)
        if "removes first" in DEFECTS:
            self.path.unlink()
        new.rename(self.path)
        sync(self.folder)
        os.close(self.file)
        self.file, self.waiting = os.open(self.path, os.O_WRONLY | os.O_APPEND), b""
