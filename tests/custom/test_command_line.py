"""Tests the placeholders in the command line of a user's server."""

from __future__ import annotations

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
