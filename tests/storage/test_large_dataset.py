"""--dataset large with a library that takes bytes."""

import sqlite3

import pytest

import harness
from harness.core.results.outcome import RunOutcome
from harness.store import load_run
from tests.cli.commands import need
from tests.support.load import load_until_written

pytestmark = pytest.mark.netns


class Blobs:
    value_type = bytes
    longest = 2**30

    def __init__(self, node):
        self.db = sqlite3.connect(f"{node.data}/store.db", isolation_level=None, timeout=60)
        self.db.execute("PRAGMA synchronous = OFF")
        self.db.execute("CREATE TABLE IF NOT EXISTS store (k TEXT PRIMARY KEY, v BLOB) STRICT")

    def read(self, key):
        rows = self.db.execute("SELECT v FROM store WHERE k = ?", (key,)).fetchall()
        return rows[0][0] if rows else None

    def write(self, key, value):
        self.db.execute("REPLACE INTO store VALUES (?, ?)", (key, value[: self.longest]))

    def delete(self, key):
        self.db.execute("DELETE FROM store WHERE k = ?", (key,))

    def close(self):
        self.db.close()


class Cutting(Blobs):
    longest = 100


@pytest.mark.parametrize(
    ("library", "outcome", "words"),
    [(Blobs, RunOutcome.PASSED, "kept"), (Cutting, RunOutcome.BROKEN, "with 100 bytes instead of")],
)
def test_a_cut_value_is_a_violation(library, outcome, words, tmp_path):
    need("netns")
    with load_until_written(50):
        result = harness.run(
            embedded=library,
            dataset="large",
            nemesis="none",
            concurrency=2,
            time_limit=3,
            operation_timeout=60,
            seed=1,
            out=tmp_path,
        )
    assert result.folder
    ending = load_run(result.folder).ending
    assert ending.outcome is outcome
    assert words in ending.sentence
