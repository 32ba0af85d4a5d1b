"""Tests which bind mounts are copied, and how."""

from __future__ import annotations

import asyncio
import os
import socket
from unittest.mock import Mock

import pytest

from harness.agent.disk import copies
from harness.core.errors import UsageError
from harness.runtime.docker import bind_mounts


def test_sockets_devices_and_volumes_are_not_copied(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to("real")
    volumes: list[object] = [
        "./s:/s",
        "/dev/null:/n",
        "/sys/fs/cgroup:/c",
        "named:/d",
        "/anonymous",
    ]
    volumes += ["./link:/a:ro,z", "./real:/b:z", {"type": "bind", "source": "x", "read_only": True}]
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("s")
        found = bind_mounts.sources({"services": {"a": {"volumes": volumes}}}, tmp_path)
    assert [(it.path.name, it.exists, it.written) for it in found] == [
        ("real", True, True),
        ("x", False, False),
    ]


def test_a_copy_keeps_links_and_leaves_out_pipes(tmp_path):
    source, to = tmp_path / "source", tmp_path / "copies/source"
    (source / "inner").mkdir(parents=True)
    (source / "inner/file").write_bytes(b"\0 10.0.0.1")
    (source / "link").symlink_to("/")
    os.mkfifo(source / "pipe")
    assert copies.copy(source, to, {"10.0.0.0/24": "10.9.0.0/24"}, written=True) == "copied"
    assert sorted(it.name for it in to.iterdir()) == ["inner", "link"]
    assert (to / "link").is_symlink()
    assert (to / "inner/file").read_bytes() == b"\0 10.0.0.1", "only texts are changed"


def test_what_is_only_read_is_copied_only_for_new_addresses(tmp_path):
    (source := tmp_path / "conf").write_bytes(b"peer=10.0.0.7\r\n")
    to = tmp_path / "copy"
    assert copies.copy(source, to, {"10.1.0.0/24": "10.9.0.0/24"}, written=False) == "kept"
    assert copies.copy(source, to, {"10.0.0.0/24": "10.9.0.0/24"}, written=False) == "copied"
    assert (source.read_bytes(), to.read_bytes()) == (b"peer=10.0.0.7\r\n", b"peer=10.9.0.7\r\n")


def test_a_folder_with_too_many_files_is_refused_unless_it_is_only_read(tmp_path, monkeypatch):
    monkeypatch.setattr(copies, "MAX_FILES", 2)
    (tmp_path / "data").mkdir()
    for name in "abc":
        (tmp_path / "data" / name).touch()

    async def request(op, limit_s, source, to, moves, written):
        return {"done": copies.copy(tmp_path / "data", tmp_path / "to", moves, written=written)}

    def copy(mount):
        bound = {"driver_opts": {"o": "bind", "device": "data"}}
        file = {"services": {"a": {"volumes": [mount]}}, "volumes": {"named": bound}}
        found = bind_mounts.sources(file, tmp_path)
        return asyncio.run(bind_mounts.copy(Mock(request=request), found, {}, tmp_path))

    for mount in ("./data:/data", "named:/data"):
        with pytest.raises(UsageError, match=r"^\./data is too large to copy .* with :ro"):
            copy(mount)
        assert copy(f"{mount}:ro") == {}
    assert not (tmp_path / "to").exists()


def test_a_folder_that_is_only_read_loses_its_sockets(tmp_path, monkeypatch):
    (source := tmp_path / "run").mkdir()
    (source / "pid").touch()
    monkeypatch.chdir(source)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("db.sock")
    assert copies.copy(source, tmp_path / "to", {}, written=False) == "copied"
    assert [path.name for path in (tmp_path / "to").iterdir()] == ["pid"]
