"""A file with two readings gets no verdict, and each option in the message settles it."""

from __future__ import annotations

import pytest

from harness.core.errors import UsageError
from harness.histories.meanings import Meanings
from harness.store import read_history
from tests.unit.runs.home_made import (
    FORMATS,
    HOME_MADE,
    as_csv,
    as_json,
    as_own_format,
    call,
    check,
    options_in,
    timed,
)

PASSED, BROKEN, REFUSED, UNDECIDED = 0, 1, 2, 3
ALL_FORMATS = [*FORMATS, as_own_format]
STALE = [*call(1, "write", 4), *call(1, "write", 5), *call(2, "read", result=4)]


def records(*rows, names=("client", "op", "key", "value", "status")):
    """Operations one after the other. A row may leave out its last fields."""
    return [
        dict(zip(names, row, strict=False)) | {"start": 10 * place + 1, "end": 10 * place + 2}
        for place, row in enumerate(rows)
    ]


def changed(events, **fields):
    """The events with other values of some fields, one for each event. None removes a field."""
    found = [{**event} for event in events]
    for name, values in fields.items():
        for event, value in zip(found, values, strict=True):
            event[name] = value
            if value is None:
                del event[name]
    return found


@pytest.fixture
def verdicts(tmp_path):
    """The exit code without an option, and with each option that its message names."""

    def of(text, *options):
        found = check(tmp_path, text, *options)
        again = (check(tmp_path, text, *options, *option) for option in options_in(found))
        return [found["exit_code"], *(other["exit_code"] for other in again)]

    return of


@pytest.mark.parametrize("write", [as_csv, as_json])
@pytest.mark.parametrize("word", ["persisted", "no disk, sorry", 0])
@pytest.mark.parametrize(
    ("read", "expected"),
    [("a", [UNDECIDED, BROKEN, PASSED, PASSED]), ("b", [UNDECIDED, PASSED, BROKEN, PASSED])],
)
def test_an_unknown_status(verdicts, write, word, read, expected):
    rows = (1, "put", "x", "a", "ok"), (1, "put", "x", "b", word), (2, "get", "x", read, "ok")
    assert verdicts(write(records(*rows))) == expected


def test_an_unknown_status_that_changes_nothing_needs_no_option(verdicts):
    rows = (1, "put", "x", "a", "ok"), (2, "get", "x", "a", "ok"), (1, "put", "x", "b", "saved")
    assert verdicts(as_csv(records(*rows))) == [PASSED]


def test_a_status_of_one_may_be_an_exit_code(tmp_path):
    rows = (1, "put", "x", "a", 0), (1, "put", "x", "b", 1), (2, "get", "x", "a", 0)
    text = as_csv(records(*rows, (2, "get", "x", None, 1)))
    assert "the status 1 means that" in check(tmp_path, text)["sentence"]
    assert check(tmp_path, text, "--map", "0=ok,1=info")["exit_code"] == PASSED


def test_an_unknown_result_may_be_a_refusal(verdicts):
    rows = (1, "put", "a", "saved"), (1, "put", "b", "dropped"), (2, "get", None, "a")
    text = as_json(records(*rows, names=("client", "op", "value", "result")))
    assert verdicts(text, "--map", "saved=ok") == [UNDECIDED, PASSED, PASSED, BROKEN]


def test_a_transaction_with_an_unknown_status_gets_a_question(verdicts):
    first = {"client": 1, "steps": [["append", "x", 1]], "status": "saved"}
    second = {"client": 2, "steps": [["r", "x", [1]]], "status": "ok"}
    assert verdicts(as_json([first, second])) == [UNDECIDED, PASSED, BROKEN, PASSED]


@pytest.mark.parametrize("write", FORMATS)
def test_an_unknown_type_is_refused(verdicts, write):
    types = ["invoke", "ok", "invoke", "saved", "invoke", "ok"]
    assert verdicts(write(changed(STALE, type=types))) == [REFUSED, BROKEN]


@pytest.mark.parametrize("write", ALL_FORMATS)
def test_a_read_that_fails_with_not_found(verdicts, write):
    missing = call(1, "read", type="fail", error="not-found")
    rest = [*call(0, "write", 5), *call(1, "read", result=5)]
    assert verdicts(write(timed([*rest, *missing]))) == [UNDECIDED, BROKEN, PASSED]
    assert verdicts(write(timed([*missing, *rest]))) == [PASSED]


def test_not_found_in_a_log_and_in_a_record(verdicts):
    lines = ":invoke :write 5", ":ok :write 5", ":invoke :read nil", ":ok :read 5"
    lines += (":invoke :read nil", ':fail :read nil [:not-found "x"]')
    assert verdicts("".join(f"0 {line}\n" for line in lines)) == [UNDECIDED, BROKEN, PASSED]
    found = records((1, "put", "x", "a", "ok"), (1, "get", "x", "a", "ok"), (2, "get", "x"))
    found[-1] |= {"status": "fail", "code": 404}
    assert verdicts(as_json(found)) == [UNDECIDED, BROKEN, PASSED]


@pytest.mark.parametrize("name", ["account", "name", "zzz"])
@pytest.mark.parametrize("write", [as_csv, as_json])
def test_an_unknown_field_may_be_the_key(verdicts, write, name):
    rows = (1, "put", "x", "a"), (1, "put", "y", "b"), (2, "get", "x", "b")
    text = write(records(*rows, names=("client", "op", name, "value")))
    assert (found := verdicts(text))[0] == UNDECIDED
    assert sorted(found[1:]) == [PASSED, BROKEN]
    assert verdicts(text, "--map", f"{name}=key") == [BROKEN]


@pytest.mark.parametrize("values", [["r1", "r2", "r3", "r4"], [1, 2, 3, 4], ["eu"] * 4])
def test_ids_counters_and_constants_are_no_keys(verdicts, values):
    rows = [
        (1, f, value, value // 2) for f, value in zip(["put", "get"] * 2, range(4), strict=True)
    ]
    found = records(*rows, names=("client", "op", "zzz", "value"))
    assert verdicts(as_csv(changed(found, zzz=values))) == [PASSED]


def test_an_unknown_field_may_be_a_part_of_the_key(verdicts, tmp_path):
    rows = (1, "put", "k", "a", "ann"), (1, "put", "k", "b", "bob"), (2, "get", "k", "a", "ann")
    text = as_csv(records(*rows, names=("client", "op", "key", "value", "account")))
    assert "--map account=key" in check(tmp_path, text)["sentence"]
    assert verdicts(text) == [UNDECIDED, PASSED, PASSED, BROKEN]  # It may also be the outcome.


def test_an_unknown_field_may_be_the_process(verdicts):
    rows = ("ann", "put", "x", "a"), ("ann", "put", "x", "b"), ("bob", "get", "x", "a")
    found = records(*rows, ("bob", "get", "x", "b"), names=("who", "op", "key", "value"))
    assert verdicts(as_csv(found), "--promise", "sequential") == [UNDECIDED, PASSED, BROKEN]
    assert verdicts(as_csv(found)) == [BROKEN]


@pytest.mark.parametrize("write", ALL_FORMATS)
@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ([None, "x", None, "y", None, "x"], [PASSED]),
        ([None, "x", None, "x", None, "x"], [BROKEN]),
        (["x", "x", "x", "y", "x", "x"], [REFUSED, BROKEN, PASSED]),
        ([None, "x", None, None, None, "x"], [REFUSED, BROKEN]),
    ],
    ids=["two keys", "one key", "different keys", "unknown key"],
)
def test_the_key_of_a_completion(verdicts, write, keys, expected):
    assert verdicts(write(timed(changed(STALE, key=keys)))) == expected


@pytest.mark.parametrize("promise", ["linearizable", "sequential"])
@pytest.mark.parametrize(
    ("first", "expected"),
    [(999, [REFUSED, BROKEN, PASSED]), (None, [PASSED]), (0, [PASSED]), ("", [PASSED])],
)
def test_a_value_that_nobody_wrote(verdicts, promise, first, expected):
    events = [*call(2, "read", result=first), *call(1, "write", 1), *call(2, "read", result=1)]
    assert verdicts(as_json(events), "--promise", promise) == expected


@pytest.mark.parametrize(("value", "expected"), [(None, PASSED), (7, REFUSED)])
def test_a_refused_creation_confirms_old_data(verdicts, value, expected):
    events = [*call(2, "read", result=999), *call(1, "cas", [value, 1], type="fail")]
    assert verdicts(as_json([*events, *call(1, "write", 2)]))[0] == expected


@pytest.mark.parametrize(("first", "expected"), [(100, [UNDECIDED, BROKEN, PASSED]), (0, [PASSED])])
def test_a_row_that_no_transaction_wrote(verdicts, first, expected):
    events = call(1, "txn", [["r", 1, None], ["w", 1, 5]], result=[["r", 1, first], ["w", 1, 5]])
    text = as_json(changed(events, key=[None, None]))
    assert verdicts(text, "--promise", "serializable") == expected


@pytest.mark.parametrize("write", FORMATS)
def test_all_names_of_events_can_be_mapped(tmp_path, write):
    names = {"process": "wer", "type": "art", "f": "was", "key": "wo", "value": "wert"}
    words = {"invoke": "los", "ok": "gut", "write": "schreib", "read": "lies"}
    events = [
        {names[name]: words.get(value, value) for name, value in event.items()} for event in STALE
    ]
    (path := tmp_path / "history").write_text(write(events))
    meanings = {own: usual for usual, own in (names | words).items()}
    operations = read_history(path, meanings=meanings).history.operations
    assert [(op.process, op.words()) for op in operations] == [
        (1, "write 4"),
        (1, "write 5"),
        (2, "read → 4"),
    ]


@pytest.mark.parametrize("write", HOME_MADE)
def test_a_field_of_events_can_be_their_status(verdicts, write):
    events = changed(STALE, zzz=[None, "ok", None, "timeout", None, "ok"])
    assert verdicts(write(timed(events))) == [UNDECIDED, PASSED, BROKEN]


@pytest.mark.parametrize("name", ["meta.zzz", "zzz"])
def test_a_field_within_another_one_can_be_mapped(tmp_path, name):
    found = records((1, "put", "x", "a"), (1, "put", "x", "b"), (2, "get", "x", "a"))
    text = as_json(changed(found, meta=[{"zzz": 200}, {"zzz": 503}, {"zzz": 200}]))
    codes = (check(tmp_path, text, "--map", f"{name}={it}") for it in ("status", "ignore"))
    assert [found["exit_code"] for found in codes] == [PASSED, BROKEN]


def test_an_ignored_time_to_live_hides_no_loss(tmp_path):
    text = as_json([*call(1, "write", 4, ttl=60), *call(2, "read")])
    assert check(tmp_path, text)["exit_code"] == UNDECIDED
    assert check(tmp_path, text, "--map", "ttl=ignore")["exit_code"] == BROKEN


def test_the_report_repeats_the_meanings(tmp_path):
    check(tmp_path, as_json(STALE), "--map", "a=key", "--map", "b=ok", "--html", "page.html")
    assert "--map a=key,b=ok" in (tmp_path / "page.html").read_text()


def test_names_may_contain_commas_and_equals_signs():
    given = Meanings.parse(["a=key,code=3, sorry=info", "b=write"]).given
    assert given == {"a": "key", "code=3, sorry": "info", "b": "write"}


@pytest.mark.parametrize(
    ("option", "words"), [("account", "NAME=MEANING"), ("=key", "NAME=MEANING"), ("a=kye", "key")]
)
def test_wrong_options_are_refused(option, words):
    with pytest.raises(UsageError, match=words):
        Meanings.parse([option])
