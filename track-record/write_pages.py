"""Writes the figures in ``results/`` into the README and the pages of the track record.

    python track-record/write_pages.py

It replaces the text between each line ``<!-- PART -->`` and the next ``<!-- end -->``.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from statistics import median

from measurement import (
    BOTH,
    FOUND,
    NEITHER,
    NOT_RUN,
    ONLY_PORCUPINE,
    ONLY_WE,
    ROOT,
    Case,
    Measurement,
    load,
)
from published.catalogue import BLIND, Bug, bugs, counted_bugs

PAGES = tuple(
    ROOT / name
    for name in (
        "README.md",
        "docs/track-record.md",
        "track-record/cases.md",
        "track-record/tuned.md",
    )
)
BLOCK = re.compile(r"^<!-- ([\w-]+) -->\n.*?^<!-- end -->$", re.MULTILINE | re.DOTALL)
RELEASE = re.compile(r"^\| (\d+\.\d+\.\d+) \| (\w+) \|$", re.MULTILINE)
NOT_MEASURED = "not measured"
SHOWN_FAMILIES = 5


def table(heads: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    lines = [f"| {' | '.join(map(str, row))} |" for row in (heads, *rows)]
    return "\n".join([lines[0], "|---" * len(heads) + "|", *lines[1:]])


def total(cases: Iterable[Case], outcome: str = "") -> int:
    return sum(case.count for case in cases if outcome in ("", case.outcome))


def grouped(cases: Iterable[Case], field: str) -> list[tuple[str, list[Case]]]:
    groups = defaultdict(list)
    for case in cases:
        groups[getattr(case, field)].append(case)
    return sorted(groups.items())


def score(cases: Sequence[Case]) -> str:
    if not cases:
        return NOT_MEASURED
    not_run = total(cases, NOT_RUN)
    return f"{total(cases, FOUND)} of {total(cases)}" + (
        f" ({not_run} {NOT_RUN})" if not_run else ""
    )


def cases_of(part: str, name: str = "") -> list[Case]:
    measured = load(part)
    return [case for case in measured.cases if name in ("", case.name)] if measured else []


def counted(part: str) -> list[Case]:
    """The cases of a part, without the published bugs that have no proof."""
    unproven = {bug.title for bug in bugs(BLIND) if not bug.proof}
    return [case for case in cases_of(part) if case.name not in unproven]


def remarks(cases: Iterable[Case]) -> str:
    return " ".join(dict.fromkeys(case.remark for case in cases if case.remark))


def link(bug: Bug) -> str:
    return f"{bug.system} {bug.affected.number}, [{bug.name}]({bug.url})"


def version_of(measured: Measurement) -> str:
    """Several commits have the number of a release, but only one of them is this release."""
    releases = dict(RELEASE.findall((ROOT / "docs" / "compatibility.md").read_text()))
    number = measured.version.removeprefix("version ")
    if number in releases and measured.commit != releases[number]:
        return f"a development version of {number}"
    return measured.version


def source(measured: Measurement | None) -> str:
    """How the figures were measured, and their caveats."""
    if measured is None:
        return "This is not measured for this release."
    commit = f" (commit {measured.commit})" if measured.commit else ""
    version = version_of(measured)
    how = f"Measured with {version}{commit} on {measured.machine}: `{measured.command}`."
    return " ".join([how, *measured.notes])


def both_scores(part: str) -> Iterator[str]:
    """The first score of a part, which alone is blind, and its latest score."""
    yield f"**Blind: {score(counted(f'{part}-first'))}.** {source(load(f'{part}-first'))}"
    if latest := load(part):
        yield f"**No longer blind: {score(counted(part))}.** {source(latest)}"
    else:
        yield "We have not measured this again."


def outcomes(part: str, name: str) -> str:
    words = (
        case.outcome if case.seconds is None else f"{case.outcome} after {case.seconds:.0f} s"
        for case in cases_of(part, name)
    )
    return ", ".join(words) or NOT_MEASURED


def viewstamped() -> Iterator[str]:
    rows = (
        (f"`{case.name}`", case.outcome, outcomes("viewstamped", case.name))
        for case in cases_of("viewstamped-first")
    )
    yield table(("defect", "blind", "no longer blind"), rows)


def regressions(part: str) -> Iterator[str]:
    tries = {"blind": f"{part}-first"} | ({"no longer blind": part} if load(part) else {})

    def cell(name: str, of_try: str) -> str:
        return f"{outcomes(of_try, name)} ({remarks(cases_of(of_try, name))})"

    rows = (
        (f"`{case.name}`", *(cell(case.name, of_try) for of_try in tries.values()))
        for case in cases_of(f"{part}-first")
    )
    yield table(("bug", *tries), rows)


def blind_list() -> Iterator[str]:
    rows = []
    for bug in counted_bugs()["blind-3"]:
        latest = outcomes("blind-3", bug.title)
        if remark := remarks(cases_of("blind-3", bug.title)):
            latest += f". {remark}"
        rows.append((link(bug), bug.needs, outcomes("blind-3-first", bug.title), latest))
    yield table(("bug", "needs", "blind", "no longer blind"), rows)


def blind_score() -> Iterator[str]:
    yield from both_scores("blind-3")
    yield f"With the unproven bugs, the blind score is {score(cases_of('blind-3-first'))}."


def unproven_list() -> Iterator[str]:
    rows = ((link(bug), bug.needs, bug.unproven) for bug in bugs(BLIND) if not bug.proof)
    yield table(("bug", "probably needs", "why it is not counted"), rows)


def only_score(part: str, label: str) -> Iterator[str]:
    """The score of a part that has no blind one."""
    if measured := load(part):
        yield f"**{label}: {score(measured.cases)}.** {source(measured)}"
    else:
        yield f"This release has no score. `make evidence-{part}` measures it."


def tuned() -> Iterator[str]:
    rows = []
    for bug in counted_bugs()["tuned"]:
        cases = cases_of("tuned", bug.title)
        rows.append((link(bug), bug.harm, score(cases), remarks(cases)))
    yield table(("bug", "harm", "suites that found it", "remarks"), rows)


def names(cases: Iterable[Case]) -> str:
    return ", ".join(f"`{case.name}`" for case in cases if case.name) or "not recorded"


def seeded_score() -> Iterator[str]:
    cases = cases_of("seeded")
    yield from only_score("seeded", "Found")
    if causes := [f"{total(group)} {key}" for key, group in grouped(cases, "cause") if key]:
        yield f"Causes in the verdicts: {', '.join(causes)}."


def seeded() -> Iterator[str]:
    cases = cases_of("seeded")
    if not cases:
        yield source(None)
    for field, head in (("outcome", "outcome"), ("cause", "cause in the verdict")):
        rows = [(key, total(group), names(group)) for key, group in grouped(cases, field) if key]
        if rows:
            yield table((head, "bugs", "names"), rows)


def false_alarms() -> Iterator[str]:
    rows = (
        (name, total(group), outcome, remark.replace("It showed", "Matched bugs:"))
        for name, cases in grouped(cases_of("false-alarms"), "name")
        for outcome, alike in grouped(cases, "outcome")
        for remark, group in grouped(alike, "remark")
    )
    yield table(("system", "suites", "outcome", "remarks"), rows)
    yield source(load("false-alarms"))


def factor(case: Case) -> float:
    """How many times as long Porcupine took."""
    return case.porcupine_seconds / case.seconds


def speed_summary(cases: Sequence[Case]) -> str:
    factors = [factor(case) for case in cases if case.outcome == BOTH]
    if not factors:
        return NOT_MEASURED
    slower = sum(each < 1 for each in factors) + total(cases, ONLY_PORCUPINE)
    return (
        f"{median(factors):.1f} times as fast in the median, "
        f"and slower on {slower} of {len(cases)} kinds of histories"
    )


def speeds() -> Iterator[str]:
    if cases := cases_of("speeds"):
        deciders = (BOTH, ONLY_WE, ONLY_PORCUPINE, NEITHER)
        yield table(("decided by", "kinds"), ((who, total(cases, who)) for who in deciders))
        yield (
            "The median covers the kinds that both decided. Of these, the following are the worst "
            "for the harness. [The result file](results/speeds.json) has all."
        )
        worst = sorted((case for case in cases if case.outcome == BOTH), key=factor)
        rows = (
            (case.name, f"{case.seconds * 1000:,.2f}", f"{case.porcupine_seconds * 1000:,.2f}")
            for case in worst[:SHOWN_FAMILIES]
        )
        yield table(("histories", "harness, ms", "Porcupine, ms"), rows)


def speed_score() -> Iterator[str]:
    if cases := cases_of("speeds"):
        yield (
            f"The harness is **{speed_summary(cases)}**. "
            f"The median covers only the {total(cases, BOTH)} kinds that both checkers decided."
        )
    yield source(load("speeds"))


BLIND_TESTS = {
    "canonical": "past bugs of Canonical's raft, the library of dqlite",
    "history": "past bugs of the Raft library openraft",
    "blind-3": "published bugs of clusters that we can reproduce (model-labelled)",
    "regressions": "regressions that a language model wrote into OVSDB",
    "viewstamped": "textbook defects in a store that a language model wrote",
}


def scores() -> Iterator[str]:
    rows = (
        (words, f"**{score(counted(f'{part}-first'))}**", score(counted(part)))
        for part, words in BLIND_TESTS.items()
    )
    yield table(("what suites found", "first try, blind", "latest try, not blind"), rows)


def headline() -> Iterator[str]:
    firsts = {words: counted(f"{part}-first") for part, words in BLIND_TESTS.items()}
    ranked = sorted(firsts, key=lambda words: total(firsts[words], FOUND) / total(firsts[words]))
    worst, best = (f"**{score(firsts[words])}** {words}" for words in (ranked[0], ranked[-1]))
    yield (
        f"We tried it on {len(firsts)} sets of bugs that we had not adapted it to, with one suite "
        f"of five minutes for each bug. At worst, it found {worst}. At best, it found {best}."
    )


def sizes_of(cases: Sequence[Case]) -> str:
    """The numbers of operations, which are the third parts of the names of the cases."""
    return " and ".join(dict.fromkeys(case.name.split(" · ")[2] for case in cases))


def speed_headline() -> Iterator[str]:
    if cases := cases_of("speeds"):
        yield (
            f"Beside Porcupine, this checker is {speed_summary(cases)}. "
            f"The median covers only the {total(cases, BOTH)} kinds that both checkers decided. "
            "It is for the verdict of `harness.check`, on histories of "
            f"{sizes_of(cases)} operations that we had not seen. "
            "We tuned on others from the same generator. Its seed can change the median threefold."
        )
    else:
        yield "The checker's speed beside Porcupine is not measured for this release."


PARTS: dict[str, Callable[[], Iterator[str]]] = {
    "headline": headline,
    "scores": scores,
    "speed-headline": speed_headline,
    "canonical": partial(both_scores, "canonical"),
    "history": partial(both_scores, "history"),
    "history-cases": partial(regressions, "history"),
    "regressions": partial(both_scores, "regressions"),
    "regressions-cases": partial(regressions, "regressions"),
    "viewstamped": partial(both_scores, "viewstamped"),
    "viewstamped-cases": viewstamped,
    "blind-3": blind_score,
    "blind-3-cases": blind_list,
    "blind-3-unproven": unproven_list,
    "tuned": partial(only_score, "tuned", "Suites that found their bug"),
    "tuned-cases": tuned,
    "seeded": seeded_score,
    "seeded-cases": seeded,
    "false-alarms": false_alarms,
    "speeds": speed_score,
    "speeds-cases": speeds,
}
"""Each function yields the paragraphs of its part."""


def filled(text: str) -> str:
    """A page with the current figures."""

    def block(match: re.Match[str]) -> str:
        return "\n\n".join([f"<!-- {match[1]} -->", *PARTS[match[1]](), "<!-- end -->"])

    return BLOCK.sub(block, text)


if __name__ == "__main__":
    for page in PAGES:
        page.write_text(filled(page.read_text()))
