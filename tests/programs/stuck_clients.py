"""Clients whose driver gets stuck when the server sends an unusual answer.

The server is :mod:`tests.programs.upsetting_server`. Its port is in the variable UPSETTING_PORT.
"""

import asyncio
import json
import os
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen
from uuid import uuid4

TABLE = uuid4().hex
"""A fresh client must use the same name, or it finds no data."""


def send(key, *value):
    """Returns the value of the key, and whether the answer is unusual."""
    with socket.create_connection(("127.0.0.1", int(os.environ["UPSETTING_PORT"]))) as server:
        server.sendall(json.dumps([f"{TABLE}/{key}", *value]).encode() + b"\n")
        with server.makefile() as answers:
            return json.loads(answers.readline())


class Blocking:
    def __init__(self, node):
        pass

    def read(self, key):
        return self.ask(key)

    def add(self, key, element):
        self.ask(key, element)

    def ask(self, key, *value):
        elements, is_unusual = send(key, *value)
        if is_unusual:
            self.upset()
        return elements

    def upset(self):
        """Subclasses misbehave here."""


class LeaksLock(Blocking):
    lock = threading.Lock()

    def ask(self, key, *value):
        self.borrow_connection()
        return super().ask(key, *value)

    def borrow_connection(self):
        with self.lock:
            pass

    def upset(self):
        self.lock.acquire()


class LeaksWriteLock(LeaksLock):
    def read(self, key):
        return send(key)[0]


class LeaksLockInPool(LeaksLock):
    """Python's exit waits for the threads of such a pool."""

    def borrow_connection(self):
        ThreadPoolExecutor(1).submit(super().borrow_connection).result()


class EmptiesPool(Blocking):
    """No thread is stuck, because each call fails at once."""

    is_empty = False

    def ask(self, key, *value):
        if self.is_empty:
            raise OSError("no free connection")
        return super().ask(key, *value)

    def upset(self):
        EmptiesPool.is_empty = True


class Spins(Blocking):
    is_upset = False

    def ask(self, key, *value):
        while self.is_upset:
            pass
        return super().ask(key, *value)

    def upset(self):
        Spins.is_upset = True


class Coroutines:
    def __init__(self, node):
        pass

    async def read(self, key):
        return await self.ask(key)

    async def add(self, key, element):
        await self.ask(key, element)

    async def ask(self, key, *value):
        elements, is_unusual = await asyncio.to_thread(send, key, *value)
        if is_unusual:
            self.reader = asyncio.create_task(self.read_loop())
        return elements

    async def read_loop(self):
        """Subclasses misbehave here."""


class SpinsInLoop(Coroutines):
    async def read_loop(self):
        while True:
            pass


class SleepsInLoop(Coroutines):
    async def read_loop(self):
        time.sleep(600)  # noqa: ASYNC251


class OfStore:
    """A client of the example store. A test blocks the event loop with ``is_stuck``."""

    is_stuck = False

    def __init__(self, node):
        self.url = f"http://{node.host}:8000/{TABLE}"

    async def read(self, key):
        return self.ask(key, None)["value"]

    async def write(self, key, value):
        self.ask(key, json.dumps({"value": value}).encode())

    def ask(self, key, body):
        while self.is_stuck:
            time.sleep(0.5)
        with urlopen(self.url + key, body) as answer:
            return json.load(answer)


if __name__ == "__main__":  # A program that serves many clients, until it hangs.
    for line in sys.stdin:
        request = json.loads(line)
        answer = {"fail": "unknown function"}
        if request["f"] in ("read", "add"):
            TABLE = "of all programs"
            arguments = [request["value"]] if request["f"] == "add" else []
            elements, is_unusual = send(request["key"], *arguments)
            while is_unusual:
                pass
            answer = {"ok": elements}
        print(json.dumps({"id": request.get("id"), **answer}), flush=True)
