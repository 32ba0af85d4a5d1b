"""Registers in RocksDB, through its C API. ``PACKAGE`` is the folder of the installation."""

import ctypes
import os
import random

import harness

LIBRARY = ctypes.CDLL(f"{os.environ['PACKAGE']}/lib/librocksdb.so")


def call(name: str, *arguments: object, fallible: bool = False) -> int:
    """Calls a function whose integers and pointers all fit into one register each."""
    function, error = LIBRARY[f"rocksdb_{name}"], ctypes.c_char_p()
    function.restype = ctypes.c_size_t
    words = [ctypes.c_size_t(word) if isinstance(word, int) else word for word in arguments]
    result: int = function(*words, ctypes.byref(error)) if fallible else function(*words)
    if error.value:
        raise RuntimeError(error.value.decode())
    return result


def sized(text: object) -> tuple[bytes, int]:
    return (encoded := str(text).encode()), len(encoded)


def fetch(name: str, *arguments: object, flags: tuple[int, ...] = ()) -> bytes | None:
    size = ctypes.c_size_t()
    address = call(name, *arguments, ctypes.byref(size), *flags, fallible=True)
    value = ctypes.string_at(address, size.value) if address else None
    call("free", address)
    return value


def current(part: str, iterator: int) -> bytes:
    size = ctypes.c_size_t()
    return ctypes.string_at(call(f"iter_{part}", iterator, ctypes.byref(size)), size.value)


class RocksDB:
    shared = True

    def __init__(self, node: harness.Node) -> None:
        self.reading, self.writing = call("readoptions_create"), call("writeoptions_create")
        options = call("options_create")
        call("options_set_create_if_missing", options, 1)
        self.db = self._open(options, f"{node.data}/db".encode())

    def _open(self, options: int, path: bytes) -> int:
        return call("open", options, path, fallible=True)

    def read(self, key: str) -> bytes | None:
        """Uses both ways to read, because applications do."""
        if random.random() < 0.5:
            return fetch("get", self.db, self.reading, *sized(key))
        iterator = call("create_iterator", self.db, self.reading)
        try:
            call("iter_seek", iterator, *sized(key))
            call("iter_get_error", iterator, fallible=True)
            found = call("iter_valid", iterator) & 0xFF and current("key", iterator) == key.encode()
            return current("value", iterator) if found else None
        finally:
            call("iter_destroy", iterator)

    def write(self, key: str, value: int) -> None:
        call("put", self.db, self.writing, *sized(key), *sized(value), fallible=True)

    def compact(self) -> None:
        call("compact_range", self.db, None, 0, None, 0)
