"""The bytes of a file on a real node's disk."""

from __future__ import annotations

from harness.agent.disk.in_memory import BLOCK

_ZEROS = bytes(BLOCK)


class Content:
    """A sparse array of bytes. Zeros need no memory, because servers preallocate large files."""

    def __init__(self) -> None:
        self.size = 0
        self._blocks: dict[int, bytes] = {}

    def copy(self) -> Content:
        """An independent copy. It shares the blocks, because they are immutable."""
        copy = Content()
        copy.size, copy._blocks = self.size, {**self._blocks}
        return copy

    def read(self, at: int, size: int) -> bytes:
        """The bytes from a position on, but none after the end."""
        end = min(at + size, self.size)
        numbers = range(at // BLOCK, -(-end // BLOCK))
        data = b"".join([self._blocks.get(it, _ZEROS) for it in numbers])
        return data[at % BLOCK : at % BLOCK + max(0, end - at)]

    def write(self, at: int, data: bytes) -> None:
        """Writes at a position. A gap after the end is filled with zeros."""
        done = 0
        while done < len(data):
            number, start = divmod(at + done, BLOCK)
            old, part = self._blocks.pop(number, _ZEROS), data[done : done + BLOCK - start]
            if (new := old[:start] + part + old[start + len(part) :]) != _ZEROS:
                self._blocks[number] = new
            done += len(part)
            self.size = max(self.size, at + done)

    def resize(self, size: int) -> dict[int, bytes]:
        """Sets the size. Returns the data that was cut off, by position."""
        numbers = range(size // BLOCK, -(-self.size // BLOCK))
        starts = (max(size, it * BLOCK) for it in numbers if it in self._blocks)
        removed = {at: self.read(at, BLOCK - at % BLOCK) for at in starts}
        for at, data in removed.items():
            self.write(at, bytes(len(data)))
        self.size = size
        return removed

    def used_blocks(self) -> list[int]:
        """The positions of the blocks that contain anything but zeros, in order."""
        return [it * BLOCK for it in sorted(self._blocks)]
