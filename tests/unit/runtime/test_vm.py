"""The parts of the runtime vm that need no QEMU."""

import marshal
import os
import platform
import shutil
import struct
import sys
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.disk.operations import Op
from harness.core.errors import EnvironmentFailure, FormatError, UsageError
from harness.optional.vm import cache, inputs, kernel, mirror, packs
from harness.optional.vm.file_server import FileServer
from harness.optional.vm.machine import Boot
from harness.optional.vm.recipe import Recipe, outputs_of
from harness.optional.vm.replay import first_difference, needed_files
from tests.cli.commands import harness


@pytest.fixture(autouse=True, scope="module")
def own_cache(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
        yield


def ask(server, path, opcode=Op.READ, offset=0):
    """Looks up a path as the kernel does, and reads a page. None if there is no such file."""

    def request(opcode, inode, body):
        return server.answer(struct.pack("<4xIQQ16x", opcode, 7, inode) + body)[16:]

    inode = 1
    for name in path.parts[1:]:
        (inode,) = struct.unpack_from("<Q", request(Op.LOOKUP, inode, os.fsencode(name) + b"\0"))
        if not inode:
            return None
    return request(opcode, inode, struct.pack("<8xQI", offset, 4096))


def test_recorded_answers_replace_the_files_of_today(tmp_path):
    old, new = tmp_path / "a b\udcff", tmp_path / "new"
    old.write_text("one")
    first = FileServer({}, {})
    assert (ask(first, old), ask(first, new)) == (b"one", None)
    os.utime(old, (1, 1))
    assert inputs.changed(first.inputs) == []
    old.write_text("two")
    new.touch()
    assert inputs.changed(first.inputs) == [str(old), str(new)]
    again = FileServer({}, first.inputs)
    assert (ask(again, old), ask(again, new)) == (b"one", None)


def test_a_long_listing_is_complete_but_lacks_runs_and_special_files(tmp_path):
    names = sorted(str(it) * (it % 7 + 1) + f".{it}" for it in range(300))
    (tmp_path / "out/latest").mkdir(parents=True)
    for name in (*names, "out/latest/plan.json"):
        (tmp_path / name).touch()
    os.mkfifo(tmp_path / "pipe")
    server, found, offset = FileServer({}, {}), [], 0
    while page := ask(server, tmp_path, Op.READDIR, offset):
        while page:
            offset, size = struct.unpack_from("<8xQI", page)
            found.append(page[24 : 24 + size].decode())
            page = page[24 + (size + 7) // 8 * 8 :]
    assert found == [".", "..", *names]


def test_a_compiled_module_does_not_depend_on_this_process(tmp_path, monkeypatch):
    (source := tmp_path / "a.py").write_text("text = 'two words'\nrest = text[1:]")
    first = inputs.compiled(source)
    interned = sys.intern("TWO WORDS".lower())
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "another"))
    assert inputs.compiled(source) == first
    assert interned in marshal.loads(first[16:]).co_consts


def test_an_unusable_cache_is_not_blamed_on_the_mirror(tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "file"))
    monkeypatch.setattr("shutil.which", lambda name, path: name)
    with pytest.raises(EnvironmentFailure, match="XDG_CACHE_HOME") as raised:
        kernel.get_kernel()
    assert kernel.MIRROR not in str(raised.value)


def test_a_module_is_compiled_from_its_current_source(tmp_path):
    for value in (1, 2):
        (tmp_path / "a.py").write_text(f"x = {value}")
        assert marshal.loads(inputs.compiled(tmp_path / "a.py")[16:]).co_consts[0] == value


@given(st.lists(st.tuples(st.sampled_from("ab"), st.binary(max_size=9), st.booleans()), max_size=9))
def test_the_copy_of_growing_files_becomes_complete(tmp_path_factory, writes):
    guest, host = tmp_path_factory.mktemp("guest"), tmp_path_factory.mktemp("host")
    sender = mirror.Mirror(guest, "ab")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(mirror, "MOST_BYTES", 4)
        for name, data, reports in writes:
            with (guest / name).open("ab") as file:
                file.write(data)
            mirror.apply(host, sender.news() if reports else ())
        while news := sender.news():
            mirror.apply(host, news)
    sent, copied = ({it.name: it.read_bytes() for it in one.iterdir()} for one in (guest, host))
    assert copied == sent


@pytest.fixture
def run(tmp_path):
    folder, server = tmp_path / "run", FileServer({}, {})
    (folder / "nodes/n1").mkdir(parents=True)
    (folder / "nodes/n1/log.txt").write_text("one\ntwo\n")
    (tmp_path / "server").write_text("old")
    ask(server, tmp_path / "server")
    boot = Boot(cache.keep(b"kernel"), cache.keep(b"disk"), 512)
    Recipe("7", boot, (), "", {}, "", (), outputs_of(folder), server.inputs).save(folder)
    return folder


@pytest.mark.parametrize(
    ("log", "is_whole", "line"),
    [
        ("one\ntwo\n", True, None),
        ("one\ntoo\n", True, 2),
        ("one\n", False, 2),
        ("one\ntwo\nthree\n", True, 3),
        ("one\ntwo\nthree\n", False, None),
    ],
)
def test_the_first_difference_is_found(run, tmp_path, log, is_whole, line):
    if not is_whole:
        replace(Recipe.load(run), outputs={}).save(run)
    again = shutil.copytree(run, tmp_path / "again")
    (again / "nodes/n1/log.txt").write_text(log)
    found = first_difference(run, again)
    assert (found and found.split(":")[0]) == (line and f"nodes/n1/log.txt, line {line}")


def test_a_lost_input_is_named_and_a_pack_brings_it_back(run, tmp_path):
    packs.pack(run, file := tmp_path / "run.zip")
    with pytest.raises(UsageError):
        packs.pack(run, file)
    (tmp_path / "server").write_text("new")
    cache.path_of(cache.digest_of(b"old")).write_text("bad")
    with pytest.raises(EnvironmentFailure, match=str(tmp_path / "server")):
        needed_files(Recipe.load(run))
    folder = packs.unpack(file, tmp_path / "out")
    assert b"old" in [it.read_bytes() for it in needed_files(Recipe.load(folder))]
    assert first_difference(run, folder) is None
    file.write_bytes(file.read_bytes()[:-30])
    with pytest.raises(FormatError):
        packs.unpack(file, tmp_path / "out")


on_x86_linux = pytest.mark.skipif(
    (platform.system(), platform.machine()) != ("Linux", "x86_64"), reason="needs x86-64 Linux"
)


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("replay x --until 1s", "--exec"),
        ("replay x --exec ls", "--until"),
        ("run --runtime sim --vm-memory 512", "--runtime vm"),
        pytest.param("run --runtime vm", "harness get debian:linux@6.1", marks=on_x86_linux),
    ],
)
def test_what_is_missing_is_named(tmp_path, arguments, named):
    done = harness(*arguments.split(), cwd=tmp_path)
    assert done.returncode
    assert named in done.stderr
