"""Tests the agent as a process without privileges: its answers, its errors and its end."""

from __future__ import annotations

import ast
import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import harness
from harness.runtime.transport import agent_command

CODE = str(Path(harness.__file__).resolve().parents[1])


class RunningAgent:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def ask(self, line: str) -> Any:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())


def running_agent() -> Iterator[RunningAgent]:
    with subprocess.Popen(
        agent_command(sys.executable, CODE),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        yield RunningAgent(process)
        process.kill()


agent = pytest.fixture(running_agent, scope="module", name="agent")
own_agent = pytest.fixture(running_agent, name="own_agent")
"""For a test that ends the agent."""


def test_hello(agent: RunningAgent) -> None:
    answer = agent.ask('{"id": 1, "op": "hello"}')
    assert answer["id"] == 1
    assert answer["ok"]["protocol"] == 1
    assert answer["ok"]["network"] == "host"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "error"),
    [
        ('{"id": 7, "op": "fly"}', "unknown request 'fly'"),
        ('{"id": 7}', "unknown request None"),
        ('{"id": 7, "op": "kill"}', "not a request: TypeError: "),
        ('{"id": 7, "op": "kill", "node": "n1"}', "no such node: 'n1'"),
        ('{"id": 7, "op": "cut", "links": []}', "there is no firewall yet: "),
        ('{"id": 7, "op": "shape", "links": []}', "there is no firewall yet: "),
        ('{"id": 7, "op": "build", "nodes": []}', "nodes can only be built by an agent"),
        ('{"id": 7, "op": "sockets", "count": 7}', "the agent was started without a channel"),
        (
            '{"id": 7, "op": "register", "node": "n", "init": 0, "address": "a", "home": "/"}',
            "No such file or directory (/proc/0/ns/net)",
        ),
        ('{"id": 7, "op": "round_trip", "link": ["n1"]}', "not a request: TypeError"),
    ],
)
def test_a_refused_request_gets_an_error_of_one_line(
    agent: RunningAgent, line: str, error: str
) -> None:
    answer = agent.ask(line)
    assert answer["id"] == 7
    assert answer["error"].startswith(error)
    assert "\n" not in answer["error"]
    assert agent.ask('{"id": 8, "op": "hello"}')["id"] == 8


@pytest.mark.parametrize("line", ["", "{", "[]", '"hello"', "7"])
def test_input_that_is_not_a_request_gets_an_error(agent: RunningAgent, line: str) -> None:
    answer = agent.ask(line)
    assert answer["id"] is None
    assert answer["error"].startswith("not a request: ")


def test_ends_when_standard_input_is_closed(own_agent: RunningAgent) -> None:
    own_agent.ask('{"id": 1, "op": "hello"}')
    _, errors = own_agent.process.communicate(timeout=10)
    assert (own_agent.process.returncode, errors) == (0, "")


def test_ends_after_sigterm(own_agent: RunningAgent) -> None:
    own_agent.ask('{"id": 1, "op": "hello"}')
    own_agent.process.send_signal(signal.SIGTERM)
    assert own_agent.process.wait(10) == 0


def test_the_code_for_other_machines_has_the_syntax_of_python_3_9() -> None:
    for path in Path(CODE, "harness/agent").rglob("*.py"):
        if path.stem not in ("in_memory", "fuse"):
            ast.parse(path.read_text(), path.name, feature_version=(3, 9))


def test_wrong_arguments() -> None:
    command = agent_command(sys.executable, CODE, "dance")
    ended = subprocess.run(command, check=False, capture_output=True, text=True)
    assert ended.returncode == 2 and ended.stderr.startswith("usage: harness.agent [cluster")
