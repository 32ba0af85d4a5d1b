"""Faults at calls, in an API that saves an order and ships it. The shop's log is the oracle."""

import json
import sys
from typing import Any
from urllib.request import urlopen

import msgspec
import pytest

import harness
from harness.core.capabilities.calls import HITS, Hit, telling_values
from harness.core.results.outcome import RunOutcome
from harness.debug.shrink.plan_search import shrink
from harness.debug.shrink.shrink import first_failure
from harness.debug.wanted import wanted_of
from harness.runs.plan import rehearsal
from harness.store import load_run
from tests.cli.commands import need
from tests.support.load import overload_ignored, rules_wait, without_report
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns

SERVER = """
import json, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

paths = set()

def ask(path):
    return json.load(urlopen(f"http://{sys.argv[2]}{path}", b""))

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        if not sys.argv[2:]:
            self.path = self.path.partition("?")[0]
            print(self.path + "\\n", end="", flush=True)
            answer = [*paths] if self.path == "/all" else self.path not in paths
            paths.add(self.path)
        else:
            answer = ask("/save" + self.path) and ask("/ship" + self.path)
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + json.dumps(answer).encode())

ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
"""


class Orders:
    def __init__(self, node):
        self.api, self.shop = node.address(8000), node.peer("shop").address(9000)

    def post(self, address, path):
        with urlopen(f"http://{address}/{path}", b"", 20) as answer:
            return json.load(answer)

    @harness.operation(order=harness.unique)
    def place(self, key, order):
        self.post(self.api, f"{order}?{key}")

    @harness.eventually
    def saved_orders_are_shipped(self, _key, calls):
        paths = self.post(self.shop, "all")  # Through the API, a fault could catch this call.
        orders = {call["order"] for call in calls.acknowledged("place") + calls.unknown("place")}
        saved = {order for order in orders if f"/save/{order}" in paths}
        assert saved <= {order for order in orders if f"/ship/{order}" in paths}


def run(folder, action):
    """Returns the record, and for each caught call whether it reached the shop."""
    need("netns")
    (folder / "server.py").write_text(SERVER)
    command = f"{sys.executable} {folder}/server.py"
    services = {
        "shop": {"command": f"{command} 9000"},
        "api": {"command": f"{command} 8000 {{shop:9000}}", "after": ["shop"]},
    }
    options = {"time_limit": 6, "recovery_timeout": 4, "operation_timeout": 20, "concurrency": 4}
    result = harness.run(
        workload=Orders,
        services=services,
        entry="api",
        nemesis=f"calls:{action}",
        rate=20,
        out=folder,
        **options,
    )
    assert result.folder
    record = load_run(result.folder)
    arrived = (result.folder / "nodes" / "shop" / "log.txt").read_text().split()
    hits = msgspec.convert(record.faults[0].took_effect.figures[HITS], list[Hit])
    caught = [hit for hit in hits if hit.step.round >= 0 and hit.values]
    # The servers get longer keys, but a hit names the history's key, so that clients can use it.
    placed = (made.call for made in record.history.operations if made.call.f == "Orders.place")
    assert {hit.values for hit in caught} <= {(*telling_values(call),) for call in placed}
    return record, {
        hit.step.call.split()[-1].replace("*", hit.values[0]) in arrived for hit in caught
    }


@pytest.mark.parametrize("action", ["lose", *map(in_soak, ("kill-before", "kill-after", "hold"))])
def test_only_a_kill_before_a_call_keeps_it_from_taking_effect(tmp_path, monkeypatch, action):
    monkeypatch.setattr(rehearsal, "LENGTHS", (3,))
    with rules_wait(0.5), without_report():  # The verdict does not matter here.
        assert run(tmp_path, action)[1] == {action != "kill-before"}


@pytest.mark.soak
def test_the_cause_names_the_call_and_shrink_tries_it_first(tmp_path):
    with overload_ignored():  # The order is never shipped, however long the rule waits.
        record, _ = run(tmp_path, "lose")
    assert record.ending.outcome is RunOutcome.BROKEN
    assert record.ending.cause.node == "api"
    assert "`POST /save/*`" in record.ending.cause.words
    first, tried = first_failure(record, wanted_of(record)), list[Any]()
    shrink(first, tried.append)
    [(_, call, action, *_)] = tried[0].schedule[0].fault.params["steps"]
    assert (call, action) == ("api → shop: POST /save/*", "lose")
