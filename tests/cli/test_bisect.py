"""Tests ``harness bisect`` in real repositories. Most tests replace the runs by a script."""

from __future__ import annotations

import shlex
import shutil
import signal
import subprocess
from collections import Counter
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.plan import RunSpec
from harness.debug.bisect.search import chance_to_miss, passes_needed
from harness.debug.bisect.trial import Trial, trial
from harness.debug.wanted import Wanted
from harness.runs.plan.moved_files import Move, start_folder
from harness.runtime.docker import leftovers
from harness.runtime.docker.engine import Engine
from harness.store import load_run
from harness.suite_results.campaign import Share
from tests import services
from tests.cli.commands import (
    command,
    environment,
    harness,
    harness_process,
    last_json,
    need,
    start,
    until,
)
from tests.compose.compose_files import docker, remove_built_images
from tests.programs.example_store import STORE
from tests.support.marks import every
from tests.support.rates import at_rate

pytestmark = pytest.mark.slow

TARGET = """
from dataclasses import replace
from harness.target.adapters.raft import RaftTarget

class Shop(RaftTarget):
    name = "shop"

    def __init__(self, options):
        super().__init__(replace(options, bugs={}))
"""
CORRECT, BUGGY = TARGET.format(()), TARGET.format(("early-ack",))
SIMULATED = (
    *("run", "--target", "shop.py", "--runtime", "sim", "--nodes", "3", "--workload", "set"),
    *("--time-limit", "4", "--rate", "20", "--seed", "3"),
)


def git(folder: Path, *arguments: str) -> str:
    identity = ("-c", "user.name=Test", "-c", "user.email=test@example.org")
    argv = ["git", *identity, *arguments]
    done = subprocess.run(argv, cwd=folder, env=environment(), capture_output=True, check=True)
    return done.stdout.decode().strip()


def repository(folder: Path, name: str, versions: list[str]) -> list[str]:
    """Commits each version of the file ``name``, and returns the hashes."""
    git(folder, "init")
    (folder / ".gitignore").write_text("runs\n")
    for number, text in enumerate(versions):
        (folder / name).write_text(text)
        git(folder, "add", "--all")
        git(folder, "commit", "--allow-empty", "-m", f"Change {number}")
    return git(folder, "rev-list", "--reverse", "HEAD").split()


def state(folder: Path) -> dict[Path, bytes]:
    """The content of all files of a repository, including those of git."""
    files = (it for it in folder.rglob("*") if it.is_file())
    return {it: it.read_bytes() for it in files if "runs" not in it.relative_to(folder).parts}


@pytest.fixture(scope="module")
def failed(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The folder of a simulated run that has lost data."""
    folder = tmp_path_factory.mktemp("failed")
    (folder / "shop.py").write_text(BUGGY)
    done = harness_process(*SIMULATED, cwd=folder)
    assert done.returncode == 1 and "lost data" in done.stdout, done.stdout + done.stderr
    return str((folder / "runs" / "latest").resolve())


@pytest.fixture
def scripted(monkeypatch: pytest.MonkeyPatch) -> None:
    """Takes the results of a commit's runs from its file ``script``, which repeats.

    ``x`` is the violation, ``.`` a passed run, and ``?`` a run without a result.
    """
    made: Counter[Path] = Counter()

    def next_result(plan, kind, folder, out):
        script = (folder / "script").read_text()
        letter = script[made[out] % len(script)]
        made[out] += 1
        return Trial({"x": True, ".": False, "?": None}[letter], f"result {letter}", out)

    monkeypatch.setattr("harness.debug.bisect.search.trial", next_result)


@pytest.mark.usefixtures("scripted")
@pytest.mark.parametrize(
    ("scripts", "code", "suspects", "words"),
    [
        (". x x x x", 0, [1], "first bad commit (confidence 99%)"),
        (". . . . x", 0, [4], "good after 4 passed runs"),
        (". x", 0, [1], "first bad commit"),
        (". .? .....x .....x .x", 0, [2], "good after 10 passed runs"),
        (". ? . x ? ? x", 0, [3], "first bad commit"),
        (". . ? x x", 3, [2, 3], "Commits were skipped"),
        (". ? ? x", 3, [1, 2, 3], "Commits were skipped"),
        (". . .", 4, [], "did not repeat in 15 runs"),
        (". x x...............", 4, [], "only 1 of 16 runs"),
        ("...x x x", 1, [], "The good commit has the violation too"),
        ("? . x", 5, [], "The good commit cannot be tested"),
        (". . ?", 5, [], "The bad commit cannot be tested"),
    ],
)
def test_conclusions(tmp_path: Path, failed, scripts, code, suspects, words) -> None:
    commits = repository(tmp_path, "script", scripts.split())
    done = harness("bisect", failed, "--good", commits[0], "--json", cwd=tmp_path)
    assert done.returncode == code and words in done.stdout, done.stdout + done.stderr
    assert last_json(done)["suspects"] == [commits[it] for it in suspects]


def test_the_number_of_passes_follows_from_the_measured_rate() -> None:
    assert chance_to_miss(Share(5, 5), 2) == pytest.approx(1 / 7 * 2 / 8)
    assert passes_needed(Share(5_000, 10_000)) == 7  # 0.5 ** 7 < 0.01 < 0.5 ** 6
    assert [passes_needed(Share(5, it)) for it in (5, 7, 10, 15)] == [4, 6, 10, 16]


@pytest.mark.usefixtures("scripted")
def test_each_commit_is_built_and_skipped_if_that_fails(tmp_path: Path, failed) -> None:
    commits = repository(tmp_path, "source", [".", ".", "error", "x", "x"])
    build = "! grep error source && test ! -e script && cp source script && echo changed >source"
    done = harness("bisect", failed, "--good", "HEAD~4", "--build", build, "--json", cwd=tmp_path)
    assert last_json(done)["suspects"] == commits[2:4], done.stdout
    assert "The build ended with exit code 1: error" in done.stdout


@pytest.mark.usefixtures("scripted")
def test_a_bisection_across_branches_finds_the_commit(tmp_path: Path, failed) -> None:
    first, *_, last = repository(tmp_path, "script", [".", ".", "."])
    git(tmp_path, "checkout", "-b", "work", first)
    guilty = repository(tmp_path, "script", ["..", "x", "xx"])[2]
    git(tmp_path, "merge", "--strategy=ours", f"{last}~", "-m", "Merge")
    done = harness("bisect", failed, "--good", last, "--json", cwd=tmp_path)
    assert last_json(done)["suspects"] == [guilty], done.stdout + done.stderr


@pytest.mark.usefixtures("scripted")
def test_variables_of_git_do_not_lead_to_the_users_files(tmp_path: Path, failed, monkeypatch):
    repository(tmp_path, "script", [".", "x"])
    (tmp_path / "script").write_text("my work")
    before = state(tmp_path)
    monkeypatch.setenv("GIT_DIR", str(tmp_path / ".git"))
    monkeypatch.setenv("GIT_WORK_TREE", str(tmp_path))
    assert harness("bisect", failed, "--good", "HEAD~", cwd=tmp_path).returncode == 0
    assert state(tmp_path) == before


@pytest.mark.soak
def test_runs_use_the_files_of_each_commit_and_change_nothing(tmp_path: Path, failed) -> None:
    commits = repository(tmp_path, "shop.py", [CORRECT] * 3 + [BUGGY] * 2)
    (tmp_path / "shop.py").write_text("my work")
    (tmp_path / "notes").write_text("my notes")
    before = state(tmp_path)
    done = harness(
        "bisect", failed, "--good", "HEAD~4", "--test-count", "1", "--json", cwd=tmp_path
    )
    answer = last_json(done)
    assert (done.returncode, answer["suspects"]) == (0, [commits[3]]), done.stdout
    assert load_run(tmp_path / answer["commits"][0]["run"]).digest == load_run(Path(failed)).digest
    assert state(tmp_path) == before


@pytest.mark.soak
def test_git_bisect_run_skips_a_commit_that_does_not_start(tmp_path: Path, failed) -> None:
    commits = repository(tmp_path, "shop.py", [CORRECT, CORRECT, "syntax error", CORRECT, BUGGY])
    git(tmp_path, "bisect", "start", "HEAD", "HEAD~4")
    output = git(tmp_path, "bisect", "run", *command("bisect", failed, "--test-count", "1"))
    assert git(tmp_path, "rev-parse", "refs/bisect/bad") == commits[4]
    assert "SyntaxError" in output
    assert f"git bisect skip {commits[2]}" in git(tmp_path, "bisect", "log")


@pytest.mark.usefixtures("scripted")
@pytest.mark.parametrize(
    ("script", "option", "code"),
    [(".", "--json", 0), ("....x", "--json", 1), ("?", "--json", 125), (".", "--typo", 128)],
)
def test_exit_codes_of_a_step(tmp_path: Path, failed, script, option, code) -> None:
    repository(tmp_path, "script", [script])
    git(tmp_path, "bisect", "start")
    assert harness("bisect", failed, option, cwd=tmp_path).returncode == code


@pytest.mark.parametrize("kind", every(2, ["phantom element", "G2-item"]))
def test_another_violation_is_no_result(tmp_path: Path, failed, kind: str) -> None:
    (tmp_path / "shop.py").write_text(BUGGY)
    plan = load_run(Path(failed)).plan
    assert plan is not None
    result = trial(plan, Wanted("", kind), tmp_path, tmp_path / "runs")
    assert result.found is None and "lost data" in result.sentence


def test_an_interruption_ends_the_build_and_changes_nothing(tmp_path: Path, failed) -> None:
    (folder := tmp_path / "shop").mkdir()
    repository(folder, "shop.py", [CORRECT, BUGGY])
    before, note = state(folder), tmp_path / "building"
    build = f'echo "$$ $PWD" >{note}.half; mv {note}.half {note}; exec tail -f /dev/null'
    process = start("bisect", failed, "--good", "HEAD~", "--build", build, cwd=folder)
    until(note.exists, 120, "the build has begun")
    process.send_signal(signal.SIGINT)
    process.communicate(timeout=120)
    pid, checkout = note.read_text().split()
    assert process.returncode == 130
    assert not Path("/proc", pid).exists() and not Path(checkout).parent.exists()
    assert state(folder) == before


def test_bad_input_gets_one_line(tmp_path: Path, failed) -> None:
    def refused(words: str, *arguments: str) -> None:
        done = harness("bisect", *arguments, cwd=tmp_path)
        assert (done.returncode, done.stdout) == (2, "")
        assert words in done.stderr and done.stderr.count("\n") == 1

    refused("git repository", failed, "--good", "HEAD~")
    repository(tmp_path, "script", [".", "x"])
    refused("no commit '--all'", failed, "--good=--all")
    refused("no commit 'next'", failed, "--good", "HEAD~", "--bad", "next")
    refused("does not come before", failed, "--good", "HEAD", "--bad", "HEAD~")
    refused("Pass --good", failed)
    refused("missing", "missing", "--good", "HEAD~")
    harness("run", "--runtime", "sim", "--nemesis", "none", "--time-limit", "1", cwd=tmp_path)
    refused("no violation (passed)", "runs/latest", "--good", "HEAD~")


def test_paths_lead_to_the_files_of_the_commit(tmp_path: Path, monkeypatch) -> None:
    home, checkout = tmp_path / "home", tmp_path / "checkout"
    tracked = ("db/server.py", "db/a b.toml", "db/compose.yml", "client.py")
    for file in (
        *(top / it for it in tracked for top in (home, checkout)),
        *(home / it for it in ("db/.venv/python", "db/new.py")),
    ):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    spec = RunSpec(
        server=f".venv/python server.py '--config={home}/db/a b.toml' {{peers:7000}} /bin/sh /x/db",
        compose="/builds/shop/db/compose.yml",
        client=f"{home}/client.py:Shop",
        plugins=("new.py", f"{home}/db/new.py", "../client.py"),
    )
    monkeypatch.chdir(home)
    assert start_folder(spec, home / "db" / "runs" / "latest", home) == Path("db")
    assert start_folder(spec, tmp_path / "download", home) == Path()
    move = Move(home, checkout, Path("db"))
    server = (f"{home}/db/.venv/python", "server.py", f"--config={checkout}/db/a b.toml")
    assert move.test(move.system(spec)) == replace(
        spec,
        server=shlex.join([*server, "{peers:7000}", "/bin/sh", "/x/db"]),
        compose=f"{checkout}/db/compose.yml",
        client=f"{checkout}/client.py:Shop",
        plugins=(f"{home}/db/new.py", f"{home}/db/new.py", "../client.py"),
    )


@pytest.mark.soak
@pytest.mark.netns
def test_netns_bisection_of_a_job_queue(tmp_path: Path) -> None:
    """The bug depends on timing, so the bisection must measure how often it shows."""
    need("netns")
    for name in ("clients.py", "replica.py"):
        shutil.copy(services.HERE / name, tmp_path)
    source = (services.HERE / "job_queue.py").read_text()
    versions = [source.replace("self.bug", str(has_bug)) for has_bug in (False, True, True)]
    commits = repository(tmp_path, "job_queue.py", versions)

    def run(seed: int) -> subprocess.CompletedProcess[str]:
        return harness_process(
            *("run", "--server", "python3 job_queue.py {address} {peers:7000} {data}"),
            *("--client", "clients.py:JobQueue", "--workload", "job-queue", "--runtime", "netns"),
            *("--nodes=3", "--nemesis=partition:leader", "--time-limit=12", f"--seed={seed}"),
            cwd=tmp_path,
        )

    at_rate(1, 10, run, lambda done: done.returncode == 1)
    arguments = ("bisect", "runs/latest", "--good", commits[0], "--json")
    done = harness_process(*arguments, cwd=tmp_path, timeout_s=1500)
    assert last_json(done)["suspects"] == [commits[1]], done.stdout + done.stderr


COMPOSE = """
services:
  a:
    build: {context: ., args: {BASE: "${BASE}"}}
    image: harness-bisect-test
    command: python3 /server.py --me a:8000 --nodes a:8000
"""
DOCKERFILE = """
ARG BASE
FROM ${BASE}
COPY store.py /server.py
"""


@pytest.mark.soak
@pytest.mark.docker
@pytest.mark.usefixtures("image")
def test_docker_images_are_built_for_each_commit(tmp_path: Path) -> None:
    """The third commit does not build. Its run would use the image of the commit before.

    The bad server drops every write, so one run decides about a commit.
    """
    for name in ("client.py", "store.py"):
        shutil.copy(STORE / name, tmp_path)
    source = (STORE / "store.py").read_text()
    (tmp_path / "forgetful.py").write_text(source.replace('= body["value"]', "= None"))
    (tmp_path / "compose.yml").write_text(COMPOSE)
    buggy = DOCKERFILE.replace("store.py", "forgetful.py")
    versions = [DOCKERFILE, buggy, f"{buggy}COPY missing /", buggy, buggy]
    commits = repository(tmp_path, "Dockerfile", versions)
    try:
        failed = harness_process(
            *("run", "--compose", "compose.yml", "--client", "client.py"),
            *("--nemesis", "none", "--time-limit", "3"),
            cwd=tmp_path,
        )
        assert failed.returncode == 1, failed.stdout + failed.stderr
        arguments = ("bisect", "runs/latest", "--good", commits[0], "--test-count", "1", "--json")
        done = harness_process(*arguments, cwd=tmp_path, timeout_s=900)
    finally:
        remove_built_images(tmp_path)
        with closing(Engine.connect()) as engine:
            leftovers.remove_stale_builds(engine, ())
    assert not docker("images", "--quiet", "harness-bisect-test")
    marks = {it["commit"]: it["mark"] for it in last_json(done)["commits"]}
    assert (marks[commits[2]], last_json(done)["suspects"]) == ("skip", [commits[1]]), done.stdout
