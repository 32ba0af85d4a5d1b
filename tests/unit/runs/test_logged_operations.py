"""Tests the verdicts on operations as scripts log them, for a correct system and a faulty one."""

from __future__ import annotations

import base64
import csv
import json

import pytest

from harness.core.errors import UsageError
from harness.histories.meanings import Meanings
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices


@pytest.fixture(params=["json", "csv"])
def record(request, tmp_path):
    """Checks operations that were made one after the other, each by its own client."""

    def of(*steps, model=None, map=()):
        rows = [
            {"client": at, "start": 10 * at, "end": 10 * at + 5, **it}
            for at, it in enumerate(steps)
        ]
        with (tmp_path / "history").open("w") as file:
            if request.param == "json":
                json.dump(rows, file)
            else:
                table = csv.DictWriter(file, sorted({name for row in rows for name in row}))
                table.writeheader()
                table.writerows({name: cell(it) for name, it in row.items()} for row in rows)
        return judge(tmp_path / "history", Choices(model, meanings=Meanings.parse(map))).record

    return of


def cell(value):
    return json.dumps(value) if isinstance(value, dict | list) else value


@pytest.fixture
def verdict(record):
    return lambda *steps, **options: record(*steps, **options).ending.word


def op(name, **fields):
    return {"op": name, **fields}


def put(value, **fields):
    return op("put", value=value, **fields)


def get(result=None, **fields):
    return op("get", result=result, **fields)


@pytest.mark.parametrize(
    "nothing",
    [
        {"status": 404},
        {"status": 404, "ok": False, "result": "Not Found"},
        {"http_status": "404 Not Found"},
        {"status": "miss"},
        {"error": "redis: nil"},
        {"error": "KeyError: 'x'"},
        {"error": "kazoo.exceptions.NoNodeError"},
        {"error": "An error occurred (NoSuchKey) when calling the GetObject operation"},
        {"result": "(nil)"},
        {"result": "NOT_FOUND"},
        {"result": []},
    ],
)
def test_a_missing_key(nothing, verdict):
    assert verdict(put("a"), get("a"), op("delete"), get(**nothing)) == "valid"
    assert verdict(put("a"), get("a"), get(**nothing)) == "invalid"


@pytest.mark.parametrize(
    "error",
    [
        {"error": "leader not found"},
        {"error": "no such host"},
        {"error": "NoNodeAvailableException"},
        {"error": "empty reply from server"},
        {"status": 503},
        {"result": "ERR timeout"},
    ],
)
def test_other_errors_of_reads_prove_nothing(error, verdict):
    assert verdict(put("a"), get("a"), get(**error)) == "valid"
    assert verdict(put("a"), get(**error)) == "inadequate"


@pytest.mark.parametrize(
    ("field", "good", "bad"),
    [
        ("status", "200 OK", "503 Service Unavailable"),
        ("status", 200, None),
        ("status", "STORED", "SERVER_ERROR"),
        ("code", 0, 1),
        ("rc", 0, 7),
        ("acked", True, False),
        ("timed_out", False, True),
        ("timeout", 5, True),
        ("error_message", "<nil>", "broken pipe"),
        ("result", 200, 503),
        ("result", True, False),
        ("result", "OK", "READONLY You can't write against a read only replica."),
        ("result", {"Err": None}, {"Err": {}}),
    ],
)
def test_a_write_with_an_error_may_take_effect(field, good, bad, verdict):
    first = put("a", **{field: good})
    assert verdict(first, put("b", **{field: good}), get("a")) == "invalid"
    assert verdict(first, put("b", **{field: bad}), get("a"), get("b")) == "valid"


def test_a_pass_that_depends_on_an_unknown_answer_needs_its_meaning(verdict):
    steps = put("a", result="OK"), put("b", result="database is locked"), get("a"), get("b")
    assert verdict(*steps) == "unknown"
    assert verdict(*steps, map=["database is locked=info"]) == "valid"
    assert verdict(*steps, map=["database is locked=ok"]) == "invalid"
    steps = put(1), op("decr", result=0), op("decr", result="sold out")
    assert [verdict(*steps, get(it)) for it in (0, 1)] == ["unknown", "invalid"]
    assert verdict(*steps, get(0), map=["sold out=fail"]) == "valid"


@pytest.mark.parametrize("status", [409, 412, "ConditionalCheckFailedException", "NOT_STORED"])
def test_a_refused_write_has_no_effect(status, verdict):
    steps = put("a", status=200), put("b", status=status)
    assert [verdict(*steps, get(it)) for it in "ab"] == ["valid", "invalid"]


def test_an_unknown_status_of_all_writes_is_refused(verdict):
    with pytest.raises(UsageError, match="the status 'fine' is unknown"):
        verdict(put("a", status="fine"), put("b", status="fine"), get("a"))


@pytest.mark.parametrize(
    ("field", "yes", "no"),
    [
        ("result", 1, 0),
        ("result", "OK", None),
        ("result", "STORED", "EXISTS"),
        ("result", "UPDATE 1", "UPDATE 0"),
        ("result", {"[applied]": True}, {"[applied]": False}),
        ("swapped", True, False),
        ("rows_affected", 1, 0),
    ],
)
def test_a_refused_cas(field, yes, no, verdict):
    steps = put("a"), op("cas", value=["a", "b"], **{field: yes})
    found = [verdict(*steps, op("cas", value=["a", "c"], **{field: it})) for it in (no, yes)]
    assert found == ["valid", "invalid"]


def test_a_cas_may_return_the_value_that_it_found(record, verdict):
    first = put("a"), op("cas", value=["a", "b"], result="a")
    right, wrong = ((*first, op("cas", value=["a", "c"], result=it)) for it in "ba")
    assert "--map cas.result=expected" in record(*right).ending.sentence
    assert verdict(*right, map=["cas.result=expected"]) == "valid"
    assert verdict(*right, map=["cas.result=ignore"]) == verdict(*wrong) == "invalid"


@pytest.mark.parametrize(("yes", "no"), [("OK", None), ("acquired", "busy"), (1, 0)])
def test_a_refused_lock(yes, no, verdict):
    first = op("lock", result=yes)
    found = [verdict(first, op("lock", result=it), model="mutex") for it in (no, yes)]
    assert found == ["valid", "invalid"]


@pytest.mark.parametrize(
    "encode",
    [
        lambda it: str(it.encode()),
        lambda it: base64.b64encode(it.encode()).decode(),
        lambda it: [[it]],
    ],
)
def test_encoded_results_get_a_question(encode, record, verdict):
    steps = put("a"), get(encode("a")), put("b"), get(encode("b"))
    assert "is data in the form in which calls write it" in record(*steps).ending.sentence
    assert [verdict(*steps, map=it) for it in ((), ["completion.value=result"])] == [
        "unknown",
        "invalid",
    ]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"status": "new"}, {"status": "paid"}),
        ({"value": 1, "by": "a"}, {"value": 1, "by": "b"}),
        ("failed", "done"),
        ("ok", "missing"),
        (200, 404),
        ("12e456", "13e456"),
    ],
)
def test_data_that_looks_like_a_status(old, new, verdict):
    steps = put(old), get(old), put(new)
    assert [verdict(*steps, get(it)) for it in (new, old)] == ["valid", "invalid"]


@pytest.mark.parametrize(
    "where",
    [
        lambda key, node: {"doc_id": key},
        lambda key, node: {"url": f"http://{node}:80/kv/{key}?try={node}"},
    ],
)
def test_keys_in_other_fields(where, verdict):
    steps = put("a", **where("p", "n1")), put("b", **where("q", "n1")), get("b", **where("q", "n2"))
    assert [verdict(*steps, get(it, **where("p", "n3"))) for it in "ab"] == ["valid", "unknown"]
    field = [*where("p", "n3")][-1]
    wrong = (*steps, get("b", **where("p", "n3")))
    assert verdict(*wrong, map=[f"{field}=key"]) == "invalid"


def test_a_key_in_another_bucket_is_another_object(verdict):
    steps = put("a", key="x", bucket="p"), put("b", key="x", bucket="q")
    assert [verdict(*steps, get(it, key="x", bucket="p")) for it in "ab"] == ["valid", "invalid"]


def test_the_id_of_a_request_is_no_key(record):
    found = record(put("a", id=1), put("b", id=2), get("a", id=3))
    assert found.ending.word == "invalid"
    assert "these fields are not judged: id" in found.history.warnings


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ([put("a", sku=1), put("b", sku=2), get("a", sku=1)], "sku is not the key"),
        ([put("a"), op("get", seen="a")], "seen is not the result"),
        ([get(0), op("incr", step=5), get(5)], "step is not the value"),
        ([*(op("incr", value=it) for it in (1, 2, 3)), get(3)], "increment is its amount"),
    ],
)
def test_a_field_may_have_another_meaning(steps, words, record):
    ending = record(*steps).ending
    assert (ending.word, words in ending.sentence) == ("unknown", True)


def test_writes_need_a_value(verdict):
    with pytest.raises(UsageError, match="If it is in text, pass --map text=value"):
        verdict(op("put", text="a"), op("put", text="b"), op("get", text="a"))


TAGGED = [put("a", etag="ea"), get("a", etag="ea"), put("b", etag="eb")]
CHAINED = [*TAGGED, put("c", if_match="eb", etag="ec")]
LEASED = [op("lock", token=5, ttl=1, client=0), op("lock", token=6, ttl=1)]
COUNTED = [op("incr", result=it) for it in (1, 2, 3)]


@pytest.mark.parametrize(
    ("steps", "right", "wrong"),
    [
        (TAGGED, put("c", if_match="eb"), put("c", if_match="ea")),
        ([put("a")], put("b", nx=True, status=412), put("b", nx=True, status=200)),
        ([put("a"), put("b")], put("c", expected="b"), put("c", expected="a")),
        ([put("a")], op("setnx", value="b", result=False), op("setnx", value="b", result=True)),
        (COUNTED, op("incr", result=4), op("incr", result=3)),
        ([put(9), op("decr", result=8)], op("decr", result=7), op("decr", result=8)),
        (CHAINED, put("d", if_match="ec"), put("d", if_match="never")),
        (CHAINED, op("delete", if_match="ec"), op("delete", if_match="eb")),
        ([*CHAINED, op("delete")], put("d"), put("d", if_match="ec")),
        ([put("a"), op("delete", result=0)], get("a"), get()),
        ([put("a", result=0), op("delete", result=0)], get(), get("a")),
        ([put("a", key="1.1"), put("b", key="1.10")], get("a", key="1.1"), get("b", key="1.1")),
        (
            [op("set", value="a", version=1), op("set", value="b", version=2), get("b", version=2)],
            op("set", value="c", expected_version=2),
            op("set", value="c", expected_version=1),
        ),
        (COUNTED[1:], op("incr", result=4), op("incr", result=1)),
        ([op("incr", result=1)] * 3, get(3), get(2)),
        ([op("SET", value="10"), op("INCRBY", value="5")], get("15"), get("10")),
        ([put(10), get(10), op("decr", value=-1)], get(9), get(11)),
        ([put(1), get("1"), op("cas", value=["1", 2])], get("2"), get("1")),
        ([op("push", value=1)], op("pop", value=1), op("pop", status="empty")),
        ([op("lock", fence=8), op("unlock", fence=8)], op("lock", fence=9), op("lock", fence=7)),
        (
            [put(1), put(2, client=7)],
            get(1, client=8, start=15),
            get(1, client=7, start=15),
        ),
    ],
)
def test_the_last_operation_decides(steps, right, wrong, verdict):
    assert [verdict(*steps, it) for it in (right, wrong)] == ["valid", "invalid"]


def test_an_etag_returns_with_its_value(verdict):
    assert verdict(*TAGGED, put("a", etag="ea"), put("c", if_match="ea")) == "valid"


def test_a_negative_start_does_not_explain_a_lost_increment(verdict):
    with pytest.raises(UsageError, match="legal only if it held -5 at first"):
        verdict(op("incr", value=5), op("decr", value=2), op("incr", value=5), get(3))


def test_a_loss_is_explained_although_the_counter_was_not_empty(record):
    steps = op("add", value=1), get(101), op("add", value=500), get(101)
    assert "lost data" in record(*steps).ending.sentence


@pytest.mark.parametrize(("status", "word"), [(200, "invalid"), (503, "valid")])
def test_events_whose_type_does_not_say_the_outcome(status, word, tmp_path):
    steps = ("put", 1, 200), ("put", 2, status), ("get", 1, 200)
    events = [
        {"process": at, "f": f, "value": value, **more}
        for at, (f, value, code) in enumerate(steps)
        for more in ({"type": "call"}, {"type": "return", "status_code": code})
    ]
    (tmp_path / "history").write_text(json.dumps(events))
    assert judge(tmp_path / "history", Choices()).record.ending.word == word


def test_locks_with_a_time_to_live(verdict):
    assert verdict(*LEASED) == "unknown"
    assert verdict(*LEASED, model="lease") == "valid"
    assert [verdict(*LEASED, LEASED[0], model=it) for it in (None, "lease")] == [
        "unknown",
        "invalid",
    ]
    assert verdict(*(op("setnx", value=it, ttl=1) for it in "ab")) == "unknown"


def test_values_may_name_the_locks(verdict):
    steps = [op("lock", value="a", client=0), op("lock", value="b", client=1)]
    more = op("unlock", value="a", client=0), op("lock", value="a", client=1)
    assert verdict(*steps, model="mutex") == "invalid"
    assert verdict(*steps, *more, model="mutex") == "unknown"


def test_the_value_of_a_read_without_a_result_is_ambiguous(verdict):
    with pytest.raises(UsageError, match="all reads have an empty result"):
        verdict(put("a", result="OK"), get(value="a"))


def test_conditions_may_count_differently_from_answers(record):
    """In etcd, the revision of the store is higher than the version of a key."""
    found = record(*(put(it, expected_version=it, revision=it + 2) for it in range(6)))
    assert found.ending.word == "valid"
    assert "may count differently" in found.history.warnings[-1]


def test_put_and_get_may_belong_to_a_queue(verdict):
    steps = put("a"), put("b"), get("a"), get("b"), get()
    assert [verdict(*steps, model=it) for it in (None, "fifo-queue")] == ["unknown", "valid"]
    assert verdict(put("a"), get("a"), put("b"), get("b"), get()) == "invalid"


@pytest.mark.parametrize(
    "stated", [{"status": "fail"}, {"status": 503}, {"ok": False}, {"status": "ok", "result": "a"}]
)
def test_an_error_does_not_reverse_the_outcome_of_a_read(stated, verdict):
    read = get(error="key not found", **stated)
    steps = put("a", status="ok", ok=True), read, get("a", status="ok", ok=True)
    assert verdict(*steps) == ("valid" if "result" in stated else "unknown")
    if "result" not in stated:  # The error may also mean that the value was gone.
        assert verdict(*steps, map=["key not found=fail"]) == "valid"


def test_an_error_does_not_undo_a_successful_write(verdict):
    writes = put("a", status="ok"), put("b", status="ok", error="conflict")
    assert verdict(*writes, get("b", status="ok")) == "valid"
