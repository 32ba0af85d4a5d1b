"""The clients of the services. That of the store cannot name the leader."""

import json
import socket

import harness


class _Caller:
    def __init__(self, node):
        self.address = tuple(node.address(7000))

    def call(self, f, key=None, value=None):
        with socket.create_connection(self.address, timeout=10) as connection:
            connection.sendall(json.dumps([f, key, value]).encode() + b"\n")
            with connection.makefile() as lines:
                answer = json.loads(lines.readline())
        if "fail" in answer:
            raise harness.Failed(answer["fail"])
        return answer["ok"]


class JobQueue(_Caller):
    def enqueue(self, key, job):
        self.call("enqueue", key, job)

    def dequeue(self, key):
        return self.call("dequeue", key)

    def leader(self):
        return self.call("leader") or False


class Store(_Caller):
    def read(self, key):
        return self.call("read", key)

    def write(self, key, value):
        self.call("write", key, value)


class Ids(_Caller):
    def generate(self, key):
        return self.call("generate", key)

    def leader(self):
        return self.call("leader") or False
