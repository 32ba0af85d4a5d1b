"""Tests import rules that import-linter cannot check, mostly about third-party libraries."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol

import pytest

from harness.core.errors import EnvironmentFailure
from harness.core.plugins import feature
from tests.support.marks import every

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
FEATURES = PROJECT["entry-points"]["quorum_harness.features"]


def imported(path: Path) -> Iterator[str]:
    """Yields the modules that a file imports at run time.

    Imports that are only needed for type annotations are left out.
    """
    tree = ast.parse(path.read_text())
    tree.body = [
        it
        for it in tree.body
        if not (isinstance(it, ast.If) and ast.unparse(it.test) == "TYPE_CHECKING")
    ]
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=names):
                yield from (alias.name for alias in names)
            case ast.ImportFrom(module=str(module), level=0):
                yield module
            case ast.ImportFrom(level=level):
                assert level == 0, f"{path}: relative import"


STANDARD_ONLY = {
    "harness/core": ("harness.core",),
    "harness/agent": ("harness.agent",),
    "target": ("harness.target",),
}


@pytest.mark.parametrize("folder", STANDARD_ONLY)
def test_some_folders_import_only_the_standard_library(folder: str) -> None:
    files = [
        path
        for path in (ROOT / folder).rglob("*.py")
        if "adapters" not in path.relative_to(ROOT).parts
    ]
    assert files
    for path in files:
        for name in imported(path):
            own = any(name == it or name.startswith(it + ".") for it in STANDARD_ONLY[folder])
            adapter = name.startswith("harness.target.adapters")
            standard = name.split(".")[0] in sys.stdlib_module_names
            assert (own and not adapter) or standard, f"{path.relative_to(ROOT)} imports {name}"


def importers(library: str) -> list[Path]:
    """Lists the files of the product that import a library."""
    return [
        path.relative_to(ROOT)
        for folder in ("harness", "nemesis", "workloads", "target", "reports")
        for path in (ROOT / folder).rglob("*.py")
        if library in path.read_text()
        and any(name.split(".")[0] == library for name in imported(path))
    ]


def test_docker_is_imported_in_one_file() -> None:
    assert len(importers("docker")) <= 1, importers("docker")


def test_hypothesis_is_imported_in_one_package() -> None:
    assert {it.parent for it in importers("hypothesis")} == {Path("harness/hypothesis")}


def test_checking_a_file_loads_no_slow_library(tmp_path: Path) -> None:
    """Loading takes most of the time for a history of 100,000 operations."""
    path = tmp_path / "history.txt"
    path.write_text("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read nil\n")
    code = "import sys; from harness.cli import main; print(main(sys.argv[1:]), *sys.modules)"
    printed = subprocess.check_output([sys.executable, "-c", code, "check", path], text=True)
    exit_code, *loaded = printed.splitlines()[-1].split()
    assert exit_code == "1"
    assert {"asyncio", "jinja2", "networkx", "rich", "harness.engine"}.isdisjoint(loaded)


@pytest.mark.parametrize(
    "command", every(2, ["list models", "run --help", "suite --help", "report --help"])
)
def test_a_command_that_checks_nothing_loads_no_numpy(command: str) -> None:
    code = "import sys; from harness.cli import main; print(main(sys.argv[1:]), *sys.modules)"
    printed = subprocess.check_output([sys.executable, "-c", code, *command.split()], text=True)
    exit_code, *loaded = printed.splitlines()[-1].split()
    assert exit_code == "0"
    assert "numpy" not in loaded


def test_the_live_check_starts_without_the_engine() -> None:
    code = "import sys, harness.runs.judge.live_process; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert {"asyncio", "harness.engine", "harness.store"}.isdisjoint(loaded)


@pytest.mark.linux
@pytest.mark.parametrize(
    "module", ["runtime.socket_redirect", "agent.network.delayer", "agent.disk.fuse"]
)
def test_the_helpers_of_a_run_start_without_asyncio(module: str) -> None:
    code = f"import sys, harness.{module}; print(*sys.modules)"
    assert "asyncio" not in subprocess.check_output([sys.executable, "-c", code], text=True).split()


@pytest.mark.parametrize("name", FEATURES)
def test_each_feature_inherits_a_protocol_so_that_mypy_compares_them(name: str) -> None:
    protocols = [base for base in type(feature(name)).__mro__ if Protocol in base.__bases__]
    assert protocols
    assert not any(base.__module__.startswith("harness.optional") for base in protocols)


def test_a_feature_that_is_not_installed_names_the_remedy() -> None:
    with pytest.raises(EnvironmentFailure, match="pip install"):
        feature("newer-than-the-installation")


def test_core_names_no_package_above_it_even_in_a_string() -> None:
    others = [path.stem for path in (ROOT / "harness").iterdir() if path.name != "core"]
    name = re.compile(rf"\bharness[./]({'|'.join(map(re.escape, others))})\b")
    for path in (ROOT / "harness/core").rglob("*.py"):
        assert not name.search(path.read_text()), path


@pytest.mark.parametrize(
    "runtime", ["sim", pytest.param("netns", marks=[pytest.mark.netns, pytest.mark.soak])]
)
def test_a_plain_run_loads_no_optional_feature(runtime: str, tmp_path: Path) -> None:
    code = "import sys; from harness.cli import main; print(main(sys.argv[1:]), *sys.modules)"
    run = f"run --runtime {runtime} --nemesis partition --nodes 3 --time-limit 8 --seed 1".split()
    printed = subprocess.check_output([sys.executable, "-c", code, *run], text=True, cwd=tmp_path)
    _, *loaded = printed.splitlines()[-1].split()
    assert "harness.reports.pages.html" in loaded, printed
    unwanted = "harness.optional", "harness.runtime.remote", "harness.histories.guesses"
    assert [name for name in loaded if name.startswith(unwanted)] == []
