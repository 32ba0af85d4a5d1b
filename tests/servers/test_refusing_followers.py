"""Tests the verdict on a small store whose followers refuse all requests.

The first node is always the leader. It keeps its data in a file, or only in memory.
"""

from __future__ import annotations

import json
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

import harness
from harness.core import findings
from harness.core.operations import Outcome
from harness.store.load import load_run
from harness.workloads.register import Register
from tests.cli.commands import need
from tests.support.load import faults_after, overload_ignored, without_live_check, without_report
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns

STORE = """
import json, os, sys, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

index, path = int(sys.argv[1]), sys.argv[2]
data = json.load(open(path)) if os.path.exists(path) else {}
lock = threading.Lock()

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with lock:
            self.answer()

    def answer(self):
        key, _, value = self.path[1:].partition("/")
        if value:
            data[key] = int(value)
            if path != "-":
                with open(path + ".new", "w") as file:
                    json.dump(data, file)
                os.replace(path + ".new", path)
        self.send_response(200 if index == 1 else 409)
        self.end_headers()
        self.wfile.write(json.dumps(data.get(key)).encode())

    def log_message(self, *_):
        pass

ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""


class Client:
    """Calls one node. A follower answers with status 409."""

    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(8000)}"

    def read(self, key: str) -> Any:
        return self.ask(key)

    def write(self, key: str, value: int) -> None:
        self.ask(f"{key}/{value}")

    def ask(self, path: str) -> Any:
        try:
            with urlopen(f"{self.url}/{path}", timeout=2) as answer:
                return json.load(answer)
        except HTTPError as error:
            error.close()
            raise harness.Failed("not the leader") from None


def written_keys(calls) -> set[Any]:
    return {it.call.key for it in calls if it.call.f != "read" and it.outcome is Outcome.OK}


def have_many_keys(calls) -> bool:
    """The last six keys are read at every node anyway. Older ones also get no later write."""
    return len(written_keys(calls)) >= 16


@pytest.mark.soak
@pytest.mark.parametrize(
    ("durable", "promise"),
    [in_soak(True, "linearizable"), (False, "linearizable"), in_soak(False, "sequential")],
)
@without_live_check()
@without_report()
def test_every_key_is_read_although_followers_refuse(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, promise: str, *, durable: bool
) -> None:
    need("netns")
    monkeypatch.setattr(Register, "life", (10, 20))
    (tmp_path / "store.py").write_text(STORE)
    file = "{data}/data.json" if durable else "-"
    with nullcontext() if durable else overload_ignored(), faults_after(have_many_keys):
        result = harness.run(
            server=f"python3 {tmp_path}/store.py {{index}} {file}",
            client=Client,
            nemesis="kill:all",
            runtime="netns",
            nodes=3,
            rate=60,
            time_limit=4,
            seed=1,
            promise=promise,
            recovery_timeout=30 if promise == "linearizable" else 10,
            keep_going=True,
            out=tmp_path / "runs",
        )
    (folder,) = (path.parent for path in (tmp_path / "runs").rglob("plan.json"))
    record = load_run(folder)
    operations = record.history.operations
    written = written_keys(operations)
    final = {it.call.key: it.result for it in operations if it.final and it.outcome is Outcome.OK}
    assert written <= final.keys()
    lost = [key for key in written if final[key] is None]
    assert bool(lost) is not durable
    assert result.passed is durable, result.story
    if not durable:
        (anomaly, *_) = next(it.anomalies for it in record.results if it.anomalies)
        assert anomaly.kind == findings.LOST_WRITE
        assert f"{len(lost)} of {len(written)} keys are gone for good" in anomaly.sentence
        assert "The servers keep their data only in memory" in result.story
