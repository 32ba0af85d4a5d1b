"""Tests runs on the real nodes of Dask workers. The workers have a nanny and one thread."""

import os
import secrets
import signal
import socket
import subprocess
import sys
import time
from contextlib import closing
from dataclasses import dataclass, field, replace
from multiprocessing import Pipe
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.core.errors import EnvironmentFailure
from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.series.driver import run_series
from harness.series.executors import dask_host, dask_nodes, machine_lock
from harness.series.executors.dask_cluster import connected
from harness.series.executors.dask_messages import Greeting, Submit
from harness.series.executors.dask_nodes import DaskNodes
from harness.series.job import Job
from harness.series.starts import Start
from harness.suite_results.campaign import RunSummary
from tests.cli.commands import environment, harness, last_json, need, start, until
from tests.cli.test_cluster import ON_LOOPBACK
from tests.support.audit import TOKEN, processes

pytestmark = [pytest.mark.netns, pytest.mark.slow]
SPEC = RunSpec(runtime="netns", nodes=1, nemeses=())
MIXED = """
[target]
nodes = 1
[run]
time-limit = "1s"
nemesis = "none"
[suite]
options = [{run.runtime = "sim"}, {run.runtime = "netns"}]
"""
ENDLESS = """
[target]
nodes = 1
[run]
time-limit = "500s"
nemesis = "none"
rate = 30
[suite]
options = [{run.runtime = "netns"}]
"""


@dataclass(frozen=True)
class Fake(Job):
    """Marks its begin in the folder ``marks``, and ends when a file there allows it."""

    marks: Path = field(kw_only=True)

    def __call__(self, spec):
        folder = self.marks
        if (folder / "bug").exists():
            raise ZeroDivisionError
        self.parent.send(Start(spec.nodes, spec.seed))
        self.parent.send(os.getpid())
        (folder / f"began-{spec.seed}-{os.getpid()}").touch()
        until(lambda: (folder / f"end-{spec.seed}").exists() or self.parent.poll(), 300, "the end")
        if is_stopped := self.parent.poll():
            (folder / f"stopped-{spec.seed}").touch()
        return RunSummary(spec, "", ExitCode.VALID, " ".join(self.stuck), interrupted=is_stopped)


def fake(folder, **job):
    return Fake(folder, marks=folder, **job)


class Cluster:
    """A scheduler and its workers. ``token`` is in the environment of all that they start."""

    def __init__(self, folder):
        self.folder = folder
        self.token = secrets.token_hex(8)
        self.started = []
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        self.address = f"tcp://127.0.0.1:{self.port}"

    def start(self, *arguments):
        variables = {**environment(), TOKEN: self.token, "TMPDIR": str(self.folder)}
        command = [sys.executable, "-m", "dask", *arguments, *ON_LOOPBACK]
        self.started.append(subprocess.Popen(command, cwd=self.folder, env=variables))

    def start_scheduler(self):
        self.start("scheduler", "--port", str(self.port))

    def start_workers(self, count):
        options = "--nthreads", "1", "--nworkers", str(count), "--resources", "nodes=1"
        self.start("worker", self.address, *options)

    def close(self):
        for process in reversed(self.started):
            process.terminate()
            process.wait()
        until(lambda: not processes(self.token), 120, "no process is left")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    need("netns")
    with closing(Cluster(tmp_path_factory.mktemp("dask"))) as cluster:
        cluster.start_scheduler()
        cluster.start_workers(2)
        with connected(cluster.address) as client:
            client.wait_for_workers(2, timeout=120)
        yield cluster


@pytest.fixture(autouse=True)
def quick_looks(monkeypatch):
    monkeypatch.setattr(dask_nodes, "LOOK_S", 0.5)


class Series:
    """Feeds an executor with numbered runs whenever it has room."""

    def __init__(self, address, folder, jobs, count=100, **job):
        self.folder = folder
        self.lines, self.starts, self.results, self.chosen = [], [], [], []
        self.count = count
        job = fake(folder, on_start=self.starts.append, **job)
        self.executor = DaskNodes(address, job, jobs, self.lines.append)

    def until(self, condition):
        def step():
            while self.executor.has_room() and len(self.chosen) < self.count:
                self.chosen.append(replace(SPEC, seed=len(self.chosen)))
                self.executor.submit(self.chosen[-1])
            self.results += self.executor.ended()
            return condition()

        until(step, 120, "the series gets there")

    def began(self, seed="*"):
        return [int(file.name.split("-")[2]) for file in self.folder.glob(f"began-{seed}-*")]

    def end(self, seed):
        (self.folder / f"end-{seed}").touch()
        self.until(lambda: seed in [run.spec.seed for run in self.results])

    def close(self):
        self.executor.close()


def parent_of(pid):
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def host_of(pid):
    return parent_of(parent_of(pid))  # The fork server is between them.


@pytest.mark.soak
def test_a_machine_carries_several_runs_and_each_is_chosen_when_it_has_room(cluster, tmp_path):
    stuck = []
    with closing(Series(cluster.address, tmp_path, jobs=3, stuck=stuck)) as series:
        series.until(lambda: len(series.starts) == 3 and len(series.began()) == 3)
        assert len(series.chosen) == 3
        assert len({*map(host_of, series.began())}) == 1  # The other worker adds no runs.
        stuck.append("learnt")
        series.end(1)
        series.end(3)
        series.until(lambda: series.began(4))
        assert len(series.chosen) == 5
    assert [(run.spec.seed, run.sentence) for run in series.results] == [(1, ""), (3, "learnt")]
    assert {file.name for file in tmp_path.glob("stopped-*")} == {f"stopped-{n}" for n in (0, 2, 4)}
    assert series.lines == []
    assert not [*cluster.folder.glob("dask-scratch-space*/worker-*/tmp*")]


@pytest.mark.soak
def test_a_run_that_loses_its_host_again_and_again_gets_an_error(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(dask_nodes, "MOST_LOSSES", 2)
    with closing(Series(cluster.address, tmp_path, jobs=1, count=1)) as series:
        for _ in range(2):
            series.until(series.began)
            os.kill(host_of(*series.began()), signal.SIGKILL)
            next(tmp_path.glob("began-*")).unlink()
        series.until(lambda: series.results)
    (result,) = series.results
    assert result.exit_code is ExitCode.ENVIRONMENT
    assert result.sentence.startswith("Lost the Dask worker tcp://127.0.0.1:")


@pytest.mark.soak
def test_a_bug_on_a_worker_is_raised_in_the_suite(cluster, tmp_path):
    executor = DaskNodes(cluster.address, fake(tmp_path), 1, print)
    (tmp_path / "bug").touch()
    with pytest.raises(ZeroDivisionError):
        run_series([SPEC], print, executor)


@pytest.mark.soak
def test_no_run_begins_after_the_budget(cluster, tmp_path):
    with closing(Series(cluster.address, tmp_path, 1, count=1, until=time.time())) as series:
        series.until(lambda: not len(series.executor))
    assert (len(series.chosen), series.began(), series.results) == (1, [], [])


@pytest.mark.soak
def test_a_suite_makes_simulated_and_real_runs(cluster, tmp_path):
    (tmp_path / "harness.toml").write_text(MIXED)
    arguments = "suite", "--scheduler", cluster.address, "--test-count", "2", "--json"
    done = harness(*arguments, cwd=tmp_path)
    assert done.returncode in (ExitCode.VALID, ExitCode.INADEQUATE), done.stdout + done.stderr
    assert [sum(it["runs"].values()) for it in last_json(done)["combinations"]] == [2, 2]


@pytest.mark.soak
def test_ctrl_c_removes_the_nodes_before_the_suite_ends(cluster, tmp_path):
    (tmp_path / "harness.toml").write_text(ENDLESS)

    def histories():
        return [*cluster.folder.glob("dask-scratch-space*/worker-*/**/history.jsonl")]

    arguments = "suite", "--scheduler", cluster.address, "--test-count=5", "--jobs=2"
    with start(*arguments, cwd=tmp_path) as suite:
        try:
            until(lambda: sum(it.stat().st_size > 0 for it in histories()) == 2, 120, "two loads")
        finally:
            os.killpg(suite.pid, signal.SIGINT)
        output, _ = suite.communicate(timeout=200)
    assert suite.returncode == ExitCode.INTERRUPTED, output
    assert not histories()


@pytest.mark.soak
def test_the_runs_of_a_killed_worker_stop_and_are_repeated(cluster, tmp_path):
    with closing(Series(cluster.address, tmp_path, jobs=2, count=2)) as series:
        series.until(lambda: len(series.began()) == 2)
        os.kill(parent_of(host_of(*series.began(0))), signal.SIGKILL)
        series.until(lambda: len(series.began()) == 4)
        assert len([*tmp_path.glob("stopped-*")]) == 2
        series.end(0)
        series.end(1)
        assert not len(series.executor)
    assert [(run.spec.seed, run.interrupted) for run in series.results] == [(0, False), (1, False)]


@pytest.mark.soak
def test_the_runs_are_repeated_after_a_restart_of_the_scheduler(tmp_path):
    with closing(Cluster(tmp_path)) as cluster:
        cluster.start_scheduler()
        cluster.start_workers(1)
        with closing(Series(cluster.address, tmp_path, jobs=1, count=1)) as series:
            series.until(series.began)
            cluster.started[0].kill()
            cluster.started[0].wait()
            cluster.start_scheduler()
            cluster.start_workers(1)
            series.until(lambda: len(series.began()) == 2)
            series.end(0)
        assert [run.interrupted for run in series.results] == [False]


@pytest.mark.soak
def test_without_a_worker_for_nodes_the_suite_names_the_resource(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(dask_nodes, "RESOURCE", "other")
    monkeypatch.setattr(dask_nodes, "PATIENCE_S", 0)
    executor = DaskNodes(cluster.address, fake(tmp_path), 1, print)
    with pytest.raises(EnvironmentFailure, match="--resources nodes=1"):
        run_series([SPEC], print, executor)


@pytest.mark.soak
def test_a_host_stops_its_runs_if_the_suite_stays_silent(tmp_path, monkeypatch):
    need("netns")
    monkeypatch.setattr(dask_host, "PATIENCE_S", 0)
    monkeypatch.setattr(machine_lock, "tempfile", SimpleNamespace(gettempdir=lambda: tmp_path))
    (folder := tmp_path / "worker").mkdir()
    suite, host = Pipe()
    with suite, host:
        suite.send(Greeting(1, fake(tmp_path), 1))
        suite.send(Submit(replace(SPEC, seed=0), fake(tmp_path)))
        dask_host.serve_suite(host, folder)
    assert (tmp_path / "stopped-0").exists()
    assert not [*folder.iterdir()]
