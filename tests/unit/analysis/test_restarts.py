"""The one restart, with a server whose starts follow a script."""

import asyncio
from types import SimpleNamespace

import pytest

from harness.analysis.exits import Exited
from harness.analysis.restarts import NotStarted, Serving, Silent, bring_all_back, bring_back
from harness.core.cluster import ProcessState
from harness.core.errors import EnvironmentFailure
from tests.support.fakes import run

START_S = 2.0


class Scripted:
    """After each start, the server ``serves``, ``hangs`` or ``crashes``. Or the start ``fails``."""

    def __init__(self, folder, *lives):
        self.cluster = SimpleNamespace(processes=self, home=lambda _: folder)
        self.log = folder / "log.txt"
        self.log.write_text("panic: of an earlier life\n")
        self.lives = [*lives]
        self.life = "crashes"
        self.ready_s = 0.0

    async def start(self, node):
        life = self.lives.pop(0)
        if life == "fails":
            raise EnvironmentFailure("no such program")
        self.life = life
        self.ready_s = asyncio.get_running_loop().time() + START_S
        with self.log.open("a") as log:
            print(f"{len(self.lives)} lives left", file=log)

    def has_come_to(self, life):
        return self.life == life and asyncio.get_running_loop().time() >= self.ready_s

    async def state(self, node):
        if self.has_come_to("crashes"):
            return ProcessState("gone", None, 1, exit_code=-11)
        return ProcessState("running", 1, 1)

    async def serves(self):
        return self.has_come_to("serves")

    async def serving(self, nodes):
        return nodes if await self.serves() else ()


@pytest.mark.parametrize(
    ("lives", "starts", "result"),
    [
        (["serves"], 1, Serving(was_started=True)),
        (["hangs"], 3, Silent()),
        (["crashes"], 1, Exited(["0 lives left"], -11)),
        (["crashes", "crashes"], 2, Exited(["0 lives left"], -11)),
        (["crashes", "crashes", "serves"], 3, Serving(was_started=True)),
    ],
)
def test_each_start_has_the_whole_time_and_only_its_own_log(tmp_path, lives, starts, result):
    server = Scripted(tmp_path, *lives)
    assert (
        run(bring_back(server.cluster, "n1", server.serves, START_S + 1, starts=starts)) == result
    )
    assert not server.lives


def test_a_server_that_has_exited_is_not_back_although_its_test_passes(tmp_path):
    server = Scripted(tmp_path, "crashes")

    async def outdated_answer():
        await asyncio.sleep(START_S)
        return True

    result = run(bring_back(server.cluster, "n1", outdated_answer, 10))
    assert isinstance(result, Exited)
    assert (result.signal, result.message) == ("SIGSEGV", "with “0 lives left”")


def test_a_server_that_must_stay_down_is_not_started_or_blamed(tmp_path):
    server = Scripted(tmp_path, "serves")
    wait = bring_back(server.cluster, "n1", server.serves, 10, may_start=lambda _: False)
    assert run(wait) == Silent()
    assert server.lives == ["serves"]


def test_a_start_that_the_harness_cannot_make_is_no_exit(tmp_path):
    server = Scripted(tmp_path, "fails", "fails")
    with pytest.raises(EnvironmentFailure, match="no such program"):
        run(bring_back(server.cluster, "n1", server.serves, 10))
    returns = run(bring_all_back(server.cluster, ["n1"], server.serving, 10))
    assert isinstance(returns["n1"], NotStarted)


def test_an_insistent_restart_outlasts_exits_and_failed_starts(tmp_path):
    server = Scripted(tmp_path, "crashes", "fails", "serves")
    returns = run(bring_all_back(server.cluster, ["n1"], server.serving, 10, insists_s=10))
    assert returns == {"n1": Serving(was_started=True)}
