"""Finds out which of the agent's mechanisms work on this host."""

from __future__ import annotations

from collections.abc import Callable

from harness.agent.clock import clocks
from harness.agent.disk import disks
from harness.agent.network import queueing, rules
from harness.agent.network.tc import shaper as tc
from harness.agent.servers import limits
from harness.agent.tools import ToolFailed

_NO_DISKS = "disk faults are not possible on other machines"


def why_unavailable(
    shaper: str = "auto", guard: rules.Guard = rules.UNGUARDED
) -> dict[str, str | None]:
    """Maps each mechanism to None if it works here, otherwise to the reason why it does not.

    Network mechanisms are tried in a temporary network namespace. tc is tried only if it would be
    used, because this loads modules into the kernel.
    """
    no_queue = _probe(queueing.why_unavailable, guard)
    uses_tc = shaper == "tc" or (shaper == "auto" and no_queue)
    no_tc = _probe(tc.why_unavailable, guard) if uses_tc else "tc was not tried"
    return {
        "nft": _probe(_why_no_firewall, "nft", guard),
        "iptables": _probe(_why_no_firewall, "iptables", guard),
        "nfqueue": no_queue,
        "tc": no_tc,
        "netem": no_tc or _probe(tc.why_no_netem),
        "disks": _NO_DISKS if guard.lease else _probe(disks.why_unavailable),
        "limits": _probe(limits.why_no_cgroups),
        "prlimit": _probe(limits.why_no_prlimit),
        "clocks": _probe(clocks.why_unavailable),
    }


def _probe(why_not: Callable[..., str | None], *arguments: object) -> str | None:
    """An unusual kernel can break a probe in any way. The other mechanisms may still work."""
    try:
        return why_not(*arguments)
    except Exception as error:
        return f"a trial on this machine failed ({type(error).__name__}: {error})"


def _why_no_firewall(tool: str, guard: rules.Guard) -> str | None:
    try:
        rules.pick(rules.CUT, tool, guard=guard)
    except ToolFailed as error:
        return str(error)
    return None
