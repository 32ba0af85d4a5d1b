"""Makes the copies of a run's data that may leave its folder.

Views get only such copies. Cleaning their output would be too late, because they wrap, escape and
compress the text.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Iterable, Mapping
from dataclasses import fields, is_dataclass, replace
from functools import cache
from typing import Any, TypeVar

from harness.columns.selections import samples
from harness.core.cluster.node_logs import ESCAPE, NodeLog
from harness.core.operations import History
from harness.core.plan import RunSpec
from harness.core.results.outcome import RunOutcome
from harness.core.results.outline import Launch
from harness.core.results.settings import HIDDEN
from harness.core.run import RunRecord
from harness.privacy.redaction import PLAIN, REMEMBERED, Redactor

T = TypeVar("T")

_IDENTIFIERS = frozenset({"word", "kind", "checker", "id", "node", "nodes", "f", "runtime"})
"""Fields that the harness compares with its own names."""


def redactor_for(spec: RunSpec | None, known: Iterable[str] = ()) -> Redactor:
    """A redactor that also knows the secrets in the environment, and in the options if any."""
    spec = spec or RunSpec()
    names = (spec.target, spec.workload, spec.runtime, *spec.nemeses, *spec.names, "harness")
    # A plain word that is the password of one system may be the name of another.
    others = (secret for secret in [*REMEMBERED] if not PLAIN.fullmatch(secret))
    redactor = Redactor((*known, *others), " ".join((*names, *(end.word for end in RunOutcome))))
    redactor.learn(os.environ)
    _with_texts(spec, redactor.command)
    return redactor


def public(data: T, redactor: Redactor) -> T:
    """A text, or data with texts, without secrets."""
    return _with_texts(data, redactor.output)


def public_spec(spec: RunSpec, known: Iterable[str] = ()) -> RunSpec:
    """The options of a run without secrets."""
    return _with_texts(spec, redactor_for(spec, known).command)


def public_launch(launch: Launch, redactor: Redactor) -> Launch:
    """The command and the variables of a server without secrets."""
    redactor.learn(launch.environment)
    # A secret is often recognised only by the argument before it.
    words = redactor.command(shlex.join(launch.command))
    try:
        command = shlex.split(words)
    except ValueError:  # A hidden part had a quote.
        command = [words]
    variables = {
        name: redactor.text(f"{name}={value}").partition("=")[2]
        for name, value in launch.environment.items()
    }
    return replace(public(launch, redactor), command=tuple(command), environment=variables)


def has_secret(spec: RunSpec) -> bool:
    """Whether the options have a secret, or had one before it was hidden."""
    return HIDDEN in repr(public_spec(spec))


def public_record(record: RunRecord) -> RunRecord:
    """The record of a run, or of a recorded history, without secrets."""
    plan = record.plan
    redactor = redactor_for(plan.spec if plan else None, record.secrets)
    # Logs and errors come first, because they may name a password that a sentence only repeats.
    logs = {node: _public_log(text, redactor) for node, text in record.logs.items()}
    history = _public_history(record.history, redactor)
    names = ("ending", "results", "faults", "settings", "explanation", "repeats", "crash")
    parts = {name: public(getattr(record, name), redactor) for name in (*names, "repeats_beside")}
    if record.secrets:
        # Values are the proof, so a name such as "token" is no reason to hide them.
        operations = _with_texts((*history.operations,), cache(redactor.without_known))
        history = replace(history, operations=operations)
    if transcripts := record.transcripts:
        parts["transcripts"] = lambda indexes: public(transcripts(indexes), redactor)
    if read_logs := record.read_logs:
        parts["read_logs"] = lambda around_ns: _public_logs(read_logs(around_ns), redactor)
    if plan:
        plan = replace(
            plan,
            spec=public_spec(plan.spec, record.secrets),
            notes=public(plan.notes, redactor),
            versions=public(plan.versions, redactor),
        )
    return replace(record, plan=plan, history=history, logs=logs, **parts)


def _public_history(history: History, redactor: Redactor) -> History:
    """Keeps the operations if no error has a secret, because a long history has few objects."""
    errors = {call.error for call in samples(history.operations) if call.error}
    known = len(redactor.known)
    shown = {error: redactor.output(error) for error in errors}
    if len(redactor.known) > known:  # One error may name a password that another one only repeats.
        shown = {error: redactor.without_known(text) for error, text in shown.items()}
    operations = history.operations
    if any(text != error for error, text in shown.items()):
        operations = tuple(
            replace(call, error=shown[call.error]) if call.error else call for call in operations
        )
    return replace(history, operations=operations, warnings=public(history.warnings, redactor))


def _public_logs(logs: Mapping[str, NodeLog], redactor: Redactor) -> Mapping[str, NodeLog]:
    known = len(redactor.known)
    logs = {node: replace(log, text=_public_log(log.text, redactor)) for node, log in logs.items()}
    # One log may name a password that an earlier one only repeats.
    return logs if len(redactor.known) == known else _public_logs(logs, redactor)


def _public_log(text: str, redactor: Redactor) -> str:
    """A line with a secret loses its colours, because their codes can stand between its words."""
    plain = ESCAPE.sub("", text)
    versions = text, plain, redactor.output(plain, keep_lines=True)
    lines = zip(*(version.split("\n") for version in versions), strict=True)
    return "\n".join(coloured if line == masked else masked for coloured, line, masked in lines)


def _with_texts(data: T, change: Callable[[str], str]) -> T:
    """Applies ``change`` to each text in nested data. Parts without a change are not copied."""

    def visit(part: Any) -> Any:
        if type(part) is str:
            return part if not part or (text := change(part)) == part else text
        if part is None or isinstance(part, int | float):
            return part
        if isinstance(part, tuple | list):
            if {*map(type, part)} <= {int}:
                return part
            items = [*map(visit, part)]
            return part if items == [*part] else getattr(part, "_make", type(part))(items)
        if is_dataclass(part) and not isinstance(part, type):
            old = {name: getattr(part, name) for name in _text_fields(type(part))}
            new = {name: visit(value) for name, value in old.items()}
            return part if new == old else replace(part, **new)
        if isinstance(part, Mapping):
            return {key: visit(value) for key, value in part.items()}
        return part

    changed: T = visit(data)
    return changed


@cache
def _text_fields(kind: Any) -> list[str]:
    return [field.name for field in fields(kind) if field.init and field.name not in _IDENTIFIERS]
