"""Versions of the stored formats (docs/compatibility.md).

The field ``version`` is in the header of ``history.jsonl``, in each ``boot`` event of a trace, and
in each object of the other JSON files. ``results.sqlite`` has its version in ``pragma
user_version``. That version does not cover the table ``turns``, which only tells ``--resume`` what
a suite has already tried.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.core.errors import FormatError


@dataclass(frozen=True, slots=True)
class StoredFormat:
    """A format of stored data.

    Attributes:
        version: the version that this harness writes. Data without a version has version 1.
        converters: a function for each older version that needs one. It takes data of that version
            and returns data of the next version.
    """

    version: int = 1
    converters: Mapping[int, Callable[[Any], Any]] = field(default_factory=dict)

    def check(self, version: Any, where: str) -> None:
        """Raises an error if this harness cannot read data of this version.

        ``where`` is the beginning of the error message.

        Raises:
            FormatError: the version is newer than this harness, or not a version.
        """
        if not isinstance(version, int) or version < 1:
            raise FormatError(f"{where}: expected a version from 1 on, found {version!r}")
        if version > self.version:
            words = f"version {version} is newer than this harness reads (up to {self.version})"
            raise FormatError(f"{where}: {words}. Update the harness")

    def convert(self, data: Any, version: Any, where: str) -> Any:
        """Converts data of an older version to the current version.

        Raises:
            FormatError: see :meth:`check`, or the data is damaged.
        """
        self.check(version, where)
        try:
            for step in range(version, self.version):
                data = self.converters[step](data) if step in self.converters else data
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            raise FormatError(f"{where}: expected data of version {version}: {error!r}") from error
        return data


STORED = {
    "plan.json": StoredFormat(5),
    "meta.json": StoredFormat(),
    "history.jsonl": StoredFormat(),
    "faults.jsonl": StoredFormat(2),
    "samples.jsonl": StoredFormat(),
    "events.jsonl": StoredFormat(),
    "statements.jsonl": StoredFormat(),
    "rehearsal.json": StoredFormat(),
    "setup.json": StoredFormat(),
    "repeats.json": StoredFormat(),
    "crash.json": StoredFormat(),
    "marks.json": StoredFormat(),
    "vm.json": StoredFormat(),
    "verdict.json": StoredFormat(2),
    "explanation.json": StoredFormat(),
    "harness-accepted.toml": StoredFormat(),
    "trace.jsonl": StoredFormat(version=2),
    "clock-readings.jsonl": StoredFormat(),
    "results.sqlite": StoredFormat(6),
}
"""The stored formats by file name.

A converter takes and returns a JSON object, which is a whole ``.json`` file or one line of a
``.jsonl`` file. Plans, faults, verdicts and ``results.sqlite`` of earlier releases are converted by
the store.
"""
