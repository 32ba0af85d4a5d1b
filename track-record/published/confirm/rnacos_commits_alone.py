"""Shows that the first leader of an rnacos cluster acknowledges writes without a majority.

It lists three members, but answers a write while both followers are down. Then it is paused, and
the followers return and elect a leader. They get later writes but not this one.

It needs rnacos on the PATH, and ports 18841-18843 and 19841-19843 of the loopback address. With
--control, no server is stopped.
"""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from http.client import HTTPConnection
from tempfile import TemporaryDirectory
from typing import Any

NODES = LEADER, *FOLLOWERS = 1, 2, 3
CONFIG = "cs/configs?group=test&dataId="


def ask(node: int, method: str, path: str) -> str:
    with closing(HTTPConnection("127.0.0.1", 18840 + node, timeout=20)) as connection:
        connection.request(method, f"/nacos/v1/{path}")
        return connection.getresponse().read().decode()


def metrics(node: int) -> Any:
    return json.loads(ask(node, "GET", "raft/metrics"))


def has_joined(node: int) -> bool:
    status = metrics(node)
    members = status["membership_config"]
    is_member = node in members["members"] and not members["members_after_consensus"]
    return is_member and status["current_leader"] == LEADER


def has_key(node: int, key: str) -> bool:
    return ask(node, "GET", CONFIG + key) == "1"


def wait(condition: Callable[[], bool]) -> None:
    for _ in range(600):
        with suppress(OSError, ValueError):
            if condition():
                return
        time.sleep(0.1)
    raise TimeoutError(condition)


def start(stack: ExitStack, folder: str, node: int) -> "subprocess.Popen[bytes]":
    settings = {
        "SDK_HOST": "127.0.0.1",
        "HTTP_PORT": 18840 + node,
        "GRPC_PORT": 19840 + node,
        "HTTP_CONSOLE_PORT": 0,
        "DATA_DIR": f"{folder}/{node}",
        "RAFT_NODE_ID": node,
        "RAFT_NODE_ADDR": f"127.0.0.1:{19840 + node}",
        "RAFT_AUTO_INIT": str(node == LEADER).lower(),
        "RAFT_JOIN_ADDR": "" if node == LEADER else f"127.0.0.1:{19840 + LEADER}",
    }
    env = os.environ | {f"RNACOS_{name}": str(value) for name, value in settings.items()}
    quiet = subprocess.DEVNULL
    server = subprocess.Popen(["rnacos"], cwd=folder, env=env, stdout=quiet, stderr=quiet)
    stack.enter_context(server)
    stack.callback(server.kill)
    return server


def write_and_await(key: str, leader: int) -> None:
    ask(leader, "POST", f"{CONFIG}{key}&content=1")
    for node in NODES:
        wait(partial(has_key, node, key))


def main() -> None:
    with TemporaryDirectory() as folder, ExitStack() as stack:
        servers = {}
        for node in NODES:
            servers[node] = start(stack, folder, node)
            wait(partial(has_joined, node))
        write_and_await("before", LEADER)
        stopped = [] if "--control" in sys.argv else FOLLOWERS
        for node in stopped:
            servers[node].terminate()
            servers[node].wait()
        result = ask(LEADER, "POST", f"{CONFIG}during&content=1")
        print(f"With {len(stopped)} followers down, the write of 'during' returned: {result}")
        if stopped:
            servers[LEADER].send_signal(signal.SIGSTOP)
            for node in stopped:
                start(stack, folder, node)
            wait(lambda: any(metrics(node)["state"] == "Leader" for node in stopped))
            servers[LEADER].send_signal(signal.SIGCONT)
        write_and_await("after", metrics(FOLLOWERS[0])["current_leader"])
        for node in NODES:
            keys = [key for key in ("before", "during", "after") if has_key(node, key)]
            print(f"Node {node} has the keys: {', '.join(keys)}")


if __name__ == "__main__":
    main()
