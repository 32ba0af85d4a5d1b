"""A client for MariaDB or MySQL. It needs PyMySQL (pip install pymysql).

    harness run --nodes 1 --nemesis kill --client examples/mariadb/client.py --server \
        'sh examples/mariadb/mariadb.sh {address} --log-bin=bin --sync-binlog=1'
"""

import pymysql

import harness


class Store:
    def __init__(self, node: harness.Node) -> None:
        self.db = pymysql.connect(host=node.host, user="root", autocommit=True, read_timeout=4)
        self.sql = self.db.cursor()
        self.sql.execute("CREATE DATABASE IF NOT EXISTS test")
        self.sql.execute("CREATE TABLE IF NOT EXISTS test.kv (k VARCHAR(99) PRIMARY KEY, v INT)")

    def read(self, key: str) -> int | None:
        self.sql.execute("SELECT v FROM test.kv WHERE k = %s", [key])
        return next((value for (value,) in self.sql), None)

    def write(self, key: str, value: int) -> None:
        self.sql.execute("REPLACE INTO test.kv VALUES (%s, %s)", [key, value])

    def cas(self, key: str, old: int | None, new: int) -> bool:
        if old is None:
            return bool(self.sql.execute("INSERT IGNORE INTO test.kv VALUES (%s, %s)", [key, new]))
        change = "UPDATE test.kv SET v = %s WHERE k = %s AND v = %s"
        return bool(self.sql.execute(change, [new, key, old]))

    def settings(self) -> dict[str, object]:
        names = ("version", "innodb_flush_log_at_trx_commit", "log_bin", "sync_binlog")
        self.sql.execute("SHOW VARIABLES WHERE Variable_name IN %s", [names])
        return {"autocommit": True, "retries": "none", **dict(self.sql.fetchall())}

    def close(self) -> None:
        self.db.close()
