"""Plants made-up secrets in a set-up, and searches everything that leaves the run's folder."""

from __future__ import annotations

import base64
import gzip
import re
import sys
from pathlib import Path

import pytest

from harness.core.util.files import is_private
from harness.store import load_run
from tests.cli.commands import harness, harness_process, need
from tests.cli.github import PROGRAMS, GitHub, install

pytestmark = [pytest.mark.slow, pytest.mark.netns]

MARK = b"Zq9"
"""Each secret begins and ends with this text, so that a part of it is found too."""

SERVER = """
import os, socket, sys
values = [*sys.argv[3::2], os.environ["DB_PASSWORD"], open(sys.argv[1]).read().split()[-1]]
assert "***" not in str(values)
print("ERROR refused", *values, values, flush=True)
if os.environ["DIES"] == "1":
    sys.exit(f"FATAL {values * 9}")
listener = socket.create_server(("", 8000))
while True:
    with listener.accept()[0] as connection:
        connection.sendall(" ".join(values).encode())
"""
CLIENT = """
import itertools, os, socket
import harness

PASSWORD = "Zq9clientZq9"
CALLS = itertools.count(1)

class Client:
    def __init__(self, node):
        with socket.create_connection(tuple(node.address(8000))) as connection:
            self.echo = f"{PASSWORD} {os.environ['SHOP_TOKEN']} {connection.recv(999).decode()}"
        print("connected", self.echo)

    def settings(self):
        return {"greeting": self.echo}

    def write(self, key, value):
        if next(CALLS) % 2:
            raise harness.Failed(self.echo)

    def read(self, key):
        return PASSWORD if next(CALLS) > 20 else None
"""
CONFIG = f"""
[target]
nodes = 1
server = '''env DIES=0 DB_PASSWORD=Zq9envZq9 {sys.executable} shop.py shop.conf
  --password 'Zq9 <a&b>"é Zq9' --peer db://app:Zq9u%40rlZq9@db/shop --api-key Zq9keyZq9'''
[client]
file = "client.py"
[run]
runtime = "netns"
workload = "register"
nemesis = "none"
time-limit = 1
concurrency = 2
[suite]
test-count = 1
json = true
"""
FILES = {
    "shop.py": SERVER,
    "shop.conf": "gossip = Zq9fileZq9\n",
    "client.py": CLIENT,
    "harness.toml": CONFIG,
}


def leaks(outputs: dict[str, bytes]) -> dict[str, list[bytes]]:
    found = {}
    for name, content in outputs.items():
        text = re.sub(
            rb"H4sI[\w+/=]+", lambda rows: gzip.decompress(base64.b64decode(rows[0])), content
        )
        text = re.sub(rb"'sha256-\S+'", b"", text)
        if MARK in text:
            found[name] = re.findall(rb".{0,40}" + MARK + rb".{0,20}", text)[:3]
    return found


def public_files(folder: Path) -> dict[str, bytes]:
    files = filter(Path.is_file, folder.glob("runs/**/*"))
    return {str(path): path.read_bytes() for path in files if not is_private(path)}


@pytest.fixture(autouse=True)
def _with_token(monkeypatch: pytest.MonkeyPatch) -> None:
    need("netns")
    monkeypatch.setenv("SHOP_TOKEN", "Zq9callerZq9")


@pytest.mark.soak
def test_the_action_shares_no_secret_and_the_run_can_be_repeated(tmp_path: Path) -> None:
    github = GitHub(tmp_path, tmp_path / "bin")
    github.programs.mkdir()
    for name, script in (PROGRAMS | {"harness": f'exec {sys.executable} -m harness "$@"'}).items():
        install(github, name, script)
    job = github.job(FILES)
    job.env["OWN_PROCESS"] = "yes"  # The output of each step must be in the log.
    (job.workspace / "shop.conf").chmod(0o600)
    job.use()
    uploaded, (cached,) = github.artifacts[1, "harness-runs"], github.caches.values()
    names = {Path(name).name for name in uploaded}
    assert names >= {"index.html", "junit.xml", "report.html", "issue.md", "verdict.json"}, job.log
    assert "::error" in job.log and "connected ***" in job.log
    summary = Path(job.env["GITHUB_STEP_SUMMARY"]).read_bytes()
    assert not leaks(uploaded | cached | {"log": job.log.encode(), "summary": summary})

    plans = [*job.workspace.glob("runs/*/*/plan.json")]  # The suite adds a reduced run.
    assert {plan.stat().st_mode & 0o777 for plan in plans} == {0o600}
    (plan,) = (plan for plan in plans if not load_run(plan.parent).plan.shrunk_from)
    assert harness("replay", str(plan.parent), cwd=job.workspace).returncode == 1


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("env DIES=0 DB_PASSWORD=Zq9env", "DB_PASSWORD=Zq9.env"),
        ('"Zq9clientZq9"', '"Zq9clientZq9" + typo'),
        ("next(CALLS) % 2", 'typo("Zq9clientZq9")'),
    ],
    ids=["command", "import", "call"],
)
@pytest.mark.soak
def test_a_mistake_of_the_user_shows_no_secret(old: str, new: str, tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text.replace(old, new))
    (tmp_path / "shop.conf").chmod(0o600)
    done = harness_process("suite", cwd=tmp_path)
    assert done.returncode == 2
    assert not leaks(public_files(tmp_path) | {"console": (done.stdout + done.stderr).encode()})


def test_the_last_words_of_a_server_have_no_secret(tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text.replace("DIES=0", "DIES=1"))
    (tmp_path / "shop.conf").chmod(0o600)
    done = harness_process("run", "--json", cwd=tmp_path)
    assert done.returncode == 5 and "FATAL" in done.stdout
    (tmp_path / "shop.conf").unlink()  # A later command has only the folder.
    assert not harness_process("report", "runs/latest", "runs", cwd=tmp_path).returncode
    outputs = public_files(tmp_path)
    assert {Path(name).name for name in outputs} >= {"report.html", "junit.xml", "index.html"}
    assert not leaks(outputs | {"console": (done.stdout + done.stderr).encode()})
