"""Behaviour that only other operating systems and engines show. They are imitated here."""

from __future__ import annotations

import ctypes
import errno
import io
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest

from harness.agent.machines import Process
from harness.agent.servers import pods, services, watchdogs
from harness.cli import main
from harness.core.verdict import ExitCode
from harness.runtime import socket_redirect
from harness.runtime.docker.engine import Engine, EngineFailure
from harness.runtime.docker.runtime import _why_unusable
from tests.cli.commands import ROOT


def test_windows_is_sent_to_wsl2(capsys) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("harness.cli.sys", Mock(platform="win32"))
        patch.delattr(signal, "SIGHUP")
        assert main(["run"]) == ExitCode.ENVIRONMENT
    assert "WSL2" in capsys.readouterr().err


@pytest.mark.linux
def test_a_seccomp_listener_of_wsl2_gets_advice(monkeypatch) -> None:
    monkeypatch.setattr(ctypes, "CDLL", Mock(return_value=Mock(syscall=Mock(return_value=-1))))
    monkeypatch.setattr(ctypes, "get_errno", lambda: errno.EBUSY)
    with pytest.raises(OSError, match="networkingMode=nat"):
        socket_redirect.install_filter()


def test_make_repairs_an_environment_without_pip(tmp_path: Path) -> None:
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/python").symlink_to(sys.executable)
    planned = subprocess.check_output(["make", "--dry-run", "run", f"VENV={tmp_path}"], cwd=ROOT)
    assert b"-m venv" in planned


@pytest.mark.parametrize("broken", ["pip", "harness", None])
def test_make_installs_only_a_broken_program_again(broken: str | None, tmp_path: Path) -> None:
    (tmp_path / "bin").mkdir()
    for name in ("pip", "harness"):
        (tmp_path / "bin" / name).symlink_to(shutil.which("false" if name == broken else "true"))
    (tmp_path / ".installed").touch()
    planned = subprocess.check_output(["make", "--dry-run", "run", f"VENV={tmp_path}"], cwd=ROOT)
    assert (b"-m venv" in planned) == (broken == "pip")
    assert (b"pip install" in planned) == (broken == "harness")


@pytest.mark.parametrize("event", [{"error": "no space"}, {"errorDetail": {"message": "no space"}}])
def test_a_failed_build_is_noticed_in_both_forms(event) -> None:
    client = MagicMock()
    client.api.build.return_value = [event]
    with pytest.raises(EngineFailure, match="no space"):
        Engine(client).build(io.BytesIO(), "image", {})


@pytest.mark.parametrize("options", [{}, {"com.docker.network.bridge.name": "elsewhere0"}])
@pytest.mark.linux
def test_only_a_bridge_that_the_engine_names_is_missed(options, monkeypatch) -> None:
    client = MagicMock()
    client.api.inspect_network.return_value = {"Options": options}
    engine = Mock(bridge=Engine(client).bridge, info=lambda: Mock(kind="linux", rootless=False))
    monkeypatch.setattr("socket.if_nameindex", lambda: [(1, "lo")])
    assert bool(_why_unusable(engine)) == bool(options)


@pytest.mark.linux
def test_the_network_of_a_pod_without_processes_is_found(tmp_path: Path, monkeypatch) -> None:
    own = Path("/proc/self/ns/net")
    (tmp_path / "root").mkdir()
    (tmp_path / "root/pinned").symlink_to(own)
    (tmp_path / "mountinfo").write_text(f"9 1 0:4 {own.readlink()} /pinned rw - nsfs nsfs rw\n")
    monkeypatch.setattr(pods, "INIT", tmp_path)
    running = pods.Pod("db-0", "no-such-uid", "db")
    monkeypatch.setattr(running, "_in_network", os.getpid)
    os.close(running.open_network())
    with os.fdopen(services.make(running.described()).open_network()) as found:
        assert os.fstat(found.fileno()).st_ino == own.stat().st_ino


@pytest.mark.linux
def test_an_open_watchdog_makes_a_server_vital(tmp_path: Path, monkeypatch) -> None:
    """/dev/full stands in for the device, because a real one would reset the host."""
    server = [Process(os.getpid(), "R", 0)]
    with Path("/dev/full").open():
        assert watchdogs.why_vital(server) is None
        monkeypatch.setattr(watchdogs, "DEVICES", tmp_path)
        (tmp_path / "1:7").mkdir()
        (tmp_path / "1:7/subsystem").symlink_to("../class/watchdog")
        assert "watchdog /dev/full" in str(watchdogs.why_vital(server))
