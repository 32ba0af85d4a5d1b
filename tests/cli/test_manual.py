"""Follows the README and the tutorials as a reader would."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from tests.cli.commands import ROOT, need
from tests.support.doc_pages import PAGES, TUTORIALS, follow
from tests.support.packages import need_file

SHELL = """
trap 'echo "failed with $?: $BASH_COMMAND"' ERR
make() { command make "$@" "ARGS=$([ "$1" != test ] || echo tests/project/test_compatibility.py)"; }
"""
"""Reports each command that fails, and limits the tests of ``make test`` to one file."""

KEY_LINES = re.compile(
    r"[✓✕] [A-Z]+ \(exit code \d\)|Dry run.*?\.|Runs work here"
    r"|[\w-]+ (?:lost data|returned old data|broke its rules)|breaks “.*?”"
    r"|Cause \(tested\)|Sync the data folder|harness accept \w+|Added to \S+|Accepted finding \w+"
    r"|did not show in this run"
)
"""The parts of a shown output that are the same in every run."""
SUITES = 4


def in_a_new_shell(script: str, folder: Path) -> tuple[list[str], list[str], str]:
    """Runs a script outside our environment. Returns failed commands, verdicts and the output."""
    ours = ("PYTHON", "PYTEST", "MAKE", "VIRTUAL_ENV", "VENV", "GITHUB_")
    fresh = {name: it for name, it in os.environ.items() if not name.startswith(ours)}
    fresh["PATH"] = ":".join(it for it in os.get_exec_path() if Path(it) != Path(sys.prefix, "bin"))
    command = ["bash", "-c", SHELL + script]
    done = subprocess.run(
        command, cwd=folder, env=fresh, capture_output=True, text=True, check=False
    )
    output = done.stdout + done.stderr
    failed = re.findall(r"(?m)^failed with (\d+: \S+ ?\w*)", output)
    return failed, re.findall(r"([A-Z]+) +\(exit code", output), output


def key_lines(output: str) -> set[str]:
    return {*KEY_LINES.findall(" ".join(output.replace(", as shown above", "").split()))}


def run_step(script: str, shown: str, folder: Path, environment: Path) -> None:
    """Runs a script of a page, and compares its exit code and key lines with the shown output.

    A suite can miss a defect, so the reader repeats one that passes.
    """
    path = f"PATH={shlex.quote(str(environment / 'bin'))}:$PATH\n"
    codes = {*re.findall(r"\(exit code ([1-9])\)", shown)}
    for _ in range(SUITES if codes and script.startswith("harness suite") else 1):
        failed, _, output = in_a_new_shell(path + script, folder)
        if failed:
            break
    assert [command.partition(":")[0] for command in failed] == [*codes], script + output
    assert key_lines(shown) <= key_lines(output), script + output


def clone(folder: Path) -> Path:
    subprocess.run(["git", "clone", "--quiet", ROOT, folder], check=True)
    return folder


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An environment in which the manual's first command has installed the package."""
    need("netns")
    folder = clone(tmp_path_factory.mktemp("clone"))
    run_step(*next(follow("index.md", folder)), folder, folder / ".venv")
    return folder / ".venv"


@pytest.mark.parametrize("name", TUTORIALS)
def test_a_tutorial_has_complete_files_and_goes_from_a_bug_to_ci(name: str, tmp_path: Path) -> None:
    shown = [key_lines(output) for _, output in follow(name, tmp_path)]
    assert all(shown)
    assert any("✕ BROKEN (exit code 1)" in lines for lines in shown)
    assert "✓ PASSED (exit code 0)" in shown[-1]
    for path in tmp_path.glob("*.py"):
        compile(path.read_text(), path.name, "exec")
    assert "target" in tomllib.loads((tmp_path / "harness.toml").read_text())
    workflow = yaml.safe_load((tmp_path / ".github/workflows/harness.yml").read_text())
    inputs = yaml.safe_load((ROOT / "action.yml").read_text())["inputs"]
    assert {*workflow["jobs"]["harness"]["steps"][-1].get("with", ())} <= {*inputs}


@pytest.mark.netns
@pytest.mark.systems
@pytest.mark.parametrize("name", TUTORIALS)
@pytest.mark.soak
def test_with_netns_the_suite_of_a_tutorial_can_be_planned(name: str, tmp_path: Path) -> None:
    """A dry run reads the final files, and imports the client. Real runs take minutes."""
    need("netns")
    need_file("etcd", "etcd-server")
    *_, (script, _) = follow(name, tmp_path)
    run_step(
        f"{script.splitlines()[-1]} --dry-run",
        "Dry run. Nothing is started.",
        tmp_path,
        Path(sys.prefix),
    )


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("name", TUTORIALS)
def test_with_netns_a_tutorial_works_in_an_empty_folder(
    name: str, installed: Path, tmp_path: Path
) -> None:
    need_file("etcd", "etcd-server")
    for script, shown in follow(name, tmp_path):
        run_step(script, shown, tmp_path, installed)
    assert (tmp_path / "runs/index.html").is_file()


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.timeout(1800)
def test_with_netns_the_commands_of_the_readme_work_in_a_fresh_clone(tmp_path: Path) -> None:
    need("netns")
    for script, shown in follow("README.md", clone(tmp_path)):
        run_step(script, shown, tmp_path, tmp_path / ".venv")


@pytest.mark.soak
@pytest.mark.docker
@pytest.mark.netns
@pytest.mark.usefixtures("image")
@pytest.mark.parametrize(
    ("command", "verdict"),
    re.findall(r"\| `(harness .+)` \| ([A-Z]+) \|", PAGES["examples/README.md"].read_text()),
)
def test_an_example_has_the_verdict_of_the_index(
    command: str, verdict: str, tmp_path: Path
) -> None:
    need("netns")
    need_file("redis-server", "redis-server")
    path = f"PATH={shlex.quote(sys.prefix)}/bin:$PATH\n"
    _, verdicts, output = in_a_new_shell(path + command, clone(tmp_path))
    assert verdicts == [verdict], output


def test_the_index_names_every_example() -> None:
    links = re.findall(r"\]\((\w[\w/.-]*)\)", PAGES["examples/README.md"].read_text())
    named = {ROOT / "examples" / link for link in links}
    examples = [*ROOT.glob("examples/*/*.py"), *ROOT.glob("examples/*.toml")]
    assert [path for path in examples if not {path, path.parent} & named] == []


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "install",
    ['pip install "git+file://$PWD/clone"', "pip wheel --no-deps ./clone; pip install ./*.whl"],
    ids=["git", "wheel"],
)
def test_with_netns_the_package_works_without_the_checkout(install: str, tmp_path: Path) -> None:
    need("netns")
    clone(tmp_path / "clone")
    script = f"""
        {shlex.quote(sys.executable)} -m venv env; . env/bin/activate
        {install}
        cp clone/examples/store/*.py .; rm -rf clone
        harness run --nemesis partition --nodes 3 --time-limit 15
        harness run --nemesis kill:all --nodes 3 --time-limit 10 --client client.py \\
            --server 'python3 store.py --me {{address}}:8000 --nodes {{nodes:8000}}'
        test -s runs/latest/report.html
        harness new client shop
    """
    failed, verdicts, output = in_a_new_shell(script, tmp_path)
    assert (failed, verdicts) == (["1: harness run"], ["PASSED", "BROKEN"]), output
