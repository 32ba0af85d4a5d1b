"""Tests ``harness.toml`` and its JSON Schema."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from jsonschema import Draft202012Validator

from docs.generate.config_schema import schema
from harness.cli import main
from harness.core.errors import UsageError
from harness.core.verdict import ExitCode
from harness.runs.plan.config import KEYS, OF_THE_COMMAND, default_file, read_run
from harness.runs.plan.options import spec_from

ROOT = Path(__file__).parents[3]


def test_the_published_schema_is_up_to_date() -> None:
    """To update the schema, run ``make docs``."""
    published = (ROOT / "docs" / "harness.schema.json").read_text()
    assert json.loads(published) == schema()


def test_one_file_sets_the_options_of_a_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert read_run(default_file()) == {}
    (tmp_path / "harness.toml").write_text(
        """
        [run]
        nemesis = ["partition", "kill"]
        time-limit = "2m"
        keep-going = true
        [target]
        name = "etcd"
        compose = "docker-compose.yml"
        nodes = ["a", "b"]
        options = {reads = "serializable"}
        [client]
        file = "shop.py"
        """
    )
    spec = spec_from(read_run(default_file()))
    assert (spec.nemeses, spec.time_limit_s, spec.keep_going) == (("partition", "kill"), 120, True)
    assert (spec.target, spec.compose, spec.client) == ("etcd", "docker-compose.yml", "shop.py")
    assert (spec.names, spec.nodes, spec.options) == (("a", "b"), 2, ("reads=serializable",))


@pytest.mark.parametrize("text", ["rate = 3", "[run]\nratee = 3", "[client]\nrate = 3"])
def test_unknown_keys_are_errors(
    text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "harness.toml").write_text(text)
    with pytest.raises(UsageError, match=r"harness\.toml: unknown key"):
        read_run(default_file())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[suite]\nseeds = 3", "'suite.seeds' (the table [suite] has: "),
        ("[run]\nseeds = 3", "'run.seeds' (the table [run] has: "),
        ("[suite]\ntest-cuont = 3", ": did you mean test-count? (the table [suite] has: "),
        ("[runn]\nspede = 3", "'runn.spede'"),
    ],
)
def test_an_unknown_key_gets_the_keys_of_its_table_and_no_singular_as_advice(
    text: str,
    expected: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "harness.toml").write_text(text)
    assert main(["suite"]) == ExitCode.USAGE
    message = " ".join(capsys.readouterr().err.split())
    assert expected in message
    assert "test-count" in message


@pytest.mark.parametrize("option", ["test-count", "swarm", "json"])
def test_a_list_in_place_of_one_value_is_an_error(
    option: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "harness.toml").write_text(f"[run]\n{option} = [1]")
    assert main(["run", "--runtime", "sim"]) == ExitCode.USAGE
    assert f"--{option}" in capsys.readouterr().err


VALUES: tuple[object, ...] = (
    *(-1, 0, 1, 2.5, 9, 10, 1000, True, False, "", "x", "raft", "5s", "-5s", "0s", "0", "none"),
    *("calm", "linearizable", "auto", [], ["a"], ["a", "b"], [100, 300], [0], [1.5], {"a": "b"}),
)


@pytest.mark.parametrize("key", KEYS)
def test_the_schema_allows_only_what_the_harness_accepts(key: str) -> None:
    """The harness must accept every value that the schema allows for a key.

    The schema describes each key separately. So the test sets no other options, which could
    conflict with the value.
    """
    table, _, entry = key.partition(".")
    validator = Draft202012Validator(schema())
    for value in VALUES:
        if not validator.is_valid({table: {entry: value}}):
            continue
        if KEYS[key] not in OF_THE_COMMAND:
            nodes = {} if key in ("target.nodes", "target.hosts") else {"nodes": 2}
            spec_from({KEYS[key]: value, **nodes})


def test_the_command_reads_the_values_in_a_table_of_options(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "harness.toml").write_text('[target]\noptions = {sessions = "wrong"}')
    assert main(["run", "--runtime", "sim"]) == ExitCode.USAGE
    assert "sessions=wrong" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ('[run]\nserver = "db"', "server in the table [target]"),
        ("nodes = 3", "nodes in the table [target]"),
        ("[target]\ntime_limit = 3", "time-limit in the table [run]"),
        ('[run]\ntarget = "etcd"', "name in the table [target]"),
        ('[run]\nclient = "a.py"', "file in the table [client] or program in the table [client]"),
        ('[run]\nbudget = "1m"', "budget in the table [suite]"),
        ("[suite]\nrate = 3", "rate in the table [run]"),
        ('[services.db]\ncommand = "db"\ntrusted = ["db"]', "trusted in the table [target]"),
        ('[target.services.db]\ncommand = "db"', "a table [services.NAME] for each service"),
    ],
)
def test_a_key_in_the_wrong_table_is_answered_with_the_right_one(
    text: str, advice: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "harness.toml").write_text(text)
    assert main(["suite"]) == 2
    assert capsys.readouterr().err.endswith(f". Write {advice}.\n")
