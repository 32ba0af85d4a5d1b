"""A run tests the project that ``docker compose up`` would start."""

import json
import shlex

import pytest

from harness.core.cluster.compose_paths import split_paths
from harness.core.errors import UsageError
from harness.reports.words import spec_command
from harness.runs.plan.config import read_run
from harness.runs.plan.options import spec_from
from harness.runs.plan.user_files import files_of as saved_files
from harness.runtime.docker import compose_config
from harness.runtime.docker.compose_nodes import is_active
from tests.cli.commands import harness, need


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("COMPOSE_FILE", "COMPOSE_PROFILES", "COMPOSE_ENV_FILES"):
        monkeypatch.delenv(name, raising=False)


def write(path, **services):
    path.parent.mkdir(exist_ok=True)
    path.write_text(json.dumps({"services": services}))


@pytest.mark.parametrize(
    ("option", "listed", "expected"),
    [
        ("compose.yaml", "", "compose.yaml compose.override.yml"),
        ("docker-compose.yml", "", "docker-compose.yml compose.override.yml"),
        ("test.yml", "", "test.yml"),
        ("compose.yaml\ntest.yml", "", "compose.yaml test.yml"),
        ("compose.yaml", "compose.yaml:test.yml", "compose.yaml test.yml"),
        ("compose.yaml", "compose.yaml", "compose.yaml"),
        ("compose.yaml", "test.yml", "compose.yaml"),
    ],
)
def test_the_files_of_a_project(tmp_path, monkeypatch, option, listed, expected):
    for name in ("compose.yaml", "docker-compose.yml", "compose.override.yml", "test.yml"):
        write(tmp_path / name)
    monkeypatch.setenv("COMPOSE_FILE", listed)
    assert compose_config.files_of(option) == tuple(expected.split())


@pytest.mark.parametrize("listed", ["a.yml:b.yml", "app/a.yml:app/b.yml"])
def test_listed_files_are_found_from_another_folder(tmp_path, monkeypatch, listed):
    write(tmp_path / "app/a.yml")
    monkeypatch.setenv("COMPOSE_FILE", listed)
    assert compose_config.files_of("app/a.yml") == ("app/a.yml", "app/b.yml")


def test_each_named_file_must_exist(tmp_path):
    write(tmp_path / "b.yml")
    with pytest.raises(UsageError, match=r"^a\.yml: no such file"):
        compose_config.files_of("a.yml\nb.yml")


def test_several_files_are_repeated_and_saved(tmp_path):
    for name in ("a.yml", "b.yml"):
        write(tmp_path / "my app" / name)
    config = tmp_path / "my app/harness.toml"
    config.write_text('[target]\ncompose = ["a.yml", "b.yml"]\n')
    spec = spec_from(read_run(config))
    first, second = split_paths(spec.compose)
    assert shlex.join(["--compose", first, "--compose", second]) in spec_command(spec)
    assert [file.path.name for file in saved_files(spec)] == ["a.yml", "b.yml"]


@pytest.mark.docker
def test_the_command_line_keeps_the_first_of_two_files(tmp_path):
    need("docker")
    write(tmp_path / "b.yml")
    done = harness(
        "run", "--target", "etcd", "--compose", "a.yml", "--compose", "b.yml", cwd=tmp_path
    )
    assert (done.returncode, "a.yml: no such file" in done.stderr) == (2, True)


def test_texts_that_only_yaml_1_1_would_convert_stay_texts(tmp_path, monkeypatch):
    file = tmp_path / "a.yml"
    file.write_text("services: {a: {command: [test, a, =, 2001-12-14 21:59:43.10 -5]}}")
    monkeypatch.setattr(compose_config, "command", lambda: ["sh", "-c", 'cat "$2"', "compose"])
    command = compose_config.read(str(file))["services"]["a"]["command"]
    assert command == ["test", "a", "=", "2001-12-14 21:59:43.10 -5"]


@pytest.mark.docker
def test_compose_applies_the_files_and_profiles_in_dotenv(image, tmp_path):
    folder = tmp_path / "app"
    write(
        folder / "compose.yaml",
        a={"image": image, "profiles": ["store"]},
        b={"image": image, "profiles": ["debug"]},
    )
    write(folder / "test.yml", a={"environment": {"MODE": "test"}})
    (folder / ".env").write_text('COMPOSE_FILE=compose.yaml:test.yml\nCOMPOSE_PROFILES="store"\n')
    services = compose_config.read("app/compose.yaml")["services"]
    active = {
        name: service["environment"] for name, service in services.items() if is_active(service)
    }
    assert active == {"a": {"MODE": "test"}}
