"""Tests clients in several processes, and what a history promises about its times."""

import os
import select
import signal
from collections import Counter

import pytest

import harness
from harness.core.errors import UsageError
from harness.core.operations import Outcome
from harness.runs.execute import run_quietly
from harness.runs.plan import process_count
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.store import load_run
from harness.store.load import load_meta
from tests.cli.commands import need, start
from tests.programs import witness_client
from tests.programs.example_store import SERVER, STORE
from tests.support.load import load_until
from tests.support.marks import in_soak

URL = "postgresql://127.0.0.1/shop"


def witness(name, **more):
    client = f"{witness_client.__file__}:{name}"
    return {"client": client, "runtime": "none", "workload": "unique-ids", **more}


def all_threads_have_called(operations):
    calls = Counter(operation.process % 4 for operation in operations)
    return all(calls[thread] >= 10 for thread in range(4))


def run(out, options):
    usual = {"rate": 0, "time_limit": 0.5, "concurrency": 4, "client_processes": 2, "seed": 1}
    limits = {"ready_timeout": 120, "operation_timeout": 60}
    with load_until(all_threads_have_called):
        return run_quietly(prepare(spec_from(usual | limits | options)), out)


@pytest.mark.parametrize("processes", [0, 2])
def test_clients_exist_before_the_load_and_work_within_the_recorded_times(tmp_path, processes):
    record = run(tmp_path, witness("Witness", client_processes=processes))
    origin_ns, pids = load_meta(record.folder).origin_monotonic_ns or 0, set()
    for it in record.history.operations:
        pid, made_ns, began_ns, ended_ns = map(int, it.result.split())
        assert it.start <= began_ns - origin_ns <= ended_ns - origin_ns <= it.end
        assert it.process >= 4 or made_ns < origin_ns
        pids.add(pid)
    assert len(pids - {os.getpid()}) == processes and (os.getpid() in pids) == (not processes)


@pytest.mark.slow
def test_a_crash_of_a_process_leaves_its_calls_unknown(tmp_path):
    record = run(tmp_path, witness("Crashing", time_limit=60))
    assert record.ending.exit_code == 5
    assert {it.outcome for it in record.history.operations} == {Outcome.INFO}


@pytest.mark.slow
def test_a_client_gets_the_answers_and_errors_of_the_cluster(tmp_path):
    record = run(tmp_path, witness("Addressless"))
    assert {it.error for it in record.history.operations} == {"n1 UsageError"}


@pytest.mark.slow
def test_sql_clients_use_the_tables_of_the_run(tmp_path):
    record = run(tmp_path, {"sql": f"sqlite:///{tmp_path}/test.db"})
    assert not any(it.anomalies for it in record.results)
    done = [it.index for it in record.history.operations if it.outcome is Outcome.OK]
    assert len({step.table for it in record.transcripts(done).values() for step in it.steps}) > 1


@pytest.mark.netns
def test_processes_reach_the_nodes_in_netns(tmp_path):
    need("netns")
    source = (STORE / "client.py").read_text()
    direct = tmp_path / "direct.py"
    direct.write_text(source.replace("{node.address(8000)}", "{node.host and node.name}:8000"))
    system = {"server": SERVER, "client": direct, "nodes": 1, "runtime": "netns", "nemesis": "none"}
    assert {it.outcome for it in run(tmp_path, system).history.operations} == {Outcome.OK}


@pytest.mark.slow
@pytest.mark.linux
@pytest.mark.parametrize(
    "number",
    [signal.SIGKILL, *(in_soak(it) for it in (signal.SIGINT, 0))],
)
def test_no_process_outlives_a_run_with_a_driver_that_hangs(tmp_path, number):
    """The signal 0 has no effect, so that the calls time out."""
    options = [f"--{name}={it}" for name, it in witness("Hanging", concurrency=2).items()]
    options += ["--client-processes=2", "--time-limit=2", "--operation-timeout=1"]
    with start("run", *options, cwd=tmp_path) as process:
        lines = (it.split()[1:] for it in process.stdout or () if it.startswith("hangs"))
        started = [os.pidfd_open(int(it)) for it in (*next(lines), *next(lines))]
        process.send_signal(number)
        for descriptor in started:
            assert select.select([descriptor], [], [], 60)[0]
            os.close(descriptor)
        process.communicate()
    assert process.returncode == {signal.SIGKILL: -9, signal.SIGINT: 130, 0: 4}[number]
    operations = load_run(tmp_path / "runs/latest").history.operations
    assert len(operations) >= 2 and {it.outcome for it in operations} == {Outcome.INFO}


@pytest.mark.parametrize(
    ("cores", "options", "expected"),
    [
        (2, {"sql": URL}, 1),
        (4, {"sql": URL}, 2),
        (64, {"sql": URL}, 4),
        (64, {"sql": URL, "rate": 100}, 1),
        (64, {"sql": URL, "client_processes": 1}, 1),
        (64, {"sql": "sqlite:///test.db"}, 1),
        (64, witness("Witness"), 1),
        (1, witness("Witness", client_processes=8, concurrency=3), 3),
    ],
)
def test_the_number_of_processes(monkeypatch, cores, options, expected):
    monkeypatch.setattr(process_count, "cores", lambda: cores)
    assert prepare(spec_from({"rate": 0} | options)).processes == expected


class OfThisTest(witness_client.Witness):
    """It may share objects with its test."""


@pytest.mark.parametrize(
    "options",
    [
        {"runtime": "sim"},
        witness("", client=OfThisTest),
        witness("Witness", workload="lock"),
    ],
)
def test_clients_that_need_one_process_refuse_more(tmp_path, options):
    with pytest.raises(UsageError, match="--client-processes"):
        harness.run(out=tmp_path, client_processes=2, **options)
