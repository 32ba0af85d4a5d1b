"""Tests container/run with a program in the place of Docker."""

import json
import os
import shutil
import subprocess

import pytest

from tests.support.doc_pages import ROOT, blocks

DOCKER = """#!/bin/sh
[ "$1" != "$FAILING" ] || { echo "it failed" >&2; exit 1; }
case $1 in
image) cat "$HOME/label" ;;
build) printf '%s\\n' "$@" | sed -n 's/^quorum-harness.sources=//p' | tee "$HOME/label" ;;
run) printf '%s\\n' "$@" ;;
esac
"""


@pytest.fixture
def launch(tmp_path):
    """Calls the script of a small checkout, through a link."""
    shutil.copytree(ROOT / "container", tmp_path / "container")
    (tmp_path / ".dockerignore").write_text("*\n!harness\n")
    (tmp_path / "harness/__pycache__").mkdir(parents=True)
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    (tmp_path / "link").symlink_to("container/run")

    def launch(*arguments, **variables):
        variables |= {"HOME": str(tmp_path), "PATH": f"{tmp_path}:{os.defpath}"}
        command = [tmp_path / "link", *arguments]
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    return launch


def test_only_a_change_of_the_sources_causes_another_build(launch, tmp_path):
    assert "Building" in launch().stderr
    (tmp_path / "harness/__pycache__/new.pyc").touch()
    assert launch().stderr == ""
    (tmp_path / "harness/new.py").touch()
    assert launch(HARNESS_IMAGE="mine").stderr == ""
    assert "Building" in launch().stderr


def test_arguments_arrive_unchanged(launch):
    arguments = ["harness", "--server", "db '{data}' $HOME *", ""]
    passed = launch(*arguments, HARNESS_RUN_OPTIONS="--env *").stdout.splitlines()
    assert passed[0] == "run"
    assert passed[-7:] == ["--env", "*", "quorum-harness", *arguments]


@pytest.mark.parametrize("step", ["version", "build"])
def test_a_failure_of_docker_does_not_look_like_a_violation(launch, step):
    done = launch(FAILING=step)
    assert (done.returncode, done.stdout) == (5, "")
    assert done.stderr.splitlines()[-1].startswith("harness: ")


def test_the_dev_container_and_the_manual_have_the_same_options(launch):
    options = [it for it in launch().stdout.splitlines() if it.startswith("--") and "=" in it]
    assert json.loads((ROOT / ".devcontainer/devcontainer.json").read_text())["runArgs"] == options
    (command,) = (block for block in blocks("container.md") if block.startswith("docker run"))
    assert {*options} <= {*command.split()}
