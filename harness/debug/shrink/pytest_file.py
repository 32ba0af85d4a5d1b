"""Writes a failing run as a pytest test, and repeats the plan of such a test.

The test is a script if a script can repeat the faults and see the violation. Otherwise it has the
run's plan in a second file.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from textwrap import wrap

from harness.checker.checks.registry import TRACED
from harness.core.errors import UsageError
from harness.core.outputs import NEW, require_replaceable
from harness.core.plan import FLAGS, VM, Plan, RunSpec
from harness.core.run import RunRecord
from harness.core.verdict import LINEARIZABLE
from harness.debug.confirmation import MEASURING, runs_needed
from harness.debug.course import Course
from harness.debug.rate import Rate
from harness.debug.shrink.named_faults import NamedFault, named_faults
from harness.debug.shrink.statements import Statements, literal
from harness.debug.todays_plan import OF_THE_PLAN
from harness.debug.wanted import Wanted
from harness.privacy.public import public_record, public_spec
from harness.reports.words import clean, spec_options
from harness.runs.plan.all_faults import needs_disks
from harness.runs.plan.config import default_file, read_run
from harness.runs.plan.options import FIELDS, parse
from harness.runs.plan.prepare import SystemRun, plan_of, prepare, prepare_again
from harness.store.codec import parse as parse_json
from harness.store.codec import to_json
from harness.store.layout import PLAN
from harness.store.load import parse_plan

MOST_CALLS = 100
"""A longer script is of no use to a reader, and does not keep the times of its calls."""
_OF_THE_PLAN = [FLAGS[name] for name in OF_THE_PLAN]


@dataclass(frozen=True, slots=True)
class Demands:
    """What the file of a test stores beside its plan. See :class:`~.confirmation.Tally`."""

    course: Course = field(default_factory=Course)
    rounds: int = 1


def require_new(file: Path) -> None:
    """Raises UsageError unless a test can be written to this path."""
    if file.suffix != ".py":
        raise UsageError(f"--pytest {file}: Name a Python file, such as test_lost_write.py.")
    if not file.parent.is_dir():
        raise UsageError(f"--pytest {file}: There is no folder {file.parent}. Create it first.")
    for path in (file, _plan_file(file)):
        require_replaceable(path, NEW, "pass another file to --pytest")


def _plan_file(test: Path) -> Path:
    return test.with_suffix(".json")


def write_test(file: Path, record: RunRecord, run: SystemRun, wanted: Wanted) -> list[Path]:
    """Writes a test that repeats a run of the system of ``run``. Returns the new files."""
    assert record.plan is not None
    plan, record = record.plan, public_record(record)
    options, attempts = dict(_options(plan)), runs_needed(Rate.stored_in(record)) or MEASURING
    files: dict[Path, bytes] = {}
    if not why_no_script(record, run, wanted):
        faults = [fault for _, named in _named(record, run) for fault in named]
        if any(needs_disks(str(fault.name)) for fault in faults):
            options["disks"] = True
        statements = [f"system.inject({literal(delay)})" for delay in plan.spec.lasting]
        statements += Statements(record, plan, faults)
        imports = ["import time", ""] * any(line.startswith("time.") for line in statements)
        imports += ["import pytest"]
        head = [f'@pytest.mark.parametrize("attempt", range({attempts}))']
        head += [f"def {_test_name(file)}(cluster, attempt):"]
        body = ["with cluster.start(**OPTIONS) as system:", *(f"    {line}" for line in statements)]
    else:
        stored = replace(plan_of(record), spec=public_spec(plan_of(record).spec))
        stored = replace(stored, versions={}, notes=(), shrunk_from="")
        demands = Demands(wanted.as_in(record).course, record.repeats.rounds or 1)
        data = json.loads(to_json(stored.allowed(False), format=PLAN)) | asdict(demands)
        files[_plan_file(file)] = f"{json.dumps(data, indent=2)}\n".encode()
        imports, head = ["from pathlib import Path"], [f"def {_test_name(file)}(cluster):"]
        seeds = "" if plan.simulated else f"seeds={attempts}, "
        body = [f'cluster.replay(Path(__file__).with_suffix(".json"), {seeds}**OPTIONS)']
    lines = [
        # In the first two lines, Python would take a server's "decoding: x" for an encoding.
        *("# harness shrink found:", "#"),
        *(f"# {line}" for line in wrap(clean(record.ending.sentence), 96)),
        *("", *imports, "", "OPTIONS = {"),
        *(f"    {literal(name)}: {literal(value)}," for name, value in options.items()),
        *("}", "", "", *head, *(f"    {line}" for line in body), ""),
    ]
    files = {file: "\n".join(lines).encode(), **files}
    require_new(file)  # The user may have written it during the search.
    try:
        for path, content in files.items():
            path.write_bytes(content)
    except OSError as error:
        raise UsageError(f"--pytest {error.filename}: {error.strerror}") from None
    return [*files]


def _test_name(file: Path) -> str:
    return "test_" + re.sub(r"\W", "_", file.stem.removeprefix("test_"), flags=re.ASCII)


def _options(plan: Plan) -> Iterator[tuple[str, object]]:
    """The options that describe the system, unless harness.toml has them already."""
    shared = read_run(default_file())
    for option, value in spec_options(replace(plan.spec, runtime=plan.runtime, config="")):
        name = option.flag.removeprefix("--")
        with suppress(KeyError, UsageError):
            known = FIELDS[option.flag]
            # The value lacks its secrets, which the file and the plan have.
            if parse(known, shared[name]) in (getattr(plan.spec, known.name), parse(known, value)):
                continue
        if option.flag not in _OF_THE_PLAN:
            yield name.replace("-", "_"), value


def why_no_script(record: RunRecord, run: SystemRun, wanted: Wanted) -> str:
    """Why a script cannot repeat a run or see its violation. Empty if it can."""
    assert record.plan is not None
    plan, spec, operations = record.plan, record.plan.spec, record.history.operations
    functions = (done.call.function for done in operations)
    has_sessions = any(function.session or function.local for function in functions)
    has_sessions |= spec.promise != LINEARIZABLE and not spec.isolation
    unnamed = [fault for fault, named in _named(record, run) if not named]
    calls = sum(not done.final for done in operations)
    reasons = {
        "a script needs real nodes": plan.simulated or plan.runtime == VM,
        "a script has no application's operations": bool(run.system.application),
        "a script does not say which calls belong to one client": has_sessions,
        "a script has no large values": spec.dataset != RunSpec().dataset,
        f"a script lacks the check {wanted.checker}": (
            wanted.checker in TRACED or wanted.checker not in plan.checkers
        ),
        f"a script cannot name the fault {' '.join(unnamed[:1])}": bool(unnamed),
        f"{calls:,} calls are too many for a script. Raise --budget": calls > MOST_CALLS,
    }
    return next(filter(reasons.get, reasons), "")


def _named(record: RunRecord, run: SystemRun) -> Iterator[tuple[str, list[NamedFault]]]:
    """The id of each fault that has begun, and the faults of a script that repeat it."""
    specs = {step.id: step.fault for step in record.plan.schedule} if record.plan else {}
    for fault in (fault for fault in record.faults if fault.began_ns is not None):
        spec = specs.get(fault.id)  # The parts of a fault are not in the plan.
        yield fault.id, named_faults(fault, spec, run.nemeses[spec.kind]) if spec else []


def _read(file: Path) -> bytes:
    try:
        return file.read_bytes()
    except OSError as error:
        raise UsageError(f"{file}: {error.strerror}") from None


def demands_in(file: Path) -> Demands:
    """Raises UsageError if the file of a test cannot be read."""
    return parse_json(_read(file), Demands, str(file))


def prepare_replay(file: Path, spec: RunSpec, attempt: int) -> SystemRun:
    """Prepares the faults and calls in the plan of a test, for the system of ``spec``.

    Raises:
        UsageError: the file cannot be read, or its plan has other nodes.
    """
    stored = parse_plan(_read(file), str(file))
    plan = prepare(replace(spec, nemeses=(), lasting=(), branches=())).plan
    if plan.nodes != stored.nodes:
        raise UsageError(
            f"{file}: The plan has the nodes {' '.join(stored.nodes)}, but the system has "
            f"{' '.join(plan.nodes)}. Pass other nodes."
        )
    spec = replace(plan.spec, **{name: getattr(stored.spec, name) for name in OF_THE_PLAN})
    spec = replace(spec, seed=spec.seed + attempt, lasting=stored.spec.lasting)
    repeated = replace(
        plan, spec=spec, schedule=stored.schedule, script=stored.script, lasting=stored.lasting
    )
    return prepare_again(replace(repeated, adapts=False, shrunk_from=str(file)))
