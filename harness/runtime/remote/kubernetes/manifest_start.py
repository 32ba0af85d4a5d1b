"""Waits until the Pods of a run can take their agents, and explains why they cannot."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence

from harness.core.errors import EnvironmentFailure
from harness.runtime.remote.kubernetes.kubectl import Object
from harness.runtime.remote.kubernetes.manifest_file import Manifest
from harness.runtime.remote.kubernetes.manifest_rewrite import COPIER, LINKS, Changes, service_of
from harness.runtime.remote.kubernetes.manifest_runs import Run
from harness.runtime.remote.kubernetes.members import Member, last_words

_POLL_S = 0.3
_HOPELESS = (
    "ErrImageNeverPull",
    "ImagePullBackOff",
    "InvalidImageName",
    "CreateContainerConfigError",
)
"""Reasons for which a container waits until the user corrects something."""


async def await_pods(
    run: Run, manifest: Manifest, changes: Changes, limit_s: float
) -> dict[str, str]:
    """Waits until the agents' containers run and the Pods have DNS names. Returns their addresses.

    Other containers need not run yet, because they may depend on the server.

    Raises:
        EnvironmentFailure: a Pod cannot start, or did not start in time.
    """
    deadline = time.monotonic() + limit_s
    while True:
        addresses, late = await asyncio.to_thread(_look, run, manifest, changes)
        if not late:
            return addresses
        if time.monotonic() > deadline:
            reason = await asyncio.to_thread(_last_warning, run, (late[0], manifest.name))
            raise EnvironmentFailure(
                f"{late[0]} did not start within {limit_s:g} s{reason}. Correct {manifest.path}, "
                "or pass a longer --ready-timeout."
            )
        await asyncio.sleep(_POLL_S)


def _look(run: Run, manifest: Manifest, changes: Changes) -> tuple[dict[str, str], list[str]]:
    """The addresses of the Pods that have started, and the names of the other Pods."""
    # An EndpointSlice has the labels of its Service. Cluster DNS answers from these slices.
    service = service_of(manifest.objects)
    has_names = service is not None and (service.get("spec") or {}).get("selector")
    found = run.kubectl.items("pod,endpointslice" if has_names else "pod", run.selector)
    published = {
        endpoint.get("hostname")
        for it in found
        if it["kind"] == "EndpointSlice"
        for endpoint in it.get("endpoints") or ()
    }
    addresses = {
        it["metadata"]["name"]: Member(it, changes.container).address
        for it in found
        if it["kind"] == "Pod" and has_started(it, manifest, changes)
    }
    late = [
        it for it in manifest.pods if it not in addresses or (has_names and it not in published)
    ]
    return addresses, late


def has_started(pod: Object, manifest: Manifest, changes: Changes) -> bool:
    """Whether a Pod has an address, and its agents' containers run.

    Raises:
        EnvironmentFailure: the Pod will not start.
    """
    name, status = pod["metadata"]["name"], pod["status"]
    agents = {changes.container, LINKS} if changes.links else {changes.container}
    running = set()
    for container in (
        *status.get("initContainerStatuses", ()),
        *status.get("containerStatuses", ()),
    ):
        state, own = container["state"], container["name"] in {*agents, COPIER}
        if state.get("waiting", {}).get("reason") in _HOPELESS:
            raise EnvironmentFailure(
                f"The container {container['name']} of {name} cannot start: "
                f"{last_words(state['waiting'])}. Correct {manifest.path} or --agent-image."
            )
        ended = state.get("terminated") or container.get("lastState", {}).get("terminated")
        if own and ended and ended["exitCode"]:
            raise EnvironmentFailure(_why_ended(name, container, ended, manifest, changes))
        if "running" in state:
            running.add(container["name"])
    return agents <= running and bool(status.get("podIP"))


def _why_ended(
    pod: str, container: Object, ended: Object, manifest: Manifest, changes: Changes
) -> str:
    words = last_words(ended)
    if "python3" not in words or "not found" not in words:
        return f"The container {container['name']} of {pod} ended before the run began: {words}."
    if changes.image:
        return f"{changes.image} has no python3. Pass an --agent-image with Python 3.9 or newer."
    return (
        f"The image {container['image']} has no python3. Pass --agent-image IMAGE with Python 3.9 "
        f"or newer, or use kubectl apply and --kubernetes statefulset/{manifest.name}."
    )


def _last_warning(run: Run, names: Sequence[str]) -> str:
    """The newest warning about objects of the run with these names, as the end of a sentence."""
    objects = run.kubectl.items("pod,statefulset.apps", run.selector)
    uids = {it["metadata"]["uid"] for it in objects if it["metadata"]["name"] in names}
    options = "--field-selector=type=Warning", "--sort-by=.metadata.creationTimestamp"
    events = run.kubectl.json("get", "event", *options)["items"]
    warnings = [last_words(it) for it in events if it["involvedObject"].get("uid") in uids]
    return f": {warnings[-1]}" if warnings else ""
