"""Finds out why a server's container has ended, in the words of Kubernetes."""

from __future__ import annotations

from contextlib import suppress

from harness.runtime.remote.kubernetes.kubectl import Kubectl, KubectlFailure, Object
from harness.runtime.remote.kubernetes.members import Member

_EVENTS_S = 5.0


def why_ended(kubectl: Kubectl, member: Member) -> str:
    """Why the latest container has ended. ``member`` is its Pod as it was seen afterwards."""
    events: list[Object] = []
    with suppress(KubectlFailure):  # The right to list events is optional.
        about = f"--field-selector=involvedObject.uid={member.uid}"
        events = kubectl.json("get", "events", about, limit_s=_EVENTS_S).get("items", [])
    return reason_in(member, events)


def reason_in(member: Member, events: list[Object]) -> str:
    """The most specific reason in the status of a Pod and in its events."""
    status = member.pod["status"]
    disruptions = [
        *(it for it in [status] if it.get("reason")),
        *(
            it
            for it in status.get("conditions", ())
            if (it["type"], it["status"]) == ("DisruptionTarget", "True")
        ),
        *(it for it in events if it.get("reason") in ("Evicted", "Preempted")),
    ]
    if disruptions:
        return _words(disruptions[0])
    if member.deleted or not member.status:
        return "the Pod was deleted"
    ended = member.state.get("terminated") or member.status.get("lastState", {}).get("terminated")
    if not ended:
        return member.condition
    # The status does not tell a failed probe from a crash.
    kills = (
        _words(it)
        for it in events
        if it.get("reason") == "Killing"
        and it["involvedObject"].get("fieldPath") == f"spec.containers{{{member.container}}}"
        and (it.get("lastTimestamp") or "") > (ended.get("startedAt") or "")
    )
    return f"{next(kills, ended.get('reason', 'Error'))}, exit code {ended['exitCode']}"


def _words(report: Object) -> str:
    return " ".join(str(report.get("message") or report["reason"]).split()).rstrip(".")
