"""The bytes of a file on a real node's disk."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.agent.disk.in_memory import BLOCK

ZEROS = bytes(BLOCK)


def patched(block: bytes | None, at: int, part: bytes) -> bytes:
    """A page after a write. None is a hole. All pages of zeros share their memory."""
    block = block or ZEROS
    block = block[:at] + part + block[at + len(part) :]
    return ZEROS if block == ZEROS else block


def page_digest(page: int, block: bytes | None) -> int:
    """A page's share of :attr:`Content.digest`."""
    return 0 if block is None or block is ZEROS else hash((block, page))


@dataclass(slots=True)
class Content:
    """A sparse array of bytes.

    Attributes:
        blocks: the pages that were written, by number. The others are holes.
        digest: a hash of the bytes that are not zero.
    """

    size: int = 0
    blocks: dict[int, bytes] = field(default_factory=dict)
    digest: int = 0

    def read(self, at: int, size: int) -> bytes:
        """The bytes from a position on, but none after the end."""
        end = min(at + size, self.size)
        pages = range(at // BLOCK, -(-end // BLOCK))
        data = b"".join([self.blocks.get(page, ZEROS) for page in pages])
        return data[at % BLOCK : at % BLOCK + max(0, end - at)]

    def put(self, page: int, block: bytes | None) -> None:
        """Replaces a page."""
        self.digest ^= page_digest(page, self.blocks.pop(page, None)) ^ page_digest(page, block)
        if block:
            self.blocks[page] = block

    def used_blocks(self) -> list[int]:
        """The positions of the blocks that contain anything but zeros, in order."""
        return sorted(page * BLOCK for page, block in self.blocks.items() if block is not ZEROS)
