"""The bytes of a file on a real node's disk."""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass, field
from itertools import count

from harness.agent.disk.in_memory import BLOCK

ZEROS = bytes(BLOCK)


def patched(block: bytes | None, at: int, part: bytes) -> bytes:
    """A page after a write. None is a hole. All pages of zeros share their memory."""
    block = block or ZEROS
    block = block[:at] + part + block[at + len(part) :]
    return ZEROS if block == ZEROS else block


def pages_of(positions: range) -> range:
    """The pages that contain these bytes."""
    return range(positions.start // BLOCK, -(-positions.stop // BLOCK))


def page_digest(page: int, block: bytes | None) -> int:
    """A page's share of :attr:`Content.digest`."""
    return 0 if block is None or block is ZEROS else hash((block, page))


@dataclass(slots=True)
class Content:
    """A sparse array of bytes.

    Attributes:
        blocks: the pages that were written, by number. The others are holes.
        digest: a hash of the bytes that are not zero.
        reserved: the pages that fallocate(2) has given space, in order. They may exceed the size.
        unreserved: the number of written pages that are not among them.
    """

    size: int = 0
    blocks: dict[int, bytes] = field(default_factory=dict)
    digest: int = 0
    reserved: tuple[range, ...] = ()
    unreserved: int = 0

    def read(self, at: int, size: int) -> bytes:
        """The bytes from a position on, but none after the end."""
        end = min(at + size, self.size)
        pages = range(at // BLOCK, -(-end // BLOCK))
        data = b"".join([self.blocks.get(page, ZEROS) for page in pages])
        return data[at % BLOCK : at % BLOCK + max(0, end - at)]

    def put(self, page: int, block: bytes | None) -> None:
        """Replaces a page."""
        old = self.blocks.pop(page, None)
        self.digest ^= page_digest(page, old) ^ page_digest(page, block)
        if block:
            self.blocks[page] = block
        if bool(block) != bool(old) and not any(page in pages for pages in self.reserved):
            self.unreserved += 1 if block else -1

    def reserve(self, pages: range, *, on: bool = True) -> None:
        """Gives pages space without writing them, or takes this space back."""
        if not (pages and (on or self.reserved)):
            return
        parts = [pages] if on else []
        for old in self.reserved:
            parts.append(range(old.start, min(old.stop, pages.start)))
            parts.append(range(max(old.start, pages.stop), old.stop))
        merged: list[range] = []
        for part in sorted(filter(None, parts), key=lambda part: part.start):
            start = merged.pop().start if merged and merged[-1].stop == part.start else part.start
            merged.append(range(start, part.stop))
        self.reserved = tuple(merged)
        written = sorted(self.blocks)
        inside = (
            bisect_left(written, part.stop) - bisect_left(written, part.start) for part in merged
        )
        self.unreserved = len(written) - sum(inside)

    def space(self) -> int:
        """The number of pages that take space on the disk."""
        return self.unreserved + sum(map(len, self.reserved))

    def seek(self, at: int, *, hole: bool) -> int | None:
        """The next position in a hole, or in data. The end of the file counts as a hole."""
        if not 0 <= at < self.size:
            return None
        first = at // BLOCK
        if hole:
            page = next(page for page in count(first) if page not in self.blocks)
            return min(max(at, page * BLOCK), self.size)
        if first in self.blocks:
            return at
        return min((page * BLOCK for page in self.blocks if page > first), default=None)

    def used_blocks(self) -> list[int]:
        """The positions of the blocks that contain anything but zeros, in order."""
        return sorted(page * BLOCK for page, block in self.blocks.items() if block is not ZEROS)
