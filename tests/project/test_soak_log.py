"""Tests the log that shows what the soak did before a crash of the machine."""

import os
import socket
from unittest.mock import Mock

import pytest

from tests import conftest
from tests.support import soak_log


@pytest.mark.linux
def test_tests_and_messages_of_the_kernel_are_synced(tmp_path, monkeypatch):
    log, (kernel, reader) = tmp_path / "new/log", socket.socketpair(type=socket.SOCK_DGRAM)
    synced: list[str] = []
    monkeypatch.setattr(soak_log, "open_kernel", lambda _: [reader.fileno()])
    monkeypatch.setattr(soak_log, "PERIOD_S", 0.01)
    monkeypatch.setattr(soak_log, "signal", Mock())
    with kernel, reader, monkeypatch.context() as patch:
        patch.setattr(os, "fsync", lambda _: synced.append(log.read_text()))
        patch.setattr(conftest, "SOAK_LOG", str(log))
        reader.setblocking(False)
        kernel.send(b"4,7,99,-;WARNING: CPU 1\n DEVICE=a\n")
        assert soak_log.main(log, ["sh", "-c", 'test -f "$SOAK_LOG" && exit 3']) == 3
        conftest.note_in_soak("begins a::b")
    assert " MiB free: kernel: WARNING: CPU 1\n" in synced[-1]
    assert synced[-1].endswith(" MiB free: begins a::b\n")
