"""``harness shrink --pytest`` writes a test that fails only on the flawed system."""

import ast
import re
from dataclasses import replace
from pathlib import Path

import pytest

import harness
from harness.core.faults import Effect, EffectSpan, FaultRecord, FaultSpec, Proof
from harness.core.nemeses.names import parse_fault
from harness.core.operations import Call, History, Outcome
from harness.debug.shrink.named_faults import NamedFault, named_faults
from harness.debug.shrink.pytest_file import _options, write_test
from harness.debug.shrink.statements import Statements, literal
from harness.debug.wanted import Wanted
from harness.nemesis.network.partition import Partition
from harness.nemesis.network.shapes import SHAPES, across, between, lay
from harness.runs.plan.prepare import prepare_again
from harness.runs.scripted.calls import why_untested
from harness.store import load_run
from tests.cli.commands import harness as command
from tests.cli.commands import last_json, need, run_pytest
from tests.programs.example_store import SERVER, STORE
from tests.support.rates import at_rate
from tests.unit.reports import records

NODES = ("n1", "n2", "n3", "n4", "n5")


def record_with(*effects):
    yes, spans = Proof(True, ""), (EffectSpan(Effect.CONFINED), *effects)
    return FaultRecord("P1", "partition", 1, 1, 9, "", {}, yes, yes, effects=spans)


@pytest.mark.parametrize("shape", sorted(SHAPES.keys() - {"random"}))
def test_the_partitions_of_a_script_cut_the_links_of_the_run(shape):
    links = lay(shape, NODES, "in" if shape.startswith("one-way") else "both").links
    record = record_with(EffectSpan(Effect.CUT, (), tuple(links), 1, 9))
    cut = set()
    for name, *_ in named_faults(record, FaultSpec("partition"), Partition()):
        sides = [side.split("+") for side in name.aim.split("/")]
        cut |= between(*sides) if name.values == ("direction=out",) else across(*sides)
    assert cut == links


def test_a_power_loss_is_not_also_a_kill_and_unknown_effects_give_no_script():
    kinds = Effect.DOWN, Effect.POWER_LOST
    record = record_with(*(EffectSpan(kind, (node,), (), 1, 9) for kind in kinds for node in "ab"))
    assert [str(named.name) for named in named_faults(record, FaultSpec(""), Partition())] == [
        "power@a+b"
    ]
    emptied = record_with(EffectSpan(Effect.DOWN, ("a",)), EffectSpan(Effect.DISK_EMPTIED, ("a",)))
    assert not named_faults(emptied, FaultSpec(""), Partition())


@pytest.mark.parametrize("value", ['a"b\\', "line\nbreak\ud800", {"k": [None, True, 1.5]}, "ä😀"])
def test_values_stay_data_in_a_script(value):
    assert ast.literal_eval(literal(value)) == value


def test_a_script_follows_the_leaders_of_its_run(tmp_path):
    options = {"runtime": "sim", "nodes": 3, "time_limit": 5, "rate": 4, "seed": 1}
    record = load_run(harness.run(nemesis="kill:leader", out=tmp_path, **options).folder)
    faults = named_faults(record.faults[0], FaultSpec("kill"), Partition())
    lines = [line for line in Statements(record, record.plan, faults) if "sleep" not in line]
    (old,) = record.faults[0].hit
    at = lines.index(f'kill = system.inject(f"kill@{{{old}}}")')
    assert lines[1].startswith(f"{old}, ") and "leader_first" in lines[1]
    election = next(line for line in lines[at:] if "leader_first" in line)
    assert old not in election and lines.index(election) < lines.index("kill.end()")
    assert lines[lines.index(election) - 1] == f"system.wait_for_leader(other_than={old})"
    assert any('"cas"' in line and "required=True" in line for line in lines)
    assert not any('"read"' in line and "required=True" in line for line in lines)
    calls = sum(line.startswith(("system.call", "system.send")) for line in lines)
    assert calls == sum(not done.final for done in record.history.operations)
    ast.parse("\n".join(lines))


def test_a_fault_of_a_script_waits_for_the_writes_that_had_ended_before_it():
    calls = [records.op(2 * at, at, Call("write", "k", at), at, 9, node="n1") for at in (1, 2)]
    kill = NamedFault(parse_fault("kill@n1"), records.ms(10), records.ms(20))
    record = replace(records.valid(), history=History(tuple(calls)), faults=(), roles=())
    assert [*Statements(record, record.plan, [kill])][:4] == [
        'write_1 = system.send("n1", "write", "k", 1)',
        'system.call("n1", "write", "k", 2, required=True)',
        "write_1.result()",
        'kill = system.inject("kill@n1")',
    ]


def test_a_test_leaves_a_secret_in_the_file_and_fails_if_it_tests_nothing(tmp_path, monkeypatch):
    options = {"runtime": "sim", "nodes": 3, "time_limit": 5, "rate": 4, "seed": 1}
    record = load_run(harness.run(nemesis="kill:leader", out=tmp_path, **options).folder)
    server = "store --password s3cret-value"
    monkeypatch.chdir(tmp_path)
    plan = replace(record.plan, spec=replace(record.plan.spec, server=server))
    assert dict(_options(plan))["server"] == "store --password ***"
    (tmp_path / "harness.toml").write_text(f'[target]\nserver = "{server}"\n')
    assert "server" not in dict(_options(plan))

    operations, idle = (
        record.history.operations,
        replace(record.faults[0], took_effect=Proof(False, "no")),
    )
    assert not why_untested(operations, [idle, *record.faults])
    assert "No fault took effect" in why_untested(operations, [idle])
    assert "No call got an answer" in why_untested((), record.faults)


def test_the_text_of_a_server_cannot_break_a_test(tmp_path):
    options = {"runtime": "sim", "nodes": 1, "time_limit": 1, "rate": 4, "seed": 1}
    record = load_run(harness.run(nemesis="none", out=tmp_path, **options).folder)
    sentence = "error in decoding: short record\0\r" * 8
    record = replace(record, ending=replace(record.ending, sentence=sentence))
    file = tmp_path / "test_found.py"
    write_test(file, record, prepare_again(record.plan), Wanted("linearizable", ""))
    assert "decoding: short" in file.read_text()
    ast.parse(file.read_bytes())


def shrunk(folder: Path, runtime: str, *more: str) -> str:
    """Finds a seeded bug that harness.toml names, and writes the test for it."""
    (folder / "harness.toml").write_text(
        f'[run]\nruntime = "{runtime}"\nbug = ["local-read-leader"]\n'
    )

    def run(seed: int):
        # The check answered-alone also finds this bug, often before any read is stale.
        options = "--nodes 3 --nemesis partition:leader --time-limit 6 --keep-going --json"
        load = "--rate", "12", "--concurrency", "3", "--seed", str(seed)
        return last_json(command("run", *options.split(), *load, cwd=folder))["checkers"]

    at_rate(1, 10, run, lambda checks: checks["linearizable"]["verdict"] == "invalid")
    writing = "shrink", "runs/latest", "--pytest", "test_old.py", *more
    assert command(*writing, cwd=folder).returncode == 1
    assert "already exists" in command(*writing, cwd=folder).stderr
    return (folder / "test_old.py").read_text()


def fix(folder: Path) -> None:
    config = folder / "harness.toml"
    config.write_text(config.read_text().replace('bug = ["local-read-leader"]', ""))


@pytest.mark.soak
def test_the_plan_of_a_simulated_finding_fails_until_the_bug_is_gone(tmp_path):
    assert "cluster.replay(" in shrunk(tmp_path, "sim", "--runs", "20")
    assert "1 failed" in run_pytest(tmp_path).stdout
    fix(tmp_path)
    assert "1 passed" in run_pytest(tmp_path).stdout


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.timeout(1200)
def test_with_netns_the_script_of_a_finding_fails_until_the_bug_is_gone(tmp_path):
    def written(attempt: int) -> Path:
        (folder := tmp_path / str(attempt)).mkdir()
        shrunk(folder, "netns", "--budget", "120", "--check", "linearizable")
        return folder / "test_old.py"

    need("netns")
    # The finding has too many calls for a script, and smaller runs fail only by chance.
    script = at_rate(1, 3, written, lambda file: "system.inject(" in file.read_text())
    # The number of attempts depends on how many repetitions the budget has left time for.
    script.write_text(re.sub(r"range\(\d+\)", "range(3)", script.read_text()))
    assert "AssertionError: linearizable: " in run_pytest(script.parent).stdout
    fix(script.parent)
    assert "3 passed" in run_pytest(script.parent).stdout


@pytest.mark.netns
def test_with_netns_checked_calls_show_a_lost_write():
    """The example store keeps its data only in memory."""
    need("netns")
    options = {"server": SERVER, "client": STORE / "client.py", "workload": "register"}
    with harness.cluster(**options, nodes=1, runtime="netns", operation_timeout=60) as system:
        with pytest.raises(harness.UsageError, match="disks=True"):
            system.inject("power")
        with pytest.raises(harness.UsageError, match="unknown call of register 'add'"):
            system.call("n1", "add", "k", 1)
        assert system.send("n1", "write", "k", 1).result().outcome is Outcome.OK
        assert system.call("n1", "read", "k").result == 1
        system.inject("kill@n1")
        with pytest.raises(AssertionError, match=r"^linearizable: "):
            system.check(("read", "k"))


@pytest.mark.netns
def test_with_netns_a_script_fails_if_the_server_refuses_all_writes(tmp_path):
    need("netns")
    client = tmp_path / "read_only.py"
    client.write_text(
        "import harness\n"
        "class ReadOnly:\n"
        "    def __init__(self, node): pass\n"
        "    def read(self, key): return None\n"
        "    def write(self, key, value): raise harness.Failed('read-only')\n"
    )
    options = {"server": SERVER, "client": client, "workload": "register", "nodes": 1}
    with harness.cluster(**options, runtime="netns", recovery_timeout=1) as system:
        with pytest.raises(AssertionError, match=r"write did not succeed at n1 .*read-only"):
            system.call("n1", "write", "k", 1, required=True)
        with pytest.raises(AssertionError, match="write did not succeed"):
            system.check(("read", "k"))
