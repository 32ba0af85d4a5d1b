"""Repeats an operator's request at the end of a run, if it had worked and has then failed.

A system may refuse a request for certain nodes or roles, so one success at any node is enough.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import replace
from itertools import count

from harness.analysis.crash_log import quoted
from harness.core.errors import EnvironmentFailure
from harness.core.operations import Call
from harness.core.operators import ADD
from harness.engine.faults.injection import Request
from harness.engine.liveness.probes import PAUSE_S, Prober

TRY_S = 5.0
"""How long one node is asked."""


async def repeat_request(prober: Prober, request: Request, writes: Iterator[Call]) -> None:
    """Repeats a request for each node in turn, until it works. Records it if the time runs out.

    Each try follows some of the ``writes``, so that a compaction has work.

    Raises:
        EnvironmentFailure: a request that has worked could not be undone.
    """
    injector, nodes = prober.injector, request.nodes
    since_ns, until_ns = injector.journal.now(), prober.until_ns()
    errors: dict[str, str] = {}
    for turn in count():
        first = turn % len(nodes)
        has_ended_round = first == 0 and len(errors) == len(nodes)
        if has_ended_round and injector.journal.now() >= until_ns:
            break
        for node, write in zip(prober.plan.called_nodes, writes, strict=False):
            await prober.ask(node, write)
        fault = request.again((*nodes[first:], *nodes[:first]))
        record = await injector.repeat(replace(request.step, id=f"R{turn + 1}"), fault, TRY_S)
        if record.refused:
            await prober.record(ADD, since_ns, {nodes[first]: record.healed.words}, is_request=True)
            return
        if not record.healed.holds:
            raise EnvironmentFailure(f"{request.method}() was not undone: {record.healed.words}")
        if record.took_effect.holds:
            return
        error = record.error or record.took_effect.words
        errors[nodes[first]] = quoted(error.partition("\n")[0])
        await asyncio.sleep(PAUSE_S)
    await prober.record(request.method, since_ns, errors, is_request=True)
