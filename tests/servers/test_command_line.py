"""Tests the placeholders in the command line of a user's server."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.cluster import Place
from harness.core.errors import UsageError
from harness.target.adapters.custom.command_line import expand

PLACE = Place("n2", {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}, "", "", "/home/n2")


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("store {node} {index} {address}:7000", "store n2 2 10.0.0.2:7000"),
        ("store {home} {data}", "store /home/n2 /home/n2/data"),
        ("store {peers:7000}", "store 10.0.0.1:7000,10.0.0.3:7000"),
        ("store --n={nodes:7000}", "store --n=10.0.0.1:7000,10.0.0.2:7000,10.0.0.3:7000"),
        ("store '{peers:{node}=http://{address}:1}'", "store n1=http://10.0.0.1:1,n3=http://10.0.0.3:1"),
        ("store '{\"json\": 1}' {}", 'store {"json": 1} {}'),
    ],
)  # fmt: skip
def test_placeholders(command: str, words: str) -> None:
    assert " ".join(expand(command, PLACE)) == words


@pytest.mark.parametrize("command", ["", "store {adress}", "store {peer:7000}", "store 'open"])
def test_invalid_commands(command: str) -> None:
    with pytest.raises(UsageError):
        expand(command, PLACE)


def test_paths_of_existing_files_become_absolute(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Servers run in other folders, so relative paths become absolute."""
    (tmp_path / "store.py").touch()
    monkeypatch.chdir(tmp_path)
    assert expand("python3 store.py other.py", PLACE) == (
        "python3",
        f"{tmp_path}/store.py",
        "other.py",
    )


@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("db {index0} {nodes:{index0}}", ["1", "0,1,2"]),
        ("db {peers...:7} -x", ["10.0.0.1:7", "10.0.0.3:7", "-x"]),
        ("db {peers...:--join {node}}", ["--join", "n1", "--join", "n3"]),
        ("db '{peers...:join {node}}'", ["join n1", "join n3"]),
        ("db {nodes...:{node}} {peers...:{index}}", ["n1", "n2", "n3", "1", "3"]),
        ("sh -c 'db {peers...:-j {node}} >log'", ["-c", "db -j n1 -j n3 >log"]),
        ("db '' {nodes:a b} ''", ["", "{nodes:a", "b}", ""]),
        ("db n{1...4} ${name} {{node}} {a_b=1}", ["n{1...4}", "${name}", "{n2}", "{a_b=1}"]),
    ],
)
def test_arguments(command: str, arguments: list[str]) -> None:
    assert [*expand(command, PLACE)[1:]] == arguments


def test_a_node_without_peers_gets_no_argument_for_them() -> None:
    alone = replace(PLACE, addresses={"n2": "10.0.0.2"})
    assert expand("db {peers...:--join {address}} -x", alone) == ("db", "-x")


def test_a_list_has_the_folder_of_each_node() -> None:
    place = replace(PLACE, homes={"n1": "/a", "n3": "/c"})
    assert expand("db {nodes...:{data}}", place) == ("db", "/a/data", "/home/n2/data", "/c/data")


def test_values_stay_text() -> None:
    place = replace(PLACE, home="/my {node} {runs}; $x")
    assert expand("db {home} {peers...:{home}}", place) == ("db", *[place.home] * 3)


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("db --join={peers...:7}", "Write {peers...:--join={address}:7}."),
        ("db {peer...:--join {node}}", "unknown placeholder {peer...:--join {node}"),
        ("db {peers...}", "{peers...:PORT}"),
        ("db {peers...:{adress}}", "unknown placeholder {adress}"),
    ],
)
def test_a_wrong_list_is_explained(command: str, words: str) -> None:
    with pytest.raises(UsageError, match=re.escape(words)):
        expand(command, PLACE)
