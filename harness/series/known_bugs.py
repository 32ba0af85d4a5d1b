"""Known bugs of real systems. Each has a run that shows it, and a control run without it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.core.errors import EnvironmentFailure
from harness.core.plan import RunSpec
from harness.core.programs import kept, programs_of
from harness.core.verdict import ExitCode
from harness.runs.execute import completed, run_once
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system import System
from harness.runtime import programs
from harness.series.job import summary_of
from harness.suite_results.campaign import RunSummary

BUG, DOCUMENTED = "bug", "documented"
READY_S = 120.0
"""On a busy machine, three Java servers need more than the default time to start."""


@dataclass(frozen=True, slots=True)
class KnownBug:
    """A known bug, or surprising behaviour that the vendor documents.

    Attributes:
        shown: a run that finds the bug.
        control: a similar run without the bug. It must pass.
        about: the address of a page that describes the bug.
    """

    name: str
    kind: str
    sentence: str
    about: str
    shown: RunSpec
    control: RunSpec


def _run(target: str, nemesis: str, *options: str, **more: Any) -> RunSpec:
    nemeses = () if nemesis == "none" else tuple(nemesis.split(","))
    settings = {"nodes": 3, "time_limit_s": 40.0, "options": options, **more}
    return RunSpec(target=target, nemeses=nemeses, ready_timeout_s=READY_S, **settings)


KNOWN_BUGS = (
    KnownBug(
        "etcd-read",
        BUG,
        "A linearizable read of etcd returns an old value after a message was delayed.",
        "https://github.com/etcd-io/etcd/issues/20418",
        _run("etcd", "delayed-packets", time_limit_s=170),
        _run("etcd", "partition:leader"),
    ),
    KnownBug(
        "etcd-watch",
        BUG,
        "A watch of etcd skips a delete if a compaction took place at its revision.",
        "https://github.com/etcd-io/etcd/issues/18089",
        _run("etcd", "snapshot", workload="watch"),
        _run("etcd", "partition:leader", workload="watch"),
    ),
    KnownBug(
        "etcd-serializable",
        DOCUMENTED,
        "A serializable read of etcd returns the data of its node, which can be old.",
        "https://etcd.io/docs/v3.5/learning/api_guarantees/",
        _run("etcd", "partition:leader", "reads=serializable"),
        _run("etcd", "partition:leader"),
    ),
    KnownBug(
        "etcd-lock",
        DOCUMENTED,
        "A client that pauses while it holds an etcd lock still writes after the lock has expired.",
        "https://martin.kleppmann.com/2016/02/08/how-to-do-distributed-locking.html",
        _run("etcd-lock", "pause", "fence=no", workload="counter"),
        _run("etcd-lock", "pause", workload="counter"),
    ),
    KnownBug(
        "nacos-read",
        BUG,
        "Every node of rnacos answers reads from its own memory, which can be old.",
        "https://github.com/heqingpan/rnacos",
        _run("nacos", "none", time_limit_s=20),
        _run("nacos", "none", "reads=leader", time_limit_s=20),
    ),
    KnownBug(
        "nacos-lost",
        BUG,
        "A leader of rnacos that is cut off acknowledges writes that no other node receives.",
        "https://github.com/heqingpan/rnacos",
        _run("nacos", "partition:leader", "reads=leader"),
        _run("nacos", "none", "reads=leader"),
    ),
    KnownBug(
        "zookeeper-read",
        DOCUMENTED,
        "A ZooKeeper server answers reads from its own copy, which can be old.",
        "https://zookeeper.apache.org/doc/r3.8.0/zookeeperProgrammers.html",
        _run("zookeeper", "none", "reads=plain", time_limit_s=20),
        _run("zookeeper", "none", time_limit_s=20),
    ),
    KnownBug(
        "zookeeper-sync",
        DOCUMENTED,
        "A ZooKeeper leader that was paused returns old data, even after `sync`.",
        "https://issues.apache.org/jira/browse/ZOOKEEPER-1675",
        _run("zookeeper", "pause:leader", "reads=sync"),
        _run("zookeeper", "pause:leader"),
    ),
    KnownBug(
        "pysyncobj-term",
        BUG,
        "PySyncObj 0.3.15 forgets its term in a restart and then loses acknowledged writes.",
        "https://github.com/bakwc/PySyncObj/pull/202",
        _run(
            "pysyncobj",
            "kill:all,partition:one",
            "version=0.3.15",
            intensity="brutal",
            time_limit_s=60,
        ),
        _run("pysyncobj", "kill:all,partition:one", intensity="brutal", time_limit_s=60),
    ),
    KnownBug(
        "redis-sentinel",
        DOCUMENTED,
        "A Redis master that is cut off acknowledges writes and loses them when it returns.",
        "https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/",
        _run("redis", "partition:leader"),
        _run("redis", "kill", nodes=1),
    ),
    KnownBug(
        "nats-power",
        DOCUMENTED,
        "NATS JetStream acknowledges writes before they are on disk. A power loss loses them.",
        "https://jepsen.io/analyses/nats-2.12.1",
        _run(
            "nats", "power:all", "version=2.12.1", "sync=default", intensity="calm", time_limit_s=60
        ),
        _run("nats", "power:all", "version=2.12.1", intensity="calm", time_limit_s=60),
    ),
)


def missing_origins(bugs: Iterable[KnownBug]) -> list[str]:
    """What :func:`demonstrate` would install for these bugs, as arguments of ``harness get``."""
    specs = (spec for bug in bugs for spec in (bug.shown, bug.control))
    origins = dict.fromkeys(origin for spec in specs for origin in _origins(spec))
    return [origin for origin in origins if not kept(origin).is_dir()]


def _origins(spec: RunSpec) -> list[str]:
    return [program.origin for program in programs_of(System(spec).target) if program.origin]


def demonstrate(bug: KnownBug, tries: int, runtime: str, out: Path) -> tuple[str, bool]:
    """Makes the two runs of a known bug. The user must have allowed its :func:`missing_origins`.

    Returns the results in words, and whether both are as expected.
    """
    shown, control = replace(bug.shown, runtime=runtime), replace(bug.control, runtime=runtime)
    try:
        found = _first_run({ExitCode.VIOLATION}, shown, tries, out)
        clean = _first_run({ExitCode.VIOLATION, ExitCode.VALID}, control, tries, out)
    except EnvironmentFailure as error:
        return str(error), False
    words = f"{found.word}, seed {found.spec.seed}"
    if found.found_ns is not None:
        words += f", after {found.found_ns / 1e9:.0f} s"
    expected = (found.exit_code, clean.exit_code) == (ExitCode.VIOLATION, ExitCode.VALID)
    return f"{words}; control: {clean.word}", expected


def _first_run(ends: set[ExitCode], spec: RunSpec, tries: int, out: Path) -> RunSummary:
    """Repeats a run with new seeds until its exit code is one of ``ends``.

    Stops after ``tries`` runs. Returns the last run, whatever its exit code is.
    """
    for origin in _origins(spec):
        programs.get(origin)
    for seed in range(1, tries + 1):
        again = replace(spec, seed=seed)
        summary = summary_of(completed(run_once(prepare(again), out)), again, wall_s=0.0)
        if summary.exit_code in ends:
            break
    return summary
