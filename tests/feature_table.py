"""Prints ``docs/features.md``: ``python -m tests.feature_table > docs/features.md``."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from unittest.mock import Mock, patch

from harness.runs.plan.options import spec_from
from harness.runs.plan.requirements import Picked
from harness.runs.plan.system import System
from harness.runs.plan.workload import make_workload
from harness.runtime.docker.runtime import DockerRuntime
from harness.runtime.kubernetes.manifest import ManifestRuntime
from harness.runtime.kubernetes.statefulset import StatefulSetRuntime
from harness.runtime.maelstrom import MaelstromRuntime
from harness.runtime.netns import NetnsRuntime
from harness.runtime.sim import SimRuntime
from harness.runtime.ssh import SshRuntime
from harness.runtime.unmanaged import Unmanaged

TOOLS = dict.fromkeys(("nft", "iptables", "nfqueue", "disks", "limits", "prlimit", "clocks"))
"""The answer of an agent whose tools all work."""

INTRODUCTION = """\
<!-- Generated: python -m tests.feature_table > docs/features.md -->
# What works where

These tables hold for machines with all tools and permissions. `harness doctor` shows what yours \
lack. A run refuses a fault that does not work, and gives the reason.
"""


class Client:
    def read(self, key): ...
    def write(self, key, value): ...
    def leader(self): ...
    def position(self): ...
    def remove_member(self, node): ...
    def add_member(self, node): ...
    def transfer_leadership(self, node): ...
    def compact(self): ...
    def rebalance(self): ...


def docker() -> DockerRuntime:
    runtime = DockerRuntime()
    runtime._abilities = TOOLS
    runtime._lacks_data = Mock(return_value=None)
    return runtime


# A runtime for other machines that knows no machine says what it can do at best.
WAYS = {
    "simulated Raft": ("--runtime sim", SimRuntime),
    "real Raft": ("--target raft", NetnsRuntime),
    "command": ("--server COMMAND --upgrade COMMAND --client FILE.py", NetnsRuntime),
    "Compose": ("--compose FILE --upgrade IMAGE --client FILE.py", docker),
    "containers": ("--containers a,b,c --client FILE.py", docker),
    "SSH": ("--hosts a,b,c --unit NAME --client FILE.py", SshRuntime),
    "Pods": ("--kubernetes statefulset/name --client FILE.py", StatefulSetRuntime),
    "manifest": ("--kubernetes FILE.yaml --client FILE.py", ManifestRuntime),
    "Maelstrom": ("--maelstrom COMMAND", MaelstromRuntime),
    "URL only": ("--sql postgresql://HOST/DATABASE", Unmanaged),
}


def systems() -> Iterator[System]:
    for command, runtime in WAYS.values():
        options = dict(it.split() for it in command.split("--")[1:])
        client = Client if "client" in options else None
        options |= {"actions": "remove_member,rebalance"} if client else {}
        system = System(spec_from({**options, "client": client, "workload": "register"}))
        system.picked = Picked(runtime(), "")  # type: ignore[arg-type]
        yield system


def table(title: str, rows: Mapping[str, tuple[bool, ...]]) -> Iterator[str]:
    """Rows with the same cells are joined."""
    joined = defaultdict(list)
    for name, cells in rows.items():
        joined[cells].append(f"`{name}`")
    yield f"| {title} | {' | '.join(WAYS)} |"
    yield "|---" * (len(WAYS) + 1) + "|"
    for cells in sorted(joined, key=sum, reverse=True):
        marks = " | ".join("yes" if it else "no" for it in cells)
        yield f"| {', '.join(joined[cells])} | {marks} |"


def page() -> str:
    with patch("harness.runtime.netns._abilities", return_value=(None, TOOLS)):
        found = [*systems()]
        names = sorted({name for it in found for name in it.faults()})
        faults = {name: tuple(not it.refusal(name) for it in found) for name in names}
    faults = {
        name: it
        for name, it in faults.items()
        if ":" not in name or it != faults[name.partition(":")[0]]
    }
    used = [it.checks(make_workload(it.spec, it.target)) for it in found]
    lines = [
        INTRODUCTION,
        "| column | options |\n|---|---|",
        *(f"| {name} | `{command}` |" for name, (command, _) in WAYS.items()),
        "\nThe [client](clients.md) has the optional methods `leader()` and `position()`, and the "
        "[operators' actions](clients.md#operators-actions). With `--rejoin`, a command and "
        "Compose have `membership:replace` instead of the other changes of the members.",
        "\n## Faults\n\nA variant is listed only if it differs from its [nemesis](nemeses.md).\n",
        *table("nemesis", faults),
        "\n## Checks\n\nThese are the checks of the workload `register`. Other "
        "[workloads](workloads.md) have their own checks of the history, which work wherever the "
        "client has their operations. With `--sql`, every way has the checks of the last column.\n",
        *table("check", {name: tuple(name in it for it in used) for some in used for name in some}),
    ]
    return "\n".join(lines)


if __name__ == "__main__":
    print(page())
