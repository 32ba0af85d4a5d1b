"""Tests resource limits on a real cgroup v2 hierarchy, whichever version this host has.

A User Mode Linux kernel runs as a process, with this host's files as its read-only root.
"""

from __future__ import annotations

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.commands import ROOT
from tests.support.packages import need_file

pytestmark = [pytest.mark.systems, pytest.mark.soak]

ALL_REGISTERS = """
#include <elf.h>
#include <dlfcn.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*original)(int, int, long, void *);
static char registers[1 << 16];

__attribute__((constructor)) static void find(void) { original = dlsym(RTLD_NEXT, "ptrace"); }

long ptrace(int request, int pid, long address, struct iovec *data) {
    struct iovec padded = {registers, sizeof registers};
    if (request == PTRACE_SETREGSET && address == NT_X86_XSTATE) {
        memcpy(registers, data->iov_base, data->iov_len);
        data = &padded;
    }
    return original(request, pid, address, data);
}
"""
"""User Mode Linux 6.1 does not know the registers of AMX, and the host refuses a partial set."""


def test_limits_work_and_leave_everything_as_it_was(tmp_path):
    need_file("linux.uml", "user-mode-linux")
    need_file("gcc", "gcc", "libc6-dev")
    library = tmp_path / "registers.so"
    build = ["gcc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-Wl,-z,now", "-xc", "-", "-o", library]
    subprocess.run(build, input=ALL_REGISTERS, text=True, check=True)
    guest = shlex.join(
        [sys.executable, "-B", "-S", str(Path(__file__).with_name("cgroup_v2_guest.py"))]
    )
    init = tmp_path / "init"
    # When its first process exits, the guest's kernel panics and ends.
    init.write_text(f"#!/bin/sh\nPYTHONPATH={shlex.quote(str(ROOT))} {guest} 2>&1\n")
    init.chmod(0o755)
    options = f"mem=512M rootfstype=hostfs ro con=null con0=null,fd:1 quiet uml_dir={tmp_path}"
    done = subprocess.run(
        ["env", f"LD_PRELOAD={library}", "linux.uml", *options.split(), f"init={init}"],
        cwd=tmp_path,  # The panic may leave a core file.
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
        start_new_session=True,  # The kernel ends by signalling its process group.
    )
    assert "passed" in done.stdout.split(), done.stdout + done.stderr
