"""Without root, the servers in Docker belong to another user than the agent."""

import subprocess

import pytest

from tests.cli.commands import SLOW_START, command, environment
from tests.support.ordinary_user import as_ordinary_user


@pytest.mark.soak
@pytest.mark.docker
@pytest.mark.usefixtures("image")
def test_an_ordinary_user_limits_open_files_in_docker(tmp_path):
    tmp_path.chmod(0o777)
    options = ("--runtime=docker", "--nodes=3", "--nemesis=resources:files", "--time-limit=15")
    words = as_ordinary_user(command("run", *options, SLOW_START), tmp_path)
    subprocess.run(words, env=environment(), cwd=tmp_path, check=True)
