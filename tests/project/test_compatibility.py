"""Tests that the public names of earlier releases exist, as docs/compatibility.md promises."""

from __future__ import annotations

import asyncio
import re
from importlib import import_module
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from harness.core.errors import UsageError
from harness.manual import Cluster

ROOT = Path(__file__).parents[2]

LISTS = sorted((ROOT / "tests" / "stored").glob("public-names-*.txt"))
"""The public names of a release. Each line has a module, a colon, and the module's names."""


@pytest.mark.parametrize("path", LISTS, ids=lambda path: path.stem)
def test_every_public_name_can_be_imported(path: Path) -> None:
    modules = dict(line.split(": ") for line in path.read_text().splitlines())
    missing = [
        f"{module}.{name}"
        for module, names in modules.items()
        for name in names.split()
        if not hasattr(import_module(module), name)
    ]
    assert modules and missing == []


def test_each_release_has_samples_and_the_last_has_its_public_names() -> None:
    text = (ROOT / "docs" / "compatibility.md").read_text()
    commits = dict(re.findall(r"(?m)^\| (\d+\.\d+\.\d+) \| (\w+) \|$", text))
    archives = {path.name for path in (ROOT / "tests" / "stored").glob("*.tar.xz")}
    assert archives == {f"{commit}.tar.xz" for commit in commits.values()}
    assert f"public-names-{list(commits)[-1]}.txt" in [path.name for path in LISTS]


def test_docs_and_templates_import_only_public_modules() -> None:
    """The public modules are those that docs/compatibility.md lists."""
    text = (ROOT / "docs" / "compatibility.md").read_text()
    pages = [*(ROOT / "docs").glob("*.md"), *(ROOT / "harness" / "templates").glob("*.py")]
    shown = {
        module
        for page in pages
        for module in re.findall(
            r"^\s*(?:from|import) (harness[\w.]*)", page.read_text(), re.MULTILINE
        )
    }
    assert shown
    for module in shown:
        name = module.rpartition(".")[2]
        known = (f"`{module}`", f"`{name}`", f"`{module}.__all__`")
        assert any(it in text for it in known), module


def test_a_cluster_can_be_made_from_nodes_a_target_and_a_client():
    nodes, target = AsyncMock(nodes=("n1", "n2")), AsyncMock()

    async def use():
        cluster = Cluster(nodes, target, "", recovery_timeout_s=7)
        await cluster.isolate("n1")
        await cluster.heal()
        with pytest.raises(UsageError, match=r"harness\.cluster\(\)"):
            await cluster.inject("kill@n1")
        await cluster.close()

    asyncio.run(use())
    cuts = [call.args[1] for call in nodes.network.cut.await_args_list]
    assert cuts == [{"n1": {"n2"}, "n2": {"n1"}}, {}]
    target.await_ready.assert_awaited_once_with(nodes, 7)
