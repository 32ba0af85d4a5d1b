"""Tests that the examples in the README and the docs work.

Also tests that the commands and links in them exist.
"""

from __future__ import annotations

import ast
import re
import tomllib
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest
from hypothesis import Phase, seed, settings
from markdown.extensions.toc import slugify
from mkdocs.commands.build import build
from mkdocs.config import load_config

from docs.generate import api_reference, option_reference
from harness import __version__
from harness.cli import cli
from harness.core.operations import Call, Complete, Completion, Invoke, Outcome
from harness.histories.jsonl import Header, HistoryWriter
from harness.hypothesis import SIMULATION
from tests.support.doc_pages import BLOCK, PAGES, ROOT, blocks


def test_the_reference_of_options_is_up_to_date() -> None:
    assert PAGES["options.md"].read_text() == option_reference.page() + "\n", "Run `make docs`."


def test_the_reference_of_the_python_api_is_up_to_date() -> None:
    assert PAGES["api.md"].read_text() == api_reference.page() + "\n", "Run `make docs`."


@pytest.mark.parametrize("name", PAGES)
def test_each_block_of_code_is_closed(name: str) -> None:
    fences = re.findall(r"(?m)^ *```(.*)$", PAGES[name].read_text())
    assert fences[1::2] == [""] * len(fences[::2])


def test_the_site_lists_every_page() -> None:
    listed = re.findall(r"[\w/-]+\.md$", (ROOT / "mkdocs.yml").read_text(), re.MULTILINE)
    pages = (str(path.relative_to(ROOT / "docs")) for path in (ROOT / "docs").rglob("*.md"))
    assert sorted(listed) == sorted(pages)


def test_the_readme_or_the_index_links_to_every_page() -> None:
    text = PAGES["README.md"].read_text() + PAGES["index.md"].read_text()
    linked = {*re.findall(r"([\w-]+\.md)[)#]", text)}
    assert {path.name for path in (ROOT / "docs").rglob("*.md")} <= linked


def test_the_package_and_the_docs_name_the_same_version() -> None:
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == __version__
    assert re.findall(r"(?m)^## (\d\S*)", PAGES["CHANGELOG.md"].read_text())[0] == __version__
    assert f"describes {__version__}." in PAGES["compatibility.md"].read_text()


def test_the_example_that_checks_a_history_works(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    header = Header(origin_monotonic_ns=0, started_utc="", model="cas-register", nodes=("n1",))
    writer = HistoryWriter(tmp_path / "history.jsonl", header)
    writer.write(Invoke(0, 1, "n1", 10, Call("write", "k1", 3)))
    writer.write(Complete(1, 0, 20, Completion(Outcome.OK)))
    writer.write(Invoke(2, 2, "n1", 30, Call("read", "k1")))
    writer.write(Complete(3, 2, 40, Completion(Outcome.OK, None)))
    writer.close()
    (python,) = [block for block in blocks("checking.md") if "read_history(" in block]
    exec(compile(python, "docs", "exec"), {})
    assert "INVALID" in capsys.readouterr().out


def test_the_example_of_a_custom_model_works(capsys: pytest.CaptureFixture[str]) -> None:
    (python,) = [block for block in blocks("checking.md") if "Model(" in block]
    made: dict[str, object] = {}
    exec(compile(python, "docs", "exec"), made)
    output = capsys.readouterr().out
    assert output.startswith(python.partition("# ")[2].partition("…")[0])
    assert "it held 10" in output
    definition = python[python.index("def step") : python.index("deposit, withdraw =")]
    assert len([line for line in definition.splitlines() if line.strip()]) < 25


def test_the_hypothesis_example_finds_a_violation(monkeypatch: pytest.MonkeyPatch) -> None:
    """The example in the docs must fail.

    Whether such a failure shrinks is tested in tests/sim/test_hypothesis.py.
    """
    (python,) = [block for block in blocks("python.md") if "simulate(" in block]
    assert len([line for line in python.splitlines() if line.strip()]) <= 10
    quick = settings(SIMULATION, database=None, phases=(Phase.generate,))
    monkeypatch.setattr("harness.hypothesis.SIMULATION", quick)
    made: dict[str, Any] = {}
    exec(compile(python, "docs", "exec"), made)
    test = seed(1)(made["test_what_was_acknowledged_stays"])
    with pytest.raises(AssertionError, match=r"majority-commit: n. acknowledged entry"):
        test()


def test_each_example_of_a_client_is_listed_and_has_its_command() -> None:
    index = (ROOT / "examples/README.md").read_text()
    listed = {ROOT / "examples" / path for path in re.findall(r"\((\w+/client\.py)\)", index)}
    assert listed == {*ROOT.glob("examples/*/client.py")} - {ROOT / "examples/store/client.py"}
    for path in listed:
        command = ast.get_docstring(ast.parse(path.read_text())) or ""
        assert f"--client {path.relative_to(ROOT)}" in command


def source() -> str:
    folders = ("harness", "nemesis", "reports", "target", "workloads")
    return "".join(path.read_text() for it in folders for path in (ROOT / it).rglob("*.py"))


def test_troubleshooting_quotes_messages_that_exist() -> None:
    cells = re.findall(r"^\| `(.+?)` \|", PAGES["troubleshooting.md"].read_text(), re.MULTILINE)
    quoted = [words.strip() for cell in cells for words in re.split("…|`, `", cell)]
    code = source()
    assert quoted and [it for it in quoted if it not in code] == []


@pytest.mark.parametrize("page", ["ARCHITECTURE.md", "contributing/map.md"])
def test_the_architecture_names_only_files_that_exist(page: str) -> None:
    named = re.findall(r"`([\w/]+/\w+\.py)`", (ROOT / page).read_text())
    missing = [it for it in named if not any((ROOT / at / it).exists() for at in ("", "harness"))]
    assert named and missing == []


def test_the_code_names_only_pages_that_exist() -> None:
    named = {*re.findall(r"\bdocs/([\w-]+\.md)", source())}
    assert named and named <= {*PAGES}


@pytest.mark.parametrize("name", PAGES)
def test_every_command_and_option_exists(name: str) -> None:
    text = PAGES[name].read_text().replace("\\\n", "")
    shown = re.findall(r"^ *harness ([a-z]+)\b(.*?)(?: #.*)?$", text, re.MULTILINE)
    shown += re.findall(r"`harness ([a-z]+)\b([^`]*)`", text)
    for command, arguments in shown:
        assert command in cli.commands, command
        known = getattr(import_module(f"harness.cli.{command}"), f"{command}_command").params
        options = set(re.findall(r"(?<!\S)(--[a-z-]+)", re.sub(r"(['\"]).*?\1", "", arguments)))
        assert options <= {it for param in known for it in param.opts}, arguments


@pytest.mark.parametrize("name", PAGES)
def test_every_link_has_a_target(name: str) -> None:
    page = PAGES[name]
    prose = re.sub(r"^    .*", "", BLOCK.sub("", page.read_text()), flags=re.MULTILINE)
    for target in re.findall(r"\]\(([^)\s]+)\)", prose):
        path, _, part = target.partition("#")
        if "://" in path:
            continue
        there = page.parent / path if path else page
        assert there.exists(), target
        if part:
            titles = re.findall(r"^#+ (.+)$", there.read_text(), re.MULTILINE)
            assert part in {slugify(title.replace("`", ""), "-") for title in titles}, target


@pytest.mark.slow
def test_the_site_is_built_without_warnings(tmp_path: Path) -> None:
    config = load_config(str(ROOT / "mkdocs.yml"), site_dir=str(tmp_path), strict=True)
    build(config)
    assert (tmp_path / "your-system" / "index.html").is_file()
