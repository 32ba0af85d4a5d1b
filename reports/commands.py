"""The commands that the reader of a report can run next."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, replace
from pathlib import Path

from harness.core.findings import BROKEN_INVARIANT, UNLIKE_THE_MODEL, Severity, kind_of
from harness.core.history.steps import only_reads
from harness.core.isolation import SERIALIZABLE
from harness.core.modes import mode_of_run
from harness.core.operations import Outcome
from harness.core.plan import VM, Plan, RunSpec
from harness.core.results.crash_findings import START_FILE
from harness.core.results.findings import doubt_as_finding
from harness.core.results.outcome import RunOutcome
from harness.core.results.setup import REPLAYS
from harness.core.run import RunRecord
from harness.core.verdict import Verdict
from harness.core.walks import story_of
from harness.privacy.public import has_secret
from harness.reports import findings
from harness.reports.words import clean, folder_command, path_words, run_command


@dataclass(frozen=True, slots=True)
class Command:
    """A command for the reader: a label, the whole command, and what it does.

    ``is_next`` marks the one command that helps most. The page shows it next to the verdict.
    """

    label: str
    text: str
    does: str
    is_next: bool = False


def commands_for(record: RunRecord, *, has_cause: bool) -> tuple[Command, ...]:
    """What the reader can do with a run, or with a recorded history.

    For a run, the first command repeats it.
    """
    commands = _offered(record)
    if record.ending.focus:
        commands = _for_further_finding(record, commands)
    commands |= _for_new_finding(record)
    preferred = _preference(record, has_cause=has_cause)
    best = next((name for name in preferred if name in commands), None)
    return tuple(replace(command, is_next=name == best) for name, command in commands.items())


def _for_new_finding(record: RunRecord) -> dict[str, Command]:
    """The commands for the first finding that is not accepted, or else for the first such doubt."""
    ending = record.ending
    in_focus = (finding for finding in ending.findings if finding is ending.own or not ending.focus)
    doubts = (doubt for doubt in ending.doubts if doubt.id and not doubt.is_question)
    new = findings.first_new(in_focus) or findings.first_new(map(doubt_as_finding, doubts))
    if not record.plan or record.check_options or not new:
        return {}
    accept = findings.accept_command(new, findings.out_of(record.folder))
    found = {"accept": Command(findings.ACCEPT, accept, "Lets later runs pass with this finding.")}
    if new.witness.folder and ending.own and ending.own.accepted:
        replay = folder_command("replay", record.folder.resolve() / new.witness.folder)
        found["crash"] = Command("Repeat the new one", replay, "Repeats the new finding's crash.")
    return found


def _preference(record: RunRecord, *, has_cause: bool) -> list[str]:
    """The names of the commands that can be the next step, the most helpful one first."""
    plan = record.plan
    if record.ending.is_accepted:
        return ["seeds", "more"] if record.ending.command_exit_code else ["seeds"]
    if plan is not None and plan.shrunk_from:
        return ["confirm", "explain", "again"]
    names = ["crash", "setting", "seeds", "more", "shrink", "again", "check"]
    if plan is not None and plan.simulated and not has_cause:
        # On real nodes, this command needs many runs, each with a new cluster.
        return ["explain", *names]
    if _needs_more_time(record):
        return ["check", *names]
    if record.faults and not any(fault.proven or fault.is_too_late for fault in record.faults):
        names.remove("more")  # In a longer run, the faults would have no effect either.
    return names


def _offered(record: RunRecord) -> dict[str, Command]:
    """All commands that apply to a run, by their names."""
    plan = record.plan
    # The link `latest` will lead to another run when the reader uses the command.
    folder = record.folder.resolve() if plan and record.folder.is_symlink() else record.folder
    found: dict[str, Command] = {}
    if plan is not None:
        promise = record.check_options.get("--promise", plan.spec.promise)
        plan = replace(plan, spec=replace(plan.spec, promise=promise))
        found |= _repetitions(record, plan, folder)
        if plan.follows:
            found |= _variations(record, plan)
    if record.crash:
        found.pop("replay", None)
        found |= _of_crash(folder)
    is_broken = record.ending.command_exit_code is RunOutcome.BROKEN.exit_code
    if is_broken and plan and plan.shrunk_from and REPLAYS in record.repeats.counts:
        words = "Repeats the run often enough to tell whether the violation is gone."
        found["confirm"] = Command("Confirm a fix", folder_command("confirm", folder), words)
    if record.history.operations:
        found["check"] = _check_again(record, folder)
        # The other commands know only the promise and the model of the stored run.
        as_stored = plan == record.plan and "--model" not in record.check_options
        if is_broken and plan and as_stored:
            found |= _examinations(record, plan, folder)
    return found


def _repetitions(record: RunRecord, plan: Plan, folder: Path) -> dict[str, Command]:
    """The commands that make the same run again."""
    label = "Reproduce this run"
    replay = folder_command("replay", folder)
    if plan.runtime == VM and record.history.operations:
        return {"again": Command(label, replay, "Repeats it byte for byte.")}
    if plan.follows and story_of(record.faults):
        # The steps that a walk chooses depend on the elections, and on earlier runs of a suite.
        return {
            "again": Command(label, replay, "Takes the same steps."),
            "walk": Command("Make a new walk", run_command(plan), "Its steps can differ."),
        }
    words = "Repeats the faults and calls in a new cluster."
    if plan.runtime == "none":
        words = "Repeats the calls."
    found = {"again": Command(label, run_command(plan) if plan.follows else replay, words)}
    if plan.follows and has_secret(plan.spec):
        words = "Takes the hidden secrets from the run's folder."
        found["replay"] = Command("Replay it", replay, words)
    return found


def _variations(record: RunRecord, plan: Plan) -> dict[str, Command]:
    """The commands that make the run with other options."""
    outcome = RunOutcome.of(record.ending.command_exit_code)
    found = {}
    if outcome is RunOutcome.PASSED:
        words = "Makes 20 runs with different seeds."
        found["seeds"] = Command("Try more seeds", f"{run_command(plan)} --test-count 20", words)
    if outcome is RunOutcome.INCONCLUSIVE:
        spec = plan.spec
        more = replace(
            spec,
            rate=max(spec.rate, RunSpec().rate) if spec.rate else 0,
            time_limit_s=max(2 * spec.time_limit_s, RunSpec().time_limit_s),
        )
        words = "Sends more requests over a longer time."
        found["more"] = Command("Test more", run_command(replace(plan, spec=more)), words)
    if other := _with_other_setting(record, plan):
        found["setting"] = other
    return found


def _of_crash(folder: Path) -> dict[str, Command]:
    """The commands for the files that a crash has left."""
    words = "Starts the server on the stored files, and checks its answers."
    found = {"crash": Command("Repeat this crash", folder_command("replay", folder), words)}
    if (script := folder / START_FILE).is_file():
        command = clean(shlex.join(("sh", path_words(script))))
        found["start"] = Command("Start on its data", command, "Only starts the server.")
    return found


def _examinations(record: RunRecord, plan: Plan, folder: Path) -> dict[str, Command]:
    """The commands that shrink and explain a violation."""
    mode = mode_of_run(record)
    if not mode.shrinks:
        return {}
    words = f"Finds the fewest {mode.shrinks} that still fail."
    found = {"shrink": Command("Make it smaller", folder_command("shrink", folder), words)}
    is_explained = record.explanation is not None and record.explanation.complete
    # On real nodes, the moments of an explanation are the faults.
    has_moments = plan.simulated or plan.runtime == VM or plan.schedule
    if has_moments and mode.can_explain and not is_explained:
        words = "Finds when the violation became inevitable."
        explain = folder_command("explain", folder)
        found["explain"] = Command("Find when it went wrong", explain, words)
    return found


def _for_further_finding(record: RunRecord, found: dict[str, Command]) -> dict[str, Command]:
    """Adapts the commands to a finding that is not in the headline of its run.

    ``confirm``, ``explain`` and ``shrink`` examine the finding in the headline, so they are
    removed. ``shrink`` stays if ``--check`` can select this finding, as the only one of its check.
    """
    ending = record.ending
    checks = [finding.witness.check for finding in ending.findings if not finding.witness.folder]
    own_check = ending.own.witness.check if ending.own else ""
    of_headline = "confirm", "explain", "shrink"
    kept = {name: command for name, command in found.items() if name not in of_headline}
    if (shrink := found.get("shrink")) and own_check and checks.count(own_check) == 1:
        text = clean(f"{shrink.text} --check {shlex.quote(own_check)}")
        kept["shrink"] = replace(shrink, text=text)
    return kept


def _with_other_setting(record: RunRecord, plan: Plan) -> Command | None:
    """A run without the setting that probably decided the outcome."""
    spec = plan.spec
    if bug := findings.published_bug(record.ending.cause):
        others = replace(spec, sql_variety=bug.left_out_of(spec.sql_variety))
        command = run_command(replace(plan, spec=others))
        return Command("Test the other SQL", command, "Leaves out what the published bug needs.")
    if spec.isolation not in ("", SERIALIZABLE) and _level_allows(record, spec.isolation):
        command = run_command(replace(plan, spec=replace(spec, isolation=SERIALIZABLE)))
        return Command("Ask for serializable", command, "Shows if a stronger level prevents this.")
    succeeded = (call for call in record.history.operations if call.outcome is Outcome.OK)
    is_inconclusive_with_faults = spec.nemeses and record.ending.outcome is RunOutcome.INCONCLUSIVE
    if is_inconclusive_with_faults and all(only_reads(call.call) for call in succeeded):
        command = run_command(
            replace(plan, spec=replace(spec, nemeses=(), lasting=(), from_all=()))
        )
        return Command("Try it without faults", command, "Shows if the client works at all.")
    return None


def _level_allows(record: RunRecord, level: str) -> bool:
    """Whether the isolation ``level`` may allow the violations of a run.

    If the database kept the level, it does unless data was lost. Otherwise it does only if a run
    without faults has broken nothing but the application's invariants or its model.
    """
    broken = [result for result in record.results if result.anomalies]
    kinds = {anomaly.kind for result in broken for anomaly in result.anomalies}
    has_kept_level = any(
        result.strength and result.strength.levels.get(level) is Verdict.VALID for result in broken
    )
    if has_kept_level:
        return all(kind_of(kind).severity is not Severity.LOST for kind in kinds)
    return bool(kinds) and kinds <= {BROKEN_INVARIANT, UNLIKE_THE_MODEL} and not record.faults


def _check_again(record: RunRecord, folder: Path) -> Command:
    """The command that repeats the checks. If they reached a limit, it allows more time."""
    options = {**record.check_options}
    words = "Checks the recorded operations. Starts no cluster."
    if _needs_more_time(record):
        minutes = max(10, round(10 * record.limits.time_s / 60))
        options["--timeout"] = str(60 * minutes)
        words = f"Allows {minutes} minutes."
    flags = "".join(f" {flag} {shlex.quote(value)}" for flag, value in options.items())
    if record.merged:
        flags = f" {shlex.join(map(path_words, record.merged))} --merge{flags}"
    label = f"Check the {'saved run' if record.plan else 'history'} again"
    return Command(label, folder_command("check", folder) + clean(flags), words)


def _needs_more_time(record: RunRecord) -> bool:
    is_undecided = record.ending.outcome is RunOutcome.UNDECIDED
    return is_undecided and any(it.limit for it in record.results)
