"""Tests which first processes of a PID namespace never see their stop signal."""

import platform
import subprocess
import sys
from pathlib import Path

import pytest

from harness.agent.servers.stop_signals import is_discarded
from tests.cli.commands import need, until

pytestmark = [
    pytest.mark.netns,
    pytest.mark.skipif(platform.machine() not in ("x86_64", "aarch64"), reason="other calls"),
]
UNSHARE = "unshare", "--map-root-user", "--pid", "--fork", "--kill-child"
BLOCK = "signal.pthread_sigmask(signal.SIG_BLOCK, [15])"


@pytest.mark.parametrize(
    ("before", "waiting", "is_first", "expected"),
    [
        ("pass", "input()", True, True),
        ("signal.signal(signal.SIGUSR1, print)", "input()", True, True),
        ("pass", "input()", False, False),
        ("signal.signal(15, print)", "input()", True, False),
        (BLOCK, "input()", True, False),
        (BLOCK, "signal.sigwait([15])", True, False),
    ],
)
def test_a_signal_is_discarded_only_without_any_handler(before, waiting, is_first, expected):
    need("netns")
    own_id = "os.readlink('/proc/self')"
    program = f"import os, signal; {before}; print({own_id}, flush=True); {waiting}"
    command = [*(UNSHARE if is_first else ()), sys.executable, "-c", program]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout
            pid = int(process.stdout.readline())
            until(lambda: ") S " in Path(f"/proc/{pid}/stat").read_text(), 60, "the process waits")
            assert {is_discarded(pid, name) for name in ("SIGTERM", "term", "15")} == {expected}
            assert not is_discarded(pid, "SIGRTMIN+3"), "an unknown name"
        finally:
            process.kill()
