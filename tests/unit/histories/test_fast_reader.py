"""The fast reader must read plain files, and give what the general reader gives."""

from __future__ import annotations

import gzip
import io
import json
import pickle
import random
import tarfile
from dataclasses import asdict
from functools import partial
from pathlib import Path

import pytest

from harness.core.operations import Call
from harness.histories import long_files
from harness.histories.fast import chunks, syntaxes
from harness.histories.fast.reader import read_plain
from harness.histories.formats import read_history, read_in_python
from tests.oracles.fuzz_reader import compare, random_file
from tests.support.marks import in_soak

TESTS = Path(__file__).parents[2]

EDN = """\
{:index 0, :time 10, :type :invoke, :process 0, :f :cas, :value [7 [nil "é\\n"]]}
{:index 1, :time 11, :type :info, :process :nemesis, :f :start, :value {"n1" #{"n2"}}}
#jepsen.history.Op{:index 2, :time 12, :type :invoke, :process 1, :f :read, :value [7 nil]}
{:index 3, :time 12, :type :info, :process 0, :f :cas, :error [:timeout {:ms 5}], :node "n1"}
{:index 4, :time 14, :type :ok, :process 1, :f :read, :value [7 -1.5]} ; a comment
{:index 5, :time 15, :type :invoke, :process 0, :f :write, :value [8 123456789012345678]}
"""
JSON = """\
{"process": "a", "type": "invoke", "f": "put", "key": "x", "value": "1", "time": 1700000000.25}
{"process": "b", "type": "invoke", "f": "get", "key": "x", "time": 1700000000.25}
{"process": "a", "type": "ok", "f": "put", "value": "OK", "time": 1700000001, "latency_ms": 3.5}
{"process": "b", "type": "ok", "result": "1", "time": 1700000001.5}
"""
LOG = """\
INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]
INFO  jepsen.util - 1   :invoke :read   nil
INFO  jepsen.util - 0\t:info\t:cas\t:timed-out
INFO  jepsen.util - 1\t:fail\t:read\tnil\tno leader
"""
SET = """\
[{:type :invoke :process 0 :f :add :value 9} {:type :ok :process 0 :f :add :value 9}
 {:type :invoke :process 0 :f :read} {:type :ok :process 0 :f :read :value #{9 10 1 100}}]
"""


@pytest.fixture(autouse=True)
def every_file_is_long(monkeypatch):
    monkeypatch.setattr(long_files, "LONG_BYTES", 0)


@pytest.mark.parametrize("text", [EDN, JSON, LOG, SET], ids=["edn", "json", "log", "set"])
@pytest.mark.parametrize(
    "saved",
    [bytes, gzip.compress, lambda it: b"\xef\xbb\xbf" + it.replace(b"\n", b"\r\n")],
    ids=["plain", "gzip", "windows"],
)
def test_usual_files_are_read_fast(tmp_path, text, saved):
    (path := tmp_path / "history").write_bytes(saved(text.encode()))
    assert compare(path)


@pytest.mark.parametrize(
    "text",
    [
        EDN.replace(":node", ":version"),
        EDN.replace(":node", ":ttl"),
        EDN.replace("-1.5", "[1 2]"),
        EDN[:-9],
        EDN.replace("\n", "\r"),
        EDN.replace("a comment", ":ttl 5"),
        JSON.replace("latency_ms", "bucket"),
        JSON.replace('"b"', "0"),
        LOG.replace("- 0\t:invoke", "- -0\t:invoke"),
    ],
    ids=[
        "versions",
        "expiry",
        "pairs",
        "cut off",
        "old Mac",
        "comment",
        "other field",
        "names and numbers",
        "negative zero",
    ],
)
def test_the_general_reader_reads_files_whose_meaning_depends_on_all_values(tmp_path, text):
    (path := tmp_path / "history").write_text(text)
    assert not compare(path)


def test_the_general_parser_reads_the_numbers_that_are_not_cut_out(tmp_path):
    event = "{:process 0 :type %s :f :write :key 1N :value 0x1f}\n"
    (path := tmp_path / "history").write_text(event % ":invoke" + event % ":ok")
    assert compare(path)
    assert read_history(path).history.operations[0].call == Call("write", 1, 31)


@pytest.mark.parametrize(
    ("call", "completion", "is_fast"),
    [
        (":id 1", ":id 1", True),
        ("", ":error :cas-failed :debug 1", True),
        ("", ":current nil", True),
        ("", ":error :conflict :reason nil", False),
        (":table nil", "", False),
    ],
)
def test_the_general_reader_reads_other_fields_only_if_their_values_may_matter(
    tmp_path, call, completion, is_fast
):
    event = "{:process 0 :type %s :f :cas :key 7 :value [1 2] :time %d %s}\n"
    text = event % (":invoke", 1, call) + event % (":fail", 2, completion)
    (path := tmp_path / "history").write_text(text)
    assert compare(path) == is_fast


@pytest.mark.parametrize("seed", [0, in_soak(1), in_soak(2)])
def test_random_files(tmp_path, seed):
    rng, path = random.Random(seed), tmp_path / "history"
    is_fast = 0
    for number in range(200):
        path.write_bytes(random_file(rng))
        is_fast += compare(path, verdicts=number < 20)
        if number >= 99 and is_fast > 20:  # The general reader gets three of four files.
            break
    assert is_fast > 20


@pytest.mark.parametrize("brackets", ["[%s]", "#{%s}", "(%s)", "json"])
def test_the_general_reader_gets_only_the_beginning_of_a_long_list(tmp_path, brackets):
    numbers = [*range(3000, 0, -1), 2**40]
    if brackets == "json":
        event = '{"process": 0, "type": "%s", "value": %s, "f": "read"}\n'
        syntax, text = "json", event % ("invoke", "null") + event % ("ok", numbers)
    else:
        syntax, text = "edn", SET.replace("#{9 10 1 100}", brackets % " ".join(map(str, numbers)))
    (path := tmp_path / "history").write_text(text)
    assert compare(path)
    sizes = []

    def interpret(sample):
        sizes.append(len(sample))
        return read_in_python(sample, path)

    assert read_plain(io.BytesIO(text.encode()), syntaxes.SYNTAXES[syntax], interpret)
    assert max(sizes) < 500


def test_histories_of_runs(tmp_path):
    with tarfile.open(TESTS / "stored" / "1b79867.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # since Python 3.11.4
        archive.extractall(tmp_path)
    paths = sorted(tmp_path.rglob("history.jsonl"))
    assert sum(compare(it, verdicts=False) for it in paths) > len(paths) / 2


@pytest.mark.parametrize("text", [EDN, JSON])
def test_a_short_history_works_with_pickle_and_asdict(tmp_path, text):
    (path := tmp_path / "history").write_text(text)
    recorded = read_history(path)
    assert pickle.loads(pickle.dumps(recorded)) == recorded
    assert asdict(recorded.history) == asdict(read_in_python(text.encode(), path).history)


@pytest.mark.parametrize(
    ("text", "syntax"), [(EDN, "edn"), (SET, "edn"), (JSON, "json"), (LOG, "jepsen-log")]
)
def test_a_chunk_may_end_anywhere(text, syntax, monkeypatch):
    read = partial(read_in_python, path=Path("history"))
    wanted = read(text.encode()).history.operations
    for most in (1, 2, 7, 17, 40):
        monkeypatch.setattr(chunks, "_CHUNK", most)
        found = read_plain(io.BytesIO(text.encode()), syntaxes.SYNTAXES[syntax], read)
        assert found is not None and found.recorded.history.operations == wanted


def test_the_fast_reader_knows_whether_equal_lines_may_be_one_operation(tmp_path):
    path, seen = tmp_path / "history", set()

    def other_reading(recorded):
        found = [it for it in recorded.doubts() if it.assumption.startswith("equal lines")]
        return [[*it.otherwise.operations] for it in found]

    for seed in range(200):
        rng, lines, now = random.Random(seed), [], 0
        extra = rng.choice([{}, {}, {"key": None}, {"latency_ms": None}])
        for process in rng.choices([0, 1], k=5):
            for kind in ("invoke", "ok"):
                now += rng.random() < 0.3
                value = None if kind == "invoke" else rng.randrange(2)
                event = {"process": process, "type": kind, "f": "read", "value": value, "time": now}
                event |= {it: process if it == "key" else rng.randrange(2) for it in extra}
                lines.append(json.dumps(event) + "\n")
        path.write_text("".join(lines))
        wanted = other_reading(read_in_python(path.read_bytes(), path))
        assert other_reading(read_history(path)) == wanted, seed
        found = read_plain(
            io.BytesIO(path.read_bytes()), syntaxes.JSON, lambda it: read_in_python(it, path)
        )
        if found is not None and "latency_ms" not in extra:
            assert found.repeats == bool(wanted), seed
            seen.add((found.repeats, len({*lines}) < len(lines)))
    assert seen == {(False, False), (False, True), (True, True)}


def test_the_general_reader_reads_a_register_whose_value_looks_like_steps(tmp_path):
    (path := tmp_path / "history").write_text(
        '{"format": "quorum-harness-history"}\n{"process": 0, "type": "invoke", "f": "read"}\n'
        '{"process": 0, "type": "ok", "f": "read", "value": [["r", "x", 0]]}\n'
    )
    assert not compare(path)


def test_a_write_has_the_value_of_its_answer_although_the_first_answer_is_a_status(tmp_path):
    write = '0 :invoke :write nil\n0 :ok :write "%s"\n'
    (path := tmp_path / "history.txt").write_text(write % "OK" + write % "7 8")
    assert not compare(path)
    assert read_history(path).history.operations[1].call.value == "7 8"


def test_nil_in_a_log_is_not_the_function_of_the_call(tmp_path):
    path = tmp_path / "history.txt"
    rows = (
        f"{it} :invoke :read nil\n{it} :info {f} nil\n" for it, f in enumerate((":read", "nil"))
    )
    path.write_text("".join(rows) + "2 :invoke :read nil\n2 :ok :read 1\n")
    assert not compare(path)
