"""Shows that a deposed leader of Vault stays active and serves a deleted secret to a revoked token.

    unshare -rn python3 vault_unsealed_twice.py [--control]    # needs vault and ip

A node that joins a Raft cluster answers the unseal request with "sealed", and unseals itself in the
background a second later. If the request is repeated in that second, the node is unsealed twice.
Two loops then wait for the leadership on one channel. One of them makes the node active, and the
other one discards the message that the leadership is lost.

The script makes such a node the leader, and pauses it until the others have elected a new one. With
--control, each node gets no further unseal request after it has accepted one.
"""

import json
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, closing
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from rnacos_commits_alone import wait

NODES = FIRST, *JOINERS = 1, 2, 3
SETTLE_SECONDS = 60
CONFIG = """
disable_mlock = true
api_addr = "http://127.0.0.{node}:8200"
cluster_addr = "https://127.0.0.{node}:8201"
listener "tcp" {{
  address = "127.0.0.{node}:8200"
  tls_disable = true
}}
storage "raft" {{
  path = "."
  node_id = "{node}"
  {join}
}}
"""
JOIN = f'retry_join {{ leader_api_addr = "http://127.0.0.{FIRST}:8200" }}'


def send(node: int, method: str, path: str, token: str = "", /, **body: object) -> tuple[int, str]:
    with closing(HTTPConnection(f"127.0.0.{node}", 8200, timeout=30)) as connection:
        content = json.dumps(body) if body else None
        connection.request(method, f"/v1/{path}", content, {"X-Vault-Token": token})
        response = connection.getresponse()
        return response.status, response.read().decode()


def ask(node: int, method: str, path: str, token: str = "", /, **body: object) -> Any:
    status, text = send(node, method, path, token, **body)
    if status not in (HTTPStatus.OK, HTTPStatus.NO_CONTENT):
        raise OSError(f"{path}: {status} {text}")
    return json.loads(text or "{}")


def start(stack: ExitStack, folder: Path, node: int) -> "subprocess.Popen[bytes]":
    folder.mkdir()
    (folder / "vault.hcl").write_text(CONFIG.format(node=node, join="" if node == FIRST else JOIN))
    command = ["vault", "server", "-config", "vault.hcl"]
    server = subprocess.Popen(
        command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    stack.enter_context(server)
    stack.callback(server.kill)
    wait(lambda: ask(node, "GET", "sys/seal-status")["sealed"])
    return server


def unseal(node: int, key: str) -> None:
    request = partial(ask, node, "PUT", "sys/unseal", key=key)
    wait(lambda: bool(request()))
    if "--control" in sys.argv:
        wait(lambda: not ask(node, "GET", "sys/seal-status")["sealed"])
    else:
        time.sleep(0.3)
        wait(lambda: not request()["sealed"])


def is_active(node: int) -> bool:
    return send(node, "GET", "sys/health")[0] == HTTPStatus.OK


def await_active(nodes: list[int]) -> int:
    wait(lambda: any(map(is_active, nodes)))
    return next(filter(is_active, nodes))


def count_voters(root: str) -> int:
    answer = ask(FIRST, "GET", "sys/storage/raft/configuration", root)
    return sum(server["voter"] for server in answer["data"]["config"]["servers"])


def count_loops(node: int, root: str) -> int:
    stacks = send(node, "GET", "sys/pprof/goroutine?debug=2", root)[1]
    return stacks.count(".waitForLeadership(")


def report(node: int, root: str, token: str) -> None:
    role = "active" if is_active(node) else "standby"
    index = ask(node, "GET", "sys/leader")["raft_applied_index"]
    print(f"Node {node} is {role}, and has applied index {index}.")
    for name, reader in ("root", root), ("revoked", token):
        status, text = send(node, "GET", "kv/secret", reader)
        print(f"  A read with the {name} token returns: {status} {json.loads(text).get('data')}")


def main() -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with TemporaryDirectory() as folder, ExitStack() as stack:
        servers = {node: start(stack, Path(folder, str(node)), node) for node in NODES}
        secrets = ask(FIRST, "PUT", "sys/init", secret_shares=1, secret_threshold=1)
        root = secrets["root_token"]
        for node in NODES:
            unseal(node, secrets["keys"][0])
        wait(lambda: count_voters(root) == len(NODES))
        ask(FIRST, "PUT", "sys/mounts/kv", root, type="kv")
        ask(FIRST, "PUT", "kv/secret", root, password="old")
        ask(FIRST, "PUT", "sys/policy/reader", root, policy='path "kv/*" {capabilities = ["read"]}')
        created = ask(FIRST, "PUT", "auth/token/create", root, policies=["reader"])
        token = created["auth"]["client_token"]
        ask(FIRST, "PUT", "sys/step-down", root)

        old = await_active(JOINERS)
        print(f"Node {old} is active. Its leadership loops: {count_loops(old, root)}")
        ask(old, "GET", "kv/secret", token)
        servers[old].send_signal(signal.SIGSTOP)
        new = await_active([node for node in NODES if node != old])
        servers[old].send_signal(signal.SIGCONT)
        ask(new, "DELETE", "kv/secret", root)
        ask(new, "PUT", "auth/token/revoke", root, token=token)
        print(f"Node {new} took over, deleted the secret and revoked the token.")

        time.sleep(SETTLE_SECONDS)
        print(f"After {SETTLE_SECONDS} s without a fault:")
        for node in NODES:
            report(node, root, token)


if __name__ == "__main__":
    main()
