"""Tests that no code of the user, and no secret of a checked history, is in what people share."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.core.util.files import is_private
from tests.cli.commands import harness
from tests.support.load import load_until_written

SECRET = "Otter6Flint24"
CLIENT = f"""\
import wire

class Store:
    def __init__(self, node):
        self.data = wire.connect(node.name, "admin", "{SECRET}")

    def read(self, key):
        return None

    def write(self, key, value):
        self.data[key] = value
"""
WIRE = f"""\
DB_PIN = "{SECRET}"

def connect(host, user, word):
    return {{}}
"""


def shared(folder: Path) -> str:
    files = filter(Path.is_file, folder.glob("runs/**/*"))
    return "".join(path.read_text(errors="replace") for path in files if not is_private(path))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "code"),
    [("", "", 1), ("wire.connect", "wire.conect", 2), ('")\n', '"\n', 2)],
    ids=["violation", "wrong name", "wrong syntax"],
)
def test_a_run_names_the_files_of_the_user_without_their_text(old, new, code, tmp_path):
    (tmp_path / "client.py").write_text(CLIENT.replace(old, new))
    (tmp_path / "wire.py").write_text(WIRE)
    options = "--runtime none --nodes 127.0.0.1 --client client.py --time-limit 0.3 --concurrency 1"
    with load_until_written(1):  # The only client mostly reads.
        done = harness("run", *options.split(), cwd=tmp_path)
    text = done.stdout + done.stderr + shared(tmp_path)
    assert done.returncode == code
    assert ("wire.py" if code == 1 else "client.py, line 5") in text
    assert SECRET not in text and "admin" not in text


HISTORY = """\
client,op,key,value,error,start,end
1,put,x,a,,1.0,1.1
3,put,x,c,{},1.11,1.12
1,put,x,b,,1.2,1.3
2,get,x,a,,1.4,1.5
"""


@pytest.mark.parametrize("option", ["--json", "--html=report.html"])
@pytest.mark.parametrize(
    "error",
    [
        f"timeout calling postgres://app:{SECRET}@db/shop",
        f"{'the connection was reset ' * 2}by postgres://app:{SECRET}@db/shop",
        f"cannot connect: host=db password={SECRET}",
        f"login with {SECRET} was slow",
    ],
)
def test_the_errors_of_a_history_are_shown_without_secrets(error, option, tmp_path, monkeypatch):
    if error.startswith("login"):
        monkeypatch.setenv("DB_PASSWORD", SECRET)
    (tmp_path / "history.csv").write_text(HISTORY.format(error))
    done = harness("check", "history.csv", option, cwd=tmp_path)
    text = done.stdout + done.stderr + "".join(map(Path.read_text, tmp_path.glob("*.html")))
    assert done.returncode == 1 and "***" in text
    assert SECRET[:5].lower() not in text.lower()


def test_a_line_that_cannot_be_read_is_quoted_without_secrets(tmp_path):
    (tmp_path / "history.edn").write_text(f'["postgres://app:{SECRET * 3}@db/shop"]')
    done = harness("check", "history.edn", cwd=tmp_path)
    assert done.returncode == 2 and SECRET[:5] not in done.stderr
