"""``--kubernetes FILE``: a run creates the objects of the user's manifest, and deletes them."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import cached_property

from harness.core.cluster import Cluster, Provision
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import RunSpec
from harness.core.util.tasks import shielded
from harness.runtime.controls import why_unavailable
from harness.runtime.remote.kubernetes import manifest_sealing
from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure, Object
from harness.runtime.remote.kubernetes.manifest_file import Manifest
from harness.runtime.remote.kubernetes.manifest_rewrite import (
    FOLDER,
    LINKS,
    Changes,
    rewrite,
    trial_pod,
)
from harness.runtime.remote.kubernetes.manifest_runs import (
    LABEL,
    Run,
    lost_runs,
    refusal,
    refuse_existing,
)
from harness.runtime.remote.kubernetes.manifest_start import await_pods
from harness.runtime.remote.runtime import LINK_FAULTS, RemoteRuntime, Say
from harness.runtime.remote.site import Site

START_S = 120.0
"""The least time that Pods get to start, because images and volumes may have to be fetched."""

_CONNECT_S = 90.0
_TOOLS: dict[str, str | None] = {
    **dict.fromkeys(("nft", "iptables", "nfqueue", "prlimit")),
    **dict.fromkeys(("tc", "netem"), "tc needs CAP_BPF, which the agent in a Pod lacks"),
    "limits": "a container cannot change its own limits. Set them in the manifest",
    "clocks": "the agent in a Pod of a manifest lacks CAP_SYS_PTRACE. Apply the manifest yourself, "
    "and test its StatefulSet",
}
"""What the agents can use. Whether ``--agent-image`` has a firewall shows only when it runs."""


class ManifestRuntime(RemoteRuntime):
    """The nodes are the Pods of the manifest's StatefulSet. They exist only during a run."""

    name = "kubernetes"
    _system: _System
    _request: Provision

    def use(self, spec: RunSpec) -> None:
        super().use(spec)
        self._system = _System(spec, Kubectl.of(spec))

    def missing(self) -> str | None:
        return (self._system.given if self.spec else Kubectl()).missing()

    def starts_servers(self) -> bool:
        return True

    def node_names(self) -> tuple[str, ...]:
        spec, pods = self._system.spec, self._system.manifest.pods
        if spec.names not in ((), pods):
            raise UsageError(
                f"The nodes are the {len(pods)} Pods of {spec.kubernetes}. Remove --nodes, and "
                "change the StatefulSet's replicas if needed."
            )
        return pods

    def affected(self) -> Sequence[str]:
        system = self._system
        manifest, container = system.manifest, system.container
        command = system.spec.server.split() or container.get("command")
        if not command:
            raise UsageError(
                f"The container {container['name']} has no command, and Kubernetes does not show "
                f"that of its image. Add command to {manifest.path}, or pass --server COMMAND."
            )
        refuse_existing(system.kubectl, manifest)
        system.check_allowed()
        return [
            f"{pod}: {command[0]} in the container {container['name']} of a new Pod "
            f"(namespace {manifest.namespace}). The Pod is deleted after the run."
            for pod in manifest.pods
        ]

    def lacks(self, capability: str) -> str | None:
        """Asks the API server by a dry run, and so creates nothing."""
        if capability in ("disk", "power", "io"):
            return super().lacks(capability)
        reason = why_unavailable(capability, _TOOLS, self.shaper)
        if capability in LINK_FAULTS and self.spec:
            return self._system.why_no_links or reason
        return reason

    @asynccontextmanager
    async def provision(self, request: Provision) -> AsyncIterator[Cluster]:
        """The nodes of ``request`` are the Pods, in their order. They may have other names."""
        self._request = request
        async with super().provision(request) as cluster:
            yield cluster

    @asynccontextmanager
    async def sites(self, say: Say) -> AsyncIterator[Sequence[Site]]:
        system, request = self._system, self._request
        name = f"quorum-harness-{secrets.token_hex(5)}"
        changes = await asyncio.to_thread(system.changes_for, name, request.capabilities)
        manifest, run = system.manifest, Run(system.kubectl, name)
        nodes = dict(zip(manifest.pods, request.nodes, strict=True))
        say(f"creating the objects of {manifest.path} with the label {run.selector}")
        if (system.container.get("lifecycle") or {}).get("postStart"):
            say("the postStart hook is left out, because it would run before the server starts")
        try:
            objects = rewrite(manifest.objects, changes)
            await shielded(asyncio.to_thread(run.create, objects, changes))
            addresses = await await_pods(run, manifest, changes, system.start_s)
            yield [
                site
                for pod, node in nodes.items()
                for site in system.sites(pod, node, addresses[pod], links=changes.links)
            ]
        finally:
            await shielded(asyncio.to_thread(run.remove))

    def leftovers(self) -> Sequence[str]:
        return list(self._lost())

    def clean(self) -> Sequence[str]:
        lost = self._lost()
        for run in lost.values():
            run.remove()
        return list(lost)

    def _lost(self) -> dict[str, Run]:
        if not self.spec:
            return {}
        kubectl = self._system.given
        with suppress(UsageError):  # The manifest may have been changed or deleted since the run.
            kubectl = self._system.kubectl
        return lost_runs(kubectl)


class _System:
    """What follows from the options. The manifest is read, and the cluster asked, only once."""

    def __init__(self, spec: RunSpec, given: Kubectl) -> None:
        self.spec, self.given = spec, given
        self.start_s = max(START_S, spec.ready_timeout_s)

    @cached_property
    def manifest(self) -> Manifest:
        return Manifest.read(self.given, self.spec.kubernetes)

    @property
    def kubectl(self) -> Kubectl:
        """The command in the namespace of the manifest's objects."""
        return replace(self.given, namespace=self.manifest.namespace)

    @property
    def container(self) -> Object:
        return self.manifest.container(self.spec.containers)

    def _changes(self, run: str, *, links: bool) -> Changes:
        wait_s = self.start_s + _CONNECT_S
        return Changes(self.container["name"], {LABEL: run}, wait_s, self.spec.agent_image, links)

    def changes_for(self, run: str, capabilities: frozenset[str] | None) -> Changes:
        """Checks that a run can begin. Its Pods get no rights that its faults do not need."""
        refuse_existing(self.kubectl, self.manifest)
        self.check_allowed()
        wanted = capabilities is None or not LINK_FAULTS.isdisjoint(capabilities)
        return self._changes(run, links=wanted and not self.why_no_links)

    def check_allowed(self) -> None:
        """Raises an error if the objects cannot be sealed, or the API server would refuse them."""
        if not self._refusal:
            services = self.kubectl.items("service", f"!{LABEL}")
            manifest_sealing.check(self.manifest.objects, services, self.spec.share)
            return
        path, words = self.manifest.path, self._refusal.words.rstrip(".")
        if self._refusal.reason == "Forbidden" or "denied the request" in words:
            raise EnvironmentFailure(
                f"The cluster does not allow the objects of {path}: {words}. Change them, or pass "
                "another --namespace."
            )
        advice = "Create the namespace" if words.startswith("namespaces") else f"Correct {path}"
        raise UsageError(f"The cluster refuses the objects of {path}: {words}. {advice}.")

    @cached_property
    def _refusal(self) -> KubectlFailure | None:
        objects = rewrite(self.manifest.objects, self._changes("trial", links=False))
        return refusal(self.kubectl, objects) or refusal(self.kubectl, [trial_pod(objects)])

    @cached_property
    def why_no_links(self) -> str | None:
        """Why the Pods cannot have a container that controls their links, or None."""
        remains = "Kill and pause work without it"
        if self.manifest.pod.get("hostNetwork"):
            return f"with hostNetwork, the firewall belongs to the Kubernetes node. {remains}"
        if not self.spec.agent_image:
            return (
                "faults of links need a container with NET_ADMIN in each Pod. Pass --agent-image "
                f"IMAGE with Python and nft or iptables. {remains}"
            )
        objects = rewrite(self.manifest.objects, self._changes("trial", links=True))
        refused = refusal(self.kubectl, [trial_pod(objects)])
        if refused is None:
            return None
        refuse_existing(self.kubectl, self.manifest)
        self.check_allowed()  # Perhaps that container is not the reason.
        return (
            "faults of links need a container that runs as root with NET_ADMIN and NET_RAW, which "
            f"the namespace {self.manifest.namespace} does not allow ({refused.words}). {remains}"
        )

    def sites(self, pod: str, node: str, address: str, *, links: bool) -> list[Site]:
        """The agents in a Pod: that of the server, and with ``links`` that of the links."""

        def attach(container: str) -> list[str]:
            return self.kubectl.command("attach", "--stdin", "--quiet", pod, "-c", container)

        # Without a command of the user's, the server runs in the node's home, as in other runtimes.
        own_place = bool(self.container.get("command") or self.spec.server)
        service = {"kind": "command", "own_place": own_place, "volume": FOLDER}
        addresses = {node: address}
        sites = [Site(pod, attach(self.container["name"]), {node: service}, addresses, links=False)]
        if links:
            nothing = {node: {"kind": "none"}}
            sites.append(Site(f"{pod}/{LINKS}", attach(LINKS), nothing, addresses, servers=False))
        return sites
