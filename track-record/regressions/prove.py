"""Shows without the harness that clients see each regression.

    python track-record/regressions/prove.py [r01 ...]

Each scenario returns whether clients saw the regression's symptom. It must return True with the
regression, which must also log an act, and False with DEFECT=none. The output has no symptoms, so
that its reader stays blind.
"""

import argparse
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from ovsdb_store import Store
from proof_cluster import NO_ANSWER, NODES, Cluster, happens, wait_until

HERE = Path(__file__).absolute().parent
BACKGROUND = ThreadPoolExecutor(12)


def begin(cluster: Cluster, node: str, method: Callable[..., Any], *args: object) -> Future[Any]:
    """Starts a call that cannot complete yet."""
    call = BACKGROUND.submit(cluster.call, node, method, *args)
    time.sleep(0.3)
    return call


def r01(cluster: Cluster) -> bool:
    # Without heartbeats, b stores the write but does not learn that it is committed.
    cluster.drop(lambda sent: sent.source == "a" and (sent.target == "c" or not sent.has_entries))
    cluster.call("a", Store.write, "k", 2)
    cluster.kill("a")
    cluster.drop(
        lambda sent: sent.source == "a" or (sent.source, sent.kind) == ("b", "vote_request")
    )
    happens(lambda: cluster.call("c", Store.leader), 6)
    cluster.heal()
    return cluster.read("c") == 1


def r02(cluster: Cluster) -> bool:
    cluster.isolate("a")
    begin(cluster, "a", Store.write, "k", 2).exception()
    cluster.read("b")
    cluster.heal()
    return [cluster.read(node) for node in "aba"] == [2, 1, 2]


def r03(cluster: Cluster) -> bool:
    cluster.drop(lambda sent: sent.source == "a" and sent.kind == "append_request")
    write = begin(cluster, "a", Store.write, "k", 2)
    cluster.call("a", Store.step_down)
    is_acknowledged = not write.exception()
    cluster.heal()
    return is_acknowledged and cluster.read("b") == 1


def r04(cluster: Cluster) -> bool:
    cluster.drop(lambda sent: sent.target == "a" and sent.kind == "append_reply")
    append = begin(cluster, "a", Store.append, "list", 7)
    cluster.call("a", Store.step_down)
    append.exception()
    cluster.heal()
    return cluster.read("b", "list") == [7, 7]


def r05(cluster: Cluster) -> bool:
    cluster.drop(lambda sent: sent.target == "c" and sent.has_entries)
    cluster.call("a", Store.write, "k", 2)
    cluster.call("a", Store.step_down)
    cluster.wait_for_leader("b")
    time.sleep(0.5)
    read = begin(cluster, "c", Store.read, "k")
    cluster.heal()
    return read.result() == 1


def r06(cluster: Cluster) -> bool:
    for node in NODES:
        cluster.call(node, Store.compact)
    cluster.call("a", Store.write, "k", 2)
    cluster.kill(NODES)
    for node in NODES:
        cluster.lose_unsynced(node)
    cluster.start(NODES)
    return cluster.read("a") == 1


def r07(cluster: Cluster) -> bool:
    cluster.kill("b")
    with cluster.file("b").open("a") as log:
        log.write("OVSDB CLUSTER 2")  # The start of a torn record.
    cluster.start("b")
    cluster.read("b")
    cluster.kill("c")
    cluster.read("a")
    cluster.call("a", Store.write, "k", 2)
    cluster.kill("ab")
    cluster.start("bc")
    return cluster.read("c") == 1


def r08(cluster: Cluster) -> bool:
    cluster.drop(lambda sent: sent.kind == "append_reply")
    begin(cluster, "a", Store.write, "k", 2)
    cluster.call("b", Store.compact)
    cluster.heal()
    cluster.read("b")
    cluster.restart("b")
    return cluster.read("b") == NO_ANSWER


def r09(cluster: Cluster) -> bool:
    cluster.environment["SNAPSHOT_ENTRIES"] = "40"
    cluster.restart("b")
    cluster.read("b")
    keys = [f"k{number}" for number in range(50)]
    for key in keys:
        cluster.call("a", Store.append, key, 1)
    time.sleep(1)
    cluster.restart("b")
    return any(cluster.read("b", key) is None for key in keys)


def r10(cluster: Cluster) -> bool:
    cluster.kill("c")
    cluster.call("a", Store.write, "k", 2)
    cluster.call("a", Store.compact)
    cluster.drop(lambda sent: sent.kind in ("install_snapshot_request", "vote_request"))
    cluster.start("c")
    wait_until(lambda: any(sent.kind == "install_snapshot_request" for sent in cluster.dropped))
    cluster.kill("c")
    cluster.heal()
    cluster.start("c")
    return cluster.read("c") == NO_ANSWER


def r11(cluster: Cluster) -> bool:
    cluster.kill("c")
    cluster.call("a", Store.delete, "k")
    cluster.call("a", Store.compact)
    cluster.start("c")
    return cluster.read("c") == 1


def r12(cluster: Cluster) -> bool:
    for node in "ab":
        cluster.call(node, Store.compact)
    cluster.call("a", Store.kick, "unix:c")
    wait_until(lambda: "unix:c" not in cluster.call("a", Store.members))
    cluster.kill("c")
    cluster.join("c")
    for node in "ab":
        cluster.call(node, Store.compact)
    cluster.kill(NODES)
    cluster.start("ab")
    cluster.read("a")
    cluster.start("c")
    return cluster.read("c") == NO_ANSWER


SCENARIOS = {
    scenario.__name__: scenario
    for scenario in (r01, r02, r03, r04, r05, r06, r07, r08, r09, r10, r11, r12)
}


def is_as_expected(work: Path, name: str, defect: str) -> bool:
    with TemporaryDirectory() as folder, closing(Cluster(work, Path(folder), defect)) as cluster:
        cluster.form()
        is_seen, has_acted = SCENARIOS[name](cluster), Path(folder, "acts").exists()
        if defect != "none":
            return is_seen and has_acted
        answers = {cluster.read(node) for node in cluster.servers}
        return not is_seen and not has_acted and len(answers) == 1 and NO_ANSWER not in answers


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("regressions", nargs="*")
    parser.add_argument("--jobs", type=int, default=3, help="How many proofs run at a time.")
    given = parser.parse_args()
    if unknown := set(given.regressions) - set(SCENARIOS):
        parser.error(f"There is no regression {min(unknown)}. Choose from {', '.join(SCENARIOS)}.")
    work = Path(subprocess.check_output(["sh", HERE / "build.sh"], text=True).strip())
    library = work / "proof_preload.so"
    subprocess.check_call(["cc", "-shared", "-fPIC", "-o", library, HERE / "proof_preload.c"])

    def prove(name: str) -> bool:
        try:
            failed = [defect for defect in (name, "none") if not is_as_expected(work, name, defect)]
        except OSError as error:
            print(f"{name} could not run: {error}", flush=True)
            return False
        print(name, f"is not proven with DEFECT={failed[0]}" if failed else "is proven", flush=True)
        return not failed

    with ThreadPoolExecutor(given.jobs) as pool:
        proofs = list(pool.map(prove, given.regressions or SCENARIOS))
    print(f"{sum(proofs)} of {len(proofs)} proven")
    raise SystemExit(not all(proofs))


if __name__ == "__main__":
    main()
