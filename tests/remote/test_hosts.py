"""``harness run --hosts … --unit``: right verdicts, and no effect on the rest of the machines."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.core.verdict import ExitCode
from harness.store import load_run
from tests.cli.commands import harness_process, start, until
from tests.remote import hosts
from tests.remote.conftest import Lab
from tests.remote.hosts import HOSTS, RUN, STORE, assert_passed, faults_of, on_each, output, refusal
from tests.support.marks import in_soak

pytestmark = pytest.mark.remote

IDLE = "[Service]\nExecStart=/usr/bin/sleep infinity"
OTHERS = {"bystander": IDLE, "dependent": f"[Unit]\nRequires=store.service\n{IDLE}"}
OWN_RULES = """
nft 'add table inet own; add chain inet own input { type filter hook input priority 0; }
    add rule inet own input tcp dport 9 drop'
for tool in iptables ip6tables; do
    $tool -A INPUT -p tcp --dport 7 -j DROP; $tool -t mangle -A INPUT -p tcp --dport 7 -j ACCEPT
done
"""
UNCHANGED = """
systemctl show --property Id,MainPID ssh bystander dependent
nft --stateless list ruleset 2>&1
group=/sys/fs/cgroup/cpu/system.slice/store.service
cat $group/cpu.cfs_quota_us /proc/$(pgrep --exact etcd)/cgroup
find /home /root /srv /tmp /var/tmp /dev/shm
"""
BRIEF = ("--intensity", "brutal", "--time-limit", "12", "--seed", "1")


@pytest.fixture(scope="module")
def cluster(ssh_lab: Lab) -> Iterator[Lab]:
    """Without a delay, systemd wins every race to restart a killed server."""
    try:
        on_each(ssh_lab, OWN_RULES)
        with hosts.etcd(ssh_lab, "Restart=always\nRestartSec=0\nCPUQuota=80%", OTHERS):
            yield ssh_lab
    finally:
        on_each(ssh_lab, "nft flush ruleset")


@pytest.fixture
def lab(cluster: Lab) -> Iterator[Lab]:
    """Checks after each test that the machines are as before."""
    before = on_each(cluster, UNCHANGED)
    assert all("80000" in it and "MainPID=0" not in it for it in before.values()), before
    yield cluster
    assert not hosts.damage(cluster)
    assert on_each(cluster, UNCHANGED) == before


def effective(cwd: Path) -> set[str]:
    return {it["kind"] for it in faults_of(cwd) if it["took_effect"]["holds"]}


def test_only_the_unit_is_touched_and_its_logs_arrive(lab: Lab, tmp_path: Path) -> None:
    done = harness_process(*STORE, "--nemesis", "partition,kill,pause", *BRIEF, cwd=tmp_path)
    assert_passed(done)
    assert "kill" in effective(tmp_path)
    for node in lab.machines:
        assert re.search(rf"{node} at [\d.]+: unit store.service \(etcd; ", done.stdout)
        assert f"{node} etcd[" in (hosts.folder_of(tmp_path) / f"nodes/{node}/log.txt").read_text()


@pytest.mark.soak
@pytest.mark.usefixtures("lab")
@pytest.mark.parametrize(
    ("user", "nemeses", "firewall"),
    [
        ("root", "partition,kill,pause", "nft"),
        ("sudoer", "partition,kill,pause", "iptables"),
        ("sudoer", "clock,kill", "auto"),
        ("root", "slow,loss,duplicate", "auto"),
        ("sudoer", "resources:cpu,restart", "auto"),
        ("root", "partition:clients", "nft"),
        ("root", "partition:clients", "iptables"),
    ],
)
def test_etcd_passes(tmp_path: Path, user: str, nemeses: str, firewall: str) -> None:
    machines = ("--hosts", f"{user}@n1,{user}@n2,{user}@n3", "--unit", "store")
    options = ("--nemesis", nemeses, "--firewall", firewall, "--time-limit", "25", "--seed", "1")
    done = harness_process(*RUN, *machines, *options, cwd=tmp_path, timeout_s=280)
    assert_passed(done)
    assert "all took effect, all undone" in output(done), done.stdout
    assert effective(tmp_path) == {it.partition(":")[0] for it in nemeses.split(",")}


@pytest.mark.soak
@pytest.mark.usefixtures("lab")
def test_a_walk_takes_the_steps_that_machines_allow(tmp_path: Path) -> None:
    options = ("--nemesis", "walk", "--time-limit", "40", "--seed", "1")
    assert_passed(harness_process(*STORE, *options, cwd=tmp_path, timeout_s=280))
    kinds = {fault["resolved"].get("like") for fault in faults_of(tmp_path)}
    (walk,) = load_run(tmp_path / "runs/latest").plan.schedule
    assert {"hold", "pause", "kill"} <= {*walk.fault.params["ways"]}  # Chance decides their use.
    assert "partition" in kinds
    assert kinds.isdisjoint(("power", "disk", "membership"))


@pytest.mark.soak
@pytest.mark.usefixtures("lab")
def test_stale_reads_are_reported(tmp_path: Path) -> None:
    options = ("--option", "reads=serializable", "--nemesis", "partition:leader", "--seed", "1")
    done = harness_process(*STORE, *options, cwd=tmp_path)
    assert done.returncode == ExitCode.VIOLATION, done.stdout
    assert "✕ linearizable" in done.stdout


@pytest.mark.soak
@pytest.mark.parametrize("nemesis", ["kill", "pause"])
def test_faults_of_another_unit_are_not_proven(tmp_path: Path, nemesis: str, lab: Lab) -> None:
    options = ("--unit", "other", "--nemesis", nemesis, "--time-limit", "10", "--seed", "1")
    with hosts.units(lab, {"other": IDLE}):
        done = harness_process(*RUN, *HOSTS, *options, cwd=tmp_path)
    assert done.returncode == ExitCode.INADEQUATE, done.stdout + done.stderr
    assert not effective(tmp_path), done.stdout


@pytest.mark.soak
def test_the_start_limit_does_not_keep_the_unit_down(lab: Lab, tmp_path: Path) -> None:
    """The limit counts starts in an hour here, so that the machine's speed does not matter.

    The unit is not the server that the clients call, so its kills prove nothing.
    """
    limited = {"limited": f"[Unit]\nStartLimitIntervalSec=1h\n{IDLE}\nRestart=always"}
    options = ("--unit", "limited", "--nemesis", "kill:all", "--intensity", "brutal")
    with hosts.units(lab, limited):
        done = harness_process(*RUN, *HOSTS, *options, "--time-limit", "15", cwd=tmp_path)
        assert done.returncode == ExitCode.INADEQUATE, done.stdout + done.stderr
        assert sum(it["healed"]["holds"] for it in faults_of(tmp_path)) > 5
        assert {*on_each(lab, "systemctl is-active limited").values()} == {"active"}


@pytest.mark.soak
@pytest.mark.usefixtures("lab")
def test_a_user_without_sudo_can_only_send_requests(tmp_path: Path) -> None:
    plain = (*RUN, "--hosts", "plain@n1,plain@n2,plain@n3", "--unit", "store")
    for nemesis in ("partition", "kill", "pause", "slow", "resources"):
        line = refusal(*plain, "--nemesis", nemesis, cwd=tmp_path)
        assert "root, or sudo without a password" in line
    assert_passed(harness_process(*plain, "--nemesis", "none", "--time-limit", "2", cwd=tmp_path))


@pytest.mark.usefixtures("lab")
@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--hosts n1 --unit ssh", "includes init or the harness's own connection"),
        ("--hosts n1 --unit nothing", "n1: there is no unit nothing"),
        in_soak("--hosts n1,n9 --unit store", "the agent on n9"),
        in_soak("--hosts n1 --unit dbus.socket", "not a service"),
    ],
)
def test_a_wrong_name_is_refused(tmp_path: Path, options: str, words: str) -> None:
    assert words in refusal(*RUN, *options.split(), "--nemesis", "kill", cwd=tmp_path)


@pytest.mark.soak
def test_units_that_must_not_be_stopped_are_refused(lab: Lab, tmp_path: Path) -> None:
    def line(unit: str) -> str:
        return refusal(*RUN, "--hosts", "n1", "--unit", unit, "--nemesis", "kill", cwd=tmp_path)

    with hosts.units(lab, {"base": IDLE, "bound": f"[Unit]\nBindsTo=base.service\n{IDLE}"}):
        assert "it has BoundBy=bound.service" in line("base")
        lab.run("n1", "systemctl stop bound")
        assert "unit bound.service has no running process" in line("bound")
    lab.run("n1", "systemd-run --unit transient sleep infinity")
    try:
        assert "it has Transient=yes" in line("transient")
    finally:
        lab.run("n1", "systemctl stop transient")


@pytest.mark.soak
def test_a_machine_without_python_is_refused(lab: Lab, tmp_path: Path) -> None:
    script = "mkdir /run/bin; ln -s /bin/sh /run/bin; echo PATH=/run/bin >/root/.bashrc"
    try:
        lab.run("n2", script)
        assert "n2: Python 3.9 or newer is not installed" in refusal(*STORE, cwd=tmp_path)
    finally:
        lab.run("n2", "rm -r /run/bin /root/.bashrc")


@pytest.mark.soak
def test_blocked_probes_are_refused(lab: Lab, tmp_path: Path) -> None:
    chain = "add chain inet udp_less input { type filter hook input priority 0; }"
    rule = "add rule inet udp_less input meta l4proto udp drop"
    try:
        lab.run("n2", f"nft 'add table inet udp_less; {chain}; {rule}'")
        done = harness_process(*STORE, cwd=tmp_path)
    finally:
        lab.run("n2", "nft delete table inet udp_less")
    assert done.returncode == ExitCode.ENVIRONMENT, done.stdout
    assert re.search("n2 receives no UDP from n1.* Allow UDP port 7411", output(done))


@pytest.mark.soak
@pytest.mark.usefixtures("lab")
def test_a_second_run_is_refused_and_the_first_continues(tmp_path: Path) -> None:
    (second := tmp_path / "second").mkdir()
    with start(*STORE, "--time-limit", "600", cwd=tmp_path) as first:
        try:
            until(lambda: bool(faults_of(tmp_path)), 120, "a fault begins")
            assert "is in use by another run" in refusal(*STORE, cwd=second)
            assert "is in use by another run" in refusal("clean", *HOSTS, cwd=second)
        finally:
            first.terminate()
        printed = first.communicate()[0]
    assert first.returncode == ExitCode.INTERRUPTED, printed


@pytest.mark.soak
def test_a_login_script_may_print_and_connections_may_be_shared(lab: Lab, tmp_path: Path) -> None:
    shared = ["ssh", "-oControlMaster=auto", "-oControlPersist=600", "-oControlPath=%h.socket"]
    options = ("--ssh", shlex.join(shared), "--nemesis", "partition,kill", *BRIEF)
    try:
        on_each(lab, r"""printf '%s\n' 'echo Welcome >&2' 'printf "{\377\n}"' >/root/.bashrc""")
        assert_passed(harness_process(*STORE, *options, cwd=tmp_path))
        assert len([*tmp_path.glob("*.socket")]) == len(lab.machines)
    finally:
        on_each(lab, "rm /root/.bashrc")
        for node in lab.machines:
            subprocess.run([*shared, "-O", "exit", node], cwd=tmp_path, check=False)
