"""Tests that no thread of an extra starts while Python exits."""

import subprocess
import sys

# The long interval keeps the thread from running until the main thread waits.
PROGRAM = """
import atexit, sys
atexit.register(lambda: print(len(extras._STARTING)))
from harness.core.results import extras
from harness.core.protocols import Limits
sys.setswitchinterval(1000)
extras.Extras(Limits(), 1).attempt("number", int, None)
"""


def test_the_exit_waits_for_the_watching_thread():
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], text=True) == "0\n"
