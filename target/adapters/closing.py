"""Lets ``async with`` close a client or a connection."""

from typing import Self


class Closing:
    """A base class whose objects are closed at the end of an ``async with`` block."""

    async def close(self) -> None:
        raise NotImplementedError

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_error: object) -> None:
        await self.close()
