"""PostgreSQL with Patroni, which uses etcd to choose the primary. Clients use the library
psycopg."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from harness.core.cluster import Place
from harness.core.errors import Failed
from harness.core.programs import Program
from harness.core.promises import OFF, SERVES, STANDBY
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.target import CustomTarget
from harness.target.adapters.systems.etcd import EtcdTarget

BINARIES = "/usr/lib/postgresql/15/bin"
SETTINGS = """\
scope: store
name: {node}
restapi: {{listen: "{address}:8008", connect_address: "{address}:8008"}}
etcd3: {{hosts: "{address}:2379"}}
bootstrap:
  dcs:
    {{ttl: 10, loop_wait: 2, retry_timeout: 3, synchronous_mode: {synchronous},
    postgresql: {{use_pg_rewind: true, parameters: {{shared_buffers: 16MB, wal_log_hints: "on"}}}}}}
  initdb: [{{encoding: UTF8}}, {{locale: C}}]
postgresql:
  listen: "{address}:5432"
  connect_address: "{address}:5432"
  data_dir: "{home}/data/postgresql"
  bin_dir: {binaries}
  pgpass: "{home}/pgpass"
  pg_hba: [host all all all trust, host replication all all trust, local all all trust]
  authentication: {{superuser: {{username: postgres}}, replication: {{username: replicator}}}}
  parameters: {{unix_socket_directories: ''}}
"""

# Each statement names the column harness_key, so it fails on a table that the harness did not make.
_INSERT = "INSERT INTO harness_store (harness_key, value) VALUES (%s, %s)"


class Table:
    """A connection to one server. Only the primary answers, because replicas can have old data."""

    value_type = str

    def __init__(self, node: Node) -> None:
        import psycopg

        host, port = node.address(5432)
        self.connection: Any = psycopg.connect(
            host=host, port=port, user="postgres", autocommit=True, connect_timeout=4
        )
        with suppress(psycopg.Error, Failed):  # a replica, or another client creates it
            columns = "harness_key text PRIMARY KEY, value text"
            self._run(f"CREATE TABLE IF NOT EXISTS harness_store ({columns})")

    def read(self, key: str) -> int | str | None:
        """The value of a key. None if there is none."""
        found = self._run(
            "SELECT pg_is_in_recovery(), (SELECT value FROM harness_store WHERE harness_key = %s)",
            key,
        ).fetchone()
        if found[0]:
            raise Failed("a replica")
        return int(found[1]) if str(found[1]).isdigit() else found[1]

    def write(self, key: str, value: int) -> None:
        """Writes a key. Returns when the write is committed."""
        set_it = "ON CONFLICT (harness_key) DO UPDATE SET value = excluded.value"
        self._run(f"{_INSERT} {set_it}", key, value)

    def cas(self, key: str, old: int | None, new: int) -> bool:
        """Writes a key if it has the expected value. Returns whether it did."""
        if old is None:
            made = f"{_INSERT} ON CONFLICT DO NOTHING"
            return bool(self._run(made, key, new).rowcount)
        change = "UPDATE harness_store SET value = %s WHERE harness_key = %s AND value = %s"
        return bool(self._run(change, new, key, old).rowcount)

    def leader(self) -> bool:
        """Whether this server is the primary."""
        return not self._run("SELECT pg_is_in_recovery()").fetchone()[0]

    def settings(self) -> Mapping[str, object]:
        """What this client asks for, and when the server acknowledges a commit."""
        import psycopg

        names = ("transaction_isolation", "synchronous_commit", "fsync", "server_version")
        return {
            "reads": "at the primary",
            "retries": "none",
            **{name: self._run(f"SHOW {name}").fetchone()[0] for name in names},
            "driver": f"psycopg {psycopg.__version__}",
        }

    def _run(self, statement: str, *values: object) -> Any:
        """Runs a statement in a transaction of its own.

        Raises:
            Failed: the server has rolled the transaction back, for example because it is a replica.
        """
        from psycopg import Error

        try:
            return self.connection.execute(statement, values)
        except Error as error:
            # After FATAL, or without an answer, the transaction may have been committed.
            if error.diag.severity_nonlocalized == "ERROR":
                raise Failed(str(error)) from None
            raise

    def close(self) -> None:
        """Closes the connection."""
        self.connection.close()


class PostgreSQL(CustomTarget):
    """PostgreSQL 15 with a primary that Patroni chooses."""

    name = "postgresql"
    promise = "linearizable operations at the primary, if replication is synchronous"
    failover = STANDBY
    copies = OFF
    after_disk_error = SERVES
    choices: Mapping[str, tuple[str, ...]] = {"replication": ("synchronous", "asynchronous")}
    caller = Table
    programs = (
        *EtcdTarget.programs,
        Program("patroni", "patroni"),
        Program(f"{BINARIES}/postgres", "postgresql-15"),
    )
    library = "psycopg"
    # PostgreSQL refuses to run as root. So it runs as another user in a user namespace of its own.
    # This is not possible in Docker's containers.
    takes_flags = False
    command = (
        "sh -c 'unshare --user true || exit; "
        "sh etcd.sh & exec unshare --user --map-user=1000 patroni patroni.yml'"
    )
    folders: tuple[str, ...] = ()
    """Empty, because the servers only use installed programs of this host.

    The attribute must exist all the same: for targets that have it, the harness tries network
    namespaces before Docker. PostgreSQL cannot run in Docker's containers.
    """

    def __init__(self, options: TargetOptions) -> None:
        self._synchronous = options.choices["replication"] == "synchronous"
        super().__init__(options)

    def settings(self) -> Mapping[str, object]:
        """How Patroni replicates."""
        return self._of_own_servers({"replication": self._options.choices["replication"]})

    def files(self, place: Place) -> Mapping[str, str]:
        settings = SETTINGS.format(
            node=place.node,
            address=place.addresses[place.node],
            home=place.home,
            synchronous=str(self._synchronous).lower(),
            binaries=BINARIES,
        )
        etcd = EtcdTarget(TargetOptions()).server(place).argv
        # etcd exits after a disk error, and the node would keep running without it.
        supervised = f"until {' '.join(etcd)}; do sleep 1; done"
        return {"etcd.sh": supervised, "patroni.yml": settings}
