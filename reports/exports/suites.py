"""The words of all views of a suite, and its summary as JSON data."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path

from harness.core.findings import kind_of
from harness.core.modes import mode_of
from harness.core.results.causes import PERHAPS, sentence_about
from harness.core.results.finding_files import file_of
from harness.core.results.findings import Finding
from harness.core.results.outcome import FAILED_TO_RUN, RunOutcome
from harness.core.results.reduction import Reduction
from harness.core.units import MILLISECOND
from harness.core.walks import SITUATION
from harness.reports import findings, reduction
from harness.reports.exports import checklist
from harness.reports.model import ISSUE_FILE, REPORT_FILE
from harness.reports.words import (
    cause_label,
    clean,
    count,
    counted,
    folder_command,
    named,
    outcome,
    outcomes,
    path_words,
    shorten,
    spec_command,
    started,
)
from harness.suite_results.accepted import system_of
from harness.suite_results.campaign import AcceptedRuns, Combination, Example, Suite, SuiteFailure
from harness.suite_results.new_entries import entries_for
from harness.suite_results.novelty import Novelty, Tested

ENOUGH = 10
"""The minimum number of runs for which a confidence interval is shown."""

SHOWN = 4
"""The maximum number of combinations of faults that are listed for a failure."""

SHORT = 10
"""The number of characters of a commit that are shown."""


def label(combination: Combination) -> str:
    """A combination for people. JSON and JUnit use ``str``, which never changes."""
    spec = replace(named(combination.spec), workload=combination.spec.workload_name)
    return str(replace(combination, spec=spec))


def totals(suite: Suite) -> str:
    """The number of runs with each outcome: ``37 passed, 2 broken``."""
    words = sum((Counter(it.words) for it in suite.combinations), Counter[str]())
    return outcomes(dict(words.most_common()))


def left(suite: Suite) -> list[Combination]:
    """The combinations that still lack runs."""
    return [it for it in suite.combinations if it.done < it.planned]


def title(failure: SuiteFailure) -> str:
    """The name of a failure: its harm or its doubt, or else its outcome."""
    stored = failure.doubt.title if failure.doubt else failure.title
    return plain_title(stored, quotation(failure)) or outcome(failure.word)


def plain_title(stored: str, message: str) -> str:
    """A stored title without the server's message, which views show as a quotation."""
    return clean(stored).removesuffix(f" ({message})")


def message_of(finding: Finding | None) -> str:
    """What a server said when it died or panicked. Empty for other findings."""
    if finding is None:
        return ""
    own = (seen.exit_message for seen in finding.sightings if seen.kind == finding.symptom)
    return clean(finding.witness.message or next(own, ""))


def quotation(failure: SuiteFailure) -> str:
    """The server's message that belongs below the title of a failure."""
    return message_of(failure.finding or failure.doubt)


def answers(failure: SuiteFailure) -> Sequence[tuple[str, str]]:
    """For a question about the system's design, each answer with its line of harness.toml."""
    doubts = (finding.doubt for finding in failure.shown if finding.doubt)
    return next((doubt.answers for doubt in doubts), ())


def violations(suite: Suite) -> list[SuiteFailure]:
    """The findings that are not accepted, the worst first."""
    return [failure for failure in suite.failures if failure.word == RunOutcome.BROKEN.word]


def one_line(failure: SuiteFailure) -> str:
    """A finding in the list with which each view of a suite begins."""
    finding = failure.finding or failure.doubt
    name = f" [{finding.id}]" if finding else ""
    return clean(
        f"{failure.system}: {title(failure)}{name}, in {counted(failure.share.found, 'run')}"
    )


def status(failure: SuiteFailure) -> str:
    """Says whether a failure is new, and why."""
    runs = counted(failure.without, "earlier run")
    return {
        Novelty.CHANGED: f"new: not in {runs}",
        Novelty.UNCOMPARED: "new: no earlier suite tested these options",
        Novelty.UNCERTAIN: f"first seen, but may be old: {runs} could have missed it",
        Novelty.UNCHANGED: "first seen, but not caused by a change of the code, which ran before",
        Novelty.KNOWN: f"known since {started(failure.since)}",
    }[failure.origin.novelty]


def how_often(failure: SuiteFailure) -> str:
    """How often a failure occurred: ``in 7 of 40 such runs (9–31 %)``."""
    share = failure.share
    words = f"in {count(share.found)} of {counted(share.tried, 'such run')}"
    low, high = share.interval
    return words + (f" ({100 * low:.0f}–{100 * high:.0f} %)" if share.tried >= ENOUGH else "")


def symptoms(failure: SuiteFailure) -> str:
    """The findings with their numbers of runs: ``lost element (5), stale read (2)``."""
    return clean(", ".join(f"{kind_of(it)} ({count(n)})" for it, n in failure.symptoms.items()))


def change(failure: SuiteFailure) -> str:
    """The change with which a failure began. Empty if it is unknown."""
    good = failure.origin.good
    bad = failure.origin.bad
    if good is None or bad is None:
        return ""
    parts = []
    if good.commit and bad.commit and commit_words(good) != commit_words(bad):
        parts.append(f"last without it: {commit_words(good)}, first with it: {commit_words(bad)}")
    elif (good.changes, good.files) != (bad.changes, bad.files):
        parts.append("files have changed")
    if good.harness != bad.harness:
        parts.append(f"the harness has changed from {good.harness} to {bad.harness}")
    return clean("; ".join(parts))


def commit_words(tested: Tested) -> str:
    """The commit of some code, and whether the files differ from it."""
    return tested.commit[:SHORT] + (" with uncommitted changes" if tested.changes else "")


def bisect_command(failure: SuiteFailure, out: Path) -> str:
    """The command that finds the commit with which a failure began. Empty if there is none."""
    good = failure.origin.good
    bad = failure.origin.bad
    folder = failure.first.folder
    if not (good and bad and folder and good.commit and bad.commit) or good.commit == bad.commit:
        return ""
    run = shlex.quote(path_words(out / folder))
    return clean(f"harness bisect {run} --good {good.commit[:SHORT]}")


def faults_of(failure: SuiteFailure, suite: Suite) -> str:
    """The combinations of faults with which a failure occurred: ``kill; partition,pause``."""
    specs = (named(suite.combinations[place].spec) for place in failure.seen)
    seen = dict.fromkeys(",".join(it.asked_nemeses) or "no fault" for it in specs)
    return "; ".join([*seen][:SHOWN]) + (" and others" if len(seen) > SHOWN else "")


def is_failure(failure: SuiteFailure) -> bool:
    """False for runs that only tested too little, for example because a fault had no effect."""
    return failure.word != RunOutcome.INCONCLUSIVE.word


def why_inconclusive(suite: Suite) -> str:
    """The reason why a suite is inconclusive. Without any verdict, the checklist is no reason."""
    if not any(made.done for made in suite.combinations):
        why = "no run has ended"
    elif not suite.conclusive:
        why = "no run had a verdict"
    elif suite.covered:
        why = checklist.shortfall(suite) or "too few runs had a verdict"
    else:
        why = "a combination has no run with a verdict"
    advice = "" if could_not_run(suite) else checklist.budget_advice(suite)
    return ". ".join(filter(None, (why, advice)))


def could_not_run(suite: Suite) -> bool:
    """Whether the suite has made runs, and none of them got as far as a test."""
    words = {word for made in suite.combinations for word in made.words}
    return bool(words) and words <= {failed.word for failed in FAILED_TO_RUN}


def checklist_lines(suite: Suite) -> list[checklist.Line]:
    """The rows to show to people. They say nothing about a system that never started."""
    return [] if could_not_run(suite) else checklist.lines(suite)


def doubts(suite: Suite) -> list[SuiteFailure]:
    """The failures whose runs are undecided."""
    return [failure for failure in suite.failures if failure.word == RunOutcome.UNDECIDED.word]


def has_violation(suite: Suite) -> bool:
    """Whether the suite is broken. It is then never called inconclusive."""
    return bool(violations(suite))


def checklist_remarks(suite: Suite) -> list[str]:
    """The sentences that follow the rows of the checklist."""
    if could_not_run(suite):
        return []
    remarks = (
        checklist.copies_words(suite),
        checklist.repair_words(suite),
        checklist.left_out(suite),
    )
    return [*filter(None, remarks), *checklist.alarm_words(suite)]


def coverage(suite: Suite) -> dict[str, str]:
    """What a suite has tested, as rows of a table. They do not repeat what the user listed."""
    shares = [(kind, hit) for kind, hit in suite.points.items() if kind != SITUATION]
    kinds = suite.points[SITUATION].found if SITUATION in suite.points else 0
    points = ", ".join(f"{count(hit.found)} of {counted(hit.tried, kind)}" for kind, hit in shares)
    if not (suite.covered and suite.combinations):
        return {"points": clean(points)} if points else {}

    def runs_by(name: str) -> str:
        """Counts the conclusive runs for each value of the field ``name`` of their specs."""
        runs: Counter[str] = Counter()
        for combination in suite.combinations:
            runs[str(getattr(combination.spec, name))] += combination.conclusive
        ranked = runs.most_common()
        return ", ".join(f"{value} ({counted(number, 'run')})" for value, number in ranked if value)

    faults = ", ".join(f"{name} ({n:,})" for name, n in suite.covered.faults.items())
    rows = {
        "workloads": runs_by("workload_name"),
        "isolation": runs_by("isolation"),
        "nodes": runs_by("nodes"),
        "faults": faults or "none",
        "points": points,
        "walks": f"{counted(kinds, 'kind')} of step tried" if kinds else "",
        "states": f"{counted(suite.states, 'crash state')} tried" if suite.states else "",
        "operations": f"{count(suite.covered.operations)} successful",
    }
    return {name: clean(text) for name, text in rows.items() if text}


def cause(failure: SuiteFailure) -> str:
    """The cause of a failure with its label. Empty if there is not even a guess."""
    finding = failure.finding
    small = small_run(failure)
    if small:
        return reduction.cause_line(small)
    words = cause_words(failure)
    return words and f"{cause_label(finding)}: {shorten(words)}"


def cause_words(failure: SuiteFailure) -> str:
    """The cause that the runs of a failure have named."""
    if not failure.finding:
        return ""
    # Early versions stored only the id of a cause.
    name = str(kind_of(failure.cause.removeprefix(PERHAPS)))
    by_id = sentence_about(failure.cause) or (name and f"{name[0].upper()}{name[1:]}.")
    if any(clean(failure.finding.cause) in words for words in failure.first.evidence):
        return by_id  # The evidence already has the finding's own words.
    return failure.finding.cause or by_id


def small_run(failure: SuiteFailure) -> Reduction | None:
    """The reduction of a failure, if it has given a reduced run."""
    return failure.reduction if failure.reduction and not failure.reduction.obstacle else None


def steps(failure: SuiteFailure, *, facts: bool = True) -> list[str]:
    """The few steps of a failure, or why its walk has no reduced run. Empty for other runs."""
    return reduction.lines(failure.reduction, facts=facts) if failure.reduction else []


def evidence(failure: SuiteFailure) -> list[str]:
    """The results of the tests of a failure's cause, and then what its reduced run has shown."""
    small = failure.reduction
    return [*filter(None, (reduction.evidence(small), reduction.observed(small)))] if small else []


def headline(failure: SuiteFailure) -> str:
    """The sentence of a failure's first run. A doubt stays whole, because of its next step."""
    return clean(failure.first.sentence) if failure.doubt else shorten(failure.first.sentence)


def outside(failure: SuiteFailure) -> str:
    """Why a failure counts although the user's file has it. Empty for other failures."""
    return next((findings.status(one) for one in failure.shown if one.outside), "")


def accept_command(failure: SuiteFailure, out: Path) -> str:
    """The command that accepts a failure. A question needs an answer instead."""
    finding = None if answers(failure) else failure.finding or failure.doubt
    return findings.accept_command(finding, out) if finding and failure.shown else ""


def entries(failure: SuiteFailure) -> str:
    """What :func:`accept_command` would write, for a reader who does not have the runs."""
    system = system_of(failure.first.spec)
    finding = None if answers(failure) else failure.finding or failure.doubt
    made = entries_for(system, finding, failure.shown, "TEXT") if finding else ()
    return "\n".join(entry.text() for entry in made)


def absent(suite: Suite) -> list[str]:
    """A text for each accepted finding that did not show."""
    runs = counted(suite.conclusive, "conclusive run")
    return [findings.absent_words(one, runs) for one in suite.absent]


def notices(suite: Suite) -> list[str]:
    """A text for each accepted finding, whether it has shown or not."""
    return [*(findings.accepted_words(one.finding) for one in suite.accepted), *absent(suite)]


def facts(failure: SuiteFailure, suite: Suite) -> list[tuple[str, str]]:
    """How, when and since when a failure shows, as labelled texts."""
    rows = [
        ("symptoms", symptoms(failure)),
        ("faults", f"{faults_of(failure, suite)}, {how_often(failure)}"),
        ("needs", failure.shape),
        ("began", change(failure)),
    ]
    return [(name, text) for name, text in rows if text]


def file_in(example: Example, out: Path, name: str = REPORT_FILE) -> str:
    """The report or the bug report about an example, relative to ``out``. Empty if there is none.

    Earlier versions wrote only one report for all findings of a run.
    """
    own = f"{example.folder}/{file_of(name, example.beside)}"
    paths = (own, f"{example.folder}/{name}") if name == REPORT_FILE else (own,)
    return next((path for path in paths if example.folder and (out / path).is_file()), "")


def report_of(example: Example, out: Path, name: str = REPORT_FILE) -> str:
    """The same as a path for the user."""
    path = file_in(example, out, name)
    return path and path_words(out / path)


def command_for(failure: SuiteFailure, example: Example, out: Path) -> str:
    """The command that repeats an example of a failure. No options would give a reduced run."""
    if small_run(failure) and example is failure.first:
        return folder_command("replay", out / example.folder)
    return repeat_command(example, out)


def confirm_command(failure: SuiteFailure, out: Path) -> str:
    """The command that tests a fix. Empty if no run of the failure was repeated."""
    return folder_command("confirm", out / failure.first.folder) if failure.has_rate else ""


def repeat_command(example: Example, out: Path) -> str:
    """The command that shows a failure again. A new search may try other states first."""
    if example.folder and mode_of(example.spec).restores_disks:
        return folder_command("replay", out / example.folder)
    return spec_command(named(example.spec))


def examples(failure: SuiteFailure) -> list[tuple[str, Example]]:
    """The runs to show for a failure, each with a label.

    They are the first run that failed, and the run with the earliest violation. If this is the same
    run, there is only one.
    """
    found = [("repeat", failure.first)]
    if failure.quickest.spec != failure.first.spec or small_run(failure):
        found.append(("quickest", failure.quickest))
    return found


def words_of(it: Combination) -> str:
    """The outcomes of a combination: ``3 passed, 1 broken (2 missing)``."""
    missing = f" ({count(it.planned - it.done)} missing)" if it.done < it.planned else ""
    return f"{outcomes(it.words) or 'none'}{missing}"


def to_data(suite: Suite, exit_code: int, out: Path | None = None) -> dict[str, object]:
    """The summary for ``--json``. Its paths are relative to ``out``, the folder of the runs."""
    return {
        "exit_code": exit_code,
        "began": suite.began,
        "ended": suite.ended or None,
        "tested": _tested_data(suite.tested),
        "combinations": [
            {"name": str(it), "planned": it.planned, "runs": dict(it.words)}
            for it in suite.combinations
        ],
        "failures": [_failure_data(failure, out) for failure in suite.failures],
        "accepted": [_accepted_data(accepted, out) for accepted in suite.accepted],
        "absent": [one.id for one in suite.absent],
        "covered": asdict(suite.covered) if suite.covered else None,
        "checklist": checklist.to_data(suite),
        "points": {
            kind: {"visited": hit.found, "discovered": hit.tried}
            for kind, hit in suite.points.items()
        },
        "outages": [
            {
                "system": row.system,
                "fault": row.fault,
                "faults": row.faults,
                "count": row.count,
                "median_ms": row.median_ns // MILLISECOND,
                "worst_ms": row.worst_ns // MILLISECOND,
                "run": (row.run and row.run.folder) or None,
            }
            for row in suite.outages
        ],
        "made_twice": [{"seed": it.spec.seed, "why": it.sentence} for it in suite.again],
    }


def _failure_data(failure: SuiteFailure, out: Path | None) -> dict[str, object]:
    doubt = failure.doubt
    return {
        "system": failure.system,
        "finding": failure.finding and findings.to_data(failure.finding),
        "doubt": doubt and {"id": doubt.id, "title": doubt.title},
        "verdict": failure.word,
        "title": clean((doubt or failure).title or outcome(failure.word)),
        "cause": None if doubt else failure.cause or None,
        "symptoms": dict(failure.symptoms),
        "kind": failure.kind,
        "enough": failure.shape or None,
        "reduction": failure.reduction and reduction.to_data(failure.reduction),
        "found": failure.share.found,
        "tried": failure.share.tried,
        "since": failure.since,
        "new": failure.new,
        "status": failure.origin.novelty.value,
        "good": _tested_data(failure.origin.good),
        "bad": _tested_data(failure.origin.bad),
        "first": _example_data(failure.first, out),
        "quickest": _example_data(failure.quickest, out),
    }


def _accepted_data(accepted: AcceptedRuns, out: Path | None) -> dict[str, object]:
    return {
        **findings.to_data(accepted.finding),
        "found": accepted.runs,
        "run": accepted.first.folder or None,
        **_files_data(accepted.first, out),
    }


def _example_data(example: Example, out: Path | None) -> dict[str, object]:
    return {
        "seed": example.spec.seed,
        "sentence": example.sentence,
        "evidence": list(example.evidence),
        "run": example.folder or None,
        "command": spec_command(example.spec),
        **_files_data(example, out),
    }


def _files_data(example: Example, out: Path | None) -> dict[str, str | None]:
    if out is None:
        return {"report": None, "issue": None}
    return {
        "report": file_in(example, out, REPORT_FILE) or None,
        "issue": file_in(example, out, ISSUE_FILE) or None,
    }


def _tested_data(tested: Tested | None) -> dict[str, str | None] | None:
    return {name: text or None for name, text in asdict(tested).items()} if tested else None
