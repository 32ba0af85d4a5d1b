"""Makes the system under test from the options of a run."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

from harness.core.cluster import ServerSpec
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.protocols import Containers, HasChoices, Target, TargetOptions
from harness.core.remote import OnOtherMachines
from harness.engine.fresh_keys import with_fresh_keys
from harness.engine.moving_nodes import FollowingClient
from harness.runs.plan import plugins
from harness.runs.plan.system_name import DEFAULT_TARGET, system_name
from harness.runs.plan.transaction_options import model_of
from harness.runtime.unmanaged import Unmanaged
from harness.target.adapters.custom.user_client import is_sql_client
from harness.target.adapters.sql.target import SqlTarget


def make_target(spec: RunSpec, runtime: object = None) -> Target:
    """Creates the system under test. ``runtime`` is needed if the nodes are on other machines.

    Raises:
        UsageError: an unknown target, an unknown bug, or options that do not fit each other.
    """
    # Whether the servers come from somewhere else, so that the target gives only the client.
    is_external = bool(spec.compose or spec.containers)
    is_remote = isinstance(runtime, OnOtherMachines)
    if isinstance(runtime, OnOtherMachines):
        is_external = not runtime.starts_servers() or bool(spec.kubernetes and not spec.server)
    described = is_external or spec.server
    if described and not (spec.client or spec.sql) and spec.target == DEFAULT_TARGET:
        raise UsageError(
            "No client given. Pass --client FILE.py (`harness new client NAME` writes one), "
            "--sql URL, or use the client of a known system, for example --target etcd."
        )
    if is_remote and (spec.client or spec.sql) and not described:
        raise UsageError("No server given. Pass --unit, --pid-file, --containers or --server.")
    if spec.client and not described and spec.runtime != Unmanaged.name:
        raise UsageError(
            "No system given. Pass --compose, --containers or --server together with --client."
        )
    client = plugins.client(spec.client)
    kind = SqlTarget if spec.workload and is_sql_client(client) else target_kind(spec)
    options = TargetOptions(
        bugs=spec.bugs,
        election_timeout_ms=spec.election_timeout_ms,
        seed=spec.seed,
        choices=made_choices(spec, kind.choices if isinstance(kind, HasChoices) else {}),
        name=system_name(spec),
        client=client,
        server=spec.server or spec.maelstrom,
        workload=spec.workload,
        host_network=spec.host_network,
        model=model_of(spec),
        sql=spec.sql,
        sql_replica=spec.sql_replica,
        isolation=spec.isolation,
        promise=spec.promise,
        txn_pause_ms=spec.txn_pause_ms,
        operation_timeout_s=spec.operation_timeout_s,
    )
    made: Target = kind(options)
    if is_external and is_remote:
        made.server = lambda place: ServerSpec(())  # type: ignore[method-assign]  # noqa: ARG005
    if is_external:
        external = Containers(spec.compose, () if is_remote else spec.containers, spec.upgrade)
        made.containers = external  # type: ignore[attr-defined]
        made.client = partial(FollowingClient, made.client)  # type: ignore[method-assign]
    # A volume or a running system may still hold the data of an earlier run.
    if (is_external or spec.runtime == Unmanaged.name) and kind is not SqlTarget:
        made.client = with_fresh_keys(made.client)  # type: ignore[method-assign, assignment]
    return made


def target_kind(spec: RunSpec) -> Any:
    """The class of the system under test. Its type is Any, because it can be from a plug-in.

    Raises:
        UsageError: an unknown target.
    """
    if spec.sql:
        return SqlTarget
    return plugins.load("targets", "custom" if spec.client else spec.target)


def made_choices(spec: RunSpec, offered: Mapping[str, tuple[str, ...]]) -> Mapping[str, str]:
    """A value for each option of the target: the user's choice, or else the first value offered.

    Raises:
        UsageError: an unknown option or value, or an option that is given twice.
    """
    given: dict[str, str] = {}
    for option in spec.options:
        name, equals, value = option.partition("=")
        if name in given:
            raise UsageError(f"--option {name} is given twice")
        if name not in offered:
            known = ", ".join(offered) or "none"
            raise UsageError(f"target {spec.target} has no option {name!r} (there are: {known})")
        if not equals or value not in offered[name]:
            known = ", ".join(f"{name}={item}" for item in offered[name])
            raise UsageError(f"unknown --option {option!r} (there are: {known})")
        given[name] = value
    return {name: values[0] for name, values in offered.items()} | given
