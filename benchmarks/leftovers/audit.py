"""Lists everything on this machine that a run could leave behind, as lines of text.

The lines come from the kernel and the Docker engine, and not from records of the harness.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from tests.support.audit import processes

Section = tuple[str, ...]


def audit(token: str) -> Mapping[str, Section]:
    """Returns sorted lines for each section, such as ``networks``.

    The section ``processes`` has only the processes of the run with ``token``.
    """
    return {name: tuple(sorted(read())) for name, read in SECTIONS.items()} | {
        "processes": tuple(sorted(processes(token)))
    }


def differences(before: Mapping[str, Section], after: Mapping[str, Section]) -> list[str]:
    """The lines that are in only one of the two lists, each with its section."""
    found = []
    for name, lines in before.items():
        found += [f"{name}: gone: {line}" for line in lines if line not in after[name]]
        found += [f"{name}: left: {line}" for line in after[name] if line not in lines]
        if not found and lines != after[name]:
            found.append(f"{name}: the same lines, but not as often")
    return found


def settled(before: Mapping[str, Section], token: str, limit_s: float = 30.0) -> list[str]:
    """Waits until the machine is as in ``before``, but at most ``limit_s`` seconds.

    Returns the remaining differences. The wait is necessary because other programs also cause
    differences for a short time.
    """
    deadline = time.monotonic() + limit_s
    while (found := differences(before, audit(token))) and time.monotonic() < deadline:
        time.sleep(0.2)
    return found


def _lines(*command: str) -> list[str]:
    if shutil.which(command[0]) is None:
        return []
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return [line for line in done.stdout.splitlines() if line.strip()]


def _docker(*arguments: str) -> Callable[[], list[str]]:
    return lambda: _lines("docker", *arguments)


def _networks() -> list[str]:
    """Docker networks. The engine's own networks are listed without their ids, which change."""
    shown = _lines("docker", "network", "ls", "--no-trunc", "--format", "{{.ID}} {{.Name}}")
    own = re.compile(r"^\w+ (bridge|host|none)$")
    return [own.sub(r"\1", line) for line in shown]


def _images() -> list[str]:
    """Docker images, except those that the harness builds for nodes and keeps for later runs."""
    shown = _lines("docker", "images", "--no-trunc", "--format", "{{.ID}} {{.Repository}}:{{.Tag}}")
    return [line for line in shown if " quorum-harness-" not in line]


def _rules() -> list[str]:
    """Firewall rules, without counters, and without comments, because comments contain the time."""
    rules = _lines("nft", "-s", "list", "ruleset")
    for command in ("iptables-save", "iptables-legacy-save", "ip6tables-save"):
        rules += [re.sub(r"\[\d+:\d+\]", "", line) for line in _lines(command) if line[0] != "#"]
    return rules


def _links() -> list[str]:
    """Network links and addresses, without their index numbers, which change.

    ``docker0`` is left out, because the engine changes it when it starts and stops containers.
    """
    shown = _lines("ip", "-o", "link") + _lines("ip", "-o", "address")
    found = [re.sub(r"^\d+: ", "", line).partition(" valid_lft")[0] for line in shown]
    return [line for line in found if not line.startswith("docker0")]


def _mounts() -> list[str]:
    """Mounts with root, mount point, options, type and source, but without their ids.

    One mount is left out: the network namespace of the host, which the engine keeps for all
    containers that share it.
    """
    found = []
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        fields = line.split()
        if fields[4] == "/run/docker/netns/default":
            continue
        found.append(re.sub(r"(shared|master):\d+", r"\1", " ".join(fields[3:])))
    return found


def _loops() -> list[str]:
    """Loop devices, except the disks of running nodes, which may belong to other runs.

    If a run has ended but its loop device still exists, the device is listed with ``/`` as its
    file.
    """
    found = []
    for device in Path("/sys/block").glob("loop*"):
        with suppress(OSError):
            backing = (device / "loop" / "backing_file").read_text().strip()
            if not re.fullmatch(r"/sys/fs/fuse/connections/\w+\.block", backing):
                found.append(f"{device.name} on {backing}")
    return found


def _cgroups() -> list[str]:
    """Control groups, except those of Docker containers.

    The parent group of all containers is also left out, because the engine keeps it after the last
    container has ended.
    """
    found = (folder for folder, _, _ in os.walk("/sys/fs/cgroup"))
    return [path for path in found if not re.search(r"/docker(/[0-9a-f]{64}|$)", path)]


def _stopped() -> list[str]:
    """All processes that are stopped by SIGSTOP."""
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            name, _, rest = (entry / "stat").read_text().rpartition(")")
            if rest.split()[0] == "T":
                found.append(f"{name})")
    return found


SECTIONS: Mapping[str, Callable[[], list[str]]] = {
    "containers": _docker("ps", "-a", "--no-trunc", "--format", "{{.ID}} {{.Names}} {{.State}}"),
    "networks": _networks,
    "volumes": _docker("volume", "ls", "--format", "{{.Name}}"),
    "images": _images,
    "firewall": _rules,
    "links": _links,
    "qdiscs": lambda: _lines("tc", "qdisc", "show"),
    "namespaces": lambda: _lines("ip", "netns", "list"),
    "mounts": _mounts,
    "loop devices": _loops,
    "cgroups": _cgroups,
    "stopped processes": _stopped,
}
