"""Tests which bind mounts are copied, and how."""

from __future__ import annotations

import os
import socket

from harness.agent.disk import copies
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


def test_a_folder_with_too_many_files_becomes_an_empty_one(tmp_path, monkeypatch):
    monkeypatch.setattr(copies, "MAX_FILES", 2)
    (source := tmp_path / "source").mkdir(mode=0o710)
    for name in "abc":
        (source / name).touch()
    assert copies.copy(source, tmp_path / "to", {}, written=True) == "too large"
    assert not list((tmp_path / "to").iterdir())
    assert (tmp_path / "to").stat().st_mode == source.stat().st_mode
