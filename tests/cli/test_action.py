"""Tests the GitHub action: its steps run as they stand in ``action.yml``."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import tomllib
import venv
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest
import yaml

from tests.cli.commands import ROOT
from tests.cli.github import PROGRAMS, GitHub, Job, install

pytestmark = pytest.mark.slow

SIMULATED = '[target]\nnodes = 3\n[run]\nruntime = "sim"\ntime-limit = "4s"\nrate = 40\n'
BROKEN = """
[target]
nodes = 3
[run]
runtime = "sim"
time-limit = "1s"
nemesis = "none"
bug = ["early-ack"]
[suite]
test-count = 1
seed = 3
json = true
out = "results"
"""
APPARMOR = "kernel.apparmor_restrict_unprivileged_userns"
EMPTY = {"harness.toml": ""}


def failures(job: Job) -> list[dict[str, object]]:
    (line,) = [it for it in job.log.splitlines() if it.startswith("{")]
    return list(json.loads(line)["failures"])


@pytest.fixture
def github(tmp_path: Path) -> GitHub:
    made = GitHub(tmp_path, tmp_path / "bin")
    made.programs.mkdir()
    for name, script in PROGRAMS.items():
        install(made, name, script)
    return made


@pytest.mark.soak
def test_the_lists_of_the_nightly_suite_pass(github: GitHub) -> None:
    install(github, "harness", f'exec {sys.executable} -m harness "$@"')
    workflow = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())
    config = ROOT / workflow["jobs"]["suite"]["steps"][-1]["with"]["config"]
    nightly = tomllib.loads(config.read_text())["suite"]
    suite = f"[suite]\nworkloads = {nightly['workloads']}\nnemeses = {nightly['nemeses']}\n"
    job = github.job({"harness.toml": SIMULATED + suite + "test-count = 1\nseed = 1\njobs = 1\n"})
    job.env["OWN_PROCESS"] = "yes"
    job.use()
    assert not job.failed, job.log
    junit = ET.fromstring(github.artifacts[1, "harness-runs"]["junit.xml"])
    assert [case.findtext("system-out") for case in junit.iter("testcase")] == ["1 passed"] * 4
    assert "| raft | set | kill,pause |" in Path(job.env["GITHUB_STEP_SUMMARY"]).read_text()
    assert "::error" not in job.log and "::warning" not in job.log


@pytest.mark.soak
def test_the_next_job_knows_the_failure_of_a_failed_job(github: GitHub) -> None:
    install(github, "harness", f'exec {sys.executable} -m harness "$@"')
    for run, new in ((1, True), (2, False)):
        job = github.job({"harness.toml": BROKEN}, name=f"job-{run}", run=run)
        assert job.use() == {"out": "results", "artifact": "harness-runs"}
        assert job.failed
        assert [it["new"] for it in failures(job)] == [new]
        assert any(it.endswith("report.html") for it in github.artifacts[run, "harness-runs"])
    assert [[*it] for it in github.caches.values()] == [["results/results.sqlite"]] * 2


@pytest.mark.soak
def test_uses_have_their_own_artifacts_and_results(github: GitHub) -> None:
    def use(job: Job, mark: str, **inputs: str) -> list[str]:
        job.env["MARK"] = mark
        outputs = job.use(inputs)
        assert not job.failed and "Cache save failed" not in job.log, job.log
        files = github.artifacts[job.run, outputs["artifact"]]
        return files["results.sqlite"].decode().split()

    for attempt in (1, 2):
        job = github.job({"harness.toml": "", "b.toml": ""}, attempt=attempt)
        assert use(job, "first") == ["first"] * attempt
        assert use(job, "second", config="b.toml") == ["second"] * attempt
        for database in ("etcd:3/x", "redis"):
            job = github.job(EMPTY, attempt=attempt, matrix={"database": database})
            assert use(job, database) == [database] * attempt
            assert "Error" not in job.log
    assert use(github.job(EMPTY, name="named"), "named", artifact="mine") == ["named"]
    # This job finds the default name taken.
    assert use(github.job(EMPTY, name="other"), "other") == ["first", "first", "other"]
    names = [name for _, name in github.artifacts]
    assert len(names) == 10 and {"harness-runs", "mine"} <= {*names}


@pytest.mark.parametrize(
    ("suite", "inputs", "options"),
    [
        ("", {}, "<--budget=10m><--><harness.toml>"),
        ('budget = "1h"\nfail-on = ["unknown"]', {}, "<--><harness.toml>"),
        (
            'budget = "1h"',
            {"budget": "1 $(id)\nout=x", "fail-on": "* `id`", "config": "-a \"b';.toml"},
            "<--budget=1 $(id)\nout=x><--fail-on=* `id`><--><-a \"b';.toml>",
        ),
    ],
    ids=["default", "file", "inputs"],
)
def test_inputs_stay_text_and_override_the_file(github: GitHub, suite, inputs, options) -> None:
    job = github.job({inputs.get("config", "harness.toml"): f"[suite]\n{suite}"})
    job.use(inputs)
    assert f"<suite><--out=runs>{options}" in job.log


def test_a_cancelled_job_tells_the_suite_and_uploads_its_runs(github: GitHub) -> None:
    suite = """
        trap 'echo got the signal | tee runs/junit.xml; kill $!; exit 130' INT
        sleep 60 >/dev/null & echo the suite runs
        wait
    """
    install(github, "harness", suite)
    job = github.job(EMPTY)
    job.signals = [("the suite runs", signal.SIGINT)]
    assert job.use() == {"out": "runs", "artifact": "harness-runs"}
    assert github.artifacts[1, "harness-runs"] == {"junit.xml": b"got the signal\n"}


def test_only_the_public_files_of_ended_runs_are_uploaded(github: GitHub) -> None:
    job = github.job(EMPTY)
    out = job.workspace / "runs"
    public = {"a/ended/plan.json", "a/ended/report.html"}
    private = {f"a/ended/{number:0200}" for number in range(700)} | {"a/ended/ two\nlines*"}
    unfinished = {"a/killed/plan.json", "a/killed/nodes/n1/log.txt", ".under-way/a/verdict.json"}
    for name in public | private | unfinished:
        (out / name).parent.mkdir(parents=True, exist_ok=True)
        (out / name).touch()
        (out / name).chmod(0o600 if name in private else 0o644)
    (out / "latest").symlink_to("a/killed")
    (out / "a/ended/link").symlink_to(job.workspace / "harness.toml")
    job.use()
    assert not job.failed, job.log
    assert github.artifacts[1, "harness-runs"].keys() == public | {"results.sqlite"}


def test_the_runs_are_no_change_of_the_repository(github: GitHub) -> None:
    job = github.job({})
    subprocess.run(["git", "init", "--quiet"], cwd=job.workspace, check=True)
    assert (job.workspace / job.use()["out"] / "results.sqlite").exists()
    assert not subprocess.check_output(["git", "status", "--porcelain"], cwd=job.workspace)


def test_drivers_are_installed_and_the_job_keeps_its_python(github: GitHub) -> None:
    install(github, "pip", 'echo "pip $*"; cat "$5"')
    job = github.job(EMPTY)
    path = job.env["PATH"]
    job.use({"packages": "pymongo>=4\n-r more.txt"})
    assert f"{ROOT}[systems]" in job.log and "\npymongo>=4\n-r more.txt\n" in job.log
    added = Path(Path(job.env["GITHUB_PATH"]).read_text().strip())
    assert (job.env["PATH"], [it.name for it in added.iterdir()]) == (path, ["harness"])
    later = subprocess.check_output([added / "harness", "a b", "c"], env=job.env, cwd=job.workspace)
    assert later == b"<a b><c>"


@pytest.mark.parametrize(
    ("runner", "sysctl", "sudo", "logged"),
    [
        ("github-hosted", "echo 1", 'echo "sudo $*"', f"sudo -n sysctl -w {APPARMOR}=0"),
        ("github-hosted", "echo 1", "exit 1", f"::The job cannot change {APPARMOR}"),
        ("github-hosted", "exit 255", 'echo "sudo $*"', ""),
        ("self-hosted", "echo 1", 'echo "sudo $*"', ""),
    ],
)
def test_only_a_hosted_runner_gets_user_namespaces(github, runner, sysctl, sudo, logged) -> None:
    tools = GitHub(github.folder, github.folder / "tools")
    tools.programs.mkdir()
    install(tools, "sysctl", sysctl)
    install(tools, "sudo", sudo)
    job = github.job(EMPTY)
    job.env |= {"RUNNER_ENVIRONMENT": runner, "PATH": f"{tools.programs}:{job.env['PATH']}"}
    job.use()
    assert not job.failed, job.log
    assert logged in job.log.partition("<suite>")[0]
    assert (APPARMOR in job.log) == bool(logged)


def test_nothing_is_saved_if_the_installation_fails(github: GitHub) -> None:
    install(github, "pip", "exit 1")
    job = github.job(EMPTY)
    job.use()
    assert job.failed and job.log == "Error: Process completed with exit code 1.\n"


@pytest.mark.soak
def test_the_real_installation_finds_a_failure(tmp_path: Path) -> None:
    github = GitHub(tmp_path, tmp_path / "venv" / "bin", tmp_path / "action")
    subprocess.run(
        ["git", "checkout-index", "-a", f"--prefix={github.source}/"], cwd=ROOT, check=True
    )
    for run in (1, 2):
        venv.create(tmp_path / "venv", clear=True, with_pip=True)
        job = github.job({"harness.toml": BROKEN}, run=run)
        del job.env["PYTHONPATH"]
        job.use()
        assert [it["new"] for it in failures(job)] == [run == 1], job.log
