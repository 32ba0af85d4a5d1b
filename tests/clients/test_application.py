"""An application's own operations, from its file to the verdict."""

from __future__ import annotations

import json
import shutil
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

import harness as library
from harness.checker.causes.likely import likely_cause
from harness.core import operations
from harness.core.errors import UsageError
from harness.core.findings import BROKEN_INVARIANT, BROKEN_RULE, UNLIKE_THE_MODEL, WRONG_ALONE
from harness.core.operations import Outcome
from harness.runs.plan import plugins, rehearsal
from harness.store import load_run
from harness.workloads.application import ApplicationWorkload
from tests.cli.commands import ROOT, harness, harness_process, need
from tests.programs import wallet_server
from tests.support.load import rules_wait, without_live_check, without_report

HOTEL = ROOT / "examples" / "application" / "hotel.py"
SERVER = f"{sys.executable} -S {wallet_server.__file__}"
WALLET = """
import runpy
import harness

Line = runpy.run_path(SERVER)["Line"]

def covered(money):
    return money >= 0

class Money:
    def __init__(self):
        self.money = 10

    def transfer(self, amount):
        enough = amount <= self.money
        self.money -= amount * enough
        return enough

    def members(self):
        return self.money

class Wallet:
    model = Money

    def __init__(self, node):
        self.line = Line(ADDRESS)

    def close(self):
        self.line.file.close()

    def set_up_key(self, key):
        self.line.ask("set_up_key", key)

    @harness.operation(amount=[1, 2, 3])
    def transfer(self, key, amount):
        return self.line.ask("transfer", key, {"amount": amount})

    @harness.query(invariant=covered)
    def members(self, key):
        return self.line.ask("members", key)
""".replace("SERVER", repr(wallet_server.__file__))
"""Its methods have the names of a built-in function and of an operator's action."""
SHORT = ("--max-outage", "0", "--rate", "400", "--concurrency", "3", "--seed", "1")
RUN = ("run", "--workload", "wallet.py", "--runtime", "none", *SHORT)


@pytest.fixture(autouse=True)
def _short_and_forgotten() -> Iterator[None]:
    """The load ends when the first threads have made enough calls, however busy the machine is."""
    draw, made = ApplicationWorkload.next, Counter[object]()

    def limited(workload: ApplicationWorkload, thread: int) -> object:
        made[workload, thread] += 1
        return draw(workload, thread) if min(made[workload, it] for it in range(3)) < 40 else None

    with (
        patch.dict(operations._table),
        patch.object(ApplicationWorkload, "next", limited),
        without_live_check(),
        patch.object(rehearsal, "SETTLE_S", 0),
        patch.object(rehearsal, "LENGTHS", (3, 20)),
    ):
        yield


@pytest.fixture
def server(tmp_path: Path) -> Iterator[wallet_server.Server]:
    with wallet_server.Server(("127.0.0.1", 0), "correct") as made:
        threading.Thread(target=made.serve_forever, args=[0.01], daemon=True).start()
        address = repr(f"127.0.0.1:{made.server_address[1]}")
        (tmp_path / "wallet.py").write_text(WALLET.replace("ADDRESS", address))
        yield made
        made.shutdown()


def edit(file: Path, old: str, new: str) -> None:
    assert old in file.read_text()
    # Within one second, Python's cache notices only a new size.
    file.write_text(file.read_text().replace(old, new) + "\n" * (len(old) + 1))


def findings(folder: Path) -> set[str]:
    results = load_run(folder / "runs" / "latest").results
    return {it.kind for result in results for it in result.anomalies}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "is_program"), [("correct", False), ("cached", False), ("cached", True)]
)
def test_only_the_faulty_server_is_reported(tmp_path, server, mode, is_program) -> None:
    server.mode, is_faulty = mode, mode == "cached"
    client = ("--client", f"{SERVER} call 127.0.0.1:{server.server_address[1]}") * is_program
    done = harness(*RUN, *client, cwd=tmp_path)
    assert done.returncode == is_faulty, done.stdout + done.stderr
    assert findings(tmp_path) == ({BROKEN_INVARIANT, UNLIKE_THE_MODEL} if is_faulty else set())
    assert load_run(tmp_path / "runs" / "latest").history.outcomes()[2]
    assert harness("check", "runs/latest", cwd=tmp_path).returncode == is_faulty
    edit(tmp_path / "wallet.py", "money >= 0", "money > 3")
    assert harness("check", "runs/latest", cwd=tmp_path).returncode == 1
    (tmp_path / "wallet.py").unlink()
    assert harness("report", "runs/latest", cwd=tmp_path).returncode == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("money >= 0", "money > 3", "covered"),
        ("return money >= 0", "assert money > 3, 'too poor'", "too poor"),
        ("amount <= self.money", "amount < self.money", "transfer(amount="),
    ],
)
@without_report()
def test_a_rule_that_one_client_breaks_is_no_race(tmp_path, server, old, new, named) -> None:
    edit(tmp_path / "wallet.py", old, new)
    assert harness(*RUN, cwd=tmp_path).returncode == 1
    record = load_run(tmp_path / "runs" / "latest")
    (found,) = (it for one in record.results for it in one.anomalies if it.kind == WRONG_ALONE)
    assert named in found.sentence
    assert likely_cause(record).evidence == (found.sentence,)


@without_report()
def test_a_wrong_answer_counts_even_if_the_load_does_not_repeat_it(tmp_path, server) -> None:
    edit(tmp_path / "wallet.py", 'ask("members", key)', 'ask("members", key) + ("alone" in key)')
    assert (harness(*RUN, cwd=tmp_path).returncode, findings(tmp_path)) == (1, {WRONG_ALONE})
    assert harness("check", "runs/latest", cwd=tmp_path).returncode == 1


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("money >= 0", "cash >= 0", "wallet.py, line 8"),
        ("return money >= 0", "money >= 0", "None"),
        ("money >= 0", "money", "10"),
        ("return enough", "return self.enough", "AttributeError"),
        ("return enough", "Money.n = getattr(Money, 'n', 0) + 1; return Money.n", "__init__"),
        ('{"amount": amount}', "mount", "NameError"),
        ('ask("members", key)', "file.fileno", "never succeeded"),
    ],
)
@without_report()
def test_a_mistake_is_no_violation(tmp_path, server, old, new, named) -> None:
    edit(tmp_path / "wallet.py", old, new)
    done = harness(*RUN, cwd=tmp_path)
    assert (done.returncode, findings(tmp_path)) == (2, set())
    assert named in load_run(tmp_path / "runs" / "latest").ending.sentence


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("(amount=[1, 2, 3])", ""),
        ("amount=[1, 2, 3]", "[1, 2, 3]"),
        ("[1, 2, 3]", "[]"),
        ("[1, 2, 3]", "3"),
        ("[1, 2, 3]", "[object()]"),
        ("harness.operation", "harness.query"),
        ("invariant=covered", "invariant='covered'"),
        ("covered(money)", "covered(self, money)"),
        ("transfer(self, amount)", "transfer(self, key, amount)"),
        ("members(self, key)", "members(self)"),
        ("model = Money", "model = Money()"),
        ("@harness", "# "),
    ],
)
def test_a_wrong_declaration_is_refused(tmp_path, old, new) -> None:
    (file := tmp_path / "wallet.py").write_text(WALLET)
    edit(file, old, new)
    with pytest.raises(UsageError):
        plugins.application(str(file))


@without_report()
def test_one_wrong_answer_to_the_single_client_is_no_mistake(tmp_path) -> None:
    answers = iter([0, 0, 0, -1])

    class Lagging:
        def __init__(self, node: object) -> None: ...

        @library.operation
        async def close(self, key: str) -> None: ...

        @library.query(invariant=lambda result, least: result >= least, least=[0])
        async def read(self, key: str, least: int) -> int:
            return next(answers, 0)

    result = library.run(client=Lagging, runtime="none", rate=0, out=tmp_path)
    assert result.passed, result.story


@pytest.mark.slow
@pytest.mark.parametrize("is_damaged", [False, True])
@without_report()
def test_a_rare_mistake_is_told_from_a_damaged_system(tmp_path, is_damaged) -> None:
    """Neither shows before the load, in which a key gets more changes than before it."""
    counts: Counter[str] = Counter()

    class Clicks:
        def __init__(self, node: object) -> None: ...

        @library.operation
        async def click(self, key: str) -> None:
            counts[key] += 1

        @library.query(invariant=lambda clicks: clicks != 3)
        async def clicks(self, key: str) -> int:
            return 3 if is_damaged and counts.total() > 20 else min(3, counts[key])

    with patch.object(rehearsal, "LENGTHS", (2,)):
        result = library.run(workload=Clicks, runtime="none", rate=0, seed=1, out=tmp_path)
    assert len(result.history) > 100
    assert result.ending.exit_code == 1, result.story
    kinds = {it.kind for one in load_run(tmp_path / "latest").results for it in one.anomalies}
    assert (WRONG_ALONE in kinds) != is_damaged


def test_the_example_of_the_docs_passes_on_sqlite(tmp_path) -> None:
    assert len(HOTEL.read_text().splitlines()) <= 25
    assert HOTEL.read_text() in (ROOT / "docs/application.md").read_text()
    done = harness("run", "--workload", str(HOTEL), "--sql", "sqlite:///t.db", *SHORT, cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("statement", "named"),
    [
        ("self.db.execute('SELECT nothing_there')", "nothing_there"),
        ("self.db.execute('/* done */ commit')", "harness.Failed"),
        ("self.db.commit()", "harness.Failed"),
        ("with suppress(Exception): self.db.execute('SELECT * FROM gone')", "gone"),
    ],
)
@without_report()
def test_wrong_sql_is_a_mistake(tmp_path, statement, named) -> None:
    (file := tmp_path / "hotel.py").write_text(f"from contextlib import *\n{HOTEL.read_text()}")
    edit(file, "return True", f"{statement}\n        return True")
    done = harness("run", "--client", "hotel.py", "--sql", "sqlite:///t.db", *SHORT, cwd=tmp_path)
    assert done.returncode == 2, done.stdout + done.stderr
    assert named in load_run(tmp_path / "runs" / "latest").ending.sentence


def test_the_verdict_and_the_bug_report_name_the_application_and_the_level(tmp_path) -> None:
    (file := tmp_path / "hotel.py").write_text(HOTEL.read_text())
    edit(file, "return False", "pass")
    harness("run", "--workload", "hotel.py", "--sql", "sqlite:///t.db", *SHORT, cwd=tmp_path)
    title, _, verdict, *_ = (tmp_path / "runs/latest/issue.md").read_text().splitlines()
    assert title.startswith("# hotel on SQLite")
    assert verdict.startswith("hotel on SQLite at serializable ")


@without_report()
def test_an_exception_rolls_the_transaction_back(tmp_path) -> None:
    class Notes:
        def __init__(self, db: Any) -> None:
            self.db = db

        def set_up_cluster(self) -> None:
            self.db.execute("CREATE TABLE notes (k TEXT, kept INT)")

        @library.operation(kept=[0, 1, 1])
        def add(self, key: str, kept: int) -> None:
            assert self.db.execute("INSERT INTO notes VALUES (?, ?)", [key, kept]).rowcount == 1
            if not kept:
                raise library.Failed("changed my mind")

        @library.query(invariant=lambda row: row == [0])
        def unwanted(self, key: str) -> object:
            with self.db.cursor() as cursor:
                cursor.execute("SELECT count(*) FROM notes WHERE NOT kept")
                return cursor.fetchone()

    options: dict[str, Any] = {"rate": 0, "concurrency": 3, "txn_pause": 0, "seed": 1}
    result = library.run(workload=Notes, sql=f"sqlite:///{tmp_path}/t.db", out=tmp_path, **options)
    assert result.passed, result.story
    ends = {(it.outcome, it.error) for it in result.history.operations}
    assert (Outcome.FAIL, "changed my mind") in ends


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize("mode", ["correct", "cached"])
def test_faults_replay_and_shrinking_in_netns(tmp_path, mode) -> None:
    need("netns")
    (tmp_path / "wallet.py").write_text(WALLET.replace("ADDRESS", "str(node.address(8000))"))
    done = harness_process(
        *("run", "--workload", "wallet.py", "--server", f"{SERVER} serve {mode}", "--nodes", "1"),
        *("--nemesis", "pause", "--time-limit", "20", "--operation-timeout", "1", "--seed", "1"),
        cwd=tmp_path,
    )
    assert done.returncode == (mode == "cached"), done.stdout + done.stderr
    if mode == "cached":
        first = load_run((tmp_path / "runs" / "latest").resolve())
        assert first.noticed
        for command in (("replay",), ("shrink", "--budget", "120")):
            done = harness_process(*command, str(first.folder), cwd=tmp_path)
            assert done.returncode == 1, done.stdout + done.stderr
        assert len(load_run(tmp_path / "runs" / "latest").history) < len(first.history)


@pytest.mark.soak
@pytest.mark.docker
@pytest.mark.parametrize("nemesis", ["pause", "kill"])
def test_only_a_kill_empties_the_wallets_in_docker(tmp_path, image, nemesis) -> None:
    text = WALLET.replace("ADDRESS", "str(node.address(8000))").replace("(invariant=covered)", "")
    (tmp_path / "wallet.py").write_text(text)
    shutil.copy(wallet_server.__file__, tmp_path / "server.py")
    command, volumes = "python3 /server.py serve correct", ["./server.py:/server.py:ro"]
    services = {"a": {"image": image, "command": command, "volumes": volumes}}
    (tmp_path / "compose.yml").write_text(json.dumps({"services": services}))
    done = harness_process(
        *("run", "--workload", "wallet.py", "--compose", "compose.yml", "--nemesis", nemesis),
        *("--time-limit", "20", "--seed", "1"),
        cwd=tmp_path,
    )
    assert done.returncode == (nemesis == "kill"), done.stdout + done.stderr
    assert findings(tmp_path) <= {UNLIKE_THE_MODEL}


RULE = """
    @harness.eventually
    def all_is_booked(self, key, calls):
        spent = sum(call["amount"] for call in calls.acknowledged("transfer") if call.result)
        assert self.members(key) <= 10 - spent
"""


@pytest.mark.parametrize("kind", ["class", "async", "program"])
@pytest.mark.soak
def test_an_eventual_rule_is_stored_for_the_check(tmp_path, server, kind) -> None:
    (file := tmp_path / "wallet.py").write_text(file.read_text() + RULE)
    edit(file, "10 - spent", "(-1 if key[0] + key[13:] == 'k1' else 10 - spent)")
    if kind == "async":
        edit(file, "def all_is", "async def all_is")
    client = ("--client", f"{SERVER} call 127.0.0.1:{server.server_address[1]}")
    with patch("harness.checker.application.eventual_rules.STILL", 0), rules_wait(2):
        options = (*RUN, *(client if kind == "program" else ()))
        done = harness(*options, cwd=tmp_path)
        assert done.returncode == 1, done.stdout + done.stderr
        assert harness("check", "runs/latest", cwd=tmp_path).returncode == 1
    results = load_run(tmp_path / "runs" / "latest").results
    assert [found.key for result in results for found in result.anomalies] == ["k1"]
    assert "`assert self.members(key) <=" in " ".join(done.stdout.split())
    assert (
        "<code>assert self.members(key) &lt;=" in (tmp_path / "runs/latest/report.html").read_text()
    )


TICKETS = """
import harness

class Tickets:
    def __init__(self, db):
        self.db = db

    def set_up_cluster(self):
        self.db.execute("CREATE TABLE IF NOT EXISTS tickets (id INT PRIMARY KEY, show TEXT)")

    @harness.operation(ticket=harness.unique, retry=True)
    def sell(self, show, ticket):
        self.db.execute("INSERT INTO tickets VALUES (?, ?)", [ticket, show])

    @harness.eventually
    def all_are_sold(self, show, calls):
        sold = self.db.execute("SELECT id FROM tickets WHERE show = ?", [show])
        assert {(call["ticket"],) for call in calls.acknowledged("sell")} <= set(sold)
"""
SELL = ("run", "--workload", "tickets.py", "--sql", "sqlite:///t.db", *SHORT)


@patch("harness.engine.final_reads.eventual_rules.QUIET", 0)
@without_report()
def test_unique_numbers_are_new_in_a_database_that_keeps_its_rows(tmp_path) -> None:
    (tmp_path / "tickets.py").write_text(TICKETS)
    for _ in range(2):
        done = harness(*SELL, cwd=tmp_path)
        assert done.returncode == 0, done.stdout + done.stderr


@patch.object(rehearsal, "ENOUGH_S", 0.01)
def test_a_mistake_in_an_eventual_rule_ends_the_run_before_the_load(tmp_path) -> None:
    (tmp_path / "tickets.py").write_text(TICKETS.replace('call["ticket"]', 'call["seat"]'))
    assert harness(*SELL, cwd=tmp_path).returncode == 2
    record = load_run(tmp_path / "runs" / "latest")
    assert "KeyError: 'seat' (tickets.py, line 18)" in record.ending.sentence
    assert not record.history


FILES = """
import os
import harness

class Files:
    def __init__(self, node):
        self.folder = node.data

    @harness.operation(name=harness.unique)
    def create(self, key, name):
        open(f"{self.folder}/{name}", "w").close()

    @harness.eventually
    def are_kept(self, key, calls):
        for call in calls.acknowledged("create"):
            assert call in [{"name": int(name)} for name in os.listdir(self.folder)]
"""


@pytest.mark.soak
@pytest.mark.netns
def test_a_rule_of_an_embedded_class_finds_a_missing_sync(tmp_path) -> None:
    need("netns")
    (tmp_path / "files.py").write_text(FILES)
    options = ("--embedded", "files.py", "--nemesis", "crash:every", "--recovery-timeout", "3")
    done = harness_process("run", "--workload", "files.py", *options, cwd=tmp_path)
    assert findings(tmp_path) == {BROKEN_RULE}, done.stdout + done.stderr
