"""The results of ``harness zoo``, the search for seeded bugs, as JSON, Markdown and HTML."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from math import inf

from harness.reports.pages.html import page
from harness.reports.words import spec_command
from harness.suite_results.campaign import RunSummary, Score, cost_of_finding, time_to_violation

HEADS = (
    "#",
    "bug",
    "nemesis",
    "workload",
    "found (95 %)",
    "found by",
    "by clients alone",
    "time in the run",
    "wait",
    "seed",
)


def to_json(scores: Sequence[Score]) -> str:
    """All results, with every run."""
    return json.dumps(
        {"format": "quorum-harness-zoo", "scores": [_cell(it) for it in scores]}, indent=1
    )


def _cell(score: Score) -> dict[str, object]:
    low, high = score.share.interval
    first = score.first
    return {
        "bug": score.bug,
        "mix": score.mix or None,
        "nemeses": list(score.nemeses),
        "workload": score.workload,
        "runtime": score.runtime,
        "found": score.share.found,
        "tried": score.share.tried,
        "interval": [round(low, 4), round(high, 4)],
        "found_by": score.found_by,
        "found_by_clients_alone": score.from_outside.found,
        "median_run_s": _rounded(time_to_violation(score.tried)),
        "median_wait_s": _rounded(cost_of_finding(score.tried)),
        "unsound": [{"seed": it.spec.seed, "word": it.word} for it in score.unsound],
        "command": None if first is None else spec_command(first.spec),
        "sentence": None if first is None else first.sentence,
        "runs": [_run(it) for it in score.tried],
    }


def _run(tried: RunSummary) -> dict[str, object]:
    return {
        "seed": tried.spec.seed,
        "word": tried.word,
        "found_by": list(tried.found_by),
        "found_s": _rounded(None if tried.found_ns is None else tried.found_ns / 1e9),
        "wall_s": _rounded(tried.wall_s),
    }


def _rounded(seconds: float | None) -> float | None:
    return None if seconds is None else round(seconds, 3)


def row(score: Score, numbers: Mapping[str, str]) -> tuple[str, ...]:
    """The cells of a table row for a score, one for each of :data:`HEADS`.

    ``numbers`` has the number of each bug, by the bug's name.
    """
    first = score.first
    more = f", {len(score.unsound)} without a verdict" if score.unsound else ""
    return (
        numbers.get(score.bug or "", "0"),
        score.bug or "none (control)",
        score.mix or ",".join(score.nemeses) or "none",
        score.workload,
        f"{score.share}{more}",
        ", ".join(f"{name} {count}" for name, count in score.found_by.items()) or "–",
        "–" if score.bug is None else f"{score.from_outside.found}/{score.from_outside.tried}",
        _seconds(time_to_violation(score.tried)),
        _seconds(cost_of_finding(score.tried)),
        "–" if first is None else str(first.spec.seed),
    )


def _seconds(value: float | None) -> str:
    return "–" if value is None else f"{value:.1f} s"


def to_markdown(scores: Sequence[Score], numbers: Mapping[str, str]) -> str:
    """The results as Markdown: tables, and commands that find each bug again.

    If a bug has several results, there are two tables. The first has only the fastest way to find
    each bug, the second has all results.
    """
    bugs = dict.fromkeys(score.bug for score in scores if score.bug is not None)
    by_bug = {bug: [score for score in scores if score.bug == bug] for bug in bugs}
    best = [min(some, key=_cost) for some in by_bug.values()]
    lines: list[str] = []
    if len(bugs) < sum(len(some) for some in by_bug.values()):
        lines += ["The fastest way to find each bug:", ""]
        lines += _table(best, numbers)
        lines += ["", "All results:", ""]
    lines += _table(scores, numbers)
    lines += ["", "Commands that find each bug again:", ""]
    lines += [f"    {spec_command(it.first.spec)}" for it in best if it.first]
    return "\n".join(lines) + "\n"


def _table(scores: Sequence[Score], numbers: Mapping[str, str]) -> list[str]:
    lines = ["| " + " | ".join(HEADS) + " |", "|---" * len(HEADS) + "|"]
    for score in scores:
        cells = (cell.replace("|", "\\|") for cell in row(score, numbers))
        lines.append("| " + " | ".join(cells) + " |")
    return lines


def _cost(score: Score) -> float:
    """How long a series of runs takes to find its bug. Infinite if it never did."""
    return cost_of_finding(score.tried) or inf


def to_html(scores: Sequence[Score], numbers: Mapping[str, str], title: str) -> str:
    """A page in one file that works offline."""
    return page(
        "scores.html.j2", [], title=title, heads=HEADS, scores=scores, numbers=numbers, row=row
    )
