"""Tests that a missing Docker engine causes a one-line message that says what to do."""

from __future__ import annotations

import gc
import subprocess
import sys
from pathlib import Path

import pytest

from harness.runtime.docker import DockerRuntime
from harness.runtime.docker.cluster import bridge_name, node_user


@pytest.fixture
def no_engine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")


def test_a_failed_connection_leaves_no_open_socket(no_engine: None, recwarn) -> None:
    assert DockerRuntime().missing()
    gc.collect()
    assert [str(warning.message) for warning in recwarn] == []


@pytest.mark.linux
def test_no_engine_answers(no_engine: None) -> None:
    missing = DockerRuntime().missing()
    assert missing is not None
    assert "\n" not in missing
    assert "No such file" in missing
    assert "--runtime netns" in missing


def test_an_invalid_address(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "nonsense://x")
    missing = DockerRuntime().missing()
    assert missing is not None
    assert "\n" not in missing


def test_without_the_package(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "docker", None)
    missing = DockerRuntime().missing()
    assert missing is not None
    assert "pip install docker" in missing


def test_the_package_is_imported_late() -> None:
    code = "import harness.runtime.docker, sys; sys.exit('docker' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_capabilities_that_need_no_engine(no_engine: None) -> None:
    runtime = DockerRuntime()
    assert runtime.lacks("kill") is None
    assert runtime.lacks("earthquake") is not None


def test_names_fit() -> None:
    assert bridge_name("0a1b2c3d") == "qh-0a1b2c3d"
    long = {bridge_name(f"a-rather-long-name-{number}") for number in range(20)}
    assert len(long) == 20
    assert all(len(name) <= 15 for name in long)


def test_the_user_of_servers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.getuid", lambda: 1000)
    monkeypatch.setattr("os.getgid", lambda: 100)
    assert node_user() == "1000:100"
    # The engine's root is this user, so no other id is needed.
    monkeypatch.setattr("os.getuid", lambda: 0)
    assert node_user() == ""
