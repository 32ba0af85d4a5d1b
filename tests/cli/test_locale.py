"""Tests the commands in locales whose encoding is not UTF-8."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest

from harness.core.verdict import ExitCode
from tests.cli.commands import ROOT, command, environment, need

ASCII = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
SIMULATED = """
# Café ✓
[target]
nodes = 3
[run]
runtime = "sim"
time-limit = "0.5s"
nemesis = "none"
seed = 1
"""
WITH_OUT = SIMULATED + 'out = "läufe-日本"'
OWN_SERVER = """
[target]
name = "bücher-日本"
server = "python3 store.py --me {address}:8000 --nodes {nodes:8000}"
nodes = 3
[client]
file = "client.py"
[run]
nemesis = "kill:all"
time-limit = "10s"
seed = 1
[suite]
test-count = 1
"""


@pytest.fixture(scope="module")
def latin_1(tmp_path_factory):
    folder = tmp_path_factory.mktemp("locales")
    build = ["localedef", "-f", "ISO-8859-1", "-i", "de_DE", str(folder / "latin")]
    if not shutil.which("localedef") or subprocess.run(build, check=False).returncode:
        pytest.skip("needs localedef and Debian's package locales")
    return {"LOCPATH": str(folder), "LC_ALL": "latin"}


def in_locale(variables, argv, folder):
    env = environment() | variables
    return subprocess.run(argv, cwd=folder, env=env, capture_output=True, check=False)


def test_a_file_with_accents_works_in_an_ascii_locale(tmp_path):
    (tmp_path / "harness.toml").write_text(SIMULATED, "utf-8")
    done = in_locale(ASCII, command("run"), tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert (tmp_path / "runs/latest/report.html").is_file()
    assert done.stdout.isascii() and b"? PASSED" in done.stdout


def test_a_path_outside_the_encoding_gets_advice(tmp_path):
    (tmp_path / "harness.toml").write_text(WITH_OUT, "utf-8")
    done = in_locale(ASCII, command("run"), tmp_path)
    assert done.returncode == ExitCode.ENVIRONMENT
    assert done.stderr == b"harness: The locale's encoding lacks '\\xe4'. Set LC_ALL=C.UTF-8.\n"


def test_the_library_reads_the_file_as_utf_8(tmp_path):
    (tmp_path / "harness.toml").write_text(WITH_OUT, "utf-8")
    script = (
        "from harness.runs.plan.config import default_file, read_run\n"
        "print(ascii(read_run(default_file())['out']))"
    )
    done = in_locale(ASCII, [sys.executable, "-c", script], tmp_path)
    assert done.stdout.decode().strip() == ascii("läufe-日本"), done.stderr


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize("kind", ["ascii", "latin-1"])
def test_all_commands_work_with_accents_in_the_systems_name(kind, tmp_path, request):
    need("netns")
    variables = ASCII if kind == "ascii" else request.getfixturevalue("latin_1")
    shutil.copy(ROOT / "examples/store/store.py", tmp_path / "store.py")
    shutil.copy(ROOT / "examples/store/client.py", tmp_path / "client.py")
    (tmp_path / "harness.toml").write_text(OWN_SERVER, "utf-8")
    steps = {
        "run": 1,
        "check runs/latest": 1,
        "report runs/latest": 0,
        "suite": 1,
        "report runs": 0,
    }
    for step, code in steps.items():
        done = in_locale(variables, command(*step.split()), tmp_path)
        assert (done.returncode, done.stderr) == (code, b""), done.stdout
    assert "bücher-日本" in (tmp_path / "runs/index.html").read_text("utf-8")


@pytest.mark.soak
def test_a_folder_with_a_latin_1_name_keeps_its_meaning(tmp_path, latin_1):
    folder = tmp_path / os.fsdecode(b"caf\xe9")
    folder.mkdir()
    (folder / "harness.toml").write_text(WITH_OUT.replace("-日本", ""), "utf-8")
    done = in_locale(latin_1, command("run"), folder)
    assert done.returncode == 0, done.stdout + done.stderr
    assert (folder / os.fsdecode(b"l\xe4ufe/latest/report.html")).is_file()
