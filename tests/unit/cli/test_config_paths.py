"""Tests that the files of a harness.toml are found beside it, from any folder."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.runs.plan.config import combinations, read_run

CONFIG = Path("shop/harness.toml")


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("shop/lib").mkdir(parents=True)
    for name in ("start.sh", "db", "a b.conf", "own.py", "pods.yaml", "ssh.conf"):
        Path("shop", name).touch()
    Path("outer.sh").touch()


def read(text: str) -> object:
    CONFIG.write_text(text)
    (value,) = read_run(CONFIG).values()
    return value


@pytest.mark.parametrize(
    ("key", "written", "meant"),
    [
        ("target.server", "sh start.sh {peers...:1}", "sh shop/start.sh {peers...:1}"),
        ("target.server", "./db  'a b.conf' '>'", "shop/db  'shop/a b.conf' '>'"),
        ("target.upgrade", "./db --new", "shop/db --new"),
        ("target.rejoin", "JOIN=1 sh start.sh {command}", "JOIN=1 sh shop/start.sh {command}"),
        ("target.server-flags", "ssh.conf -v", "shop/ssh.conf -v"),
        ("target.maelstrom", "./own.py", "shop/own.py"),
        ("target.embedded", "./db {data}", "shop/db {data}"),
        ("target.name", "own.py", "shop/own.py"),
        ("target.kubernetes", "pods.yaml", "shop/pods.yaml"),
        ("target.ssh", "ssh -F ssh.conf", "ssh -F shop/ssh.conf"),
        ("target.kubectl", "kubectl --kubeconfig=pods.yaml", "kubectl --kubeconfig=shop/pods.yaml"),
        ("client.program", "python3 own.py lib", "python3 shop/own.py lib"),
        ("client.program", "node ./lib", "node shop/lib"),
        ("run.plugin", "own.py", "shop/own.py"),
    ],
)
def test_a_file_is_found_beside_the_config(key: str, written: str, meant: str) -> None:
    assert read(f'{key} = "{written}"') == meant


@pytest.mark.parametrize(
    ("key", "written"),
    [
        ("target.server", "db --config=ssh.conf lib ./lib"),
        ("target.server", "sh outer.sh"),
        ("target.server", "sh 'start.sh"),
        ("target.server", "sh " + "x" * 5000),
        ("target.name", "db"),
        ("target.kubernetes", "statefulset/db"),
        ("target.start-command", "sh start.sh"),
    ],
)
def test_other_words_stay(key: str, written: str) -> None:
    assert read(f'{key} = "{written}"') == written


def test_lists_and_services_have_their_files_too() -> None:
    assert read('run.plugin = ["own.py", "outer.sh"]') == ["shop/own.py", "outer.sh"]
    services = 'services.a.command = "./db"\nservices.b.command = "db start.sh"'
    assert read(services) == "[services.a] shop/db [services.b] db shop/start.sh"
    CONFIG.write_text('suite.targets = [{target.server = "./db"}]')
    assert [spec.server for spec, _ in combinations(CONFIG)] == ["shop/db"]


def test_a_file_of_the_same_name_in_the_current_folder_gets_a_warning(
    capsys: pytest.CaptureFixture[str],
) -> None:
    Path("twice.sh").touch()
    Path("shop/twice.sh").touch()
    assert read('target.server = "sh twice.sh"') == "sh shop/twice.sh"
    assert "twice.sh means shop/twice.sh" in capsys.readouterr().err


def test_in_its_own_folder_a_command_stays_as_written(monkeypatch: pytest.MonkeyPatch) -> None:
    CONFIG.write_text('target.server = "./db start.sh"')
    monkeypatch.chdir("shop")
    assert read_run(Path.cwd() / "harness.toml") == {"server": "./db start.sh"}
