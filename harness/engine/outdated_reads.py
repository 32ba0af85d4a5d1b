"""Finds the final reads that came too early, because no node had applied the last write yet."""

from __future__ import annotations

from collections.abc import Sequence

from harness.core.operations import Call, Operation, Outcome
from harness.core.values import Value


def outdated_reads(operations: Sequence[Operation]) -> list[Call]:
    """A read for each register whose final reads all returned a value that had been replaced."""
    done = [it for it in operations if it.outcome is Outcome.OK]
    writes = [it for it in done if it.call.f in ("write", "cas")]
    last = {it.call.key: it.start for it in sorted(writes, key=lambda it: it.start)}
    replaced: set[tuple[Value, Value]] = {(key, None) for key in last}
    for it in writes:
        key, value = it.call.key, it.call.value
        if (it.end or 0) < last[key]:
            replaced.add(
                (key, value[1] if it.call.f == "cas" and isinstance(value, tuple) else value)
            )
    reads = [it for it in done if it.final and it.call.f == "read"]
    current = {it.call for it in reads if (it.call.key, it.result) not in replaced}
    return [*dict.fromkeys(it.call for it in reads if it.call not in current)]
