"""Writes a failing run as a pytest test, and repeats the plan of such a test.

The test is a script if a script can repeat the faults and see the violation. Otherwise it has the
run's plan in a second file.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from textwrap import wrap
from typing import NamedTuple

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


class _Code(NamedTuple):
    """The lines of a test that depend on its kind."""

    imports: list[str]
    function: list[str]


def write_test(file: Path, record: RunRecord, run: SystemRun, wanted: Wanted) -> list[Path]:
    """Writes a test that repeats a run of the system of ``run``. Returns the new files."""
    plan = record.plan
    assert plan is not None
    record = public_record(record)
    options = dict(_options(plan))
    attempts = runs_needed(Rate.stored_in(record)) or MEASURING
    if why_no_script(record, run, wanted):
        code = _replay_code(_test_name(file), plan, attempts)
        plan_files = {_plan_file(file): _stored_plan(record, wanted)}
    else:
        faults = [fault for _, named in _named(record, run) for fault in named]
        if any(needs_disks(str(fault.name)) for fault in faults):
            options["disks"] = True
        statements = [f"system.inject({literal(delay)})" for delay in plan.spec.lasting]
        statements += Statements(record, plan, faults)
        code = _script_code(_test_name(file), statements, attempts)
        plan_files = {}
    files = {file: _source(record.ending.sentence, options, code).encode()} | plan_files
    require_new(file)  # The user may have written it during the search.
    try:
        for path, content in files.items():
            path.write_bytes(content)
    except OSError as error:
        raise UsageError(f"--pytest {error.filename}: {error.strerror}") from None
    return list(files)


def _script_code(name: str, statements: list[str], attempts: int) -> _Code:
    sleeps = any(line.startswith("time.") for line in statements)
    imports = ["import time", "", "import pytest"] if sleeps else ["import pytest"]
    function = [
        f'@pytest.mark.parametrize("attempt", range({attempts}))',
        f"def {name}(cluster, attempt):",
        "    with cluster.start(**OPTIONS) as system:",
    ]
    function += [f"        {line}" for line in statements]
    return _Code(imports, function)


def _replay_code(name: str, plan: Plan, attempts: int) -> _Code:
    seeds = "" if plan.simulated else f"seeds={attempts}, "
    function = [
        f"def {name}(cluster):",
        f'    cluster.replay(Path(__file__).with_suffix(".json"), {seeds}**OPTIONS)',
    ]
    return _Code(["from pathlib import Path"], function)


def _stored_plan(record: RunRecord, wanted: Wanted) -> bytes:
    """The content of a test's second file. It has no secrets, and nothing about this machine."""
    plan = plan_of(record)
    plan = replace(plan, spec=public_spec(plan.spec), versions={}, notes=(), shrunk_from="")
    demands = Demands(wanted.as_in(record).course, record.repeats.rounds or 1)
    data = json.loads(to_json(plan.allowed(False), format=PLAN)) | asdict(demands)
    return f"{json.dumps(data, indent=2)}\n".encode()


def _source(sentence: str, options: dict[str, object], code: _Code) -> str:
    """The text of a test's file: a comment with the violation, imports, options and the test."""
    # In the first two lines, Python would take a server's "decoding: x" for an encoding.
    comment = ["# harness shrink found:", "#"]
    comment += [f"# {line}" for line in wrap(clean(sentence), width=96)]
    entries = [f"    {literal(name)}: {literal(value)}," for name, value in options.items()]
    blocks = (comment, code.imports, ["OPTIONS = {", *entries, "}"])
    head = "\n\n".join("\n".join(block) for block in blocks)
    function = "\n".join(code.function)
    return f"{head}\n\n\n{function}\n"


def _test_name(file: Path) -> str:
    return "test_" + re.sub(r"\W", "_", file.stem.removeprefix("test_"), flags=re.ASCII)


def _options(plan: Plan) -> Iterator[tuple[str, object]]:
    """The options that describe the system, unless harness.toml has them already."""
    shared = read_run(default_file())
    for option, value in spec_options(replace(plan.spec, runtime=plan.runtime, config="")):
        if option.flag not in _OF_THE_PLAN and not _is_shared(option.flag, value, plan, shared):
            yield option.flag.removeprefix("--").replace("-", "_"), value


def _is_shared(flag: str, value: object, plan: Plan, shared: dict[str, object]) -> bool:
    """Whether harness.toml has this value. ``value`` lacks its secrets, unlike the plan."""
    try:
        known = FIELDS[flag]
        in_file = parse(known, shared[flag.removeprefix("--")])
        return bool(in_file == getattr(plan.spec, known.name) or in_file == parse(known, value))
    except (KeyError, UsageError):
        return False


def why_no_script(record: RunRecord, run: SystemRun, wanted: Wanted) -> str:
    """Why a script cannot repeat a run or see its violation. Empty if it can."""
    plan = record.plan
    assert plan is not None
    if plan.simulated or plan.runtime == VM:
        return "a script needs real nodes"
    if run.system.application:
        return "a script has no application's operations"
    if _depends_on_clients(record, plan.spec):
        return "a script does not say which calls belong to one client"
    if plan.spec.dataset != RunSpec().dataset:
        return "a script has no large values"
    if wanted.checker in TRACED or wanted.checker not in plan.checkers:
        return f"a script lacks the check {wanted.checker}"
    for fault_id, named in _named(record, run):
        if not named:
            return f"a script cannot name the fault {fault_id}"
    calls = sum(not done.final for done in record.history.operations)
    if calls > MOST_CALLS:
        return f"{calls:,} calls are too many for a script. Raise --budget"
    return ""


def _depends_on_clients(record: RunRecord, spec: RunSpec) -> bool:
    """Whether the checks must know which client has made a call."""
    if spec.promise != LINEARIZABLE and not spec.isolation:
        return True
    functions = (done.call.function for done in record.history.operations)
    return any(function.session or function.local for function in functions)


def _named(record: RunRecord, run: SystemRun) -> Iterator[tuple[str, list[NamedFault]]]:
    """The id of each fault that has begun, and the faults of a script that repeat it."""
    specs = {step.id: step.fault for step in record.plan.schedule} if record.plan else {}
    for fault in record.faults:
        if fault.began_ns is None:
            continue
        spec = specs.get(fault.id)  # The parts of a fault are not in the plan.
        named = named_faults(fault, spec, run.nemeses[spec.kind]) if spec else []
        yield fault.id, named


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
