"""Tests reading histories from files, pipes, compressed files and folders.

Files that contain no history must be refused.
"""

from __future__ import annotations

import bz2
import gzip
import io
import json
import lzma
import os
import pickle
import sys
import tarfile
import threading
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.core.errors import FormatError, UsageError
from harness.core.operations import Outcome
from harness.histories.formats import recognise
from harness.histories.source import Text
from harness.store import read_history

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

OWN = b"""{"format":"quorum-harness-history","version":1}
{"type":"invoke","process":0,"time":1,"f":"write","value":1}
{"type":"ok","process":0,"time":2}
"""
# The next two are longer than the buffer of a pipe. A reader that reads it twice loses the start.
READ = """{"type":"invoke","process":0,"time":%d,"f":"read"}
{"type":"ok","process":0,"time":%d,"value":1}
"""
LONG = OWN + "".join(READ % (at, at + 1) for at in range(3, 4000, 2)).encode()
EDN = (
    b"{:process 0 :type :invoke :f :write :value 5}\n"
    + b" " * 70_000
    + b"\n{:process 1 :type :invoke :f :read}"
)


@pytest.mark.parametrize(
    ("raw", "format"),
    [
        (b"; nothing but a comment\n[]", "edn"),
        (b"INFO  jepsen.util - 1 :invoke :read nil\n", "jepsen-log"),
        (b"[main] INFO jepsen.util - 1 :invoke :read nil\n", "jepsen-log"),
        (b"0\t:invoke\t:write\t5\n", "jepsen-log"),
        (
            b"$ lein run test\n\nINFO [2017-03-30] w 2 - jepsen.util 2 :invoke :read nil",
            "jepsen-log",
        ),
        (b' { "type": 1', "json"),
        (b'\n[\n {"process"  :0', "json"),
        (b"[[0 :invoke :write 3]]", "edn"),
        (b'{"process" 0}', "edn"),
        (b"; c\n({:a 1})", "edn"),
        (b"#jepsen.history.Op{:index 0}", "edn"),
        (b'{:process 1 :f :get :key "x"}', "edn"),
    ],
)
def test_formats_are_recognised(raw: bytes, format: str) -> None:
    assert recognise(Text(raw, "f")) == format


@pytest.mark.parametrize(
    ("raw", "found"),
    [
        (b"", "found nothing"),
        (b"\n ; c\n", "found nothing"),
        (b"hello\n", "found 'hello'"),
        (b"\x7fELF\x02\x00\xff", "found a binary file"),
        (b"<!DOCTYPE html>\n<p>", "this is a web page"),
        (b"x 0 0", "found 'x 0 0'"),
    ],
)
def test_other_files_are_refused(raw: bytes, found: str, tmp_path: Path) -> None:
    path = tmp_path / "f"
    path.write_bytes(raw)
    with pytest.raises(FormatError, match=r"f:1:1: expected a history") as caught:
        read_history(path)
    assert found in str(caught.value)


def archive(name: str) -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as packed:
        packed.writestr(name, "x")
    return file.getvalue()


def tar() -> bytes:
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w:gz") as packed:
        packed.addfile(tarfile.TarInfo("history.edn"))
    return file.getvalue()


@pytest.mark.parametrize(
    ("raw", "advice"),
    [
        (archive("store/history.edn"), "a zip archive. Unpack it"),
        (archive("xl/workbook.xml"), "a workbook. Save the table as CSV"),
        (archive("content.xml"), "a workbook. Save the table as CSV"),
        (tar(), "a tar archive. Unpack it"),
        (b"JEPSEN\0\0\0\1", "Jepsen's binary test.jepsen. Pass the history.edn"),
        (pickle.dumps([{"process": 0}]), "a Python pickle. Write the events with json.dumps"),
        (pickle.dumps([{"process": 0}], 0), "a Python pickle. Write the events with json.dumps"),
        (b"{'process': 0, 'type': 'invoke'}\n", "printed objects, not JSON"),
        (b"[Event(process=0, type='invoke')]", "printed objects, not JSON"),
        (b"Operation[client=0, op=write, value=1]\n", "printed objects, not JSON"),
        (b"Operation { client: 0, op: Write }\n", "printed objects, not JSON"),
        (b"{0 {write 1} 10 20}\n", "printed objects, not JSON"),
        (b"[\n  { process: 0, type: 'invoke' }]", "printed objects, not JSON"),
        (b"[{ClientId:0 Input:{op:1} Call:1}]", "printed objects, not JSON"),
        (b"%PDF-1.7", "a PDF document"),
    ],
    # The bytes contain times, but the names of tests must not change.
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_error_says_what_to_do_with_another_file(
    raw: bytes, advice: str, tmp_path: Path
) -> None:
    path = tmp_path / "f"
    path.write_bytes(raw)
    with pytest.raises(FormatError, match=r"f:1:1: expected a history, but th") as caught:
        read_history(path)
    assert advice in str(caught.value)
    assert "\n" not in str(caught.value)


@pytest.mark.parametrize(
    "prefix", ["INFO:root:", "client-1  | ", "2026/04/01 10:00:00 ", "[10:00:00] ", "# events\n"]
)
@pytest.mark.parametrize("event", ['{"process": 0, "type": "invoke"}', "{:process 0, :type :ok}"])
def test_text_around_events_is_named(prefix: str, event: str, tmp_path: Path) -> None:
    path = tmp_path / "f"
    path.write_text(f"{prefix}{event}\n" * 2)
    with pytest.raises(FormatError, match=r"f:1:1: .* other text is around them.*grep -o"):
        read_history(path)


LOG = b"0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n"


@pytest.mark.parametrize(
    ("encoding", "text"),
    [("utf-8-sig", OWN), ("utf-8-sig", LOG)],
)
def test_byte_order_marks_and_line_ends(encoding: str, text: bytes, tmp_path: Path) -> None:
    path = tmp_path / "f"
    path.write_bytes(text.decode().replace("\n", "\r\n").encode(encoding))
    (write,) = read_history(path).history.operations
    assert (write.words(), write.outcome) == ("write 1", Outcome.OK)


@pytest.mark.parametrize("escaped", [False, True])
def test_both_forms_of_an_accent_are_different_names(escaped: bool, tmp_path: Path) -> None:
    path = tmp_path / "f"
    names = ["caf\u00e9", "cafe\u0301"]
    lines = [{"process": 0, "type": "invoke", "f": "write", "key": name} for name in names]
    rows = [json.dumps(line | {"process": n}, ensure_ascii=escaped) for n, line in enumerate(lines)]
    path.write_text("\n".join(rows))
    found = read_history(path)
    assert [item.call.key for item in found.history.operations] == names


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-be", "utf-32"])
def test_other_encodings_are_refused(encoding: str, tmp_path: Path) -> None:
    (path := tmp_path / "f").write_bytes(LOG.decode().encode(encoding))
    with pytest.raises(FormatError, match="Save the history as UTF-8"):
        read_history(path)


def test_bytes_that_are_not_utf8(tmp_path: Path) -> None:
    path = tmp_path / "f.edn"
    path.write_bytes(b"[{:process 1}\n {:x \xff}]")
    with pytest.raises(FormatError, match=r"f\.edn:2:6: expected UTF-8 text, found 0xff"):
        read_history(path)


def test_an_error_names_the_option_for_another_format(tmp_path: Path) -> None:
    path = tmp_path / "f"
    path.write_text("[{:process 0}]")
    with pytest.raises(
        FormatError, match=r"f:1:2: .* \(read as edn; --format selects another format\)"
    ):
        read_history(path)
    with pytest.raises(FormatError, match=r"^[^(]*$"):
        read_history(path, "edn")


def test_a_missing_file_and_an_unknown_format(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="No such file"):
        read_history(tmp_path / "nothing")
    with pytest.raises(UsageError, match="unknown format"):
        read_history(tmp_path / "nothing", "xml")


def through_fifo(raw: bytes, folder: Path) -> Path:
    path = folder / "fifo"
    os.mkfifo(path)
    threading.Thread(target=path.write_bytes, args=(raw,), daemon=True).start()
    return path


@pytest.mark.parametrize("raw", [LONG, EDN], ids=["own", "edn"])
@pytest.mark.parametrize(
    "compress",
    [bytes, gzip.compress, zstd.compress, lzma.compress, bz2.compress],
    ids=["plain", "gz", "zst", "xz", "bz2"],
)
def test_pipes_and_compressed_files_are_read(
    compress: Callable[[bytes], bytes], raw: bytes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plain = tmp_path / "plain"
    plain.write_bytes(raw)
    whole = read_history(plain)
    file = tmp_path / "file"
    file.write_bytes(compress(raw))
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(compress(raw))))
    for path in (file, through_fifo(compress(raw), tmp_path), Path("-")):
        again = read_history(path)
        assert (again.format, again.header) == (whole.format, whole.header)
        assert list(again.history.operations) == list(whole.history.operations)


def test_damaged_compressed_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "f"
    for compress in (gzip.compress, zstd.compress, lzma.compress, bz2.compress):
        path.write_bytes(compress(LONG)[:-20])
        with pytest.raises(FormatError, match="f: cannot be decompressed: "):
            read_history(path)
    monkeypatch.setattr("sys.stdin", None)
    with pytest.raises(UsageError, match="standard input is closed"):
        read_history(Path("-"))


def test_the_folder_of_a_jepsen_test(tmp_path: Path) -> None:
    test = tmp_path / "store" / "etcd"
    for run, value in (("20240401T100000.000Z", 1), ("20240402T100000.000Z", 2)):
        (test / run).mkdir(parents=True)
        (test / run / "test.fressian").write_bytes(b"\0")
        line = f"0\t:invoke\t:write\t{value}"
        (test / run / "jepsen.log").write_text(f"INFO\t[jepsen worker 0] jepsen.util: {line}\n")
    older, newer = sorted(test.iterdir())

    def written(path: Path) -> tuple[str, object, tuple[str, ...]]:
        recorded = read_history(path)
        (write,) = recorded.history.operations
        return recorded.format, write.call.value, recorded.history.warnings

    several = "the folder has several runs: {} was read"
    assert written(older) == ("jepsen-log", 1, ())
    assert written(test) == ("jepsen-log", 2, (several.format(newer.name),))
    (test / "latest").symlink_to(older.name)
    (tmp_path / "store" / "latest").symlink_to(f"etcd/{older.name}")
    assert written(test) == written(test.parent) == ("jepsen-log", 1, (several.format(older.name),))
    (older / "history.txt").write_text("0\t:invoke\t:write\t3\n")
    assert written(older)[:2] == ("jepsen-log", 3)
    (older / "history.edn").write_text("{:process 0 :type :invoke :f :write :value 4}")
    assert written(test / "latest") == ("edn", 4, ())
    (tmp_path / "empty").mkdir()
    with pytest.raises(UsageError, match=r"no plan\.json.*no history\.edn, history\.txt"):
        read_history(tmp_path / "empty")
