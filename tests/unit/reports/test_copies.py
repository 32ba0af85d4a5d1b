"""Tests the opening of a passed run, and how reports show the copies of writes."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from dataclasses import replace

import pytest

from harness.core.copies import Copies, Copy
from harness.core.faults import Effect, EffectSpan, FaultRecord, Proof
from harness.core.operations import Call, History
from harness.core.units import SECOND
from harness.reports import build, final
from harness.reports.copies import count_words, dots
from harness.reports.opening import opening
from harness.reports.pages import write_picture
from tests.unit.reports import records
from tests.unit.reports.counted import EARLIER, WRITE, copies, lost_write, passed, stored
from tests.unit.reports.pages import data_of, page
from tests.unit.reports.records import FAULTS, ms


def having(effect: Effect, start_s: int, end_s: int, *nodes: str) -> FaultRecord:
    span = EffectSpan(effect, nodes, (), start_s * SECOND, end_s * SECOND)
    return replace(records.fault("X1", "mine", start_s, end_s, ""), effects=(span,))


def test_a_passed_run_begins_with_what_happened() -> None:
    story = (
        "n2 led and was cut off, as was n1, and n4 took over. "
        "All 2 acknowledged writes were on at least 3 of 5 disks, according to the traces."
    )
    shown, report = page(passed()), build(passed())
    for text in (shown.text, " ".join(" ".join(final.lines(report)).split())):
        assert f"{report.headline} {story}" in text
    assert shown.text.index("Copies at each") < shown.text.index("What was checked")
    data = data_of(shown)
    assert data["copies"]["dots"] == [[21.918, 5, 5, 3, 4001], [23.131, 3, 3, 3, 4101]]
    assert (data["absences"], data["rivals"]) == ([["n1", 22, 30], ["n2", 22, 30]], [])
    assert not opening(lost_write())


@pytest.mark.parametrize(
    ("faults", "story"),
    [
        ([having(Effect.DOWN, 35, 38, "n4")], "n4 led and was killed, and n5 took over."),
        ([having(Effect.PAUSED, 1, 2, "n1")], "n1 led and was paused."),
        ([having(Effect.PAUSED, 15, 17, "n3", "n5")], "n3 and n5 were paused."),
        (FAULTS[3:4], "These faults took effect: clock (1). The leader changed at least 3 times."),
        ([replace(FAULTS[1], took_effect=Proof(False, "no packets"))], ""),
    ],
)
def test_the_story_has_only_what_was_recorded(faults: list[FaultRecord], story: str) -> None:
    assert "".join(opening(replace(records.valid(), faults=(*faults,)))) == story


@pytest.mark.parametrize(
    ("found", "words"),
    [
        (copies(stored(EARLIER, 5), stored(WRITE, 2)), "1 of 2 acknowledged writes had too few"),
        (replace(copies(stored(EARLIER, 5), stored(WRITE, 3)), uncounted=7), "7 more writes"),
        (copies(stored(WRITE, 2, majority=2)), "a majority of the members of its time"),
        (replace(copies(), unseen="a trace is damaged"), "could not see the copies"),
    ],
)
def test_a_count_claims_no_more_than_was_seen(found: Copies, words: str) -> None:
    assert words in count_words(found) and "All" not in count_words(found)


def test_thinning_the_dots_keeps_a_write_with_too_few_copies() -> None:
    writes = (stored(replace(WRITE, index=index), 1 if index == 50 else 3) for index in range(99))
    assert [dot.operation for dot in dots(copies(*writes), SECOND)] == [0, 50]


def test_the_copies_beside_the_proof_are_those_of_its_write() -> None:
    report = build(lost_write())
    assert report.followed and report.followed.words == (
        "When write ① was acknowledged at 23.131 s, it was seen synced on 1 of 5 disks (n4). "
        "A majority is 3. n3 had written it without a sync. n3 lost it at 35.000 s through a "
        "power loss. n4 lost it at 40.000 s through a truncation."
    )
    picture = ET.fromstring(str(write_picture.draw(report.record, report.followed, "w")))
    (bar,) = picture.findall("rect[@class='synced']")
    (line,) = picture.findall("line[@class='acknowledged']")
    assert float(bar.attrib["y"]) == write_picture.TOP + 3 * write_picture.PITCH
    assert 0 < float(line.attrib["x1"]) - float(bar.attrib["x"]) < float(bar.attrib["width"])
    assert [*picture.itertext()].count("no copy seen") == 3
    assert not build(replace(lost_write(), read_copies=lambda: copies(stored(EARLIER, 2)))).followed


def test_a_copy_that_has_moved_to_another_file_is_not_lost() -> None:
    moved = Copy("n1", 1, 1, ms(30_000), "a deletion"), Copy("n1", ms(29_000), ms(29_000))
    found = copies(replace(stored(WRITE, 0), copies=moved))
    write = build(replace(lost_write(), read_copies=lambda: found)).followed
    assert write and not write.losses


def test_the_red_line_marks_the_write_if_only_a_final_read_missed_it() -> None:
    data = data_of(page(lost_write()))
    assert (data["violation"], data["marked"]) == (23.131, WRITE.index)
    assert build(replace(lost_write(), load_ns=(0, ms(60_000)))).marked_ns == ms(59_002)


def test_in_a_search_the_copies_have_the_times_of_the_proof() -> None:
    plan, crash = (
        replace(records.PLAN, searches_crashes=True),
        records.fault("G1", "crash", 1, 11.005, "n1"),
    )
    write = build(replace(lost_write(), plan=plan, faults=(crash,))).followed
    assert write and (write.counted.acknowledged_ns, write.losses[0][0]) == (ms(13_131), ms(25_000))


def test_no_single_write_is_blamed_for_a_wrong_sum() -> None:
    calls = replace(WRITE, call=Call("increment", "k7", 4)), lost_write().history.operations[-1]
    report = build(replace(lost_write(), history=History(calls)))
    assert (report.followed, report.lost) == (None, None)
