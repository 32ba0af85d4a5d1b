"""Clients for unique-ids that tell where and when they were called."""

import ctypes
import os
import subprocess
import time

import harness


class Witness:
    def __init__(self, node):
        self.made_ns = time.monotonic_ns()

    def generate(self, key):
        began_ns = time.monotonic_ns()
        if "ready" not in key:
            self.act()
        return f"{os.getpid()} {self.made_ns} {began_ns} {time.monotonic_ns()}"

    def act(self):
        """Subclasses misbehave here."""


class Crashing(Witness):
    def act(self):
        os._exit(1)


class Hanging(Witness):
    def act(self):
        """Starts a program, and then hangs while it holds Python's global lock."""
        program = subprocess.Popen(["sleep", "600"])
        os.write(1, f"hangs {os.getpid()} {program.pid}\n".encode())
        ctypes.PyDLL(None).sleep(600)


class Addressless(Witness):
    def __init__(self, node):
        super().__init__(node)
        self.node = node

    def act(self):
        try:
            self.node.address(80)
        except Exception as error:
            raise harness.Failed(f"{self.node.host} {type(error).__name__}") from None
