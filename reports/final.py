"""The last block of a run's output: verdict, findings, evidence and the next step.

It is plain text. The verdict is printed before anything is explained. A pipe or a CI log gets all
evidence. A terminal gets as much as fits on its screen, if the HTML report has the rest.
"""

from __future__ import annotations

import sys
import textwrap
from itertools import chain
from pathlib import Path

from harness.analysis.crash_log import telling_line
from harness.core.clients.user_code import TRACEBACK
from harness.core.results.finding_files import file_of
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import IDLE, TAKEN_OVER, Verdict
from harness.privacy.public import public, redactor_for
from harness.reports import crashes, findings, reduction, sequence, story
from harness.reports.counterexample import Counterexample
from harness.reports.isolation import Proof
from harness.reports.model import (
    ISSUE_FILE,
    REPORT_FILE,
    UNCLEAR,
    Report,
    fault_summary,
    report_path,
)
from harness.reports.opening import opening
from harness.reports.screen import Part, abridged, fit, height, title_line, wrapped
from harness.reports.textline import WIDTH, sentences, timeline
from harness.reports.words import (
    clean,
    columns,
    counted,
    folder_command,
    main_sentence,
    numeral,
    outcome_style,
    path_words,
    shorten,
)

Row = tuple[str, str]
"""A label, and a path or a command."""

REPORT = "Report"
MORE = "Full report"
PROOF, STEPS, WRITE, NOTES, TOTALS = range(5)
"""The ranks of the evidence. A small screen has only the first ones."""

LOG_LINES = 5
TRACEBACK_LINES = 30
MOST_STEPS = 6
MOST_TRANSACTIONS = 8
MOST_SCRIPT_LINES = 48
"""A longer script of a recorded history is not printed."""

MOST_EVENTS = 8
"""The maximum number of event numbers in the output.

They show where the operations of a counterexample are in a recorded history.
"""

_GLUE = "\0"
"""Stands for a space at which a line must not end. The texts of a report do not contain it."""


def lines(report: Report, path: Path | None = None) -> tuple[str, ...]:
    """The whole block with one verdict at its top, for texts that are not on a terminal.

    Only paths, commands, SQL and log lines can exceed 80 columns. ``path`` is where the report is.
    The default is the run's folder, if there is one.
    """
    return *verdict(report.record), *details(report, path)


def verdict(record: RunRecord) -> tuple[str, ...]:
    """The outcome, the exit code and the headline."""
    how = record.ending
    title = title_line(how.shown_word, how.command_exit_code)
    return title, *wrapped(shorten(how.sentence)), *wrapped(shorten(findings.obstacle(how)))


def details(
    report: Report, path: Path | None = None, *, rows: int = sys.maxsize, link: Path | None = None
) -> tuple[str, ...]:
    """The lines after the headline, for a screen with this number of free ``rows``.

    ``link`` is a shorter way to the run's folder.
    """
    record = report.record
    room = rows - height(verdict(report.record))
    evidence = record.extras.attempt("summary", lambda: _evidence(report), [])
    file_rows, last_rows = _next_steps(report, path)
    if link:
        folder = clean(path_words(record.folder))
        short = clean(path_words(link))
        file_rows, last_rows = (
            [(label, text.replace(folder, short)) for label, text in group]
            for group in (file_rows, last_rows)
        )
    missing = " ".join(record.not_shown)
    note = wrapped(missing and f"The verdict stands. {missing}")
    whole = *_findings(report), *fit(evidence), *columns([*file_rows, *last_rows]), *note
    if height(whole) <= room:
        return whole
    page_has_evidence = report.anomaly and REPORT in dict(last_rows)
    if not page_has_evidence:
        ending = record.ending
        title = title_line(ending.shown_word, ending.command_exit_code, note=", as shown above")
        return *whole, title
    end = *columns([(MORE if label == REPORT else label, text) for label, text in last_rows]), *note
    found = _findings(report, room - height(end))
    return *found, *fit(evidence, room - height((*found, *end))), *end


def _findings(report: Report, room: int = sys.maxsize) -> list[str]:
    """Each finding with its cause. They share ``room`` lines, and the longest ones are cut."""
    small = report.reduction if report.has_small_run else None
    texts = [*filter(None, (*report.evidence, reduction.cause_line(small) if small else ""))]
    if report.causes:
        texts.append(f"{report.cause_label}: {report.short_cause}")
    texts += [note for note in report.notes if note == UNCLEAR]
    if report.not_accepted:  # The accepted cause would only distract.
        texts = []
    if report.finding and (status := findings.status(report.finding)):
        texts.append(status)
    texts += _take_over(report)
    texts += report.further
    texts += report.absent
    shown = texts if len(texts) <= room else texts[: max(1, room - 1)]
    hidden = len(texts) - len(shown)
    hidden_note = wrapped(f"The report has {counted(hidden, 'more finding')}.") if hidden else []
    line_counts = [len(wrapped(text)) for text in shown]
    while sum(line_counts) + len(hidden_note) > room and max(line_counts, default=0) > 1:
        line_counts[line_counts.index(max(line_counts))] -= 1
    cut = (wrapped(text, most=size) for text, size in zip(shown, line_counts, strict=True))
    return [*chain(*cut), *hidden_note]


def _take_over(report: Report) -> list[str]:
    """Warns if fresh clients took over in a run with a violation.

    They lack the objects of the old clients, which can look like wrong data.
    """
    others = (result for result in report.record.results if result is not report.failed_check)
    return [
        f"Fresh clients took over {show_ms(at_ns)} into the run. Check that your client finds its "
        "data in a new process."
        for result in others
        if report.anomaly and isinstance(at_ns := result.figures.get(TAKEN_OVER), int)
    ]


def _evidence(report: Report) -> list[Part]:
    """The parts below the findings, in the order of printing. Their ranks decide what is cut."""
    record = report.record
    causes = (words for words in report.causes if words not in report.short_cause)
    notes = (words for words in report.notes if words not in report.headline and words != UNCLEAR)
    has_settings = report.outcome is RunOutcome.BROKEN or report.unknown_settings
    injected = f" {': '.join(filter(None, fault_summary(record)))}." if record.plan else ""
    totals = wrapped(f"{report.counts.words()}.{injected}")
    return [
        *(Part(PROOF, wrapped(words)) for words in opening(record)),
        Part(WRITE, wrapped(report.wait_words)),
        Part(WRITE, wrapped(" ".join(causes))),
        Part(WRITE, wrapped(report.level_line)),
        Part(
            PROOF, wrapped(f"When it went wrong: {report.curve.sentence}" if report.curve else "")
        ),
        *(Part(NOTES, wrapped(words)) for words in notes),
        Part(TOTALS, _settings(report) if has_settings else []),
        _story(report),
        abridged(PROOF, _violation(report)),
        Part(WRITE, wrapped(report.write_words)),
        abridged(PROOF, crashes.lines(record)),
        Part(PROOF, ["", *_logs(report), *_traceback(report)]),
        Part(TOTALS, [*totals, *_checks(report)]),
        Part(NOTES, _places_in_file(report)),
    ]


def _violation(report: Report) -> list[str]:
    """The operations or steps that prove the violation."""
    record = report.record
    example = report.counterexample
    out = list[str]()
    if example is not None:
        out += ["", *record.extras.attempt("text picture", lambda: _picture(example), ())]
    elif report.anomaly is not None and not report.anomaly.transactions:
        printed = " ".join((report.headline, report.anomaly.sentence, *report.causes))
        steps = [it for it in report.anomaly.steps if it not in printed]
        out += [line for step in steps[:MOST_STEPS] for line in wrapped(f"- {step}")]
    out += record.extras.attempt("text of the sequence", lambda: sequence.lines(report.anomaly), [])
    if report.proof is not None:
        out += ["", *_proof(report.proof)]
    return out


def _places_in_file(report: Report) -> list[str]:
    """Says where the operations of the proof are in a recorded history. Empty for a run."""
    record = report.record
    example = report.counterexample
    out = list[str]()
    if record.plan is None and example is not None:
        events = ", ".join(
            f"{numeral(shown.number or 0)} {shown.operation.index}"
            for shown in example.actors[:MOST_EVENTS]
        )
        more = ", …" if len(example.actors) > MOST_EVENTS else ""
        out.append(f"  Events in the file: {events}{more}")
    if record.plan is None and report.proof is not None:
        out += _of_file(report.proof)
    return out


def _next_steps(report: Report, path: Path | None) -> tuple[list[Row], list[Row]]:
    """Returns two lists of rows with paths and commands.

    The first belongs to the evidence, and a small screen leaves it out. The second ends the output.
    """
    record = report.record
    best = report.next_step
    files = list[Row]()
    issue = record.folder / file_of(ISSUE_FILE, record.ending.focus)
    if report.anomaly and not (record.check_options or report.published) and issue.is_file():
        files.append(("Bug report to file", clean(path_words(issue))))
    if report.proof and (script := report.proof.script_file(record.folder, record.ending.focus)):
        files.append(("Repeat it by hand", clean(path_words(script))))
    for finding in record.ending.beside:
        if (page := record.folder / findings.file_in_run(finding, REPORT_FILE)).is_file():
            files.append((f"Report of {clean(finding.id)}", clean(path_words(page))))
    # A CI log may be all that is left of a run.
    if record.plan and report.commands:
        again = report.commands[0]
        is_in_next_step = best and best.text.startswith(again.text)
        if not is_in_next_step:
            files.append((again.label, again.text))
    path = path or report_path(record)
    last = [] if path is None else [(REPORT, clean(path_words(path)))]
    if path is not None and record.folder.is_dir() and not path.exists():
        last = [("Write the report", folder_command("report", record.folder))]
    new_findings = sum(not finding.accepted for finding in record.ending.findings)
    label = findings.accept_label(new_findings or len(record.ending.open_doubts))
    accept = [(label, one.text) for one in report.commands if one.label == findings.ACCEPT]
    if best:
        last.append((f"Next: {best.label}", best.text))
    return files, accept + last


def _settings(report: Report) -> list[str]:
    """The settings. A line ends between two of them, unless one is too long for a line."""
    items = [f"{name}: {text};" for name, text in report.settings]
    items = [it.replace(" ", _GLUE) if len(it) <= WIDTH - 2 else it for it in items]
    known = " ".join(items).removesuffix(";")
    words = ". ".join(filter(None, (known, report.unknown_settings)))
    text = words and f"Settings: {words}"
    lines = textwrap.wrap(text, WIDTH - 2, break_on_hyphens=False)
    return [f"  {it.replace(_GLUE, ' ')}" for it in lines]


def _story(report: Report) -> Part:
    """The last steps of a walk before the violation. A small screen has fewer of them."""
    if not (report.story and report.story.near):
        return Part(STEPS, [])
    numbers = range(len(report.story.near), 0, -1)
    whole, *shorter = (_steps(report.story.last(number)) for number in numbers)
    return Part(STEPS, whole, shorter)


def _steps(told: story.Story) -> list[str]:
    out = ["", *wrapped(f"{told.heading}:")]
    for head, scene in zip(story.heads(told.near), told.near, strict=True):
        out += wrapped(shorten(scene.words), f"  {head}", " " * (len(head) + 2))
    return out


def _proof(proof: Proof) -> list[str]:
    """The transactions of a proof, and the reason for each step of its cycle."""
    out = wrapped(proof.heading)
    rows = proof.rows[:MOST_TRANSACTIONS]
    heads = columns([(name, about, "|") for name, about, _ in rows])
    for head, (name, _, steps) in zip(heads, rows, strict=True):
        out += wrapped(steps, f"  {head[:-1]}", " " * (len(head) + 1))
        for statement in proof.statements.get(name, ()):
            out += wrapped(statement, " " * 8, " " * 12)
    out += [f"    {shorten(it, WIDTH - 4)}" for it in proof.during]
    for words in proof.reasons[:MOST_TRANSACTIONS]:
        out += wrapped(words, later="    ")
    if hidden := len(proof.rows) - len(rows):
        out += wrapped(f"The HTML report has {counted(hidden, 'more transaction')}.")
    return out + wrapped(proof.conclusion) + wrapped(proof.played)


def _of_file(proof: Proof) -> list[str]:
    """Where the transactions of a proof are in a recorded history, and their script."""
    shown = proof.anomaly.transactions
    events = ", ".join(f"{it.name} is event {it.index}" for it in shown[:MOST_EVENTS])
    out = wrapped(f"In the file, {events}{', …' if len(shown) > MOST_EVENTS else ''}")
    script = proof.script().splitlines()
    if len(script) > MOST_SCRIPT_LINES:
        return [*out, "  To get a script in SQL that repeats it, pass --html FILE or --json."]
    # The comment at the end repeats the reasons.
    while script and not script[-1].strip(" ").partition("--")[0]:
        script.pop()
    lines = [f"    {line}".rstrip() for line in script]
    return [*out, "", "  Repeat it by hand:", *lines, ""] if script else out


def _checks(report: Report) -> list[str]:
    """Lines about the checks that the headline does not mention.

    Each check that failed or is undecided has a sentence. The checks that passed are only listed.
    """
    out: list[str] = []
    level_reason = report.isolation and report.isolation.result.reason
    passed = list[str]()
    idle = list[str]()
    for result in report.record.results:
        if result.verdict is Verdict.VALID:
            (idle if result.word == IDLE else passed).append(result.checker)
        elif result is not report.failed_check:
            sentence = main_sentence(result)
            # The headline may have the first letter in another case.
            is_in_headline = sentence[1:].rstrip(".") in report.headline
            is_shown = is_in_headline or (report.level_line and sentence == level_reason)
            if not is_shown:
                mark = outcome_style(result.verdict.value)[0]
                out += wrapped(shorten(f"{mark} {result.checker}: {sentence}"))
    if passed:
        out += wrapped(f"✓ {', '.join(passed)}")
    if idle:
        out += wrapped(f"– nothing to judge: {', '.join(idle)}")
    return out


def _logs(report: Report) -> list[str]:
    """The last log lines of the nodes that failed, if the system did not start."""
    out: list[str] = []
    if report.outcome is not RunOutcome.COULD_NOT_RUN:
        return out
    for node, log in report.record.logs.items():
        written = [line for line in log.splitlines() if line.strip()]
        last = written[-LOG_LINES:]
        if last and node in report.record.ending.nodes:
            if (place := telling_line(written)) < len(written) - LOG_LINES:
                last = [written[place], "…", *last]
            out += [f"  the log of {clean(node)} ends with"]
            out += [f"    {shorten(clean(line))}" for line in last]
    return [*out, ""] if out else out


def _traceback(report: Report) -> list[str]:
    """The details of a mistake in the user's code."""
    record = report.record
    file = record.folder / TRACEBACK
    if report.outcome is not RunOutcome.WRONG_USAGE or not (record.plan and file.is_file()):
        return []
    redactor = redactor_for(record.plan.spec, record.secrets)
    last = public(file.read_text("utf-8", "replace"), redactor).splitlines()[-TRACEBACK_LINES:]
    return [*(f"  {shorten(clean(line))}" for line in last), ""]


def _picture(example: Counterexample) -> list[str]:
    """The counterexample as a text picture.

    If the picture has no room for labels, sentences below it describe the operations.
    """
    picture = timeline(example)
    if picture.labelled:
        last = example.actors[-1]
        assertion = ["", *wrapped(last.step)] if last.operation.call.function.eventual else []
        return [*picture.lines, *assertion, *wrapped(example.sources)]
    steps = sentences(example)
    lines = [*picture.lines, ""] if picture.lines else []
    # The last sentences are the important ones: the violation, and what happened just before it.
    # An application gets more of them, because any of its own calls may be decisive.
    is_application = example.actors[0].operation.call.function.method
    most = 2 * MOST_STEPS if is_application else MOST_STEPS
    for words in steps[-most:]:
        lines += wrapped(words)
    if len(steps) > most:
        lines += wrapped(f"The report has {counted(len(steps) - most, 'more operation')}.")
    return lines
