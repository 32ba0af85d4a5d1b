"""The assertions that servers make with the open-source SDKs of Antithesis."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import cast

from harness.core.values import thaw
from harness.core.verdict import CheckResult

VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
"""The environment variable with the file to which an SDK writes."""
ASSERTIONS_FILE = "assertions.jsonl"
"""This file in the home of a node."""
ASSERTIONS = "assertions"
"""The name of the check."""
SATISFIED = "satisfied"
"""The key in its figures for the result of :func:`satisfied`."""
EVALUATED, UNREACHABLE = "evaluated", "unreachable"
"""The keys in its figures for the messages of each ``always`` and ``unreachable`` that was hit."""


def listed_in(results: Iterable[CheckResult], key: str) -> list[str]:
    """The messages in one of the last two figures."""
    figures = (result.figures.get(key, ()) for result in results if result.checker == ASSERTIONS)
    return [message for some in figures for message in cast("tuple[str, ...]", some)]


def satisfied(results: Iterable[CheckResult]) -> dict[str, int]:
    """The message of each ``sometimes`` and ``reachable`` → how often servers reported it as true.

    An SDK reports only the first time in each process. The results may be those of several runs.
    """
    total = Counter[str]()
    for result in results:
        if result.checker == ASSERTIONS:
            total.update(cast("dict[str, int]", thaw(result.figures.get(SATISFIED))))
    return dict(total)
