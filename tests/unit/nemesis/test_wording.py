"""Pins the wording of the proofs whose figures the tests of each nemesis assert."""

from __future__ import annotations

from collections.abc import Iterator

from harness.nemesis.kill import Kill
from tests.support.fakes import FakeCluster
from tests.unit.nemesis import (
    test_clock,
    test_disk,
    test_kill,
    test_partition,
    test_resources,
    test_restart,
)
from tests.unit.nemesis.course import Course
from tests.unit.reports import golden


def cluster_with(part: str, **settings: object) -> FakeCluster:
    cluster = FakeCluster()
    vars(getattr(cluster, part)).update(settings)
    return cluster


def courses() -> Iterator[Course]:
    yield test_clock.skew(test_clock.OFFSET, FakeCluster())
    yield test_partition.cut("leader", cluster_with("network", idle=True))
    yield test_partition.cut("one", cluster_with("network", ignores_requests=True))
    yield test_kill.hit(Kill(), "one", cluster_with("processes", exits_at_start={"n3"}))
    yield test_disk.inject("full", cluster_with("processes", exits_at_start={"n3"}))
    yield test_disk.inject("full", cluster_with("disks", ignores_requests=True))
    yield test_disk.inject("flip", cluster_with("disks", accepts_damage=True))
    yield test_resources.inject("memory", cluster_with("resources", plenty=True))
    yield test_resources.inject("memory", cluster_with("resources", fatal=True))
    yield test_restart.inject("orderly", cluster_with("processes", stubborn={"n3"}))


def test_the_wording_of_proofs() -> None:
    texts = (f"{it.resolved.words}\n  {it.effect.words}\n  {it.undone.words}\n" for it in courses())
    golden.check("proofs.txt", "".join(texts))
