"""Tests reading Jepsen's log, console output and history.txt, in the layouts of all versions."""

from __future__ import annotations

import pytest

from harness.core.errors import FormatError
from harness.core.operations import History
from harness.core.values import Record
from harness.histories.reading import Recorded
from tests.support.evidence import warned
from tests.support.recorded import read_text

OPERATIONS = (
    ("3", ":invoke", ":write", "1"),
    ("4", ":invoke", ":read", "nil"),
    ("5", ":invoke", ":cas", "[1 2]"),
    ("3", ":ok", ":write", "1"),
    (":nemesis", ":info", ":start", '"Cut off {:n1 #{:n2 :n3}}"'),
    ("4", ":fail", ":read", "nil", ":timeout"),
    ("5", ":fail", ":cas", "[1 2]", "[:not-found key not found]"),
    ("3", ":invoke", ":write", "2"),
    ("3", ":info", ":write", "2", "java.net.SocketTimeoutException: Read timed out"),
)
HEADS = {
    "history.txt": "",
    "log4j": "INFO  jepsen.util - ",
    "unilog": "INFO [2017-03-30 15:28:17,423] jepsen worker 2 - jepsen.util ",
    "unilog, dashes": "INFO [2017-03-30 15:28:17,423] jepsen worker 2 - jepsen.util - ",
    "console": "INFO\t[jepsen worker 0] jepsen.util: ",
    "jepsen.log": "2024-04-01 10:00:00,001{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
    "0.3.12": "2026-04-01 10:00:00,001{GMT}\tINFO\t[jepsen worker nemesis] jepsen.print: ",
    "colours": "\x1b[34mINFO \x1b[0;39m \x1b[36mjepsen.util\x1b[0;39m - ",
    "compose": "jepsen-control  | INFO\t[main] jepsen.print: ",
    "CI": "2024-04-01T10:00:00.0012345Z 10:00:00.001 [jepsen worker 0] INFO  jepsen.util - ",
}


def recorded(*lines: str, end: str = "\n") -> Recorded:
    return read_text("\n".join(lines) + end, "f.log", "jepsen-log")


def log(*lines: str, end: str = "\n") -> History:
    return recorded(*lines, end=end).history


def summary(history: History) -> list[tuple[str, str, str | None]]:
    return [(item.words(), item.outcome.value, item.error) for item in history.operations]


@pytest.mark.parametrize("blank", ["\t", " ", "   "])
@pytest.mark.parametrize("head", HEADS.values(), ids=HEADS)
def test_every_layout_gives_the_same_history(head: str, blank: str) -> None:
    history = log(*(head + blank.join(row) for row in OPERATIONS))
    assert summary(history) == [
        ("write 1", "ok", None),
        ("read", "fail", "timeout"),
        ("cas 1 2", "fail", "[:not-found key not found]"),
        ("write 2", "info", "java.net.SocketTimeoutException: Read timed out"),
    ]
    assert [item.process for item in history.operations] == [3, 4, 5, 3]
    assert history.warnings == ()


def test_old_logs_have_the_error_in_the_place_of_the_value() -> None:
    history = log(
        "INFO  jepsen.util - 3 :invoke :write :a",
        "INFO  jepsen.util - 4 :invoke :read nil",
        "INFO  jepsen.util - 3 :info :write :timed-out",
        "INFO  jepsen.util - 4 :ok :read :a",
    )
    assert summary(history) == [("write :a", "info", "timed-out"), ("read → :a", "ok", None)]


def test_other_loggers_and_what_they_print_are_skipped() -> None:
    head = "2024-04-01 10:00:00,000{GMT}\tINFO\t[jepsen worker 0]"
    history = log(
        f"{head} jepsen.core: Running test:",
        ' {:nodes ["n1"],',
        "  :rate 10.0}",
        "",
        f"{head} jepsen.util: 0\t:invoke\t:write\t3",
        f"{head.replace('INFO', 'WARN')} jepsen.generator.interpreter: Process 0 crashed",
        "java.lang.IllegalStateException: no leader",
        "\tat jepsen.util$real_pmap$fn__11.invoke(util.clj:57)",
        f"{head} jepsen.print: {{:process 0, :type :ok, :f :write}}",
        f"{head} jepsen.util: 0\t:info\t:write\t3\tindeterminate: no leader",
        f"{head} jepsen.core: {{:linear {{:valid? true,",
        "   :last-op {:process 0, :type :ok, :f :write, :value 3}}}",
    )
    assert summary(history) == [("write 3", "info", "indeterminate: no leader")]
    assert history.warnings == ("9 lines without an operation left out, the first is line 1",)


def test_a_value_may_have_several_lines() -> None:
    history = log(
        "0\t:invoke\t:read\tnil",
        "0\t:ok\t:read\t{:a [1",
        "   2],",
        '  "b" "x',
        'y"}\t:late',
        "0\t:invoke\t:read\tnil",
    )
    (first, second) = history.operations
    assert first.result == Record(((":a", (1, 2)), ("b", "x\ny")))
    assert second.index == 2
    assert history.warnings == ()


def test_other_lines_are_left_out_with_a_warning() -> None:
    found = recorded(
        "$ lein run test",
        "INFO jepsen.util - 0\t:invoke\t:write\t3",
        "...",
        "INFO jepsen.util - 0\t:ok\t:write\t3",
    )
    assert summary(found.history) == [("write 3", "ok", None)]
    assert warned(found) == ["other-lines 2 1"]


def test_events_that_a_checker_repeats_are_left_out() -> None:
    """Until 2015, Jepsen's checker printed some events again, after the log of the run."""
    found = recorded(
        "INFO  jepsen.util - 0 :invoke :read nil",
        "INFO  jepsen.util - 0 :ok :read 3",
        "Not linearizable. Linearizable prefix was:",
        "0\t:invoke\t:read\t3",
        "",
        "Followed by inconsistent operation:",
        "0\t:ok\t:read\t3",
    )
    assert summary(found.history) == [("read → 3", "ok", None)]
    assert warned(found) == ["other-lines 4 3"]


def test_history_txt_has_only_operations_and_their_errors() -> None:
    rows = ["0\t:invoke\t:write\t3", "0\t:info\t:write\t3\trefused:", "\tat java.lang.Thread.run"]
    assert summary(log(*rows)) == [("write 3", "info", "refused:")]
    assert warned(recorded(*rows)) == ["other-lines 1 3"]
    for place, line in ((0, "$ cat history.txt"), (1, "0\t:\tcas\t[1 2]"), (1, "...")):
        with pytest.raises(FormatError, match=rf"f\.log:{place + 1}:1: expected an operation"):
            log(*rows[:place], line, *rows[place:])


def test_a_last_line_without_its_end() -> None:
    rows = ["0 :invoke :write 34", "0 :ok :write 34"]
    found = recorded(*rows, end="")
    assert summary(found.history) == [("write 34", "ok", None)]
    assert warned(found) == ["open-end 2"]
    for half in (
        "0",
        "0 :o",
        "0 :ok",
        "0 :ok :wri",
        "INFO jepsen.util: 0 :invo",
        "1 :invoke :cas [3",
    ):
        found = recorded(rows[0], half, end="")
        assert summary(found.history) == [("write 34", "info", "no completion recorded")]
        assert warned(found) == ["cut-off 2"]


INVOKE = "INFO  jepsen.util - 3 :invoke :write 1"


@pytest.mark.parametrize(
    ("lines", "where", "error"),
    [
        ([INVOKE, INVOKE], "2:1", "calls again before its write (event 0) ended"),
        (["INFO  jepsen.util - 3 :ok :write 1"], "1:1", "no open call"),
        (
            [INVOKE, "INFO  jepsen.util - 3 :done :write 1"],
            "2:1",
            "found 'INFO  jepsen.util - 3 :d",
        ),
        ([INVOKE, "INFO  jepsen.util - 3:ok :write 1"], "2:1", "expected an operation"),
        (["3 :invoke :write 1", "3\t:k\t:write\t1"], "2:1", "expected an operation"),
        (["3 :invoke :write 1", ":nemesis :inf :start nil"], "2:1", "expected an operation"),
        (["INFO  jepsen.util - 3 :invoke :cas [1 2"], "1:36", "expected one value, found '[1 2'"),
        (["INFO  jepsen.util - 3 :invoke :write 1 2"], "1:38", "expected one value, found '1 2'"),
        ([INVOKE, "", "INFO  jepsen.util - 3 :ok :read 1"], "3:1", "cannot end"),
        (["3 :invoke :read nil", "3 :ok :read"], "2:12", "expected one value, found ''"),
        ([""], "1:1", "found none"),
        (["INFO  jepsen.core - Everything looks good!"], "1:1", "found none"),
    ],
)
def test_errors_have_line_and_column(lines: list[str], where: str, error: str) -> None:
    with pytest.raises(FormatError) as caught:
        log(*lines)
    assert str(caught.value).startswith(f"f.log:{where}: ")
    assert error in str(caught.value)
