"""Shows that each defect harms clients, and that the same scenario is harmless without it."""

import argparse
import sys
from collections.abc import Callable

from server import defect_names
from simulation import Cluster

# A scenario returns a description of the harm, or None.
Scenario = Callable[[Cluster], str | None]
SCENARIOS: dict[str, tuple[int, Scenario]] = {}


def scenario(nodes: int) -> Callable[[Scenario], Scenario]:
    def register(function: Scenario) -> Scenario:
        SCENARIOS[function.__name__.replace("_", "-")] = (nodes, function)
        return function

    return register


def check_answer(cluster: Cluster, ticket: str, *allowed: object) -> str | None:
    value = cluster.wait(ticket)["value"]
    return None if value in allowed else f"A read returned {value} instead of {allowed[0]}."


def check_read(cluster: Cluster, node: int, *allowed: object) -> str | None:
    if node not in cluster.replicas:
        return f"Node {node} crashes when it starts."
    return check_answer(cluster, cluster.submit(node, "read"), *allowed)


@scenario(nodes=3)
def longest_log_wins(cluster: Cluster) -> str | None:
    cluster.connect(1, 2)
    cluster.submit(0, "append", 1)
    cluster.submit(0, "append", 2)
    cluster.serve_with(1, 2)
    cluster.call(1, "append", 3)
    cluster.connect(0, 2)
    cluster.run(ticks=30)
    return check_read(cluster, 2, [3])


@scenario(nodes=5)
def vote_counted_twice(cluster: Cluster) -> str | None:
    cluster.connect(0, 3, 4)
    cluster.call(0, "append", 1)
    cluster.connect(1, 2, 3)
    cluster.run_until(lambda: cluster.replicas[1].log.view == 1)
    cluster.connect(1, 2)
    cluster.run(ticks=3)
    cluster.serve_with(1, 2, 3)
    return check_read(cluster, 1, [1])


@scenario(nodes=3)
def pending_write_refused(cluster: Cluster) -> str | None:
    write = cluster.submit(1, "append", 1)
    cluster.run_until_sent("prepare_ok", 0)
    cluster.kill(0)
    cluster.serve_with(1, 2)
    if cluster.wait(write)["definite"]:
        return check_read(cluster, 1, None)
    return check_read(cluster, 1, None, [1])


@scenario(nodes=3)
def commit_before_transfer(cluster: Cluster) -> str | None:
    cluster.connect(1, 2)
    cluster.submit(0, "append", 1)
    cluster.serve_with(1, 2)
    cluster.call(1, "append", 2)
    cluster.serve_with(0, 1, 2)
    cluster.restart(1)
    cluster.serve_with(0, 1)
    return check_read(cluster, 0, [2])


@scenario(nodes=3)
def read_before_commit(cluster: Cluster) -> str | None:
    cluster.call(0, "append", 1)
    cluster.kill(0)
    cluster.run_until(lambda: cluster.leads(1))
    return check_read(cluster, 1, [1])


@scenario(nodes=3)
def late_ack_confirms_read(cluster: Cluster) -> str | None:
    cluster.delayed_links = {(1, 0)}
    cluster.run(ticks=1)
    cluster.serve_with(1, 2)
    cluster.call(1, "append", 1)
    read = cluster.submit(0, "read")
    cluster.delayed_links.clear()
    return None if "error" in cluster.wait(read) else check_answer(cluster, read, [1])


@scenario(nodes=3)
def log_view_saved_first(cluster: Cluster) -> str | None:
    cluster.connect(0, 1)
    cluster.call(0, "append", 1)
    cluster.kill(0)
    cluster.connect(1, 2)
    cluster.run_until_sent("new_state", 2)
    cluster.disks[2].kill_after = "sync"
    cluster.run_until(lambda: 2 not in cluster.replicas)
    cluster.restart(0)
    cluster.restart(2)
    cluster.serve_with(0, 2)
    return check_read(cluster, 2, [1])


@scenario(nodes=3)
def transfer_not_synced(cluster: Cluster) -> str | None:
    cluster.connect()
    write = cluster.submit(0, "append", 1)
    cluster.connect(0, 1)
    assert cluster.wait(write) == {"value": True}
    cluster.power_cycle(1)
    cluster.serve_with(1, 2)
    return check_read(cluster, 1, [1])


@scenario(nodes=3)
def view_forgotten(cluster: Cluster) -> str | None:
    cluster.connect(1, 2)
    cluster.run_until(lambda: cluster.leads(1))
    cluster.restart(2)
    cluster.connect(0, 2)
    answer = cluster.wait(cluster.submit(0, "append", 1))
    cluster.serve_with(1, 2)
    if "error" in answer:
        return check_read(cluster, 1, None, [1])
    return check_read(cluster, 1, [1])


@scenario(nodes=3)
def primary_resumes(cluster: Cluster) -> str | None:
    cluster.disks[0].kill_after = "append"
    cluster.submit(0, "append", 1)
    cluster.run(ticks=4)
    cluster.power_cycle(0)
    cluster.serve_with(0, 1, 2)
    cluster.call(0, "append", 2)
    cluster.serve_with(1, 2)
    return check_read(cluster, 1, [1, 2], [2])


@scenario(nodes=3)
def truncate_before_transfer(cluster: Cluster) -> str | None:
    cluster.call(0, "append", 1)
    cluster.restart(0)
    cluster.run_until_sent("get_state", 1)
    cluster.kill(1)
    cluster.run(ticks=30)
    return check_read(cluster, 2, [1])


@scenario(nodes=3)
def journal_behind_checkpoint(cluster: Cluster) -> str | None:
    cluster.connect(0, 1)
    cluster.call(0, "append", 1)
    cluster.force_checkpoint(0)
    cluster.disks[2].kill_after = "rename"
    cluster.connect(0, 1, 2)
    cluster.run_until(lambda: 2 not in cluster.replicas)
    cluster.restart(2)
    return check_read(cluster, 2, [1])


@scenario(nodes=3)
def checkpoint_not_synced(cluster: Cluster) -> str | None:
    cluster.call(0, "append", 1)
    cluster.force_checkpoint(0)
    cluster.power_cycle(2)
    return check_read(cluster, 2, [1])


@scenario(nodes=3)
def checkpoint_merged(cluster: Cluster) -> str | None:
    cluster.call(0, "write", 1)
    cluster.run(ticks=1)
    cluster.connect(0, 2)
    cluster.call(0, "delete")
    cluster.force_checkpoint(0)
    cluster.serve_with(1, 2)
    return check_read(cluster, 1, None)


@scenario(nodes=3)
def checkpoint_without_clients(cluster: Cluster) -> str | None:
    cluster.submit(1, "append", 1, session="repeating")
    cluster.run_until_sent("prepare", 1)
    cluster.kill(1)
    cluster.force_checkpoint(0)
    cluster.restart(1)
    cluster.serve_with(1, 2)
    cluster.call(1, "append", 1, session="repeating")
    return check_read(cluster, 1, [1])


def prove(name: str) -> bool:
    nodes, run = SCENARIOS[name]
    harm, harm_without = run(Cluster(nodes, name)), run(Cluster(nodes, ""))
    if harm_without:
        print(f"FAIL {name}: The store fails without the defect. {harm_without}")
    elif harm:
        print(f"ok   {name}: {harm}")
    else:
        print(f"FAIL {name}: The defect caused no harm.")
    return bool(harm) and not harm_without


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="The defects to prove (all).")
    names = parser.parse_args().names or defect_names()
    if not set(names) <= set(defect_names()):
        parser.error("Unknown defect. Pass names from defects.toml.")
    passed = sum(prove(name) for name in names)
    print(f"{passed} of {len(names)} proofs pass.")
    return 0 if passed == len(names) else 1


if __name__ == "__main__":
    sys.exit(main())
