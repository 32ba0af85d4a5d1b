"""A wrongly refused cas is a violation, and a refusal for another reason never is."""

from __future__ import annotations

import re
import shlex

import pytest

from harness.core.values import freeze
from harness.histories.reasons import Reason, reason_of
from tests.unit.runs.home_made import (
    FORMATS,
    HOME_MADE,
    as_edn,
    as_json,
    call,
    check,
    options_in,
    timed,
)

ERRORS = {
    Reason.VALUE: [
        *(":precondition", "PreconditionFailed", "PRECONDITION_FAILED", "412 Precondition Failed"),
        *(":cas-failed", ":cas-fail", "CAS_FAILURE", ":my.client/cas-failed", "cas miss"),
        *(":mismatch", ":CasMismatch", "CASMismatchException", "cas unmatch", ":did-not-match"),
        *(
            "ErrCompareFailed",
            "Compare failed ([3 != 2])",
            "comparison failed",
            "txn compare false",
        ),
        *(":wrong-value", ":unexpected-value", "value doesn't match", ":value-differs", "no match"),
        *("condition not met", ":not-swapped", "compare-and-set failed", "expected 3, but had 2"),
        "ConditionalCheckFailedException: The conditional request failed",
        "An error occurred (PreconditionFailed) when calling the PutObject operation",
        'cas failed: expected "a", got "b"',
        [":cas-failed", 3],
        [":mismatch", 503],
        [":precondition-failed", "current value 2 is not 3"],
        [":error", [":cas-mismatch", {":current": "x"}]],
        {":expected": "a", ":actual": "b"},
        {":type": ":cas-failed", ":key": "leader", ":current": "timeout"},
        {"code": 22, "name": "precondition-failed", "leader": None, "retry": False},
        {"PreconditionFailed": {"current": 2}},
    ],
    Reason.VERSION: [
        *("BadVersion", ":bad-version", "ErrVersion", "version_conflict", "ETag mismatch"),
        *("stale revision", "wrong last sequence: 5", ":cas-conflict", "HTTP 412", 412),
        "org.apache.zookeeper.KeeperException$BadVersionException: KeeperErrorCode = BadVersion",
        "BadVersion for /locks/a",
        {":status": 412},
    ],
    Reason.OTHER: [
        *(":not-leader", "NotLeaderException", ":timeout", "context deadline exceeded", 503),
        *(":txn-conflict", "write conflict", ":aborted", "serialization failure", ":rollback"),
        *("cas failed: not leader", "cas failed: HTTP 503", "Connection refused", ":no-quorum"),
        *("term mismatch", "checksum mismatch", "schema version mismatch", "EpochNotMatch"),
        *("rpc error: code = FailedPrecondition desc = etcdserver: not leader", ":unavailable"),
        [":cas-failed", ":timeout"],
        {"NotLeader": {"hint": 2}},
    ],
    Reason.UNCLEAR: [
        *(":conflict", 409, ":rejected", ":not-found", ":frobnicated", "cas failed: frobnicated"),
        *("FAILED_PRECONDITION", "type mismatch", "cluster id mismatch", "BadValue", ":failed"),
        *(":cas-error", "expected integer, got string", "OptimisticLockException"),
        [":precondition-failed", "not leader"],
        [":odd", 412],
        [":cas-failed", 503],
    ],
}


@pytest.mark.parametrize("reason", Reason)
def test_what_errors_say(reason):
    found = {str(error): reason_of(freeze(error)) for error in ERRORS[reason]}
    assert {error: other for error, other in found.items() if other is not reason} == {}


def refused(*, held=3, f="cas", more=(), **fields):
    """A cas from 3 is refused while the key has the value ``held``."""
    cas = call(1, f, [3, 4], **{"type": "fail", **fields})
    return timed([*call(0, "write", held), *cas, *more, *call(0, "read", result=held)])


@pytest.mark.parametrize("write", FORMATS)
@pytest.mark.parametrize(
    "fields",
    [
        {"error": "precondition", "current": 2},
        {"error": ["cas-failed", 2], "f": "compare-and-set"},
    ],
    ids=str,
)
def test_a_wrong_refusal_is_a_violation(tmp_path, write, fields):
    codes = [check(tmp_path, write(refused(held=held, **fields)))["exit_code"] for held in (3, 2)]
    assert codes == [1, 0]


@pytest.mark.parametrize("write", HOME_MADE)
@pytest.mark.parametrize(
    ("fields", "option"),
    [
        ({"message": "PreconditionFailed"}, "--map message=error"),
        ({"error": "conflict", "actual": 2}, "--model cas-register:initial=any,mismatch=conflict"),
    ],
    ids=str,
)
def test_a_refusal_in_another_field_needs_an_option(tmp_path, write, fields, option):
    found = check(tmp_path, write(refused(**fields)))
    assert (found["exit_code"], option in found["sentence"]) == (3, True)
    texts = (write(refused(held=held, **fields)) for held in (3, 2))
    assert [check(tmp_path, text, *option.split())["exit_code"] for text in texts] == [1, 0]


@pytest.mark.parametrize("write", FORMATS)
@pytest.mark.parametrize("error", ["BadVersion", 412])
def test_a_wrong_version_is_named_with_the_option_that_judges_it(tmp_path, write, error):
    text = write(refused(error=error))
    found = check(tmp_path, text)
    (option,) = options_in({"sentence": found["warnings"][-1]})
    assert [found["exit_code"], check(tmp_path, text, *option)["exit_code"]] == [0, 1]


@pytest.mark.parametrize("kind", ["ok", "error", "return"])
def test_other_types_of_completions(tmp_path, kind):
    texts = (as_json(refused(held=held, type=kind, error="precondition")) for held in (3, 2))
    assert [check(tmp_path, text)["exit_code"] for text in texts] == [1, 0]


def test_numbers_have_unclear_refusals_too(tmp_path):
    found = check(tmp_path, as_json(refused(error="odd", more=call(2, "add", 0))))
    assert (found["exit_code"], found["model"]) == (3, "number:initial=any")


@pytest.mark.parametrize("fields", [{}, {"current": 2}, {"status": 412}], ids=str)
def test_another_reason_passes_silently(tmp_path, fields):
    found = check(tmp_path, as_edn(refused(error="not-leader", **fields)))
    assert found["exit_code"] == 0
    assert not any("cas" in warning for warning in found["warnings"])


@pytest.mark.parametrize("error", ["conflict", 409, ["odd", 3], "it's a=1,b=2"], ids=str)
def test_an_unclear_error_is_named_with_options_that_decide(tmp_path, error):
    harmless = call(1, "cas", [7, 8], type="fail", error="harmless")
    text = as_json(refused(error=error, more=harmless))
    found = check(tmp_path, text)
    assert found["exit_code"] == 3
    assert re.search(r"the error (conflict|409|\[odd 3\]|it's a=1,b=2) means", found["sentence"])
    options = re.fullmatch(r".* pass (.*)\. Otherwise, pass (.*)\.", found["sentence"]).groups()
    assert [check(tmp_path, text, *shlex.split(one))["exit_code"] for one in options] == [1, 0]
    assert check(tmp_path, as_json(refused(held=2, error=error)))["exit_code"] == 0


def test_a_file_with_its_own_word_for_comparisons_gets_only_a_warning(tmp_path):
    compared = call(1, "cas", [7, 8], type="fail", error="mismatch")
    found = check(tmp_path, as_edn(refused(error="conflict", more=compared)))
    assert found["exit_code"] == 0
    assert "if the error conflict means" in found["warnings"][-1]


def test_an_error_that_also_ends_writes_is_no_comparison(tmp_path):
    write = call(1, "write", 9, type="fail", error="conflict")
    found = check(tmp_path, as_edn(refused(error="conflict", more=write)))
    assert (found["exit_code"], found["warnings"]) == (0, [])


def test_refusals_without_an_error_get_a_warning_if_they_matter(tmp_path):
    (warning,) = check(tmp_path, as_edn(refused()))["warnings"]
    assert check(tmp_path, as_edn(refused()), "--model", warning.split()[-1])["exit_code"] == 1
    assert check(tmp_path, as_edn(refused(held=2)))["warnings"] == []


@pytest.mark.parametrize(
    "rival",
    [call(2, "write", 3), call(2, "write", 3, type="info"), call(2, "cas", [5, 6], type="fail")],
    ids=["same value", "unanswered", "refused"],
)
def test_a_version_may_change_without_the_value(tmp_path, rival):
    begins, ends = call(1, "cas", [3, 4], type="fail", error="BadVersion")
    found = check(tmp_path, as_edn(timed([*call(0, "write", 3), begins, *rival, ends])))
    assert found["exit_code"] == 0
    assert "BadVersion" in found["warnings"][-1]


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"error": "cas failed"}, 1),
        ({"status": "fail", "error": "ConditionalCheckFailed"}, 1),
        ({"ok": False, "error": "value differs"}, 1),
        ({"swapped": False}, 1),
        ({"swapped": False, "error": "timeout"}, 0),
        ({"swapped": False, "error": "odd"}, 0),
        ({"status": "rejected", "error": "not leader"}, 0),
        ({"status": 504, "error": "mismatch"}, 0),
        ({"status": 409}, 3),
    ],
    ids=str,
)
def test_one_record_for_each_operation(tmp_path, fields, code):
    records = [
        {"client": 0, "op": "put", "value": 3, "start": 1, "end": 2},
        {"client": 1, "op": "cas", "expected": 3, "new": 4, "start": 3, "end": 4, **fields},
        {"client": 0, "op": "get", "result": 3, "start": 5, "end": 6},
    ]
    assert check(tmp_path, as_json(records))["exit_code"] == code


@pytest.mark.parametrize("write", HOME_MADE)
def test_a_cas_may_answer_false_beside_its_arguments(tmp_path, write):
    def events(held):
        cas = call(1, "cas", [3, 4], swapped=False)
        return timed([*call(0, "write", held), *cas, *call(0, "read", result=held)])

    assert [check(tmp_path, write(events(held)))["exit_code"] for held in (3, 2)] == [1, 0]
