"""Clients overtake a held call, so that a cache that is filled late gets an old value."""

import json
import sys
from random import Random
from urllib.request import urlopen

import pytest

import harness
from harness.core.application import Application
from harness.core.operations import Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.results.outcome import RunOutcome
from harness.store import load_run
from harness.workloads.application import workload_of
from tests.cli.commands import ROOT, need
from tests.support.load import overload_ignored
from tests.support.rates import at_rate


class Prices:
    def __init__(self, node):
        self.api, self.db = node.address(8000), node.peer("db").address(9000)

    def post(self, address, path):
        with urlopen(f"http://{address}/{path}", b"", 20) as answer:
            return json.load(answer)

    @harness.operation(price=harness.unique)
    def set_price(self, product, price):
        self.post(self.api, f"set/{product}/{price}")

    @harness.operation(text=harness.unique)
    def add_note(self, product, text):
        self.post(self.api, f"note/{product}/{text}")

    @harness.query
    def price(self, product):
        return self.post(self.api, f"get/{product}")

    @harness.eventually
    def cache_is_current(self, product, _calls):
        assert self.price(product) == (self.post(self.db, f"get/{product}") or "0")


@pytest.mark.parametrize("held", ["a key in use", "a key that has ended"])
def test_each_operation_follows_on_the_key_of_a_held_call_and_then_none(held):
    workload = workload_of(Application(Prices))(Random(1), WorkloadOptions(("api",), 5))

    def call():
        made = workload.next(0)
        workload.ended(made, Completion(Outcome.OK))
        return made

    before = [call().key for _ in range(1 if held == "a key in use" else 100)]
    workload.overtake({before[0], "123456"})
    after = [call() for _ in range(100)]
    assert {(made.f, made.key) for made in after[:2]} == {
        ("Prices.set_price", before[0]),
        ("Prices.add_note", before[0]),
    }
    assert before[0] not in {made.key for made in after[2:]}


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize("mode", ["bug", "correct"])
def test_holds_show_a_late_fill(tmp_path, mode):
    need("netns")
    command = f"{sys.executable} {ROOT}/tests/services/cached_prices.py"
    services = {name: {"command": command} for name in ("db", "cache")}
    services["api"] = {"command": f"{command} api {mode}", "nodes": 2, "after": ["db", "cache"]}
    system = {"workload": Prices, "services": services, "entry": "api", "out": tmp_path}

    def run(seed):
        result = harness.run(**system, nemesis="calls:hold", time_limit=17, rate=25, seed=seed)
        return load_run(result.folder).ending

    def is_stale(ending):
        return ending.outcome is RunOutcome.BROKEN and "cache_is" in ending.sentence

    if mode == "bug":
        with overload_ignored():  # The old value stays, however long the rule waits.
            at_rate(2, 3, run, is_stale)
    else:
        ending = at_rate(1, 3, run, lambda end: end.exit_code <= 1)
        assert ending.outcome is RunOutcome.PASSED
