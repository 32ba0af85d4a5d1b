"""The order in which a search of crash states tries its cases."""

from random import Random

from harness.core.capabilities.crash_states import KILL, UNSYNCED
from harness.optional.crashes.cases import Case, Group
from harness.optional.crashes.queue import Queue


def test_read_errors_do_not_wait_for_all_other_errors():
    writes = [Group(f"write {number}", "io-error", "") for number in range(100)]
    reads = [Group("idle", "io-error", f"file {number}") for number in range(20)]
    queue, taken = Queue(Random(1), {}, (0, 1)), []
    queue.add((group, Case(None, ())) for group in (*writes, *reads))
    for _ in range(50):
        taken.append(queue.take()[0])
        queue.charge(taken[-1], 1, 0)
    assert sum(group in reads for group in taken) == 10


def test_an_interrupted_action_comes_early_in_a_cluster():
    usual = [Group("write log", kind, "", is_urgent=True) for kind in (KILL, UNSYNCED)]
    rare = [Group("rename snapshot", kind, "", is_rare=True) for kind in (KILL, UNSYNCED)]
    action = Group("rename data", KILL, "", interruptions=1, is_urgent=True)
    queue = Queue(Random(1), {}, (0, 1))
    queue.add((group, Case(None, ())) for group in (*usual, *rare, action))
    assert [queue.take()[0] for _ in range(3)] == [action, *rare]
