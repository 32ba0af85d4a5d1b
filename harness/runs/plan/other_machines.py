"""What ``--hosts`` and ``--kubernetes`` mean for the other options of a run."""

from __future__ import annotations

from dataclasses import replace

from harness.core.cluster import Runtime
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.remote import OnOtherMachines
from harness.runs.plan import plugins
from harness.runtime.unmanaged import Unmanaged

RUNTIMES = {"hosts": "ssh", "kubernetes": "kubernetes"}
"""The options that name other machines, each with its default runtime."""

DETAILS = {
    "hosts": ("unit", "pid_file", "start_command", "ssh"),
    "kubernetes": ("namespace", "kubectl", "agent_image", "agent_namespace"),
}
"""For each of these options, the options that have no meaning without it."""

MACHINE_OPTIONS = (*RUNTIMES, *DETAILS["hosts"], *DETAILS["kubernetes"], "containers")
"""The options that say which machines and which running servers are meant."""


def is_remote(spec: RunSpec) -> bool:
    """Whether the nodes are on other machines."""
    return bool(spec.hosts or spec.kubernetes)


def flag_for(runtime: str) -> str:
    """The option that names the machines of a runtime."""
    own = (f"--{option}" for option, name in RUNTIMES.items() if name == runtime)
    return next(own, "--hosts or --kubernetes")


def remote_runtime(spec: RunSpec) -> Runtime | None:
    """The runtime for the machines that the options name, or None if they name none.

    Connects to nothing.

    Raises:
        UsageError: the options do not fit each other.
    """
    _check_options(spec)
    if not is_remote(spec):
        if spec.runtime not in ("auto", Unmanaged.name) and isinstance(
            plugins.runtime(spec.runtime), OnOtherMachines
        ):
            needed = flag_for(spec.runtime)
            raise UsageError(f"--runtime {spec.runtime} needs machines. Pass {needed}.")
        return None
    option, other = ("hosts", "kubernetes") if spec.hosts else ("kubernetes", "hosts")
    name = RUNTIMES[option] if spec.runtime == "auto" else spec.runtime
    runtime = None if name in (Unmanaged.name, RUNTIMES[other]) else plugins.runtime(name)
    if not isinstance(runtime, OnOtherMachines):
        raise UsageError(f"Runtime {name} does not work with --{option}. Remove --runtime.")
    # The spec of a plan has the names of the nodes, which were derived from the hosts.
    runtime.use(replace(spec, names=(), nodes=RunSpec().nodes) if spec.hosts else spec)
    return runtime


def _check_options(spec: RunSpec) -> None:
    if spec.hosts and spec.kubernetes:
        raise UsageError("--hosts and --kubernetes both name the nodes. Pass only one of them.")
    for option, details in DETAILS.items():
        if getattr(spec, option):
            for name in _given(spec, "compose", "upgrade", "maelstrom"):
                raise UsageError(f"{name} works only on this host. Remove it, or --{option}.")
        else:
            for name in _given(spec, *details):
                raise UsageError(f"{name} needs --{option}. Pass --{option}, or remove {name}.")


def _given(spec: RunSpec, *names: str) -> list[str]:
    """The flags of those fields that do not have their default."""
    changed = (it for it in names if getattr(spec, it) != getattr(RunSpec(), it))
    return [f"--{it.replace('_', '-')}" for it in changed]
