"""Traces with one mistake in the files each, and the rule that it breaks."""

from __future__ import annotations

from tests.unit.checker.raft.lines import Line, boot, durable, snapshot


def change(operation: str, name: str, size: int = 0) -> Line:
    return {"node": "n2", "e": "file", "op": operation, "name": name, "size": size}


def write(name: str, size: int) -> list[Line]:
    return [change("append", name, size), change("sync", name, size)]


def entry(index: int) -> Line:
    return durable(0, "n2", index, [[index, index, 2]])


def restart(last: int, covered: int = 0) -> Line:
    log = [[covered + 1, last, 2]] * (covered < last) if covered else [[1, 1, 1], [2, last, 2]]
    return boot(0, "n2", log, (covered, 2 if covered else 0), term=2, vote="n2")


NEXT = change("create", "log-2", 10)
SNAPSHOT = change("create", "snap-4", 9)
REMOVED = [NEXT, SNAPSHOT, change("remove", "log-1"), snapshot(0, "n2", 4, 2)]
UNSYNCED = [change("append", "log-1", 30), NEXT, entry(6)]
TORN = change("append", "log-1", 30)
RESET = [*write("log-1", 30), snapshot(0, "n2", 5, 2), durable(0, "n2", 6, [])]


STARTS: list[tuple[list[Line], str, str]] = [
    (REMOVED, "the log has a gap", "recover destroyed"),
    (REMOVED[:3], "the log has a gap", "recover files"),
    ([change("remove", "log-1")], "the log has a gap", "recover destroyed"),
    ([restart(5), change("truncate", "log-1", 12)], "log-1 is short", "recover destroyed"),
    (UNSYNCED, "log-1 ends early", "recover unsynced"),
    ([change("create", "log-1", 10)], "no entries", "recover destroyed"),
    ([change("create", "log-0", 10)], "log-1 is wrong", "recover files"),
    (
        [NEXT, change("remove", "log-2"), snapshot(0, "n2", 4, 2)],
        "a log is missing",
        "recover files",
    ),
    ([change("create", "snap-4"), change("append", "snap-4", 9)], "snap-4", "recover files"),
    ([], "/data/log-2.part is damaged", "recover files"),
    ([TORN], "log-1: wrong length at byte 20", "recover torn tail"),
    ([TORN], "log-1: entry 9 follows 5 at byte 20", "recover torn tail"),
    (
        [TORN, restart(5), *write("log-1", 35), entry(6)],
        "log-1, offset 20: bad CRC",
        "recover torn buried",
    ),
    (
        [TORN, restart(5), change("truncate", "log-1", 20), *write("log-1", 35), entry(6)],
        "log-1: damaged at byte 20",
        "recover saved tail cut after",
    ),
    ([*RESET, *write("log-1", 40), entry(6)], "log-1 at byte 30", "recover saved tail after"),
    ([TORN], "log-1: damaged at byte 12", "recover saved"),
    ([TORN], "log-1: damaged", "recover files"),
]
