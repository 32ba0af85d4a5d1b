"""Runs the user's ``kubectl``, so that their contexts and logins work.

All methods block. Call them with :func:`asyncio.to_thread` from an event loop.
"""

from __future__ import annotations

import json
import re
import shlex
import shutil
import subprocess
from dataclasses import dataclass
from typing import Any, TypeAlias

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import RunSpec

Object: TypeAlias = dict[str, Any]
"""A Kubernetes object, as its JSON."""

LIMIT_S = 30.0
"""The default time limit of a command."""

_REASON = re.compile(r"Error from server \((\w+)\): ")
_NOISE = re.compile(r"[IWE]\d{4} \d\d:|Warning: ")
"""Lines of kubectl's own log, and warnings. The error follows them."""


class KubectlFailure(EnvironmentFailure):
    """A command of kubectl failed.

    Attributes:
        words: what kubectl or the API server reported, in one line.
        reason: the API server's name for the error, such as ``NotFound`` or ``Forbidden``. It is
            empty for other errors.
    """

    def __init__(self, verb: str, words: str, reason: str = "") -> None:
        super().__init__(f"kubectl {verb} failed: {words}")
        self.words, self.reason = words, reason


@dataclass(frozen=True, slots=True)
class Kubectl:
    """The command ``--kubectl`` in one namespace. An empty ``namespace`` is kubectl's default."""

    program: tuple[str, ...] = ("kubectl",)
    namespace: str = ""

    @classmethod
    def of(cls, spec: RunSpec) -> Kubectl:
        """Takes ``--kubectl`` and ``--namespace``.

        Raises:
            UsageError: ``--kubectl`` is not a command.
        """
        try:
            program = tuple(shlex.split(spec.kubectl))
        except ValueError as error:
            raise UsageError(f"--kubectl is not a command: {error}. Check its quotes.") from None
        if not program:
            raise UsageError("--kubectl is empty. Pass a command such as 'kubectl --context test'.")
        return cls(program, spec.namespace)

    def missing(self) -> str | None:
        """Why the command cannot be started, or None."""
        if shutil.which(self.program[0]):
            return None
        return f"{self.program[0]} was not found. Install kubectl, or pass --kubectl COMMAND."

    def command(self, *arguments: str) -> list[str]:
        """The command line, for commands that the caller runs, such as ``attach``."""
        namespace = [f"--namespace={self.namespace}"] if self.namespace else []
        return [*self.program, *namespace, *arguments]

    def run(self, *arguments: str, stdin: bytes = b"", limit_s: float = LIMIT_S) -> bytes:
        """Runs a command and returns its output.

        Raises:
            KubectlFailure: the command cannot be started, failed, or took too long.
        """
        verb = arguments[0]
        try:
            # In a session of its own, Ctrl-C cannot interrupt a command that cleans up.
            done = subprocess.run(
                self.command(*arguments),
                input=stdin,
                capture_output=True,
                timeout=limit_s,
                start_new_session=True,
                check=False,
            )
        except subprocess.TimeoutExpired:
            words = f"no answer within {limit_s:g} s. Check that kubectl reaches the cluster."
            raise KubectlFailure(verb, words) from None
        except OSError as error:
            raise KubectlFailure(verb, self.missing() or str(error)) from None
        if done.returncode:
            raise _failure(verb, done.stderr.decode(errors="replace"), done.returncode)
        return done.stdout

    def json(self, *arguments: str, stdin: bytes = b"", limit_s: float = LIMIT_S) -> Object:
        """Runs a command with ``--output=json``. Empty output gives an empty object.

        Raises:
            KubectlFailure: as for :meth:`run`, or the output is not one JSON object.
        """
        output = self.run(*arguments, "--output=json", stdin=stdin, limit_s=limit_s)
        try:
            found: Object = json.loads(output.strip() or b"{}")
        except ValueError:
            words = f"its output is not JSON: {output[:80]!r}. Check --kubectl."
            raise KubectlFailure(arguments[0], words) from None
        return found

    def get(self, kind: str, name: str) -> Object | None:
        """One object, or None if it does not exist."""
        return self.json("get", f"{kind}/{name}", "--ignore-not-found") or None

    def items(self, kind: str, selector: str) -> list[Object]:
        """The objects of a kind whose labels match a selector such as ``app=shop``."""
        found: list[Object] = self.json("get", kind, f"--selector={selector}")["items"]
        return found

    def create(self, manifest: Object, *options: str) -> Object:
        """Creates an object, and returns it as the API server stored it."""
        return self.json("create", "--filename=-", *options, stdin=json.dumps(manifest).encode())

    def delete(self, kind: str, *names: str, wait: bool = False) -> None:
        """Deletes the objects that exist. With ``wait``, returns only when they are gone."""
        if names:
            objects = (f"{kind}/{name}" for name in names)
            self.run("delete", *objects, "--ignore-not-found", f"--wait={str(wait).lower()}")

    def may(self, verb: str, resource: str, *options: str) -> bool:
        """Whether the user has a right in this namespace. False if that cannot be found out."""
        try:
            self.run("auth", "can-i", verb, resource, *options)
        except KubectlFailure:
            return False
        return True


def _failure(verb: str, stderr: str, status: int) -> KubectlFailure:
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    words = " ".join([line for line in lines if not _NOISE.match(line)] or lines[-1:])
    reason = _REASON.search(words)
    words = _REASON.sub("", words).removeprefix("error: ")
    words = words.replace('error when creating "STDIN": ', "")
    return KubectlFailure(verb, words or f"exit status {status}", reason[1] if reason else "")
