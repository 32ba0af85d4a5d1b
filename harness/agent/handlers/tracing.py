"""The requests that skew a server's clocks, or hold its threads."""

from __future__ import annotations

import json
from typing import Any

from harness.agent.handlers.state import AgentState, Answer

CLOCK = "clock.json"


class TracingHandlers(AgentState):
    """Controls the clocks and the tracer of each node."""

    def _do_clock(self, node: str, **skew: float) -> None:
        """Writes the skew to ``clock.json`` in the node's home."""
        path = self._machine(node).home / CLOCK
        # Renaming is atomic: a reader sees the old content or the new one, never a part.
        new = path.with_suffix(".new")
        new.write_text(json.dumps(skew) + "\n")
        new.replace(path)

    def _do_skew(self, node: str, **skew: float) -> None:
        """Skews the clocks of the node's present and future processes."""
        self._tracer(node).begin(skew)

    def _do_unskew(self, node: str) -> Answer:
        """Ends the skew, and returns the number of restored ``processes``."""
        return {"processes": self._tracer(node).end()}

    def _do_clock_errors(self, node: str) -> Answer:
        """Returns ``wall_ns``, ``monotonic_ns`` and ``age_ns``.

        The server must have read a clock since the previous request.
        """
        return self._tracer(node).reading()

    def _do_hold_threads(self, node: str, order: dict[str, Any]) -> None:
        """Holds threads of the node's present and future processes."""
        self._tracer(node).begin_holds(order)

    def _do_held_threads(self, node: str, share: float, fatal: dict[str, int]) -> Answer:
        """Returns the ``holds`` and the ``functions`` since the previous request."""
        return self._tracer(node).report_holds(share, fatal)

    async def _do_release_threads(self, node: str, freezes: bool) -> Answer:
        """Ends the holds, and returns the number of restored ``processes``."""
        return {"processes": await self._tracer(node).release_holds(freezes=freezes)}
