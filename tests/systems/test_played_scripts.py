"""The script of an anomaly is played however the database was started."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from harness.runtime.docker import compose_config
from harness.store import load_run
from tests.cli.commands import ROOT, SLOW_START, harness_process, need
from tests.support.packages import need_file

pytestmark = [pytest.mark.systems, pytest.mark.soak]

START = "initdb -U postgres -A trust --no-locale --no-sync"
START += " && echo host all all all trust >>$$PGDATA/pg_hba.conf"
START += " && exec postgres -h 0.0.0.0 -k '' -c deadlock_timeout=50"


@pytest.fixture
def programs():
    need_file("pg_createcluster", "postgresql")
    return max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent


@pytest.fixture
def compose_file(image, programs, tmp_path):
    service = {
        "image": image,
        "user": "nobody",
        "entrypoint": ["sh", "-c", START],
        "environment": {"PATH": f"{programs}:/usr/bin", "PGDATA": "/dev/shm/data"},
        "shm_size": "256m",
        "volumes": [f"{it}:{it}:ro" for it in ("/usr", "/bin", "/lib", "/etc/passwd")],
    }
    (path := tmp_path / "compose.yml").write_text(json.dumps({"services": {"db": service}}))
    return str(path)


def assert_played(*system, cwd):
    url = "postgresql://postgres@{address:5432}/postgres"
    weak = "--isolation read-committed --promise serializable --nemesis none --time-limit 100"
    done = harness_process("run", *system, "--sql", url, SLOW_START, *weak.split(), cwd=cwd)
    assert done.returncode == 1, done.stdout + done.stderr
    anomalies = [it for result in load_run(cwd / "runs/latest").results for it in result.anomalies]
    assert any(it.played and it.played.repeated is not None for it in anomalies), done.stdout
    assert not [*cwd.glob("runs/latest/.scripts*")]


@pytest.mark.netns
def test_in_netns_a_server_is_started_anew(programs, tmp_path, monkeypatch):
    need("netns")
    monkeypatch.setenv("PATH", str(programs), prepend=os.pathsep)
    server = f"sh {ROOT}/examples/postgresql/postgresql.sh {{address}} {{address}}"
    assert_played("--server", server, "--runtime", "netns", "--nodes", "1", cwd=tmp_path)


@pytest.mark.docker
def test_in_docker_a_compose_file_is_started_anew(compose_file, tmp_path):
    assert_played("--compose", compose_file, cwd=tmp_path)


@pytest.mark.docker
def test_in_docker_running_containers_are_reached_again(compose_file, tmp_path):
    project = f"quorum-test-{os.getpid()}"
    command = [*compose_config.command(), "-p", project, "-f", compose_file]
    try:
        subprocess.run([*command, "up", "-d"], check=True)
        assert_played("--containers", f"com.docker.compose.project={project}", cwd=tmp_path)
    finally:
        subprocess.run([*command, "down", "-t", "1"], check=True)
