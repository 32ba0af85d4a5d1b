"""Watches and listeners of real systems."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cli.commands import harness_process, need
from tests.support.packages import need_file
from tests.support.rates import conclusive

pytestmark = [pytest.mark.systems, pytest.mark.soak, pytest.mark.netns]

ZOOKEEPER = ("zookeeper", "/usr/share/java/zookeeper.jar", "libzookeeper-java", 20)


@pytest.mark.parametrize(
    ("target", "file", "package", "seconds"),
    [("etcd", "etcd", "etcd-server", 3), ZOOKEEPER],
    ids=["etcd", "zookeeper"],
)
def test_watches_pass_in_netns(
    target: str, file: str, package: str, seconds: int, tmp_path: Path
) -> None:
    need("netns")
    need_file(file, package)
    done = conclusive(
        harness_process,
        *("run", "--target", target, "--workload", "watch", "--nemesis", "none"),
        *("--runtime", "netns", "--nodes", "3", "--time-limit", str(seconds)),
        cwd=tmp_path,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert ("latest value only" in done.stdout) == (target != "etcd")
