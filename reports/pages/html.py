"""The report as one HTML file that works offline.

Verdict, commands and counterexample need no JavaScript. Scripts add zoom, search and themes. The
page's security policy allows only the scripts and styles in this package, by their hashes.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, partial
from importlib.resources import files
from urllib.parse import quote

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from harness.analysis.power_losses import undone_words
from harness.core.cluster.node_logs import ESCAPE
from harness.core.effects import Effect
from harness.core.findings import kind_of
from harness.core.isolation import describe_level
from harness.core.units import show_ms
from harness.core.verdict import Anomaly, CheckResult
from harness.reports import crashes, final, findings, reduction, waits, words
from harness.reports.copies import copies_of, count_words, name_in
from harness.reports.counterexample import LEFT_OUT, decisive, segment_words
from harness.reports.exports import issue
from harness.reports.figures import Figures, figures
from harness.reports.isolation import LEVEL_WORDS
from harness.reports.lead_up import lead_up
from harness.reports.model import Report, clock_words, fault_summary, run_name
from harness.reports.opening import opening
from harness.reports.pages import cycle, embedded, lanes, overview, timeline, write_picture
from harness.reports.pages.clues import clues
from harness.reports.pages.events import KINDS, OPERATION, PART, REPEAT, Event, merged_events
from harness.reports.pages.palette import properties
from harness.reports.pages.step_table import StepTable
from harness.reports.sequence import grid
from harness.reports.story import banded_faults
from harness.reports.words import clean, counted, fault_words, numeral

PLOTTING = "uplot.min.js"
"""The plotting library: the unchanged upstream build of uPlot 1.6.32."""
SCRIPTS = ("data.js", "plots.js", "events.js", "page.js")
ROWS = 60
_PLAIN = Markup(
    '<!doctype html>\n<html lang="en"><meta charset="utf-8"><title>{}</title><pre>{}</pre></html>\n'
)


def render(report: Report, bug_report: str = "") -> str:
    """The page of a run. If it cannot be made, a plain page with the summary of the console."""
    record = report.record
    whole = record.extras.attempt("full HTML report", lambda: _whole(report, bug_report), "")
    return whole or str(_PLAIN.format(report.style[1], "\n".join(final.lines(report))))


def _whole(report: Report, bug_report: str) -> str:
    record = report.record
    example = report.counterexample
    marked = frozenset(report.anomaly.operations) if report.anomaly else frozenset()
    found = figures(record, report.marked_ns, marked)
    merged, log_notes = merged_events(report, found.rows)
    kinds = {event.kind for event in merged}
    # Hundreds of operations per second would push the few log lines out of sight.
    hidden = (PART, REPEAT, OPERATION) if any(record.logs.values()) else (PART,)
    inside = _inside(report)
    return page(
        "report.html.j2",
        [asset(PLOTTING), "".join(asset(name) for name in SCRIPTS)],
        report=report,
        example=example,
        story=report.story,
        step_table=report.story and StepTable.of(report, report.story),
        opening=opening(record),
        lead_up=lead_up(report),
        reduction=reduction,
        small_page=_small_page(report),
        copies=copies_of(record),
        red_line=_red_line(report),
        has_nodes=any(call.node for call in found.rows),
        faults=sorted(report.faults, key=lambda view: view.record.began_ns or view.record.asked_ns),
        record=record,
        plan=record.plan,
        licence=asset("uplot-license.txt"),
        data=Markup(embedded.data(report, found, merged)),
        name=run_name(record),
        fault_summary=fault_summary(record),
        note_on_waits=waits.NOTE,
        remarks=_remarks(report),
        standing=_standing(report),
        issue=bug_report or issue.text(report),
        inside=inside,
        **_pictures(report, found, inside),
        caption=_caption(report),
        describe_level=describe_level,
        figures=found,
        recorded=bool(found.total or record.faults or record.roles),
        sentences=_plot_sentences(report, found),
        rows=_rows([event for event in merged if event.kind not in hidden]),
        kinds=[(name, kind in kinds, kind not in hidden) for kind, name in enumerate(KINDS)],
        nodes=sorted({event.node for event in merged} - {""}),
        log_notes=log_notes,
        clues=clues(_before_tear_down(report, merged), report.anomaly.nodes)
        if report.anomaly
        else (),
        clock_words=clock_words(record),
        others=max(len(report.others), sum(map(_violations, record.results)) - 1),
        kind_of=kind_of,
        isolation=report.isolation,
        proofs=_proofs(report),
        level_words=LEVEL_WORDS,
    )


def _small_page(report: Report) -> str:
    """The link from a walk to the report of its reduced run. Empty if that is elsewhere."""
    page = f"../../{report.reduction.folder}/report.html" if report.reduction else ""
    return quote(page, errors="replace") if (report.record.folder / page).is_file() else ""


def _before_tear_down(report: Report, events: Sequence[Event]) -> Sequence[Event]:
    """What servers log while the harness stops them is new, but explains nothing."""
    end_ns = max(report.record.duration_ns, report.violation_ns or 0)
    is_after_answer = report.counterexample and report.record.phases
    return [event for event in events if event.at <= end_ns] if is_after_answer else events


def _red_line(report: Report) -> str:
    """What the red line in the plots means. Empty if there is none."""
    if report.anomaly and report.dead_ns is not None:
        return f"{', '.join(report.anomaly.nodes)} is dead from here on"
    if report.anomaly and report.lost:
        return f"write {name_in(report.anomaly, report.lost)} of the proof is acknowledged"
    if report.confirmed_ns is not None:
        return "first sign of the violation"
    return "" if report.violation_ns is None else "violation"


def _remarks(report: Report) -> list[str]:
    """The notes, without those about a power loss that the table of steps shows in its place."""
    in_table = [
        f"({fault.id}) undid {undone_words(span)}."
        for fault in report.record.faults
        for span in fault.spans(Effect.POWER_LOST)
        if report.facts and report.story and report.story.place_at(span.start_ns) is not None
    ]
    return [note for note in report.notes if not note.endswith(tuple(in_table))]


def _standing(report: Report) -> list[str]:
    """What the user's accepted findings mean for this run."""
    own = findings.status(report.finding) if report.finding else ""
    new = report.further[: len(report.not_accepted)]
    return [*filter(None, (own, *new, findings.obstacle(report.record.ending), *report.absent))]


def _pictures(report: Report, found: Figures, inside: Anomaly | None) -> dict[str, object]:
    """The template's values for the pictures. A value is false if its picture is missing.

    ``inside`` is the result of :func:`_inside`.
    """
    record = report.record
    example = report.counterexample
    drawn = example if report.drawn else None
    write = report.followed

    if inside and report.dead_ns is not None:
        inside = replace(inside, at_ns=report.dead_ns)

    def of(subject: str, draw: Callable[[], object]) -> object:
        return record.extras.attempt(f"picture of the {subject}", draw, "")

    return {
        "picture": drawn and of("counterexample", lambda: timeline.draw(drawn, "ce")),
        "crashes": crashes,
        "findings": findings,
        "sequence": of("sequence", lambda: grid(report.anomaly)),
        "picture_beside": drawn
        and drawn.context
        and of("other operations", lambda: timeline.draw(drawn, "beside", context=True)),
        "picture_leaders": example
        and record.history.timed
        and of("leaders", lambda: lanes.meanwhile(record, example, "leaders")),
        "picture_write": write and of("write", lambda: write_picture.draw(record, write, "write")),
        "picture_inside": inside and of("nodes", lambda: lanes.around(record, inside, "nodes")),
        "picture_run": of("whole run", lambda: overview.draw(report, found, "run-still")),
        "picture_probability": report.curve
        and of("probability", lambda: overview.probability(report, "run-still-probability")),
    }


def _proofs(report: Report) -> dict[str, tuple[object, str]]:
    """The picture and the script of each proof, by its name on the page.

    They are made before the page, because its top says what is missing.
    """
    isolation = report.isolation
    attempt = report.record.extras.attempt
    if isolation is None:
        return {}
    named = {f"proof-{number}": it for number, it in enumerate(isolation.proofs, 1)}
    named |= {"allowed": isolation.allowed} if isolation.allowed else {}
    return {
        name: (
            attempt(f"picture of {it.anomaly.kind}", partial(cycle.draw, it, name), ""),
            "" if it is isolation.allowed else it.script(),
        )
        for name, it in named.items()
    }


def page(template: str, scripts: Sequence[str], **values: object) -> str:
    """A page in one file that works offline.

    Its Content-Security-Policy allows only its own scripts and styles, by hash (CSP3, 2.3).
    """
    style = "\n".join([asset("uplot.min.css"), properties(), asset("report.css")])
    policy = (
        f"default-src 'none'; script-src {' '.join(map(_hash, scripts))}; "
        f"style-src {_hash(style)}; img-src data:; base-uri 'none'; form-action 'none'"
    )
    values |= {"policy": policy, "style": Markup(style), "scripts": [*map(Markup, scripts)]}
    return _templates().get_template(template).render(values)


@cache
def _templates() -> Environment:
    """The environment in which Jinja finds and fills in the templates of the pages.

    Templates can use the functions of :mod:`harness.reports.words`. In all values that they print,
    HTML and unprintable characters are escaped.
    """
    made = Environment(
        loader=PackageLoader("harness.reports", "assets"),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_cleaned,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    made.globals.update(vars(words))
    return made


def _cleaned(value: object) -> object:
    """Escapes unprintable characters in a value of a template. Jinja escapes HTML afterwards."""
    if isinstance(value, str) and not isinstance(value, Markup):
        return clean(value, keep="\n\t")
    return value


@cache
def asset(name: str) -> str:
    """The text of a file in ``assets``."""
    return (files("harness.reports") / "assets" / name).read_text(encoding="utf-8")


def _hash(text: str) -> str:
    digest = hashlib.sha256(text.encode("utf-8")).digest()
    return f"'sha256-{base64.b64encode(digest).decode('ascii')}'"


def _violations(result: CheckResult) -> int:
    """The number of violations that a check found. ``anomalies`` may have only some of them."""
    number = result.figures.get("violations")
    return number if isinstance(number, int) else len(result.anomalies)


def _inside(report: Report) -> Anomaly | None:
    """The violation for which the page shows what happened inside the nodes.

    This is the violation in the headline. If the page shows a counterexample for that one, it is
    the earliest other violation with recorded steps inside the nodes, or None if there is no such
    violation.
    """
    if report.anomaly is None or not (report.counterexample or report.anomaly.transactions):
        return report.anomaly
    taken = {seen.kind for finding in report.others_found for seen in finding.sightings}
    inside = [it for it in report.others if it.moments and it.kind not in taken]
    return min(inside, key=lambda it: it.at_ns or 0, default=None)


def _caption(report: Report) -> str:
    """The text below the picture of a counterexample. Empty without a counterexample."""
    example = report.counterexample
    if example is None:
        return ""
    words = (
        f"The proof needs {len(example.actors)} of {counted(report.counts.total, 'operation')}. "
        "A bar runs from the call to the answer. The order is exact, the distances are not."
    )
    listed = [segment for segment in example.lane if segment.values != LEFT_OUT]
    if len(listed) < len(example.lane):
        words += " At “…”, the possible values are left out."
    for shown in example.actors:
        for segment in listed:
            if example.legal and len(segment.values) == 1 and decisive(segment, (shown,)):
                value = segment_words(segment.values, decisive=False)
                return f"{words} During {numeral(shown.number or 0)}, only {value} was possible."
    return words


def _plot_sentences(report: Report, found: Figures) -> dict[str, str]:
    """A description of each plot for screen readers."""
    latency = "No operation succeeded."
    if found.median is not None and found.p99 is not None and found.slowest is not None:
        latency = (
            f"Median {show_ms(found.median)}, p99 {show_ms(found.p99)}, "
            f"slowest {show_ms(found.slowest)}, over the operations that succeeded."
        )
        if found.p99_with_missed > found.p99:
            latency += (
                " With the calls that clients missed while they waited, "
                f"p99 is {show_ms(found.p99_with_missed)}."
            )
    rates = [sum(bucket.rates) for bucket in found.buckets]
    lines = [clean(f"{fault.id} {fault_words(fault)}") for fault in banded_faults(report.record)]
    lines += [f"a walk of {counted(len(report.story.scenes), 'step')}"] if report.story else []
    worst = {
        clean(node): max((abs(offset) for _, offset in samples), default=0)
        for node, samples in embedded.skewed_clocks(report.record).items()
    }
    clocks = "; ".join(f"{node} was wrong by up to {show_ms(off)}" for node, off in worst.items())
    return {
        "nodes": "Faults: " + ("; ".join(lines) or "none") + ".",
        "copies": count_words(copies_of(report.record)) + _followed_words(report),
        "latency": latency,
        "rate": f"Between {min(rates):.0f} and {max(rates):.0f} operations ended per second.",
        "processes": f"{counted(found.total, 'operation')} by process.",
        "clocks": f"{clocks}." if clocks else "",
    }


def _followed_words(report: Report) -> str:
    """A sentence that relates the count of all copies to the write of the proof. May be empty."""
    write = report.followed
    copies = copies_of(report.record)
    if not (write and copies and copies.writes):
        return ""
    words = f" Write {write.name} of the proof was synced on {write.count}"
    if write.counted.operation.index not in copies.writes:
        return f"{words}, as far as it could be seen. The plot leaves it out."
    return f"{words}, which is {'no' if write.counted.is_short else 'a'} majority."


def _rows(merged: Sequence[Event]) -> list[Event]:
    """The events that are visible without JavaScript: those around the violation, or the last."""
    middle = next((n for n, event in enumerate(merged) if event.id == "violation"), len(merged))
    near = merged[: middle + ROWS // 2][-ROWS:]
    return [event._replace(text=ESCAPE.sub("", event.text)) for event in near]
