"""Creates and deletes the Pods in which the agents run, one on each Kubernetes node concerned."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.util.tasks import shielded
from harness.runtime.docker.owner import OWNER, ROLE, RUN, Owner, is_dead
from harness.runtime.remote.agents import on_all
from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure, Object
from harness.runtime.remote.kubernetes.members import Member, StatefulSet, last_words
from harness.runtime.remote.site import FIRST_LINE, Site

NO_IMAGE = (
    "the agent needs an image with Python and iptables. Pass --agent-image IMAGE, built from the "
    'two lines "FROM python:3-slim" and "RUN apt-get update && apt-get install -y iptables"'
)
CAPABILITIES = (
    "SYS_PTRACE",  # opens the network namespace of a Pod, and skews clocks
    "DAC_OVERRIDE",  # skews the clocks of a server that does not run as root
    "SYS_ADMIN",  # enters it, and mounts the cgroups
    "NET_ADMIN",  # changes firewall rules
    "NET_RAW",  # sends delayed packets
    "KILL",  # sends signals to a server that does not run as root
    *("SETUID", "SETGID", "DAC_READ_SEARCH"),  # limit the open files of such a server
)

START_S = 180
"""How long an agent's Pod may take to start, and how long it then waits for the harness."""

_TARGET = "quorum-harness.statefulset"
_CONTAINER = "agent"
_LIMITS = {"cpu": "1", "memory": "256Mi"}
_POLL_S, _END_S = 0.3, 45.0
_PULL_FAILED = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")

_PROGRAM = f"""\
import ctypes, os, select, sys
try:  # With cgroup v2, a container sees only its own cgroup.
    ctypes.CDLL(None).setns(os.open("/proc/1/ns/cgroup", os.O_RDONLY), 0)
except OSError:
    pass
if os.path.exists("/run/agent.zip"):
    sys.path.insert(0, "/run/agent.zip")
    try:
        from harness.agent.pod_recovery import main
    except ImportError:  # The code did not arrive, so there is no fault.
        sys.exit()
    main()
elif select.select([0], [], [], {START_S})[0]:
    code = open("/run/agent.zip", "w+b")
    {FIRST_LINE}
"""
"""If the first process of a container is killed, all others die with it, also the guardian. So the
agent's code and its journal are in a volume, and the restarted container undoes the faults."""


@dataclass(frozen=True, slots=True)
class AgentPods:
    """The agents for one StatefulSet. ``kubectl`` works in their namespace.

    Kubernetes ends their Pods after ``deadline_s``, even if everything else fails.
    """

    kubectl: Kubectl
    target: StatefulSet
    image: str
    deadline_s: int

    def why_not(self, member: Member) -> str | None:
        """Why there can be no agent beside a Pod, or None. Creates nothing.

        Raises:
            UsageError: the namespace does not exist.
            KubectlFailure: the API server gave no answer.
        """
        if not self.image:
            return NO_IMAGE
        where = f"the namespace {self.kubectl.namespace}"
        try:
            self._create(self._manifest("trial", [member]), "--dry-run=server")
        except KubectlFailure as failure:
            if failure.reason == "NotFound":
                raise UsageError(f"{failure.words}. Check --agent-namespace.") from None
            if not failure.reason and " is invalid" not in failure.words:
                raise
            words = failure.words.partition(" is forbidden: ")[2] or failure.words
            if "PodSecurity" in words:
                policy = words.partition(": ")[0].removeprefix("violates ")
                words = f"{policy} forbids hostPID and the agent's capabilities"
            return (
                f"{where} does not allow the agent's Pod ({words}). Pass --agent-namespace with a "
                "namespace that allows it"
            )
        for verb, subresource in (("create", "attach"), ("get", ""), ("list", ""), ("delete", "")):
            if not self.kubectl.may(verb, "pods", f"--subresource={subresource}"):
                right = f"{verb} pods/{subresource}".rstrip("/")
                return f"the agent needs the right to {right} in {where}"
        return None

    @asynccontextmanager
    async def running(self, members: Collection[Member]) -> AsyncIterator[Sequence[Site]]:
        """Has a Pod on the Kubernetes node of each member while the block runs.

        Raises:
            EnvironmentFailure: a Pod does not start, or cannot be deleted.
        """
        run, hosts = secrets.token_hex(4), dict.fromkeys(it.host for it in members)
        groups = [[it for it in members if it.host == host] for host in hosts]
        pods = [self._manifest(run, it, number) for number, it in enumerate(groups)]
        names, failed = [it["metadata"]["name"] for it in pods], False
        try:
            await shielded(on_all(asyncio.to_thread(self._create, it) for it in pods))
            await self._await_start(run, len(pods))
            try:
                yield [self._site(name, it) for name, it in zip(names, groups, strict=True)]
            except BaseException:
                failed = True
                raise
        finally:
            await shielded(asyncio.to_thread(self._remove, run, names, wait=failed))

    def existing(self) -> tuple[list[Object], list[Object]]:
        """The agents' Pods for this StatefulSet: those of active runs, and those of lost runs."""
        pods = self.kubectl.items("pods", f"{ROLE}=agent")
        pods = [it for it in pods if it["metadata"]["annotations"].get(_TARGET) == self._target]
        working = {it["metadata"]["labels"][RUN] for it in pods if _seems_active(it)}
        lost = [
            it
            for it in pods
            if is_dead(it["metadata"]["annotations"], it["metadata"]["labels"][RUN] in working)
        ]
        return [it for it in pods if it not in lost], lost

    @property
    def _target(self) -> str:
        return f"{self.target.namespace}/{self.target.name}"

    def _create(self, manifest: Object, *options: str) -> None:
        # Without validation, a server before Kubernetes 1.30 ignores appArmorProfile.
        options = ("--validate=false", *options)
        try:
            self.kubectl.create(manifest, *options)
        except KubectlFailure as failure:
            if failure.reason != "Forbidden":
                raise
            # A quota may demand limits. They are not the default, because they can slow the agent.
            manifest["spec"]["containers"][0]["resources"]["limits"] = _LIMITS
            self.kubectl.create(manifest, *options)

    def _manifest(self, run: str, members: Sequence[Member], number: int = 0) -> Object:
        specs = [it.pod["spec"] for it in members]
        tolerations = {repr(it): it for spec in specs for it in spec.get("tolerations", ())}
        is_beside = self.kubectl.namespace == self.target.namespace
        container = {
            "name": _CONTAINER,
            "image": self.image,
            "command": ["python3", "-I", "-S", "-c", _PROGRAM],
            "stdin": True,
            "stdinOnce": True,
            "terminationMessagePolicy": "FallbackToLogsOnError",
            # Without a request, a busy node could starve the agent until its rules expire.
            "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}},
            "volumeMounts": [{"name": "journal", "mountPath": "/run"}],
            "securityContext": {
                "runAsUser": 0,
                "capabilities": {"drop": ["ALL"], "add": CAPABILITIES},
                # The default profiles forbid mounts, and access to other containers.
                "appArmorProfile": {"type": "Unconfined"},
                "seLinuxOptions": {"type": "spc_t"},
            },
        }
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": f"quorum-harness-{run}-{number}",
                "labels": {ROLE: "agent", RUN: run, "sidecar.istio.io/inject": "false"},
                "annotations": {
                    OWNER: Owner.here().label,
                    _TARGET: self._target,
                    "linkerd.io/inject": "disabled",
                },
            },
            "spec": {
                "nodeName": members[0].host,
                "hostPID": True,
                "restartPolicy": "OnFailure",
                "activeDeadlineSeconds": self.deadline_s,
                "automountServiceAccountToken": False,
                "enableServiceLinks": False,
                "tolerations": list(tolerations.values()),
                "imagePullSecrets": specs[0].get("imagePullSecrets", []) if is_beside else [],
                "volumes": [{"name": "journal", "emptyDir": {}}],
                "containers": [container],
            },
        }

    def _site(self, pod: str, members: Sequence[Member]) -> Site:
        return Site(
            members[0].host,
            self.kubectl.command("attach", "--stdin", "--quiet", pod, f"--container={_CONTAINER}"),
            {it.name: it.service for it in members},
            {it.name: it.address for it in members},
            links=not members[0].pod["spec"].get("hostNetwork"),
        )

    async def _await_start(self, run: str, count: int) -> None:
        deadline = time.monotonic() + START_S
        while True:
            pods = await asyncio.to_thread(self.kubectl.items, "pods", f"{RUN}={run}")
            if len(pods) < count:
                raise EnvironmentFailure("An agent's Pod was deleted before it started. Try again.")
            late = [it for it in pods if not self._has_started(it)]
            if not late:
                return
            if time.monotonic() > deadline:
                member = Member(late[0], _CONTAINER)
                raise EnvironmentFailure(
                    f"The agent's Pod on {member.host} did not start within {START_S} s "
                    f"({member.condition}). Check that node with kubectl describe."
                )
            await asyncio.sleep(_POLL_S)

    def _has_started(self, pod: Object) -> bool:
        """Raises EnvironmentFailure if the Pod will not start."""
        member = Member(pod, _CONTAINER)
        state = member.state
        waiting = state.get("waiting", {})
        ended = state.get("terminated") or member.status.get("lastState", {}).get("terminated")
        if waiting.get("reason") in _PULL_FAILED:
            raise EnvironmentFailure(
                f"{member.host} cannot pull {self.image}: {last_words(waiting)}. "
                "Check --agent-image."
            )
        if ended and "python3" in last_words(ended):
            raise EnvironmentFailure(f"{self.image} has no python3, but {NO_IMAGE}.")
        refused = pod["status"] if pod["status"].get("phase") == "Failed" else None
        if problem := ended or refused or ("Error" in waiting.get("reason", "") and waiting):
            raise EnvironmentFailure(
                f"The agent's Pod on {member.host} does not start: {last_words(problem)}."
            )
        return member.runs

    def _remove(self, run: str, names: Sequence[str], *, wait: bool) -> None:
        """With ``wait``, a killed agent first gets time to restart and to undo its faults.

        If it has not finished by then, its Pod stays.
        """
        deadline = time.monotonic() + _END_S
        busy: list[Member] = []
        with suppress(KubectlFailure):
            while wait and time.monotonic() < deadline:
                pods = self.kubectl.items("pods", f"{RUN}={run}")
                busy = [Member(it, _CONTAINER) for it in pods if it["status"]["phase"] == "Running"]
                if not busy:
                    break
                time.sleep(_POLL_S)
        kept = {it.name for it in busy if it.restarts or not it.runs}
        try:
            self.kubectl.delete("pod", *(it for it in names if it not in kept))
        except KubectlFailure as failure:
            raise EnvironmentFailure(
                f"The agents' Pods may be left: {failure.words.rstrip('.')}. Remove them with "
                f"harness clean --kubernetes {self.target.option}."
            ) from None


def _seems_active(pod: Object) -> bool:
    """Whether an agent runs or is about to. It ends a few seconds after its harness."""
    member = Member(pod, _CONTAINER)
    age = datetime.now(UTC) - datetime.fromisoformat(pod["metadata"]["creationTimestamp"])
    is_new = pod["status"]["phase"] == "Pending" and age.total_seconds() < START_S
    return is_new or (member.runs and not member.restarts)
