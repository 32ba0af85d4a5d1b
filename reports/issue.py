"""The text of a bug report for the developers of the system under test."""

from __future__ import annotations

import textwrap

from harness.reports.model import Report
from harness.reports.probability import Curve
from harness.reports.textline import sentences
from harness.reports.words import clean, counted


def text(report: Report) -> str:
    """The bug report as plain text that is also valid Markdown.

    It is empty if the run has no violation. It is also empty for a recorded history, because the
    harness cannot reproduce it.
    """
    plan, example = report.record.plan, report.counterexample
    if plan is None or report.anomaly is None:
        return ""
    steps = sentences(example) if example else report.anomaly.steps
    faults = example.faults if example else ()
    steps, script = steps[-MOST_STEPS:], ""
    if (proof := report.proof) is not None:
        steps = (*(() if report.anomaly.transactions else steps), *proof.lines)
        script = textwrap.indent(proof.script().rstrip(), "    ")
        faults = faults or proof.faults
    versions = ", ".join(f"{name} {version}" for name, version in sorted(plan.versions.items()))
    parts = [
        report.headline,
        report.level_line,
        "What happened:",
        "\n".join(f"- {clean(step)}" for step in steps),
        "\n".join(f"- during {it.id}: {it.kind} {it.words}" for it in faults[:MOST_STEPS]),
        " ".join(("Likely cause:", *report.causes)) if report.causes else "",
        _when(report.curve) if report.curve else "",
        "Settings:" if report.settings else "",
        # In a code block, Markdown leaves the values as they are.
        "\n".join(f"    {name}: {value}" for name, value in report.settings),
        f"Cluster: {counted(len(plan.nodes), 'node')} ({plan.runtime}). Versions: {versions}.",
        script and f"To repeat it by hand:\n\n{script}",
        proof.played if proof else "",
        f"To reproduce it with Quorum Harness:\n\n    {report.commands[0].text}",
    ]
    return "\n\n".join(clean(part, keep="\n") for part in parts if part)


def _when(curve: Curve) -> str:
    """When the violation became inevitable, the largest jumps, and how they were measured."""
    lines = [f"When it went wrong: {curve.sentence}", ""]
    for rise in curve.labelled:
        lines += [f"- {rise.sentence}", *(f"  - {it}" for it in rise.events)]
    return "\n".join([*lines, *[""] * bool(curve.rises), curve.method]).strip()


MOST_STEPS = 8
"""The maximum number of operations, and of faults, in the text. The report has all of them."""
