"""Shows the harm of each bug without the harness. To stay blind, do not read this file.

A proof holds if its steps cause harm with the bug, the bug has acted, and the same steps cause
no harm with DEFECT=none. The output describes a harm only with --verbose.
"""

import argparse
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

from proof_cluster import Cluster, Harm, Message, background, retry


def write_and_compact(cluster: Cluster, leader: str, value: object) -> None:
    for _ in range(5):
        retry(lambda: cluster.write(leader, value))
    cluster.call(leader, "compact")


def leave_behind(cluster: Cluster, leader: str, follower: str, value: object) -> None:
    """Kills the follower, and purges the entries that it lacks."""
    cluster.kill(follower)
    write_and_compact(cluster, leader, value)
    time.sleep(0.7)


def h01(cluster: Cluster, a: str, b: str, c: str) -> None:
    cluster.isolate(a)
    background(cluster.call, a, {"remove_member": c})
    write_and_compact(cluster, cluster.leader_among(b, c), 1)
    time.sleep(2)
    for name in b, c:
        cluster.call(name, "compact")
    cluster.cut.clear()
    cluster.expect(a, 1)

    def take_over() -> None:
        if not cluster.call(a, {"transfer": a}):
            raise OSError("The election was lost.")

    retry(take_over)
    time.sleep(1)
    cluster.kill(b)
    cluster.expect(a, 1)


def h02(cluster: Cluster, a: str, b: str, c: str) -> None:
    leave_behind(cluster, a, c, 1)
    cluster.kill(a, b)
    cluster.start(a, b, c)
    cluster.expect(c, 1)


def h03(cluster: Cluster, a: str, b: str, c: str) -> None:
    acknowledged = Event()

    def write() -> None:
        cluster.write(b, 1)
        acknowledged.set()

    background(cluster.call, a, {"transfer": a})
    for step in range(200):
        if step == 40:
            acknowledged.clear()
        background(write)
        time.sleep(0.03)
    if not acknowledged.is_set():
        raise Harm("no write was acknowledged for 5 s, without any fault")


def h04(cluster: Cluster, a: str, b: str, c: str) -> None:
    cluster.isolate(a)
    background(cluster.write, a, 1)
    leader = cluster.leader_among(b, c)
    write_and_compact(cluster, leader, 2)
    time.sleep(0.3)
    cluster.cut.remove((leader, a))
    time.sleep(1)
    if cluster.processes[a].poll() is not None:
        raise Harm(f"{a} has ended with the code {cluster.processes[a].returncode}")
    cluster.cut.clear()
    cluster.expect(a, 2)


def h05(cluster: Cluster, a: str, b: str, c: str) -> None:
    cluster.isolate(c)
    cluster.write(a, 1)
    is_held, has_asked = Event(), Event()

    def let_heartbeat_overtake_vote(message: Message) -> bool:
        if has_asked.is_set():
            return True
        if message.source == a:
            is_held.set()
            has_asked.wait(0.3)
            is_held.clear()
        elif message.kind == "vote" and is_held.is_set():
            has_asked.set()
            time.sleep(0.05)
        return has_asked.is_set()

    time.sleep(1)
    cluster.kill(b)
    cluster.passes_request = let_heartbeat_overtake_vote
    cluster.cut.clear()
    cluster.expect(c, 1)


def h06(cluster: Cluster, a: str, b: str, c: str) -> None:
    leave_behind(cluster, a, c, 1)
    dropped = Event()

    def drop_one_confirmation(message: Message) -> bool:
        if message.kind != "chunk" or dropped.is_set():
            return True
        dropped.set()
        return False

    cluster.passes_answer = drop_one_confirmation
    cluster.start(c)
    dropped.wait(3)
    time.sleep(1)
    retry(lambda: cluster.write(a, 2))
    cluster.expect(c, 2)


def h07(cluster: Cluster, a: str, b: str, c: str) -> None:
    value = "x" * 10_000
    leave_behind(cluster, a, c, value)
    halfway, restarted = Event(), Event()

    def stop_halfway(message: Message) -> bool:
        if message.kind != "chunk" or not message.body["offset"] or restarted.is_set():
            return True
        halfway.set()
        return False

    cluster.passes_request = stop_halfway
    cluster.start(c)
    halfway.wait(3)
    cluster.kill(c)
    restarted.set()
    cluster.start(c)
    cluster.expect(c, value)


def h08(cluster: Cluster, a: str, b: str, c: str) -> None:
    cluster.write(a, 1)
    cluster.kill(a, b, c)
    cluster.start(a, b)
    cluster.expect(a, 1)


def h09(cluster: Cluster, a: str, b: str, c: str) -> None:
    leave_behind(cluster, a, c, 1)
    background(cluster.call, a, {"remove_member": c})
    time.sleep(1)
    cluster.expect(a, 1)


def h10(cluster: Cluster, a: str, b: str, c: str) -> None:
    is_held, compacted = Event(), Event()

    def hold_heartbeat(message: Message) -> bool:
        if message.target == c:
            is_held.set()
            compacted.wait(1)
        return True

    cluster.passes_request = hold_heartbeat
    is_held.wait(1)
    write_and_compact(cluster, a, 1)
    time.sleep(0.05)
    compacted.set()
    cluster.expect(c, 1)


Proof = Callable[[Cluster, str, str, str], None]
PROOFS: dict[str, Proof] = {
    proof.__name__: proof for proof in (h01, h02, h03, h04, h05, h06, h07, h08, h09, h10)
}


def attempt(binary: Path, proof: Proof, defect: str) -> tuple[str | None, bool]:
    """Returns the harm, if any, and whether a bug has acted."""
    with TemporaryDirectory() as folder, closing(Cluster(binary, Path(folder), defect)) as cluster:
        nodes = cluster.form()
        try:
            proof(cluster, *nodes)
        except Harm as harm:
            return str(harm), cluster.acts.exists()
        return None, cluster.acts.exists()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("defects", nargs="*", help="The bugs to prove. By default all.")
    parser.add_argument("--verbose", action="store_true", help="Describe each harm.")
    given = parser.parse_args()
    if unknown := set(given.defects) - set(PROOFS):
        parser.error(f"There is no bug {min(unknown)}. Choose from {', '.join(PROOFS)}.")
    build = Path(__file__).absolute().with_name("build.sh")
    binary = Path(subprocess.check_output(["sh", build], text=True).strip()) / "kvserver"
    names, proven = given.defects or list(PROOFS), 0
    for name in names:
        harm, has_acted = attempt(binary, PROOFS[name], name)
        control_harm, control_has_acted = attempt(binary, PROOFS[name], "none")
        is_shown, is_clean = bool(harm and has_acted), not (control_harm or control_has_acted)
        proven += is_shown and is_clean
        shown, clean = "shown" if is_shown else "NOT SHOWN", "passes" if is_clean else "FAILS"
        print(f"{name}: harm {shown}, DEFECT=none {clean}", flush=True)
        if given.verbose:
            print(f"    with the bug: {harm}\n    without it: {control_harm}")
    print(f"{proven} of {len(names)} proven")
    sys.exit(proven < len(names))


if __name__ == "__main__":
    main()
