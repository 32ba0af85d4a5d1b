"""Tests the start of the command line, which must import only what the given command needs."""

from __future__ import annotations

import json
import re
import subprocess
import sys

import pytest

from harness.cli import COMMANDS, cli, main
from harness.cli.run import run_command
from tests.cli.commands import environment

LOADED = "from harness.cli import main; main(); import json, sys; print(json.dumps([*sys.modules]))"
SLOW = {"asyncio", "docker", "hypothesis", "importlib.metadata", "jinja2", "msgspec", "rich"}
OURS = ("harness.cli", "harness.core", "harness.privacy")
"""The only packages of this project that may be imported if no command is given."""


@pytest.mark.parametrize("arguments", [(), ("--version",), ("--help",)])
def test_without_a_command_no_slow_module_is_imported(arguments: tuple[str, ...]) -> None:
    done = subprocess.run(
        [sys.executable, "-c", LOADED, *arguments],
        env=environment(),
        capture_output=True,
        text=True,
        check=True,
    )
    *output, loaded = done.stdout.splitlines()
    assert output
    names = json.loads(loaded)
    assert SLOW.isdisjoint(names)
    assert [it for it in names if it.startswith("harness.") and not it.startswith(OURS)] == []


def test_the_help_groups_all_commands_and_begins_with_run(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main(["--help-all"]) == 0
    sections = capsys.readouterr().out.split("\n\n")
    groups = [names for it in sections if (names := re.findall(r"(?m)^  ([a-z]+)  ", it))]
    assert len(groups) > 1 and groups[0][0] == "run"
    assert sorted(name for it in groups for name in it) == sorted(COMMANDS)


def test_the_short_help_leaves_out_rare_commands(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--help"]) == 0
    shown = {*re.findall(r"(?m)^  ([a-z-]+)  ", capsys.readouterr().out)}
    assert shown >= {"run", "suite", "shrink", "accept", "--help-all"}
    assert "zoo" not in shown


@pytest.mark.parametrize("name", ["shrink", "explain"])
def test_a_search_takes_a_budget(name: str) -> None:
    assert 120 in cli.commands[name].make_context(name, ["RUN", "--budget", "2m"]).params.values()


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_is_found(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([name, "--help"]) == 0
    assert capsys.readouterr().out.startswith(f"Usage: harness {name} ")


@pytest.mark.parametrize(
    ("words", "found"),
    [
        ("harness repl", "plain,replay"),
        ("harness run --ra", "plain,--rate"),
        ("harness run --nemesis kill,stale-l", "plain,kill,stale-leader"),
        ("harness run --nemesis = kill : le", "plain,leader"),
        ("harness run --nemesis kill : all,parti", "plain,all,partition"),
        ("harness run --nemesis stale-leader :", "plain,leader"),
        ("harness run --workload=ban", "plain,--workload=bank"),
        ("harness run --workload ban", "plain,bank"),
        ("harness suite --runtime net", "plain,netns"),
        ("harness run --client sho", "file,sho"),
    ],
)
def test_a_shell_completes_commands_and_their_options(
    words: str, found: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    number = str(len(words.split()) - 1)
    completion = {"_HARNESS_COMPLETE": "bash_complete", "COMP_WORDS": words, "COMP_CWORD": number}
    for name, value in completion.items():
        monkeypatch.setenv(name, value)
    assert main([]) == 0
    assert capsys.readouterr().out.splitlines() == [found]


def test_the_help_is_short_and_help_all_is_complete(capsys: pytest.CaptureFixture[str]) -> None:
    def shown(flag: str) -> set[str]:
        assert main(["run", flag]) == 0
        return {*re.findall(r"(?m)^  (--[a-z-]+)", capsys.readouterr().out)}

    assert len(shown("--help")) == 14 and "--help-all" in shown("--help")
    assert shown("--help-all") > {option.opts[0] for option in run_command.params}


def test_the_help_has_one_line_for_each_option(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["run", "--help"]) == 0
    assert len(capsys.readouterr().out.partition("Options:\n")[2].splitlines()) == 14
