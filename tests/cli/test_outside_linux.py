"""Outside Linux, a command that needs Linux points to the container."""

from unittest.mock import Mock

import pytest

from harness.runtime import netns
from tests.cli.commands import ROOT, harness

CLIENT = str(ROOT / "examples/store/minimal.py")
SERVER = ("--server", "python3 -m http.server", "--client", CLIENT)


@pytest.fixture(autouse=True)
def mac_without_docker(monkeypatch):
    monkeypatch.setattr("harness.core.platforms.sys", Mock(platform="darwin"))
    monkeypatch.setattr(netns, "_abilities", netns._abilities.__wrapped__)
    monkeypatch.setenv("DOCKER_HOST", "unix:///no/docker.sock")


def assert_points_to_the_container(done):
    assert done.returncode == 5, done
    (line,) = done.stderr.splitlines()
    assert "needs Linux: put `container/run` before" in line


@pytest.mark.parametrize("command", [("run",), ("suite", "--budget=1m")], ids=["run", "suite"])
@pytest.mark.parametrize(
    "options",
    [SERVER, ("--embedded", CLIENT), ("--target=raft", "--runtime=netns"), ("--target=etcd",)],
)
def test_real_nodes_need_the_container(command, options, tmp_path):
    assert_points_to_the_container(harness(*command, *options, cwd=tmp_path))


def test_docker_cannot_run_a_program_of_a_mac(tmp_path):
    assert_points_to_the_container(harness("run", "--runtime=docker", *SERVER, cwd=tmp_path))


def test_doctor_recommends_the_container_and_not_namespaces(tmp_path):
    output = " ".join(harness("doctor", cwd=tmp_path).stdout.split())
    assert "container/run" in output and "no Docker engine answers" in output
    assert "--runtime netns" not in output
