"""Tests how the reports of assertions are read and judged."""

import asyncio
import json
from contextlib import closing
from types import SimpleNamespace

import pytest

from harness.checker.causes.assertions import failed_assertion
from harness.checker.service.assertions import judge_assertions
from harness.core.effects import Effect, EffectSpan
from harness.core.faults import FaultRecord, Proof
from harness.core.server_assertions import ASSERTIONS_FILE, satisfied
from harness.core.verdict import REMARK, UNJUDGED, Verdict
from harness.engine.assertions import collector, parsing, reports
from harness.store.events import event_line, event_of


def line(kind="always", message="m", **fields):
    report = {"assert_type": kind, "message": message, "hit": True, "must_hit": True}
    return f"{json.dumps({parsing.KEY: report | {'condition': False} | fields})}\n"


def judged(home, *lives, faults=()):
    """The result for a server that writes each text in a life of its own, and loses its files.

    Instead of a text, a function can write to the file.
    """
    assertions, processes = collector.Assertions(), SimpleNamespace(before_start=None)
    place = SimpleNamespace(home=home)
    cluster = SimpleNamespace(
        nodes=["n1"], processes=processes, home=lambda _: home, place=lambda _: place
    )

    async def live():
        with assertions.collecting(cluster):
            for text in lives:
                processes.before_start("n1")
                path = home / ASSERTIONS_FILE
                text(path, assertions) if callable(text) else path.write_text(text)
                path.unlink()

    asyncio.run(live())
    stored = json.loads(event_line(assertions.seen(0)))
    return judge_assertions(event_of(stored, "events.jsonl"), faults)


@pytest.mark.parametrize(
    ("text", "verdict", "counts"),
    [
        (line(), Verdict.INVALID, {}),
        (line(must_hit=False), Verdict.INVALID, {}),
        (line(hit=False), Verdict.VALID, {}),
        (line(condition=True), Verdict.VALID, {}),
        *((line(condition=false), Verdict.INVALID, {}) for false in (None, 0, 0.0, "", [], {})),
        (line(condition=[0]), Verdict.VALID, {}),
        (line("sometimes", condition=7), Verdict.VALID, {"m": 2}),
        (line(details=json.loads(line(condition=True))), Verdict.INVALID, {}),
        (line(condition=True, details=json.loads(line())), Verdict.VALID, {}),
        (line(details=[1, 2, "nan"]).replace("1, 2", "-nan, inf"), Verdict.INVALID, {}),
        (json.dumps(json.loads(line()), indent=2), Verdict.INVALID, {}),
        (line("reachability", must_hit=False), Verdict.INVALID, {}),
        (line("reachability", must_hit=False, hit=False), Verdict.VALID, {}),
        (line("reachability"), Verdict.VALID, {"m": 2}),
        (line("reachability", hit=False, condition=True), Verdict.VALID, {"m": 0}),
        (line("sometimes"), Verdict.VALID, {"m": 0}),
        (line("sometimes", condition=True), Verdict.VALID, {"m": 2}),
        (line()[:40] + line(location=3, details=["\ud800"]), Verdict.INVALID, {}),
    ],
)
def test_the_meaning_of_a_report(tmp_path, text, verdict, counts):
    result = judged(tmp_path, text, text, "")
    assert (result.verdict, satisfied([result])) == (verdict, counts)
    assert result.reason.isprintable()


@pytest.mark.parametrize(
    ("effect", "node", "end_ns", "is_excused"),
    [
        (Effect.DISK_FAILING, "n1", None, True),
        (Effect.DISK_FAILING, "n2", None, False),
        (Effect.DISK_FAILING, "n1", 1, False),
        (Effect.POWER_LOST, "n1", None, False),
    ],
)
def test_only_a_failing_disk_excuses_an_assertion(tmp_path, effect, node, end_ns, is_excused):
    span = EffectSpan(kind=effect, nodes=(node,), start_ns=0, end_ns=end_ns)
    proof = Proof(True, "")
    fault = FaultRecord("D1", "disk", 0, 0, end_ns, "", {}, proof, proof, effects=(span,))
    result = judged(tmp_path, line(), faults=[fault])
    assert (result.verdict is Verdict.VALID) == (REMARK in result.figures) == is_excused


def test_other_output_gives_no_result_and_no_file(tmp_path):
    text = f'\0\0{{"antithesis_sdk": {{}}}}\n[]\n{{"{parsing.KEY}": 1}}\n{line("new")}'
    assert judged(tmp_path, text) is None
    assert not any(tmp_path.iterdir())


def test_each_assertion_is_a_defect_of_its_own(tmp_path):
    result = judged(tmp_path, line(message="a") + line(message="b"), line(message="a"))
    first, second = map(failed_assertion, result.anomalies)
    assert first.id != second.id


def test_a_report_is_read_once_however_it_arrives(tmp_path):
    with closing(reports.ReportFile(path := tmp_path / "file")) as file, path.open("ab", 0) as sdk:
        read = []
        for char in line(message="a", details=json.loads(line())) + line(message="b"):
            sdk.write(char.encode())
            read += file.read()
        path.write_text(line(message="c") * 3)  # An older SDK empties the file.
        assert "".join(report["message"] for report in read + file.read()) == "abccc"


@pytest.mark.linux
def test_what_was_read_takes_no_space(tmp_path):
    with closing(reports.ReportFile(path := tmp_path / "file")) as file:
        path.write_text(" " * (3 * reports.CHUNK_BYTES - 9) + line())
        assert sum(len(file.read()) for _ in range(9)) == 1
        assert path.stat().st_blocks * 512 < 2 * reports.CHUNK_BYTES


def test_a_full_file_still_gets_the_failure(tmp_path, monkeypatch):
    monkeypatch.setattr(collector, "MOST_KEPT_BYTES", 1000)
    judged(tmp_path, "".join(line("sometimes", f"m{number}") for number in range(99)) + line())
    kept = (tmp_path / ASSERTIONS_FILE).read_text()
    assert kept.endswith(line())
    assert len(kept) <= 1000


def test_skipped_output_prevents_a_pass(tmp_path, monkeypatch):
    monkeypatch.setattr(reports, "MOST_UNREAD_BYTES", 1000)
    assert UNJUDGED in judged(tmp_path, line() + " " * 1000).figures


HELD = line(message="held", condition=True)


def poll(assertions):
    assertions._read_all("n1")


@pytest.mark.parametrize(
    ("text", "figure"),
    [
        (HELD + line(details=1).replace("1}", "1,000}"), UNJUDGED),
        (line(details=[1, json.loads(line())]).replace("1, ", "?, ") + HELD, UNJUDGED),
        (HELD + line()[:-2] + "\n", UNJUDGED),
        (line()[:40] + HELD, UNJUDGED),
        (line().replace('"condition"', '"other"'), UNJUDGED),
        (HELD + "\0" * 9 + HELD, UNJUDGED),
        ((HELD * 99)[:4096], UNJUDGED),
        (HELD + line()[:-3], REMARK),
        (HELD + HELD.strip(), None),
        ('{"antithesis_sdk": {}}\n' * 2 + HELD, None),
    ],
    ids=lambda value: str(value)[-12:],
)
def test_output_that_may_hide_a_failure_is_mentioned(tmp_path, text, figure):
    result = judged(tmp_path, text)
    assert result.verdict is Verdict.VALID
    assert {UNJUDGED, REMARK} & {*result.figures} == ({figure} if figure else set())


def test_a_violation_does_not_hide_that_other_reports_are_missing(tmp_path):
    many = "".join(line(message=f"m{number}") for number in range(collector.MOST_FAILURES + 1))
    result = judged(tmp_path, many)
    assert result.verdict is Verdict.INVALID and UNJUDGED in result.figures


def test_a_failure_is_found_in_the_part_that_was_read(tmp_path):
    def two_processes(path, assertions):
        with path.open("wb", 0) as first:
            first.write(HELD.encode() * 9)
            poll(assertions)
            with path.open("wb", 0) as second:
                first.write(HELD.encode() * 99)
                poll(assertions)
                second.write(line().encode())

    result = judged(tmp_path, two_processes)
    assert result.verdict is Verdict.INVALID
    assert "wrote over each other" in result.figures[UNJUDGED]


def test_a_server_that_a_script_restarts_can_pass(tmp_path):
    def restarts(path, assertions):
        path.write_text(HELD * 2)
        poll(assertions)
        path.write_text(HELD)

    figures = judged(tmp_path, restarts).figures
    assert "emptied" in figures[REMARK] and UNJUDGED not in figures


def test_a_file_that_replaces_the_offered_one_is_read(tmp_path):
    def cleans_its_home(path, assertions):
        path.unlink()
        path.write_text(line())
        poll(assertions)

    assert judged(tmp_path, cleans_its_home).verdict is Verdict.INVALID


@pytest.mark.parametrize(
    ("text", "is_buffered"), [("", True), (HELD[:50], True), (HELD, False), (None, False)]
)
def test_a_buffer_that_was_not_flushed_prevents_a_pass(tmp_path, text, is_buffered):
    def like_cpp(path, _):
        if text is not None:  # Otherwise only a start script changes the mode.
            path.write_text(text)
        path.chmod(0o644)

    assert (UNJUDGED in judged(tmp_path, like_cpp, HELD).figures) == is_buffered


@pytest.mark.parametrize(
    ("logged", "quote"),
    [
        (
            "[* antithesis-sdk-cpp *] Failed to set permissions for path {}: Not permitted",
            "for path assertions.jsonl: Not permitted",
        ),
        ("12:00 [* antithesis-sdk-go *] Failed to open path {}: denied", "Failed to open path"),
        ("Unable to write to '{}' - Permission denied", "Permission denied"),
        ('Assertion output will be sent to: "{}"', None),
        ("Unable to write to 'wal'\nchown: {}: Operation not permitted", None),
    ],
)
def test_an_sdk_that_cannot_use_the_file_prevents_a_pass(tmp_path, logged, quote):
    (tmp_path / "log.txt").write_text(f"starts\n{logged.format(tmp_path / ASSERTIONS_FILE)}\n")
    result = judged(tmp_path, "")
    assert quote in result.figures[UNJUDGED] if quote else result is None
