"""Gives the verdicts of earlier versions the fields that they stated only in sentences."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from harness.core import findings
from harness.core.verdict import Anomaly, ExitCode
from harness.store.layout import Judgement
from harness.store.upgrade.findings import convert_ending


def todays_verdict(verdict: Any) -> Any:
    """Converts the JSON data of a verdict. Damaged data is left to the reader's error message."""
    if verdict.get("version", 1) < 2:
        with suppress(AttributeError, LookupError, TypeError, ValueError):
            convert_ending(verdict["ending"])
            for result in verdict["results"]:
                _add_items(result)
    return verdict


def _add_items(result: Any) -> None:
    """Only the sentence of a violation has named its items. Causes ignore the other words."""
    for anomaly in result.get("anomalies", ()):
        anomaly["items"] = re.findall(r"\w+", anomaly["sentence"])


def completed(old: Judgement, nodes: Sequence[str]) -> Judgement:
    """Fills ``nodes`` and ``unserved`` in an old verdict, from the words of its sentences.

    A verdict that was stored with these fields is unchanged.
    """
    if old.names_nodes:
        return old

    def complete(it: Anomaly) -> Anomaly:
        if it.kind in (findings.NO_SERVICE_AT_A_NODE, findings.NO_PROGRESS_AFTER_THE_HEAL):
            unserved = "read" if _named_in(it.sentence, ("reads", "no read")) else "write"
            return replace(it, nodes=_named_in(it.sentence, nodes), unserved=unserved)
        if it.moments or it.kind in (findings.SERVER_CRASHED, findings.DOES_NOT_START_AGAIN):
            named = tuple(word for word in it.sentence.split() if word in nodes)
            return replace(it, nodes=named[:1])
        return it

    ending = old.ending
    if ending.exit_code is ExitCode.ENVIRONMENT:
        ending = replace(ending, nodes=_named_in(ending.sentence, nodes))
    results = (
        replace(result, anomalies=tuple(map(complete, result.anomalies))) for result in old.results
    )
    return replace(old, ending=ending, results=tuple(results))


def _named_in(sentence: str, names: Sequence[str]) -> tuple[str, ...]:
    return tuple(name for name in names if re.search(rf"\b{re.escape(name)}\b", sentence))
