"""Keeps the errors of a user's client, and decides which of them are mistakes in its code."""

from __future__ import annotations

from collections import Counter, defaultdict
from contextlib import suppress

from harness.core.clients.user_code import Mistake, is_raised_by_user, is_typo, mistake, place_of
from harness.core.cluster import Cluster
from harness.core.cluster.services import called_nodes

CLIENT_LOG = "client-log.txt"
"""The file in a node's home with the error output and the tracebacks of its clients."""
HAS_A_MISTAKE = "The client has a mistake"

_SUSPECT = (TypeError, AttributeError, NameError, LookupError, ArithmeticError)
"""Exceptions that come from a mistake, or from an unusual answer during a fault."""
_TRIES = 10
"""How often a method that has never succeeded may raise them."""


def log(cluster: Cluster, node: str, output: bytes) -> None:
    """Appends to the log of a node's clients. A full disk does not change the outcome of a call."""
    with suppress(OSError):
        (home := cluster.home(node)).mkdir(exist_ok=True)
        with (home / CLIENT_LOG).open("ab") as file:
            file.write(output)


class ClientErrors:
    """The exceptions of all objects of a client class.

    Attributes:
        working: the functions for which a call has returned.
        has_started: whether the cluster has been ready. Before, any call may fail.
    """

    def __init__(self) -> None:
        self.working: set[str] = set()
        self.has_started = False
        self._mistake: Mistake | None = None
        self._logged: set[tuple[str, type, str]] = set()
        self._suspects = defaultdict[str, Counter[str]](Counter)

    def add(self, error: Exception, cluster: Cluster, node: str, f: str = "") -> None:
        """Takes an exception. ``f`` is the function, if the workload has made the call."""
        if not (place := place_of(error)):
            return
        if (key := (node, type(error), place)) not in self._logged:
            self._logged.add(key)
            log(cluster, node, f"{mistake(error, 'Raised')}\n\n".encode(errors="replace"))
        is_untried = f and self.has_started and f not in self.working
        if is_typo(error):
            self._mistake = mistake(error, HAS_A_MISTAKE)
        elif is_untried and isinstance(error, _SUSPECT) and is_raised_by_user(error):
            (nodes := self._suspects[f])[node] += 1
            if nodes.total() >= _TRIES and len(nodes) == len(called_nodes(cluster)):
                self._mistake = mistake(error, f"The client's {f} fails at every node")

    def raise_mistake(self) -> None:
        """Raises a Mistake if an exception has shown one."""
        if self._mistake is not None:
            raise self._mistake
