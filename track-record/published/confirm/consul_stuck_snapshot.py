"""Shows that Consul takes no write for minutes if its leader is cut off while it sends a snapshot.

    unshare -rn python3 consul_stuck_snapshot.py [--control]    # needs consul, ip and nft

A follower of hashicorp/raft reads a snapshot in its main loop, without a deadline. If the rest of
the snapshot never arrives, the follower answers no vote request until its connection ends.

The script drops all packets of the leader once half of the snapshot has arrived. With --control,
it drops them after the follower has installed the snapshot.
"""

import json
import re
import subprocess
import sys
import time
from contextlib import chdir, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.request import Request, urlopen

from etcd_failed_sync import kill, servers, until

NODES = 2, 3, 4
"""The script's own requests come from 127.0.0.1, so no server has that address."""
VALUES, VALUE_BYTES = 40, 400_000
LIMIT_S = 200
CONFIG = """
disable_update_check = true
autopilot { cleanup_dead_servers = false, server_stabilization_time = "1s" }
performance { raft_multiplier = 1 }
raft_snapshot_interval = "1s"
raft_snapshot_threshold = 50
raft_trailing_logs = 50
"""
# The set holds one address, so the quota cannot also cut off the next leader.
FIREWALL = """
table ip test {
    set cut { type ipv4_addr; size 1; flags dynamic; }
    chain input {
        type filter hook input priority 0;
        ip saddr @cut drop
        ip daddr @cut drop
    }
}
"""


def nft(command: str) -> str:
    return subprocess.check_output(["nft", "-f", "-"], input=command, text=True)


def start(node: int) -> None:
    command = f"""consul agent -server -node n{node} -data-dir {node} -bootstrap-expect 3
        -bind 127.0.0.{node} -client 127.0.0.{node} -retry-interval 1s""".split()
    command += [f"-retry-join=127.0.0.{other}" for other in NODES]
    with Path(f"{node}.log").open("w") as log:
        servers[node] = subprocess.Popen([*command, "-hcl", CONFIG], stdout=log, stderr=log)


def ask(node: int, path: str, value: bytes | None = None) -> Any:
    method = "GET" if value is None else "PUT"
    request = Request(f"http://127.0.0.{node}:8500/v1/{path}", value, method=method)
    with urlopen(request, timeout=2) as answer:
        return json.load(answer)


def write(node: int, key: str, size: int) -> None:
    until(lambda: ask(node, f"kv/{key}", bytes(size)))


def voters(node: int) -> dict[int, bool]:
    """Returns for each voter whether it is the leader."""
    members = ask(node, "operator/raft/configuration")["Servers"]
    return {int(member["Node"][1:]): member["Leader"] for member in members if member["Voter"]}


def leader(node: int) -> int:
    return int(until(lambda: [voter for voter, leads in voters(node).items() if leads])[0])


def log_lines(node: int, sign: str) -> list[str]:
    lines = Path(f"{node}.log").read_text().splitlines()
    return [line for line in lines if sign in line]


def leave_a_follower_behind() -> int:
    """Returns the follower, which is down."""
    for node in NODES:
        start(node)
    until(lambda: len(voters(NODES[0])) == len(NODES))
    first = leader(NODES[0])
    follower = next(node for node in NODES if node != first)
    kill(follower)
    for number in range(VALUES):
        write(first, f"large{number}", VALUE_BYTES)
    for _ in range(150):
        write(first, "small", 1)
    until(lambda: all(log_lines(node, "compacting logs") for node in servers))
    time.sleep(3)  # The next snapshot removes the remaining large values from the logs.
    return follower


def cut_during_the_transfer(follower: int) -> int:
    """Returns the node that sent the snapshot."""
    nft(
        f"add rule ip test input ip daddr 127.0.0.{follower} tcp dport 8300 meta length > 10000"
        f" quota over {VALUES * VALUE_BYTES // 2} bytes add @cut {{ ip saddr }}"
    )
    start(follower)
    return int(until(lambda: re.search(r"127\.0\.0\.(\d)", nft("list set ip test cut")))[1])


def cut_after_the_transfer(follower: int) -> int:
    """Returns the leader."""
    start(follower)
    until(lambda: log_lines(follower, "Installed remote snapshot"))
    node = leader(follower)
    nft(f"add element ip test cut {{ 127.0.0.{node} }}")
    return node


def measure(majority: list[int]) -> str:
    began = time.monotonic()
    while time.monotonic() - began < LIMIT_S:
        for node in majority:
            with suppress(OSError):
                if ask(node, "kv/probe", b"x"):
                    return f"The other two took a write after {time.monotonic() - began:.0f} s."
        time.sleep(0.2)
    return f"The other two took no write within {LIMIT_S} s."


def main() -> None:
    cut = cut_after_the_transfer if "--control" in sys.argv else cut_during_the_transfer
    follower = leave_a_follower_behind()
    old = cut(follower)
    print(f"The leader n{old} is cut off. The follower n{follower} needed a snapshot.", flush=True)
    print(measure([node for node in NODES if node != old]))
    print("The follower has logged:", *log_lines(follower, "snapshot"), sep="\n")


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    nft(FIREWALL)
    print(subprocess.check_output(["consul", "version"], text=True).splitlines()[0])
    with TemporaryDirectory() as folder, chdir(folder):
        try:
            main()
        finally:
            kill(*servers)
