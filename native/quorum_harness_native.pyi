"""The compiled core, which reads and checks histories. Its source in native/ has the details."""

from collections.abc import Callable, Hashable, Sequence
from typing import BinaryIO, Literal, TypeAlias

from harness.checker.model import Builtin
from harness.checker.search.problem import Problem
from harness.checker.transactions.levels import Level
from harness.core.operations import Operation
from harness.core.values import Value

INTERFACE: int

def search(
    problem: Problem, check_budget: Callable[[], None], only: str | None = None
) -> tuple[list[int] | None, int | None, int, int]: ...
def judge(
    rows: Rows, builtin: Builtin, check_budget: Callable[[], None], first_violation: bool
) -> (
    tuple[
        list[
            tuple[
                Hashable, Rows, tuple[Sequence[int] | None, Rows | None, bool, int, int, int] | None
            ]
        ],
        BaseException | None,
    ]
    | None
): ...

class Rows:
    """Some operations of a history, as columns."""

    @staticmethod
    def of(operations: Sequence[Operation]) -> Rows | None: ...
    @property
    def has_transactions(self) -> bool: ...
    def __len__(self) -> int: ...
    def part(self, first: int, last: int) -> Rows: ...
    def places(self) -> list[int]: ...
    def operations(self, types: Sequence[object]) -> list[Operation]: ...
    def samples(self) -> tuple[Rows, list[int]]: ...
    def like(self, samples: Rows, wanted: list[bool]) -> Rows: ...
    def between(self, column: str, low: int, high: int) -> Rows: ...
    def called_within(self, periods: list[tuple[int, int]]) -> Rows: ...
    def highest(self, column: str) -> int | None: ...
    def having(self, column: str, wanted: list[Value], others: bool) -> Rows | None: ...
    def by_key(self) -> list[Rows]: ...
    def changed_keys(self) -> list[Value]: ...
    def behind_at_end(self) -> tuple[list[Value], Rows]:
        """The keys whose last read lacks an earlier commit, and the transactions that use them."""

    def distinct(self, column: str) -> Rows: ...
    def unwritten(self, changes: Rows) -> Rows: ...
    def unread(self, reads: Rows, listed: bool) -> Rows: ...
    def unmatched(self, changes: Rows) -> Rows: ...
    def counts(self, column: str) -> list[tuple[Value, int]]: ...
    def renamed(self, names: dict[str, str]) -> Rows: ...
    def with_renumbered_clients(self) -> Rows | None: ...
    def of_keys_with_odd_positions(self, changes: list[str]) -> Rows: ...
    def within(self, other: Rows) -> Rows: ...
    def delays(self, writes: Rows) -> list[tuple[int, int]]: ...

class Recording:
    """The events of a file.

    Attributes:
        sample: a file with one operation of each form, and with all events of the nemesis.
        special_texts: all keywords and all texts that are not ASCII, one on each line.
        names: the names of all fields.
        times: the lowest and the highest time.
        float_times: whether a time has a decimal point or an exponent.
        lacks_index: whether an event has no index.
        nested: whether a value may be a transaction that the core has not read as one.
        has_nemesis: whether there are events of the nemesis.
        again: the first call of a process after an unknown outcome: the process, the index, the
            index of the earlier call, and the number of such calls.
    """

    sample: bytes
    special_texts: str
    names: list[str]
    times: tuple[float, float] | None
    float_times: bool
    lacks_index: bool
    nested: bool
    has_nemesis: bool
    again: tuple[int | str, int, int, int] | None

    @staticmethod
    def read(file: BinaryIO, syntax: str, head: bytes) -> Recording | None: ...
    def rows(
        self, sample: list[Operation], scale: int, separate: bool
    ) -> tuple[Rows, Rows | None, str, bool] | None: ...

class Levels:
    def __init__(self, problem: Problem, processes: list[int]) -> None: ...
    @staticmethod
    def of(rows: Rows, builtin: Builtin) -> tuple[Levels, Rows] | None: ...
    @property
    def is_register(self) -> bool: ...
    def decide(
        self,
        rules: list[tuple[bool, int, int, int]],
        check_budget: Callable[[], None],
        patience: int | None,
    ) -> tuple[bool | None, list[int]]: ...

Cycle: TypeAlias = tuple[list[tuple[int, int, str, Value, bool]], list[int], int]
"""The edges, the other transactions that they need, and the number of further such cycles."""

class Transactions:
    """A history with its facts. Transactions are identified by their places in the history.

    Attributes:
        has_lists: whether the keys are lists or registers.
        has_weak_facts: whether read uncommitted has other facts than the other levels.
        repeated: a transaction that writes a value again, and the one that wrote it first.
    """

    has_lists: bool
    has_weak_facts: bool
    repeated: tuple[int, int] | None

    @staticmethod
    def of(
        operations: Rows | Sequence[Operation], check_budget: Callable[[], None]
    ) -> Transactions | None:
        """None unless these are plain transactions on either lists or registers."""

    def figures(self) -> tuple[int, int, int]:
        """``unordered_keys``, ``left_out`` and ``reads_of_writes`` of the analysis."""

    def flaws(self, weak: bool, most: int) -> list[tuple[str, list[int], Value, Value, int]]:
        """At most ``most`` of each kind: name, transactions, key, value, number of further ones.

        With ``weak``, those that violate read uncommitted by its own facts.
        """

    def prove(
        self, level: Level, effort: int
    ) -> tuple[Literal["order", "cycle", "impossible", "undecided"], bytes]:
        """The bytes are the indexes of an order that replays, as numbers of 64 bits.

        ``impossible`` means that there is a cycle for every order of the writes.
        """

    def cycles(self, level: Level, effort: int, most: int) -> tuple[list[Cycle], bool]:
        """Cycles that share no transaction with earlier violations, and whether these are all."""

    def shortest(self, level: Level, effort: int) -> Cycle | None:
        """One cycle. If the level is impossible, it has assumed edges."""
