"""The protocol of the optional feature that sends SQL to a library inside a node."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, Protocol


class EmbeddedSql(Protocol):
    """Both ends of a DB-API connection into a host."""

    @property
    def database_class(self) -> type:
        """The class of the objects that :meth:`opener` makes."""

    def opener(self, url: str, data: str) -> Callable[[object], object]:
        """Imports the driver of a URL. The result opens its database in the folder ``data``."""

    def hosted_connection(self, client: Any, opened: ExitStack) -> object:
        """In the host, adds a connection to an object with ``connect()``."""

    def remote_connection(self, call: Callable[..., Any]) -> object:
        """In the harness, stands for a hosted connection whose methods ``call`` reaches."""
