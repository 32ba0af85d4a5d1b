"""Tests the check that the quick tests leave no process."""

import os
import subprocess
from contextlib import ExitStack

import pytest

from tests.support.leftover_processes import none_left

pytestmark = pytest.mark.linux


def test_a_child_that_is_not_reaped_is_found():
    failure = pytest.raises(pytest.fail.Exception, match=r"\(true\) ended, but not reaped")
    with ExitStack() as stack, failure, none_left(0):
        child = stack.enter_context(subprocess.Popen(["true"]))
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)


def test_an_orphan_is_found_with_its_test():
    command = ["sh", "-c", "exec 3<&0; read line <&3 &"]
    failure = pytest.raises(pytest.fail.Exception, match=r"read line .*::test_an_orphan_is_found")
    with ExitStack() as stack, failure, none_left(0):
        stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE)).wait()
