"""Tests copies of the repository that have no symbolic links, such as an unpacked ZIP."""

import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from harness.cli.new import LANGUAGES, TEMPLATES
from harness.runs.versions import code
from harness.runtime.sources import LINKED, sources

ROOT = Path(__file__).parents[2]


@pytest.fixture
def unpacked(tmp_path):
    for name in ("harness", *LINKED):
        ignore = shutil.ignore_patterns("__pycache__", *LINKED)
        shutil.copytree(ROOT / name, tmp_path / name, ignore=ignore)
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, tmp_path)
    for name in LINKED[1:]:  # The first link is missing.
        (tmp_path / "harness" / name).write_text(f"../{name}")
    return tmp_path


def test_nodes_find_all_sources(unpacked):
    program = "import harness.target.server, harness.runs.versions as v; print(v.code())"
    printed = subprocess.check_output([sys.executable, "-ESc", program], cwd=unpacked, text=True)
    assert printed.strip() == code()


@pytest.mark.slow
def test_the_wheel_has_all_files(unpacked):
    # uv needs half of pip's processor time, but does not know an index that was set for pip.
    with_uv = ["uv", "build", "--wheel", "--no-cache", "--python", sys.executable, "--out-dir", "."]
    if subprocess.call([sys.executable, "-m", *with_uv], cwd=unpacked):
        with_pip = ["pip", "wheel", "--no-deps", "."]
        subprocess.check_call([sys.executable, "-m", *with_pip], cwd=unpacked)
    with zipfile.ZipFile(next(unpacked.glob("*.whl"))) as wheel:
        packed = {name for name in wheel.namelist() if ".dist-info/" not in name}
    data = [*ROOT.glob("reports/assets/*"), *(ROOT / name / "py.typed" for name in ("", *LINKED))]
    data += [
        ROOT / "templates" / name / path.name
        for name in LANGUAGES
        for path in (TEMPLATES / name).iterdir()
    ]
    assert packed == {*sources("harness/"), *(f"harness/{path.relative_to(ROOT)}" for path in data)}
