"""Installs Debian's etcd."""

from __future__ import annotations

from harness.target.adapters.systems.etcd import EtcdTarget
from tests.cli.commands import need
from tests.support.packages import need_file

ETCD = EtcdTarget.programs[0]


def need_etcd(runtime: str) -> None:
    """Skips the test if the runtime or etcd is missing. Under CI, the test fails."""
    need(runtime)
    need_file(ETCD.name, ETCD.package)
