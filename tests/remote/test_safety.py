"""However a run on SSH machines is lost, its faults end within ten seconds.

The harness must then report that it could not run, and keep the history.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random

import pytest

from harness.agent.network.rules import LEASE_S
from harness.core.verdict import ExitCode
from tests.cli.commands import harness_process, start, until
from tests.remote import hosts
from tests.remote.conftest import Lab
from tests.remote.hosts import AGENTS, HOSTS, STORE, damage, faults_of

pytestmark = pytest.mark.remote

LIMIT_S = 10.0
"""The product promises this limit."""
VICTIMS = ("harness", "ssh", "agent", "guardian", "cable")
FIREWALLS = ("nft", "iptables")
EVERYTHING = ("--nemesis", "partition,kill,pause,slow,resources", "--intensity", "brutal")
MOMENTS = 20

Run = subprocess.Popen[str]


@pytest.fixture(scope="module")
def cluster(ssh_lab: Lab) -> Iterator[Lab]:
    """etcd. systemd does not restart it, so that only the harness can."""
    with hosts.etcd(ssh_lab, "Restart=no"):
        yield ssh_lab


@pytest.fixture
def lab(cluster: Lab, tmp_path: Path) -> Iterator[Lab]:
    hosts.await_etcd(cluster)
    yield cluster
    if damage(cluster):  # The next test must not fail because of this one.
        hosts.on_each(cluster, f"kill -KILL $({AGENTS})", check=False)
        harness_process("clean", *HOSTS, cwd=tmp_path)


@contextmanager
def running(cwd: Path, *options: str) -> Iterator[Run]:
    """Starts a long run, and waits for its first fault."""
    with start(*STORE, "--time-limit", "60", *options, cwd=cwd) as run:
        try:
            until(lambda: bool(faults_of(cwd)) or run.poll() is not None, 120, "a fault begins")
            assert run.poll() is None, run.communicate()[0]
            yield run
        finally:
            run.kill()


def active(cwd: Path) -> list[str]:
    return [it["kind"] for it in faults_of(cwd) if it["began_ns"] and not it["ended_ns"]]


def guardian_and_agent(lab: Lab, node: str) -> list[str]:
    return lab.run(node, f"it=$({AGENTS} --oldest); echo $it; pgrep --parent $it").split()


def ssh_of(run: Run, node: str) -> int:
    children = ["pgrep", "--parent", str(run.pid), "--full", f"^ssh .* {node} exec"]
    return int(subprocess.check_output(children))


@contextmanager
def watched(lab: Lab) -> Iterator[Callable[[], float]]:
    """Gives a function that waits until no process of the run is left, and returns that time.

    Nothing can be undone later, so the function then searches the machines. To repeat the search
    instead would slow them down.
    """
    wait = f"echo; while {AGENTS} >/dev/null; do sleep 0.2; done; date +%s.%N"
    with ExitStack() as stack:
        watchers = []
        for node in lab.machines:
            command = lab.command(node, "timeout", "120", "sh", "-c", wait)
            watchers.append(stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE)))
        assert all(it.stdout and it.stdout.readline() for it in watchers)

        def clean_at() -> float:
            latest = max(float(it.communicate()[0]) for it in watchers)
            assert not damage(lab)
            return latest

        yield clean_at


def assert_honest(run: Run, cwd: Path) -> str:
    printed = run.communicate(timeout=120)[0]
    assert run.returncode == ExitCode.ENVIRONMENT, printed
    ending = " ".join(printed.partition("COULD NOT RUN")[2].split())
    assert "the connection to the agent is lost" in ending, printed
    assert "harness clean" in ending, printed
    assert_history_is_kept(cwd)
    return printed


def assert_history_is_kept(cwd: Path) -> None:
    assert '"ok"' in (hosts.folder_of(cwd) / "history.jsonl").read_text()


def lose_run(lab: Lab, cwd: Path, victim: str, seed: int, span_s: float) -> tuple[float, list[str]]:
    """Returns how long the machines took to recover, and the faults that were active."""
    rng = Random(f"{victim} {seed}")
    node, firewall = rng.choice(lab.machines), FIREWALLS[seed % 2]
    options = (*EVERYTHING, "--seed", str(rng.randrange(10**6)), "--firewall", firewall)
    with running(cwd, *options) as run, watched(lab) as clean_at, ExitStack() as stack:
        guardian, agent = guardian_and_agent(lab, node)
        local = {"harness": run.pid, "ssh": ssh_of(run, node)}
        time.sleep(rng.uniform(0, span_s))  # This chooses the moment.
        faults = active(cwd)
        if victim == "cable":
            stack.enter_context(lab.cable_pulled())
        elif victim in local:
            os.kill(local[victim], signal.SIGKILL)
        else:
            lab.run(node, f"kill -KILL {agent if victim == 'agent' else guardian}")
        since = time.time()
        seconds = clean_at() - since
        stack.close()
        if victim == "harness":
            assert_history_is_kept(cwd)
        else:
            assert_honest(run, cwd)
    print(f"{victim} {seed} {node} {firewall}: clean after {seconds:.1f} s", *faults)
    return seconds, faults


@pytest.mark.parametrize("victim", VICTIMS)
def test_a_lost_run_leaves_nothing(lab: Lab, tmp_path: Path, victim: str) -> None:
    """Only the long test checks the time, because that needs an idle machine."""
    lose_run(lab, tmp_path, victim, VICTIMS.index(victim), span_s=0.5)


@pytest.mark.soak
@pytest.mark.parametrize("victim", VICTIMS)
def test_a_run_lost_at_any_moment_leaves_nothing(lab: Lab, tmp_path: Path, victim: str) -> None:
    results = []
    for seed in range(MOMENTS):
        (cwd := tmp_path / str(seed)).mkdir()
        results.append(lose_run(lab, cwd, victim, seed, span_s=5))
    longest, during = max(it for it, _ in results), sum(bool(it) for _, it in results)
    print(f"{victim}: at most {longest:.1f} s, {during} of {MOMENTS} moments during faults")
    assert longest < LIMIT_S
    assert during > MOMENTS / 2


def reaches(lab: Lab, source: str, to: str) -> bool:
    """Whether a connection is accepted or refused, which needs packets in both directions."""
    connect = f"timeout 0.3 bash -c ': </dev/tcp/{to}/2380' 2>/dev/null; echo $?"
    return lab.run(source, connect).strip() != "124"


def cut_link(cwd: Path) -> tuple[str, str]:
    """Waits for a partition, and returns the sender and the receiver of a link that it cuts."""
    until(lambda: "partition" in active(cwd), 60, "a partition begins")
    drops = [it for it in faults_of(cwd) if it["kind"] == "partition"][-1]["resolved"]["drops"]
    return next((sources[0], to) for to, sources in drops.items() if sources)


@pytest.mark.soak
@pytest.mark.parametrize("firewall", FIREWALLS)
def test_a_cut_expires_without_agent_and_guardian(lab: Lab, tmp_path: Path, firewall: str) -> None:
    options = ("--nemesis", "partition:leader", "--intensity", "calm", "--firewall", firewall)
    with running(tmp_path, *options) as run:
        source, to = cut_link(tmp_path)
        kill_both(lab, to)
        since = time.monotonic()
        assert not reaches(lab, source, to)
        # An attempt that began after the end of the lease must succeed.
        while (began := time.monotonic()) and not reaches(lab, source, to):
            assert began < since + LEASE_S
        print(f"{firewall}: the cut expired after {began - since:.1f} s")
        assert_honest(run, tmp_path)
    assert "quorum" in damage(lab)[to].lower()
    assert f"removed firewall rules of {to}" in cleaned(tmp_path)
    assert not damage(lab)


def kill_both(lab: Lab, node: str) -> None:
    """Stops the guardian first, so that neither process can react to the end of the other."""
    guardian, agent = guardian_and_agent(lab, node)
    lab.run(node, f"kill -STOP {guardian}; kill -KILL {agent} {guardian}")


def cleaned(cwd: Path) -> str:
    done = harness_process("clean", *HOSTS, cwd=cwd)
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


@pytest.mark.soak
@pytest.mark.parametrize(
    ("nemesis", "entry", "sign"),
    [
        ("kill:leader", "kill", "etcd does not run"),
        ("pause:leader", "pause", "etcd does not run"),
        ("resources:cpu", "limits", "/quorum-run"),
    ],
)
def test_clean_undoes_what_agent_and_guardian_left(
    lab: Lab, tmp_path: Path, nemesis: str, entry: str, sign: str
) -> None:
    with running(tmp_path, "--nemesis", nemesis, "--intensity", "calm", "--seed", "1") as run:
        (node,) = faults_of(tmp_path)[0]["resolved"]["nodes"]
        kill_both(lab, node)
        assert_honest(run, tmp_path)
    assert sign in damage(lab)[node]
    assert f"removed {entry} of {node}" in cleaned(tmp_path)
    assert not damage(lab)
    assert "Nothing to remove" in cleaned(tmp_path)


@pytest.mark.soak
@pytest.mark.parametrize("firewall", FIREWALLS)
def test_a_stalled_machine_proves_nothing(lab: Lab, tmp_path: Path, firewall: str) -> None:
    """When the cut expires, the isolated node answers. That must not count as a violation."""
    options = ("--nemesis", "partition:leader", "--intensity", "calm", "--firewall", firewall)
    with running(tmp_path, *options) as run:
        source, to = cut_link(tmp_path)
        hosts.on_each(lab, f"kill -STOP $({AGENTS})")
        until(lambda: reaches(lab, source, to), 30, "the cut expires")
        time.sleep(2)  # Now the stall is longer than the agent's limit for silence.
        with watched(lab) as clean_at:
            hosts.on_each(lab, f"kill -CONT $({AGENTS})", check=False)
            since = time.time()
            assert clean_at() - since < LIMIT_S
        assert_honest(run, tmp_path)
    assert not faults_of(tmp_path)[0]["took_effect"]["holds"]


@pytest.mark.soak
def test_the_guardian_replaces_a_stopped_agent(lab: Lab, tmp_path: Path) -> None:
    with running(tmp_path, "--nemesis", "pause:leader,partition", "--intensity", "calm") as run:
        with watched(lab) as clean_at:
            lab.run("n1", f"kill -STOP {guardian_and_agent(lab, 'n1')[1]}")
            since = time.time()
            assert clean_at() - since < LIMIT_S
        assert "stopped by a signal" in " ".join(assert_honest(run, tmp_path).split())


@pytest.mark.soak
@pytest.mark.parametrize("resource", ["memory", "files"])
def test_limits_that_may_end_the_server_are_undone(lab: Lab, tmp_path: Path, resource: str) -> None:
    options = ("--nemesis", f"resources:{resource}", "--time-limit", "10", "--seed", "1")
    hosts.assert_passed(harness_process(*STORE, *options, cwd=tmp_path))
    assert faults_of(tmp_path)
    assert not damage(lab)
