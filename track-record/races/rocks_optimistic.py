"""Adds a compare-and-set in an optimistic transaction to the registers in RocksDB."""

import harness
from races import rocks
from races.rocks import call, fetch, sized


class OptimisticRocksDB(rocks.RocksDB):
    def _open(self, options: int, path: bytes) -> int:
        self.transactions = call("optimistictransactiondb_open", options, path, fallible=True)
        self.defaults = call("optimistictransaction_options_create")
        return call("optimistictransactiondb_get_base_db", self.transactions)

    def cas(self, key: str, old: int | None, new: int) -> bool:
        txn = call("optimistictransaction_begin", self.transactions, self.writing, self.defaults, 0)
        try:
            value = fetch("transaction_get_for_update", txn, self.reading, *sized(key), flags=(1,))
            if (int(value) if value else None) != old:
                return False
            call("transaction_put", txn, *sized(key), *sized(new), fallible=True)
            call("transaction_commit", txn, fallible=True)
            return True
        except RuntimeError as error:
            if str(error).startswith(("Resource busy", "Operation failed. Try again")):
                raise harness.Failed("conflict") from None
            raise
        finally:
            call("transaction_destroy", txn)
