"""Wording that all views share: outcomes, numbers, times, commands and external text."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import fields, replace
from decimal import Decimal
from math import ceil
from pathlib import Path

from harness.core.cluster.compose_paths import split_paths
from harness.core.events import JudgedSoFar
from harness.core.faults import PART_OF, FaultRecord
from harness.core.findings import kind_of
from harness.core.plan import Option, Plan, RunSpec
from harness.core.results.findings import Finding
from harness.core.results.outcome import ACCEPTED, RunOutcome
from harness.core.run import Noticed
from harness.core.units import SECOND, show_ms
from harness.core.verdict import IDLE, CheckResult, Verdict
from harness.core.wording import counted as counted  # noqa: PLC0414
from harness.core.wording import joined as joined  # noqa: PLC0414
from harness.privacy.public import public_spec

_OUTCOMES = {it.word: (it.mark, it.title, it.tone) for it in RunOutcome}
_OUTCOMES[IDLE] = ("–", "NOTHING TO JUDGE", "warn")
_OUTCOMES[ACCEPTED] = ("✓", "ACCEPTED", "warn")


def outcome_style(word: str) -> tuple[str, str, str]:
    """How to show an outcome or a verdict: its mark, title and colour (good, warn or bad).

    ``word`` can also be the state of an unfinished run, for example ``running``.
    """
    return _OUTCOMES.get(word, ("▲", word.upper(), "warn"))


def outcome(word: str) -> str:
    """An outcome's title in lower case: ``broken`` for ``invalid``."""
    return outcome_style(word)[1].lower()


def outcomes(numbers: Mapping[str, int]) -> str:
    """The number of runs with each outcome: ``37 passed, 1 broken``."""
    return ", ".join(f"{count(number)} {outcome(word)}" for word, number in numbers.items())


LONGEST = 400
"""The maximum length of one external text, in characters."""


def clean(text: str, keep: str = "") -> str:
    """``text`` with a visible escape in place of each character that is not printable.

    Such characters can control a terminal, break XML or change the writing direction. Examples are
    control characters, bidirectional overrides and lone surrogates. The characters in ``keep`` stay
    (``"\\n\\t"`` for logs).
    """
    if text.isprintable():
        return text
    return re.sub("[^ -~]", lambda letter: _visible(letter[0], keep), text)


def _visible(letter: str, keep: str) -> str:
    if letter.isprintable() or letter in keep:
        return letter
    if letter == "\u00a0":
        return " "
    return letter.encode("unicode_escape").decode("ascii")


def shorten(text: str, limit: int = LONGEST) -> str:
    """``text`` with unprintable characters escaped, and with at most ``limit`` characters.

    If it is too long, it is cut and ends in an ellipsis.
    """
    text = clean(text)
    return text if len(text) <= limit else text[: limit - 1] + "…"


def without_middle(text: str, limit: int) -> str:
    """Like :func:`shorten`, but keeps the end, where similar values usually differ."""
    text = clean(text)
    half = limit // 2
    return text if len(text) <= limit else f"{text[:half]}…{text[half + 1 - limit :]}"


def count(number: int) -> str:
    """A number with separators: ``3,163``."""
    return f"{number:,}"


def main_sentence(result: CheckResult) -> str:
    """The first violation that a check found, or else the reason for its verdict."""
    return result.anomalies[0].sentence if result.anomalies else result.reason


TESTED = "Cause (tested)"
GUESSED = "Likely cause (a guess)"


def cause_label(finding: Finding | None) -> str:
    """The words before the cause of a finding. A cause that was not tested is called a guess."""
    if finding and finding.likely_cause.is_unknown:
        return "Evidence"
    return TESTED if finding and finding.is_tested else GUESSED


def budget_words(seconds: float) -> str:
    """A value for ``--budget`` that is at least this long: ``40s``, ``25m``, ``3h``."""
    if seconds <= 90:
        return f"{10 * ceil(seconds / 10)}s"
    return f"{ceil(seconds / 60)}m" if seconds <= 3 * 3600 else f"{ceil(seconds / 3600)}h"


def kind_words(kind: str) -> str:
    """The name of a finding, with its id if that differs: ``write skew (G2-item)``."""
    title = str(kind_of(kind))
    return title if title in (kind, kind.replace("-", " ")) else f"{title} ({kind})"


def so_far(judged: JudgedSoFar) -> str:
    """The latest result of the live check: ``no violation in 1,234 operations (0.8 s behind)``."""
    match judged.verdict:
        case Verdict.INVALID:
            return "a violation"
        case Verdict.UNKNOWN:
            return f"unknown: {shorten(judged.limit or 'a limit was reached', 60)}"
        case Verdict.VALID:
            behind = judged.behind_ns / SECOND
            late = f" ({behind:.1f} s behind)" if behind >= 0.05 else ""
            return f"no violation in {counted(judged.checked, 'operation')}{late}"


def noticed_words(noticed: Noticed) -> str:
    """A sentence that says when the live check found a violation, and if this ended the load."""
    at = f"{show_ms(noticed.returned_ns)} into the run"
    if noticed.stopped:
        return f"The load was stopped early because of a violation {at}."
    return f"The run's first violation was noticed {at}. The load continued."


def instant(at_ns: int, *, timed: bool = True) -> str:
    """A time in the run: ``23.345 s``, or ``event 12`` in a history without times."""
    return f"{at_ns / SECOND:.3f} s" if timed else f"event {at_ns}"


def span(start_ns: int, end_ns: int | None) -> str:
    """A period of the run: ``22.0–30.0 s``, or ``from 22.0 s on`` without an end."""
    if end_ns is None:
        return f"from {start_ns / SECOND:.1f} s on"
    if end_ns == start_ns:
        return f"at {start_ns / SECOND:.1f} s"
    return f"{start_ns / SECOND:.1f}–{end_ns / SECOND:.1f} s"


def fault_span(fault: FaultRecord) -> str:
    """The time of a fault: ``3.1–7.7 s, healing until 9.6 s``."""
    if fault.began_ns is None:
        return "never"
    full = span(fault.began_ns, fault.full_until_ns)
    if fault.ended_ns is None or full == span(fault.began_ns, fault.ended_ns):
        return full
    return f"{full}, healing until {fault.ended_ns / SECOND:.1f} s"


def version_words(plan: Plan) -> list[str]:
    """The versions of a run. That of ``docker`` must not be taken for the engine's."""
    names = {"docker": "Docker SDK for Python"}
    return [f"{names.get(name, name)} {text}" for name, text in sorted(plan.versions.items())]


def stamp(at_ns: int) -> str:
    """A time as minutes, seconds and milliseconds: ``00:22.000``.

    Times before the start of the load are negative.
    """
    sign = "-" if at_ns < 0 else ""
    milliseconds = abs(at_ns) // 1_000_000
    minutes, rest = divmod(milliseconds, 60_000)
    return f"{sign}{minutes:02d}:{rest // 1000:02d}.{rest % 1000:03d}"


_NUMERALS = "①②③④⑤⑥⑦⑧⑨⑩⑪⑫⑬⑭⑮⑯⑰⑱⑲⑳㉑㉒㉓㉔㉕㉖㉗㉘㉙㉚㉛㉜㉝㉞㉟㊱㊲㊳㊴㊵㊶㊷㊸㊹㊺㊻㊼㊽㊾㊿"


def numeral(number: int) -> str:
    """A number in a circle, ``①`` to ``㊿``. Higher ones are in brackets: ``(51)``."""
    return _NUMERALS[number - 1] if 1 <= number <= 50 else f"({number})"


def columns(rows: Sequence[Sequence[str]], right: int = 0) -> list[str]:
    """Formats the rows of a table as lines with aligned cells.

    The first ``right`` columns are aligned to the right. If a row has fewer cells than others, its
    last cell may be wider than its column.
    """
    most = max(map(len, rows), default=0)
    widths = [
        max(len(row[place]) for row in rows if place < len(row) - 1 or len(row) == most)
        for place in range(most)
    ]
    lines = []
    for row in rows:
        cells = [
            cell.rjust(width) if place < right else cell.ljust(width)
            for place, (cell, width) in enumerate(zip(row, widths, strict=False))
        ]
        lines.append(f"  {'  '.join(cells)}".rstrip())
    return lines


def path_words(path: Path) -> str:
    """The path relative to the current directory if it is inside, else the path itself."""
    here = Path.cwd()
    if path.is_absolute() and path.is_relative_to(here):
        path = path.relative_to(here)
    return str(path)


def folder_command(name: str, folder: Path) -> str:
    """A command for a run's folder: ``harness check runs/latest``."""
    return clean(f"harness {name} {shlex.quote(path_words(folder))}")


def named(spec: RunSpec) -> RunSpec:
    """A spec to show to people. It has the faults as a user would type them."""
    return replace(spec, nemeses=spec.asked_nemeses, from_all=())


def run_command(plan: Plan) -> str:
    """The command that repeats a run on the same runtime."""
    return spec_command(replace(named(plan.spec), runtime=plan.runtime))


def spec_command(spec: RunSpec) -> str:
    """The command that makes a run with this spec, without default values and secrets.

    If a ``harness.toml`` describes the system, the command names this file.
    """
    config = ("--config", public_spec(spec).config) if spec.config else ()
    arguments = (word for pair in spec_options(spec) for word in _arguments(*pair))
    return clean(" ".join(map(_for_shell, ("harness", "run", *config, *arguments))))


def _for_shell(word: str) -> str:
    """A command is printed on one line, so a line break needs the quotes that have escapes."""
    if "\n" not in word:
        return shlex.quote(word)
    escaped = word.replace("\\", "\\\\").replace("'", "\\'").replace("\n", "\\n")
    return f"$'{escaped}'"


def spec_options(spec: RunSpec) -> Iterator[tuple[Option, object]]:
    """The options of :func:`spec_command` with their values."""
    spec = public_spec(spec)
    for declared in fields(RunSpec):
        option: Option | None = declared.metadata.get("option")
        value = getattr(spec, declared.name)
        if option is None or (spec.config and declared.name in spec.from_config):
            continue
        if declared.name == "nodes" and spec.services and "nodes" not in spec.given:
            continue
        if declared.name == "nodes" and spec.names:
            value = ",".join(spec.names)
        if declared.name == "compose" and spec.compose:
            value = split_paths(spec.compose)
        if declared.name == "nemeses":
            value = spec.asked_nemeses
        if declared.name == "yes" or (declared.name == "nodes" and spec.hosts):
            continue  # A copied command must ask again. The hosts are the nodes.
        if declared.name == "target" and (spec.client or spec.sql):
            continue  # Other options imply the target.
        if declared.name == "client" and value in (spec.workload, spec.embedded):
            continue  # Other options imply the client.
        if option.always or _must_be_named(spec, declared.name, value) or value != declared.default:
            yield option, value


def _must_be_named(spec: RunSpec, name: str, value: object) -> bool:
    """Whether a command needs a field that the user has set, even if it has its default value."""
    if name not in spec.given:
        return False
    # Only a time limit that the user has set applies to a consumer group, or to long delays.
    if name == "recovery_timeout_s" or (name == "max_outage_s" and spec.lasting):
        return True
    # The file may have another value.
    return bool(spec.config) and value is not False


def _arguments(option: Option, value: object) -> list[str]:
    match value:
        case bool():
            return [option.flag]
        case float():
            return [option.flag, f"{Decimal(repr(value)).normalize():f}"]
        case tuple() if option.joined:
            return [option.flag, ",".join(map(str, value)) or "none"]
        case tuple():
            return [word for item in value for word in (option.flag, str(item))]
        case _:
            return [option.flag, str(value)]


def options_line(plan: Plan) -> str:
    """The first line of a run's output: the seed and the main options."""
    spec = public_spec(plan.spec)
    rate = f"{spec.rate:g} ops/s" if spec.rate else "as fast as possible"
    parts = [
        f"seed {spec.seed}",
        spec.target,
        spec.workload_name,
        ",".join(spec.asked_nemeses) or "no faults",
        plan.runtime,
        counted(len(plan.nodes), "node"),
        counted(spec.concurrency, "client"),
        rate,
        f"{spec.time_limit_s:g} s",
    ]
    parts += spec.options
    if spec.bugs:
        parts.append("seeded bug " + ",".join(spec.bugs))
    return clean(" · ".join(parts))


def runtime_line(plan: Plan) -> str:
    """The second line of a run's output: the runtime, and why it was chosen."""
    return clean(plan.notes[0] if plan.notes else f"runtime {plan.runtime}: as requested")


def fault_words(fault: FaultRecord) -> str:
    """The kind and the description of a fault. A description may already name the kind."""
    is_named = PART_OF in fault.resolved or fault.kind in split_words(fault.words)[0].split()
    return fault.words if is_named else f"{fault.kind} {fault.words}".rstrip()


def split_words(words: str) -> tuple[str, str]:
    """Splits the description of a fault into the text before the brackets and the text inside.

    For example: ``n1 n2 | n3 n4 n5 (leader was n2)``.
    """
    head, _, rest = clean(words).partition(" (")
    return head, rest.removesuffix(")")


def started(utc: str) -> str:
    """Formats an ISO 8601 time as ``2026-11-23 14:30 UTC``.

    Any other text is returned unchanged, except that unprintable characters are escaped.
    """
    match = re.match(r"(\d{4}-\d{2}-\d{2})T(\d{2}:\d{2})", utc)
    return f"{match[1]} {match[2]} UTC" if match else clean(utc)
