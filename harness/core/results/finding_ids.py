"""The ids of findings. Users commit them, so nothing that goes into one may ever change."""

from __future__ import annotations

from hashlib import sha256

from harness.core.findings import BUILT_IN, SERVER_CRASHED, Family, family_of

ID_LENGTH = 7

_HARM_NAMES: dict[str, str] = {
    Family.LOST: "lost",
    Family.DIFFERENT: "different",
    Family.EXTRA: "extra",
    Family.DOUBLED: "doubled",
    Family.DIRTY: "dirty",
    Family.NO_SNAPSHOT: "no snapshot",
    Family.WRITE_SKEW: "write skew",
    Family.OUTAGE: "no service",
    Family.NO_START: "no service",
    Family.CRASH: SERVER_CRASHED,
}
INCONSISTENT = "inconsistent"
"""The name of the harm for all other built-in kinds of violations."""


def id_of(system: str, key: str) -> str:
    """The id of the finding with this key."""
    return sha256(f"{system}\n{key}".encode(errors="replace")).hexdigest()[:ID_LENGTH]


def guess_key(name: str) -> str:
    """The key of a finding that was not tested, from its cause or the name of its harm."""
    return f"guess: {name}"


def exit_key(message: str) -> str:
    """The key of a finding in which a server has died, whether or not its cause was tested."""
    return f"exit: {message}"


def harm_name(kind: str) -> str:
    """What the id of a finding stands for if the cause is unknown. A plug-in's kind is its own."""
    return _HARM_NAMES.get(family_of(kind), INCONSISTENT) if kind in BUILT_IN else kind
