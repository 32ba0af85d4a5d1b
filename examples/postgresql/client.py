"""A client for PostgreSQL. It needs psycopg (pip install 'psycopg[binary]').

    export PATH="$(harness get conda:postgresql@18)/bin:$PATH"
    harness run --nodes 3 --failover off --nemesis partition,kill \
        --client examples/postgresql/client.py \
        --server 'sh examples/postgresql/postgresql.sh {address} {nodes:{address}}'
"""

import psycopg

import harness


class Store:
    def __init__(self, node: harness.Node) -> None:
        url = f"postgresql://postgres@{node.cluster_url}/?target_session_attrs=read-write"
        self.db = psycopg.connect(url, autocommit=True, connect_timeout=2)
        self.db.execute("CREATE TABLE IF NOT EXISTS kv (k text PRIMARY KEY, v int)")

    def read(self, key: str) -> int | None:
        row = self.db.execute("SELECT v FROM kv WHERE k = %s", [key]).fetchone()
        return row[0] if row else None

    def write(self, key: str, value: int) -> None:
        upsert = "INSERT INTO kv VALUES (%s, %s) ON CONFLICT (k) DO UPDATE SET v = excluded.v"
        self.db.execute(upsert, [key, value])

    def settings(self) -> dict[str, str]:
        names = ["server_version", "synchronous_commit", "synchronous_standby_names"]
        rows = self.db.execute(
            "SELECT name, setting FROM pg_settings WHERE name = ANY(%s)", [names]
        )
        return {**dict(rows.fetchall()), "driver": f"psycopg {psycopg.__version__}"}

    def close(self) -> None:
        self.db.close()
