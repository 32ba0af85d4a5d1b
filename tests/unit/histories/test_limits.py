"""Tests inputs that are too large, too deep, or of an unknown shape."""

from __future__ import annotations

import gzip
import subprocess
import sys

import pytest

from harness.core.errors import UsageError
from harness.histories import memory_cap, source
from harness.histories.formats import read_files, read_history
from harness.histories.meanings import NO_MEANINGS
from harness.runs.plan.config import read_run
from tests.oracles.fuzz_shapes import problem, text_of


@pytest.mark.parametrize("syntax", ["json", "jsonl", "edn", "csv"])
@pytest.mark.parametrize("depth", [101, 600, 5000])
def test_deep_histories(syntax, depth, tmp_path):
    text = text_of([{"process": 0, "type": "invoke", "f": "write", "value": 77}], syntax)
    (path := tmp_path / "history").write_text(text.replace("77", "[" * depth + "]" * depth))
    with pytest.raises(UsageError, match=r"history:\d+:\d+: .*nested deeper than 100"):
        read_history(path)


@pytest.mark.parametrize("depth", [101, 5000])
@pytest.mark.parametrize(
    "parts", [("a=", "[", "", "]"), ("a=", "{a=", "1", "}"), ("[", "a.", "a]", "")]
)
def test_deep_toml(parts, depth, tmp_path):
    first, opening, middle, closing = parts
    (path := tmp_path / "harness.toml").write_text(
        first + opening * depth + middle + closing * depth
    )
    with pytest.raises(UsageError, match="nested deeper than 100"):
        read_run(path)


EVENT = '{"process": 0, "type": "invoke", "f": "write", "value": 1}\n'


@pytest.mark.parametrize(
    ("head", "filler"),
    [
        (EVENT, "\n"),
        (EVENT + '{"value": "', "a"),
        ("{:process 0 :type :invoke :f :write :value [", "1 "),
        ("op,value,start,end\n", "\n"),
        ("op,value,start,end\nput,", "a"),
        ("0 :invoke :write 1\n", "\n"),
        ("0 :invoke :write [1\n", " 1\n"),
        ("w 1 1\n", " "),
    ],
)
def test_a_record_has_a_limit(head, filler, tmp_path, monkeypatch):
    for name, size in (("LONGEST_RECORD", 20_000), ("_HEAD", 1000), ("_PIECE", 1000)):
        monkeypatch.setattr(source, name, size)
    (path := tmp_path / "history").write_text(head + filler * 30_000)
    with pytest.raises(UsageError, match="no record ends within"):
        read_history(path)


@pytest.mark.parametrize("save", [bytes, gzip.compress], ids=["plain", "gzip"])
def test_a_text_that_is_longer_than_the_memory_is_not_read(save, tmp_path):
    (path := tmp_path / "history").write_bytes(save(b"no history\n" * 200_000))
    with pytest.raises(UsageError, match=r"more than 2 MB\. Raise --memory"):
        read_files([path], "auto", NO_MEANINGS, memory=2 << 20)


def test_blank_lines_between_events_count_towards_the_length(tmp_path):
    part = gzip.compress(EVENT.encode() + b"\n" * (2 << 20))
    (path := tmp_path / "history").write_bytes(part * 100)
    with pytest.raises(UsageError, match=r"more than 150 MB\. Raise --memory"):
        read_files([path], "auto", NO_MEANINGS, memory=150 << 20)


@pytest.mark.parametrize(
    ("head", "damaged"),
    [
        (EVENT, EVENT),
        ("0 :invoke :write 1\n", "0 :invoke :write 1\n"),
        ("process,type,f,value\n0,invoke,write,1\n", "0,invoke,write,1\n"),
    ],
    ids=["json", "log", "csv"],
)
@pytest.mark.parametrize("blank", ["\n", " \n", "\r\n"])
def test_blank_lines_keep_the_numbers_of_later_lines(head, damaged, blank, tmp_path):
    (path := tmp_path / "history").write_text(head + blank * 100_000 + damaged, newline="")
    line = head.count("\n") + 100_001
    with pytest.raises(UsageError, match=f"history:{line}:1: process 0 calls again"):
        read_history(path)


@pytest.mark.parametrize("syntax", ["json", "edn", "csv"])
def test_the_number_of_fields_has_a_limit(syntax, tmp_path):
    event = {"process": 0, "type": "invoke", "f": "read"} | {f"c{n}": 1 for n in range(1000)}
    (path := tmp_path / "history").write_text(text_of([event], syntax))
    with pytest.raises(UsageError, match="more than 1,000 different fields"):
        read_history(path)


@pytest.mark.soak
@pytest.mark.parametrize(
    ("head", "row"),
    [
        ("f,value,start,end\n", "put,1,1,2\n"),
        ("", "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read}\n"),
    ],
    ids=["csv", "edn"],
)
def test_gigabytes_under_a_memory_cap(head, row, tmp_path):
    megabyte = gzip.compress(row.encode() * (2**20 // len(row)))
    (path := tmp_path / "history.gz").write_bytes(gzip.compress(head.encode()) + megabyte * 3000)
    command = 'ulimit -v 200000; exec "$0" -m harness check --timeout 1000 "$1"'
    done = subprocess.run(
        ["sh", "-c", command, sys.executable, path], capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr.count("\n")) == (2, 1), done.stderr
    assert "too large for the free memory" in done.stderr


@pytest.mark.parametrize(
    "files",
    [
        {
            "self/cgroup": "0::/a/b",
            "a/b/memory.max": "max",
            "a/memory.max": "900",
            "a/memory.stat": "anon 200\nfile 700",
        },
        {
            "self/cgroup": "4:memory:/hidden\n0::/",
            "memory/memory.limit_in_bytes": "900",
            "memory/memory.stat": "total_rss 200",
        },
    ],
)
def test_the_limit_of_an_enclosing_cgroup_counts(files, tmp_path, monkeypatch):
    usual = {"meminfo": "MemAvailable: 50 kB", "self/status": "VmSize: 1 kB\nVmData: 1 kB"}
    for name, content in (files | usual).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(content)
    monkeypatch.setattr(memory_cap, "PROC", tmp_path)
    monkeypatch.setattr(memory_cap, "CGROUPS", tmp_path)
    assert memory_cap.free_bytes() == 700


@pytest.mark.soak
def test_records_of_any_shape(tmp_path):
    assert not next(filter(None, (problem(it, tmp_path) for it in range(400))), None)
