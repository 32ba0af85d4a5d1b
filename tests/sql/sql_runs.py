"""Prepares SQL runs and makes their calls, without the engine."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from random import Random
from typing import Any

from harness.core.cluster import Provision
from harness.core.operations import Call
from harness.core.protocols import TargetOptions
from harness.optional.sql.adapter.target import SqlTarget
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runtime.unmanaged import Unmanaged


def plan_of(**options):
    return prepare(spec_from(options)).plan


@asynccontextmanager
async def running(url, folder, *, locks=False, **more):
    """The target of a run that is ready for its load, and its cluster."""
    options: dict[str, Any] = {
        "workload": "list-append",
        "model": "list-append",
        "operation_timeout_s": 60,
    }
    target = SqlTarget(TargetOptions(sql=url, **options | more))
    request = Provision("test", ("n1",), folder, target=target if locks else None)
    async with Unmanaged().provision(request) as cluster:
        await target.await_ready(cluster, 120)
        yield target, cluster
        await target.release_resources(cluster)


async def append(run, element):
    """Appends to a list, and returns the list."""
    target, cluster = run
    async with target.client(cluster, "n1", 0) as client:
        done = await client.invoke(Call("txn", None, (("append", 1, element), ("r", 1, None))), 60)
    assert done.value, done.error
    return done.value[1][2]


def random_transactions(model):
    """Steps with the answers that a dict gives."""
    rng, rows = Random(1), dict[int, Any]()
    for number in range(1, 61):
        steps: list[Any] = []
        for value in range(10 * number, 10 * number + 6):
            key = 50 * (number // 3) + rng.randrange(3)
            if rng.random() < 0.5:
                is_list = model == "list-append"
                rows[key] = (*rows.get(key, ()), value) if is_list else value
                steps.append(("append" if is_list else "w", key, value))
            elif model == "closed-predicate" and key in rows and rng.random() < 0.5:
                steps.append(("rp", ("=", rows[key]), ((key, rows[key]),)))
            else:
                steps.append(("r", key, rows.get(key)))
        yield tuple(steps)


def agrees_with_a_dict(url, folder, model, **options):
    """Runs transactions one after the other. Returns all their statements."""

    async def main():
        more = {"workload": model, "model": model, "sql_variety": ("all",), **options}
        sent: list[str] = []
        async with (
            running(url, folder, **more) as (target, cluster),
            target.client(cluster, "n1", 0) as client,
        ):
            for steps in random_transactions(model):
                asked = tuple((f, key, None if f[0] == "r" else it) for f, key, it in steps)
                done = await client.invoke(Call("txn", None, asked), 60)
                assert done.value == steps, done.error
                sent += (it for step in done.transcript.steps for it in step.statements)
        return "\n".join(sent)

    return asyncio.run(main())
