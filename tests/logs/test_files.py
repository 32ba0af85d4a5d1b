"""Checks recorded histories of logs, mostly in the form of Jepsen's Kafka workload."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from benchmarks.logs import write_history
from harness.core import findings
from tests.cli.commands import harness, last_json

SENT = [f"0 ok send [[:send 7 {it}0]] | [[:send 7 [{it} {it}0]]]" for it in (1, 3, 5)]
ASSIGN, SUBSCRIBE = "1 ok assign [7] | [7]", "1 ok subscribe [7] | [7]"
REWIND = "1 ok assign [7] :seek-to-beginning? true | [7]"
UNRECORDED = "1 ok poll [[:poll]] | [[:poll]]"
OPEN = "4 info txn [[:send 7 60]] | [[:send 7 60]]"
LATER = "0 ok send [[:send 7 90]] | [[:send 7 [9 90]]]"
REBALANCED = " :rebalance-log [{:keys [7]}]"


def poll(*offsets: int, who: str = "1 ok") -> str:
    records = " ".join(f"[{it} {it}0]" for it in offsets)
    return f"{who} poll [[:poll]] | [[:poll {{{f'7 [{records}]' if offsets else ''}}}]]"


ALL = poll(1, 3, 5, who="2 ok")


def write(folder: Path, calls: list[str]) -> str:
    """Each call is ``process outcome f value | answer``, and takes two seconds."""
    lines = ["{:process :nemesis :type :info :f :kill :time 0}"]
    for call in calls:
        process, outcome, f, values = call.split(" ", 3)
        for kind, value in zip(("invoke", outcome), values.split(" | "), strict=True):
            time = len(lines) * 10**9
            lines.append(
                f"{{:process {process} :type :{kind} :f :{f} :time {time} :value {value}}}"
            )
    (folder / "history.edn").write_text("\n".join(lines))
    return "history.edn"


@pytest.mark.parametrize(
    ("calls", "code", "kind"),
    [
        ([ASSIGN, poll(1), poll(), "3 info crash nil | nil", poll(3, 5)], 0, None),
        ([ALL, ASSIGN, poll(1), ASSIGN, poll(5)], 1, findings.SKIPPED_RECORD),
        ([ALL, SUBSCRIBE, poll(1), poll(5), poll(3)], 0, None),
        ([ALL, SUBSCRIBE, poll(1, 5)], 1, findings.SKIPPED_RECORD),
        ([ALL, SUBSCRIBE, poll(1, 5, 3) + REBALANCED], 0, None),
        ([poll(1, 3), poll(3, 5)], 1, findings.POLL_WENT_BACK),
        ([poll(1, 3), REWIND, poll(1, 3, 5)], 0, None),
        ([poll(1), poll(3, who="1 fail"), poll(3, 5)], 0, None),
        ([ALL, poll(1), "1 fail poll [[:poll]] | [[:poll]]", poll(5)], 0, None),
        ([SUBSCRIBE, poll(1, who="1 fail"), poll(3, 5)], 4, None),
        ([poll(1, 3), "1 fail assign [7] | [7]", poll(3, 5)], 1, findings.POLL_WENT_BACK),
        ([poll(1, 3), "1 fail subscribe [7] | [7]", poll(3, 5)], 1, findings.POLL_WENT_BACK),
        ([poll(1, 3), "1 info assign [7] | [7]", poll(3, 5)], 0, None),
        ([poll(1, 3), REWIND.replace("ok", "fail"), poll(1, 3, 5)], 0, None),
        ([poll(3, 5)], 1, findings.LOST_RECORD),
        (["3 info poll [[:poll]] | [[:poll]]", poll(3, 5)], 4, None),
        ([ALL, REWIND, poll(3, 5)], 1, findings.LOST_RECORD),
        ([REWIND, poll(1, 3), *[poll()] * 3], 4, None),
        ([ASSIGN, poll(1), UNRECORDED, poll(5), ALL], 0, None),
        ([poll(1), REWIND, *[UNRECORDED] * 7], 4, None),
        ([OPEN, LATER, REWIND, poll(1, 3, 5), *[poll()] * 7], 4, None),
        ([LATER, OPEN, REWIND, poll(1, 3, 5), *[poll()] * 7], 1, findings.LOST_RECORD),
        (
            [OPEN.replace("7", "8"), LATER, REWIND, poll(1, 3, 5), *[poll()] * 7],
            1,
            findings.LOST_RECORD,
        ),
        (
            [OPEN.replace("txn", "send"), LATER, REWIND, poll(1, 3, 5), *[poll()] * 7],
            1,
            findings.LOST_RECORD,
        ),
        (
            [OPEN, LATER, poll(1, 3, 5, 9), REWIND, poll(1, 3, 5), *[poll()] * 7],
            1,
            findings.LOST_RECORD,
        ),
        ([REWIND, poll(1, 3), *[poll()] * 7], 1, findings.LOST_RECORD),
        (
            [ALL, "1 ok txn [[:send 8 1] [:poll]] | [[:send 8 [0 1]] [:poll {8 [[0 1]]}]]"],
            1,
            findings.UNCOMMITTED_RECORD,
        ),
        (
            [
                "1 info txn [[:send 8 1] [:poll]] | [[:send 8 [0 1]] [:poll {9 [[0 2]]}]]",
                "3 ok txn [[:send 9 2] [:poll]] | [[:send 9 [0 2]] [:poll {8 [[0 1]]}]]",
            ],
            1,
            findings.CIRCULAR_POLLS,
        ),
    ],
)
def test_verdicts(calls: list[str], code: int, kind: str | None, tmp_path: Path) -> None:
    done = harness("check", write(tmp_path, [*SENT, *calls]), "--json", cwd=tmp_path)
    found = {it["kind"] for it in last_json(done)["checkers"]["log"]["anomalies"]}
    assert (done.returncode, found) == (code, {kind} - {None})


@pytest.mark.parametrize(
    ("records", "code"),
    [
        pytest.param('[1 "10"] [3 "30"] [5 "50"]', 0, id="numbers as texts"),
        pytest.param("[0 77] [1 10] [3 30] [5 50]", 3, id="an old record"),
    ],
)
def test_spellings_and_old_records_are_no_violations(
    records: str, code: int, tmp_path: Path
) -> None:
    calls = [*SENT, f"1 ok poll [[:poll]] | [[:poll {{7 [{records}]}}]]"]
    assert harness("check", write(tmp_path, calls), cwd=tmp_path).returncode == code


@pytest.mark.parametrize(
    "call",
    [
        "1 ok poll [[:poll]] | [[:poll {7 [1 2]}]]",
        "1 ok poll [[:poll]] | nil",
        "1 ok txn [[:r 7 nil]] | [[:r 7 1]]",
        "1 ok assign 7 | 7",
        SENT[0],
    ],
)
def test_a_wrong_call_gets_one_line(call: str, tmp_path: Path) -> None:
    done = harness("check", write(tmp_path, [*SENT, call]), cwd=tmp_path)
    assert (done.returncode, len(done.stderr.splitlines())) == (2, 1)


def test_json_has_the_same_meaning(tmp_path: Path) -> None:
    got = "poll", [["poll"]], [["poll", {"7": [[0, 1]]}]]
    calls = [("send", [["send", 7, 1]], [["send", 7, [0, 1]]]), got, ("assign", [7], [7]), got]
    for rewinds in (True, False):
        events = [
            {"process": 0, "type": kind, "f": f, "value": value, "seek-to-beginning?": rewinds}
            for f, *values in calls
            for kind, value in zip(("invoke", "ok"), values, strict=True)
        ]
        (tmp_path / "history.json").write_text(json.dumps(events))
        assert harness("check", "history.json", cwd=tmp_path).returncode == (0 if rewinds else 1)


def test_the_report_draws_the_log_and_escapes_its_values(tmp_path: Path) -> None:
    file = write(tmp_path, [*SENT, '1 ok poll [[:poll]] | [[:poll {7 [[1 10] [2 "<i>"]]}]]'])
    harness("check", file, "--html", "report.html", cwd=tmp_path)
    page = (tmp_path / "report.html").read_text()
    assert '<td class="wrong">✕ &#34;&lt;i&gt;&#34;</td>' in page


@pytest.mark.parametrize("lossy", [False, True])
def test_the_histories_of_the_benchmark(lossy: bool, tmp_path: Path) -> None:
    write_history(tmp_path / "history.jsonl", 2000, lossy=lossy)
    assert harness("check", "history.jsonl", cwd=tmp_path).returncode == int(lossy)


@pytest.mark.parametrize(
    ("last", "code"), [("[0 1] [1 2]", 0), ("[1 2]", 1), ("[0 1]", 4), ("[0 1", 4)]
)
def test_the_folder_of_a_maelstrom_run(last: str, code: int, tmp_path: Path) -> None:
    load = [
        '0 ok send [[:send "7" 1]] | [[:send "7" [0 1]]]',
        '0 ok send [[:send "7" 2]] | [[:send "7" [1 2]]]',
        '2 ok poll [[:poll]] | [[:poll {"7" [[0 1]]}]]',
        "2 info crash nil | nil",
    ]
    write(tmp_path, [*load, REWIND, UNRECORDED])
    assert harness("check", ".", cwd=tmp_path).returncode == 4
    ending = ['1 ok assign ["7"] | ["7"]', f'1 ok poll [[:poll]] | [[:poll {{"7" [{last}]}}]]']
    lines = [
        f"{process}\t:{kind}\t:{f}\t{value}\n"
        for process, outcome, f, values in (call.split(" ", 3) for call in load + ending)
        for kind, value in zip(("invoke", outcome), values.split(" | "), strict=True)
    ]
    (tmp_path / "history.txt").write_text("".join(lines))
    assert harness("check", ".", cwd=tmp_path).returncode == code
    assert code or harness("check", "history.txt", cwd=tmp_path).returncode == 0
