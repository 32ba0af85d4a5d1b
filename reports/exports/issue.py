"""A bug report in Markdown for the developers of the system, who do not know the harness.

The file is cut to at most 60,000 characters. ``harness shrink`` adds the smallest run. A suite,
``--test-count`` and ``harness replay`` add how often the violation occurred.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from harness.analysis.crash_log import quoted
from harness.core.effects import Effect
from harness.core.findings import kind_of
from harness.core.plan import VM, Plan
from harness.core.results.reduction import Reduction
from harness.core.results.settings import HIDDEN
from harness.core.results.setup import (
    CALLS,
    CLIENT,
    REPLAYS,
    SEEDS,
    SERVER,
    SHRUNK,
    SUITE,
    Setup,
)
from harness.core.units import SECOND
from harness.core.verdict import REMARK, Anomaly
from harness.reports import crashes, reduction, sequence, steps
from harness.reports.exports import log_excerpt, markdown
from harness.reports.model import Report, short_remarks
from harness.reports.story import Story
from harness.reports.told_steps import ToldStep, told_steps
from harness.reports.words import counted, folder_command, instant, run_command, shorten

LONGEST = 60_000
"""The maximum length in characters. An issue on GitHub can have 65,536."""
MOST_STEPS = 12
"""The maximum number of operations in the example."""
MOST_LINES = 40
"""The maximum number of lines about the faults and calls of a run."""
MOST_FACTS = 5
"""The maximum number of facts below a step of a walk."""
MOST_REMARKS = 4
LOGS = 15_000
"""The number of characters for the log lines of all nodes."""

_WAYS = {
    SEEDS: "runs with these options and different seeds, including this one",
    SUITE: "runs of a suite, counting this one and only the options that showed it",
    REPLAYS: "replays of this run's plan",
    CALLS: "replays of this run's faults and calls",
    SHRUNK: "replays of the smallest run",
}
_PLACES = {
    "netns": "processes on one machine, each node with its own network namespace",
    "docker": "containers on one machine",
    "none": "not started by the harness",
    "sim": "simulated",
    VM: "processes in one emulated machine",
}
_OF_HARNESS = ("quorum-harness", "code", "python", "kernel", "machine", "docker", "msgspec")
"""The versions in a plan that are not those of the servers' programs."""


def text(report: Report) -> str:
    """The bug report, without secrets.

    It is empty if the run has no violation, or only a published bug. It is also empty for a
    recorded history, because the harness cannot reproduce it.
    """
    plan = report.record.plan
    anomaly = report.anomaly
    extras = report.record.extras
    if plan is None or anomaly is None or report.published:
        return ""
    return extras.attempt("text for a bug report", lambda: _Issue(report, plan, anomaly).text(), "")


class _Issue:
    """Each section is a method that yields paragraphs."""

    def __init__(self, report: Report, plan: Plan, anomaly: Anomaly) -> None:
        self.report = report
        self.record = report.record
        self.plan = plan
        self.anomaly = anomaly
        self.setup = self.record.setup or Setup()
        promise = self.record.check_options.get("--promise", plan.spec.promise)
        # The reader does not have the user's harness.toml.
        checked = replace(plan, spec=replace(plan.spec, promise=promise, config=""))
        self.command = run_command(checked)
        self.folder = Path(self.record.folder.resolve().name)

    def _relative(self, words: str) -> str:
        """Removes the place of the run's folder from paths, because the reader does not have it."""
        nodes = "|".join(map(re.escape, self.plan.nodes))
        words = words.replace(f"{self.record.folder.resolve()}/", "")
        return re.sub(rf"(?<![\w./+-])/[\w./+-]*/(?=nodes/(?:{nodes})/)", "", words)

    @property
    def release(self) -> str:
        """The system's name with its version. Empty if the version is not known."""
        name = self.plan.spec.target
        settings = dict(self.report.settings)
        own_packages = (package for package in self.setup.packages if name.lower() in package)
        candidates = (
            *(settings.get(key, "") for key in ("server", "server_version", "version")),
            self.plan.versions.get(name, ""),
            *(package.partition(" (")[0] for package in own_packages),
        )
        version = next((words for words in candidates if re.search(r"\d\.\d", words)), "")
        lacks_name = re.match(r"v?\d", version)
        return f"{name} {version}" if lacks_name else version

    def text(self) -> str:
        sections = (
            self._summary,
            self._system,
            self._example,
            self._frequency,
            self._reproduction,
            self._smallest,
            self._logs,
            self._configuration,
            self._client,
        )
        parts = [it for section in sections for it in section() if it]
        parts.append(f"Recognised secrets are replaced by {markdown.code(HIDDEN)}.")
        # The longest parts go first, so that no section loses its place to another one.
        while sum(len(it) + 2 for it in parts) > LONGEST:
            longest = parts.index(max(parts, key=len))
            parts[longest] = f"Left out to stay within {LONGEST:,} characters."
        return "\n\n".join(parts) + "\n"

    def _prose(self, words: str) -> str:
        return markdown.prose(self._relative(words))

    def _list(self, items: Iterable[str]) -> str:
        return "\n".join(f"- {self._prose(it)}" for it in items if it)

    def _block(self, lines: Iterable[str], language: str = "text") -> str:
        return markdown.block(self._relative("\n".join(lines)), language)

    def _summary(self) -> Iterator[str]:
        report = self.report
        name = self.plan.spec.target
        harm = report.finding.title if report.finding else kind_of(self.anomaly.kind)
        title = f"{self.plan.spec.subject(self.release or name)}: {harm}"
        yield f"# {self._prose(title)}"
        yield markdown.prose(shorten(self._relative(self.record.ending.sentence), 1000))
        yield self._prose(f"{report.evidence.actor} {report.evidence.file}".strip())
        if report.reduction:
            yield from self._reduction(report.reduction)
        yield self._prose(report.wait_words)
        yield self._prose(report.level_line)
        if (check := report.failed_check) and check.description:
            yield f"**Expected:** {self._prose(check.description)}"
        if self.plan.promise and not self.plan.spec.client:
            yield self._prose(f"{name} promises {self.plan.promise}.")
        if (story := report.story) and story.near and not report.has_small_run:
            yield f"**{story.heading}:** {self._prose(story.words)}"
        if report.causes:
            cause = " ".join(report.causes)
            yield f"**{report.cause_label}:** {self._prose(cause)}"
            yield self._prose(report.trace)

    def _reduction(self, small: Reduction) -> Iterator[str]:
        if small.obstacle:
            yield self._prose(reduction.obstacle(small))
            return
        label, cause = reduction.cause(small)
        yield self._block(reduction.lines(small))
        if words := self._prose(f"{cause} {reduction.evidence(small)}".strip()):
            yield f"**{label}:** {words}" if cause else words

    def _system(self) -> Iterator[str]:
        plan = self.plan
        setup = self.setup
        versions = self.plan.versions
        if plan.runtime == VM:
            versions = {**versions, "kernel": setup.guest_kernel}
        programs = [f"{name} {it}" for name, it in versions.items() if name not in _OF_HARNESS]
        if plan.spec.server and setup.programs and not plan.spec.services:
            # The first word of the command may only start the server, as ``env`` does.
            running = [*setup.programs]
            ran = (text for text in programs if any(text.split()[0] in name for name in running))
            programs = [*ran] or running
        rows = {
            "System": self.release or plan.spec.target,
            "Nodes": f"{', '.join(plan.nodes)} ({_PLACES.get(plan.runtime, plan.runtime)})",
            "The servers run": ", ".join(setup.packages or (() if self.release else programs)),
            "The client uses": ", ".join(setup.drivers),
            "Test machine": ", ".join(
                f"{it} {versions[it]}" for it in ("kernel", "machine", "python") if versions.get(it)
            ),
        }
        yield "## System"
        yield self._list(f"{name}: {it}" for name, it in rows.items() if it)
        if settings := self.report.settings:
            yield "The client reports these settings:"
            yield self._block(f"{name}: {value}" for name, value in settings)
        if self.release:
            return
        if line := log_excerpt.version_line(self.record):
            yield "A server's log names this version:"
            yield markdown.block(quoted(self._relative(line)))
        elif plan.spec.client:
            yield "The server did not report its version."

    def _example(self) -> Iterator[str]:
        example = self.report.counterexample
        proof = self.report.proof
        anomaly = self.anomaly
        yield "## What happened"
        proof_steps: list[str] = []
        if example:
            for actor in example.actors:
                call = actor.operation
                end = "" if call.end is None else f" to {instant(call.end)}"
                node = f" at {call.node}" if call.node else ""
                proof_steps.append(f"{instant(call.start)}{end}{node}: {example.sentence(actor)}")
        elif not anomaly.transactions:
            proof_steps = [*(anomaly.steps or [anomaly.sentence])]
        if earlier := len(proof_steps[:-MOST_STEPS]):
            yield f"The proof begins with {counted(earlier, 'more step')}."
        yield self._list(proof_steps[-MOST_STEPS:])
        yield self._block(filter(None, sequence.lines(anomaly)))
        if proof:
            yield self._list((*proof.lines, proof.conclusion, *proof.during))
        words = "A process is one client. " if example else ""
        words += "Times count from the start of the load"
        if self.record.wall_ns and not self.plan.simulated:
            start = datetime.fromtimestamp(self.record.wall_ns / SECOND, UTC)
            words += f", at {start:%Y-%m-%d %H:%M:%S}.{start.microsecond // 1000:03} UTC"
        if (story := self.report.story) and story.near:
            yield f"{words}. These steps led to it, with the state of the nodes after each:"
            yield self._block(_walk(self.report, story))
            faults = steps.faults(self.record, with_steps=False)
            yield "The other faults were:" if faults else ""
        else:
            faults = steps.faults(self.record)
            yield f"{words}. {'The faults were:' if faults else 'No fault was injected.'}"
        yield self._block(_cut(faults))
        if operations := crashes.lines(self.record):
            yield "The last file operations, the oldest first:"
            yield self._block(operations[1:])
        if any(it.nodes_with(Effect.POWER_LOST) for it in self.record.faults):
            yield "A power loss is simulated: it kills the server, and can undo unsynced changes."
        yield self._list(self._remarks()[:MOST_REMARKS])
        if curve := self.report.curve:
            yield self._prose(f"When it went wrong: {curve.sentence}")
            yield self._list(it for rise in curve.labelled for it in (rise.sentence, *rise.events))
            yield self._prose(curve.method)

    def _remarks(self) -> list[str]:
        """The remarks about the servers. Those of the checks concern the tester."""
        of_checks = [result.figures.get(REMARK) for result in self.record.results]
        causes = " ".join(self.report.causes)
        remarks = (remark for remark in short_remarks(self.record) if remark not in of_checks)
        return [remark for remark in remarks if remark not in causes]

    def _frequency(self) -> Iterator[str]:
        counts = []
        for way, (found, tried) in self.record.repeats.counts.items():
            # The run that found the violation says nothing about how often it repeats.
            repetitions = tried - 1 if way in (SEEDS, SUITE) else tried
            if way in _WAYS and repetitions > 0:
                counts.append(f"In {found:,} of {tried:,} {_WAYS[way]}.")
        yield "## How often it happens"
        yield self._list(counts)
        if self.plan.simulated or self.plan.runtime == VM:
            yield "This run is deterministic, so every replay has the violation."
        elif crash := self.record.crash:
            files = markdown.code(crash.data_file("*"))
            yield f"It needs the fault above. The last start used {files}."
        elif not counts or {*self.record.repeats.counts} == {SUITE}:
            yield "This can overstate the rate." if counts else "This is unknown."

    def _reproduction(self) -> Iterator[str]:
        yield "## How to reproduce it"
        if (proof := self.report.proof) and (script := proof.script()):
            yield self._prose(f"By hand, with these statements. {proof.played}")
            yield self._block([script], "sql")
        tool = f"Quorum Harness {self.plan.versions.get('quorum-harness', '')}".strip()
        clients = counted(len(self.plan.clients), "client")
        yield self._prose(f"With {tool}, which checks the answers to {clients}:")
        yield markdown.block(self.command, "sh")
        if self.plan.runtime == VM:
            command = markdown.code(f"{folder_command('replay', self.folder)} --pack bug.zip")
            yield (
                "This makes a similar run. `harness replay bug.zip` repeats this one exactly. "
                f"That file comes from {command}, and contains the servers with all their secrets."
            )
        elif self.report.story:
            command = markdown.code(folder_command("replay", self.folder))
            yield f"This may take other steps. The same steps need the folder: {command}."
        elif self.record.crash or not self.plan.follows:
            command = markdown.code(folder_command("replay", self.folder))
            yield f"This makes a similar run. The same faults and calls need the folder: {command}."

    def _smallest(self) -> Iterator[str]:
        repeats = self.record.repeats
        if self.plan.shrunk_from and self.report.has_small_run:
            return  # The text begins with it.
        yield "## The smallest run"
        if repeats.smallest:
            yield (
                "Its steps are above."
                if self.report.has_small_run
                else self._block(_cut(repeats.steps))
            )
            folder = Path(Path(repeats.smallest).name)
            yield f"{markdown.code(folder_command('replay', folder))} repeats it."
        elif self.plan.shrunk_from:
            yield self._block(_cut(steps.story(self.record, kept=False)))
        else:
            yield f"This run has {self.report.counts.words()}. It was not made smaller."

    def _logs(self) -> Iterator[str]:
        """The errors in the log of each node. The nodes of the violation get the room first."""
        record = self.record
        at_ns = self.anomaly.at_ns or record.duration_ns
        nodes = sorted(record.logs, key=lambda it: it not in self.anomaly.nodes)
        found = {it: log_excerpt.errors(record, it, at_ns, self._relative) for it in nodes}
        yield "## Errors and warnings in the servers' logs"
        if not any(record.logs.values()):
            yield "The harness got no output from the servers."
        elif quiet := [node for node, lines in found.items() if not lines]:
            yield self._prose(f"None were recognised at {', '.join(quiet)}.")
        room = LOGS
        for node, lines in found.items():
            if block := markdown.block("\n".join(lines)):
                room -= len(block)
                yield self._prose(f"{node}:")
                yield block if room >= 0 else f"Left out, as the logs exceed {LOGS:,} characters."

    def _configuration(self) -> Iterator[str]:
        spec = self.plan.spec
        yield "## Configuration"
        if spec.server:
            yield "Each node runs this command, with its own values in place of the braces:"
            yield self._block([spec.server], "sh")
        elif self.setup.commands:
            yield "The first node ran:"
            yield self._block(self.setup.commands, "sh")
        elif not any(it.part == SERVER for it in self.setup.files):
            yield "Only the options and the settings above are known."
        yield from self._files(SERVER)

    def _client(self) -> Iterator[str]:
        spec = self.plan.spec
        yield "## Client"
        if not spec.client:
            yield self._prose(f"The harness's own client for {spec.target} made the calls.")
        elif not any(it.part == CLIENT for it in self.setup.files):
            yield f"{markdown.code(spec.client)} made the calls."
        yield from self._files(CLIENT)

    def _files(self, part: str) -> Iterator[str]:
        if files := [file for file in self.setup.files if file.part == part]:
            yield "These files were used. Their hashes leave out recognised secrets."
            yield self._block(f"{file.digest or '-':<12}  {file.name}" for file in files)


def _walk(report: Report, story: Story) -> Iterator[str]:
    """The steps near the violation, and the earlier ones that have a part of the proof."""
    skipped = 0
    for place, step in enumerate(told_steps(report, MOST_FACTS)):
        if not (story.is_near(place) or step.is_in_proof):
            skipped += 1
            continue
        if skipped:
            yield f"[{counted(skipped, 'more step')}]"
        skipped = 0
        yield from _step(step)
    if skipped:
        yield f"[{counted(skipped, 'later step')}]"


def _step(step: ToldStep) -> Iterator[str]:
    yield f"Step {step.number} at {instant(step.began_ns)}: {step.sentence}"
    yield from (f"    {fact}" for fact in step.facts)
    yield f"    = {step.states}"


def _cut(lines: Sequence[str]) -> Sequence[str]:
    if len(lines) <= MOST_LINES:
        return lines
    half = MOST_LINES // 2
    return [*lines[:half], f"[{counted(len(lines) - MOST_LINES, 'more line')}]", *lines[-half:]]
