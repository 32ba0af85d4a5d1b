"""What the views show of a check of transactions: the levels, and a proof for each anomaly."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from harness.columns.selections import having
from harness.core.faults import FaultRecord
from harness.core.findings import kind_of
from harness.core.isolation import ISOLATION_LEVELS, SESSION
from harness.core.operations import Operation, Outcome
from harness.core.results.extras import Extras
from harness.core.results.finding_files import file_of
from harness.core.results.findings import leading_violation
from harness.core.run import RunRecord
from harness.core.transactions import READ, SELECT, Dependency, ShownTransaction, Step
from harness.core.verdict import Anomaly, CheckResult, Verdict, gravity
from harness.reports.counterexample import MOST_FAULTS, overlaps
from harness.reports.sql_proofs import ProofDatabase, sql_proofs
from harness.reports.words import fault_words, kind_words, shorten

if TYPE_CHECKING:
    import networkx as nx

BEGIN, END = -1, 1 << 30
"""The places of the first and the last statement of a transaction."""
SCRIPT_FILE = "anomaly.sql"
"""The name of the script in the folder of a run."""
LONGEST_STATEMENT = 5000
"""A conditional write has its whole list four times, and a cut would hide what it writes."""

LEVEL_WORDS = {
    Verdict.VALID: "holds",
    Verdict.INVALID: "violated",
    Verdict.UNKNOWN: "no violation found",
}

_OPENINGS = {
    "asked for": "The clients asked for",
    "held to": "The test requires",
    "kept": "The database kept",
    r"(?=\d|at least)": "The check found ",
}
_OUTCOMES = {Outcome.OK: "", Outcome.FAIL: "aborted", Outcome.INFO: "outcome unknown"}


@dataclass(frozen=True, slots=True)
class Proof:
    """An anomaly with transactions, ready to be shown.

    Attributes:
        operations: the operations of the transactions by index.
        faults: the faults that were active while they ran.
        database: what its script is for.
        extras: gives the script its budget.
    """

    anomaly: Anomaly
    operations: Mapping[int, Operation]
    faults: tuple[FaultRecord, ...]
    database: ProofDatabase
    extras: Extras = field(default_factory=Extras, compare=False)

    @classmethod
    def of(cls, anomaly: Anomaly, promise: str, record: RunRecord | None) -> Proof:
        """The proof of an anomaly. Without the ``record``, processes and times are not known."""
        wanted = [it.index for it in anomaly.transactions]
        found = having(record.history.operations, "index", wanted) if record else ()
        database = sql_proofs().database(anomaly, promise, record)
        every_fault = record.ordinary_faults if record else ()
        faults = tuple(
            fault
            for fault in every_fault
            if any(overlaps(fault, it.start, it.end or it.start) for it in found)
        )
        extras = record.extras if record else Extras()
        return cls(anomaly, {it.index: it for it in found}, faults, database, extras)

    def about(self, transaction: ShownTransaction) -> str:
        """Who ran a transaction, and its end unless it committed: ``process 3 at n1, aborted``."""
        who = ""
        if known := self.operations.get(transaction.index):
            who = known.client
            who += f" at {server}" if (server := self.database.server(known)) else ""
        return ", ".join(filter(None, (who, _OUTCOMES[transaction.outcome])))

    @property
    def rows(self) -> list[tuple[str, str, str]]:
        """The name of each transaction, who ran it, and its steps."""
        return [
            (shorten(it.name), self.about(it), shorten("; ".join(it.words)))
            for it in self.anomaly.transactions
        ]

    @property
    def statements(self) -> dict[str, list[str]]:
        """The SQL that ran for the steps of each transaction, by its name. Often there is none."""
        return {
            shorten(it.name): [f"{shorten(sent, LONGEST_STATEMENT)};" for sent in statements]
            for it in self.anomaly.transactions
            if (statements := self.database.statements(it.index))
        }

    @property
    def heading(self) -> str:
        """The name of the anomaly, and what is wrong."""
        if not self.anomaly.cycle:
            return shorten(self.anomaly.sentence)
        name = kind_words(self.anomaly.kind)
        return f"{name[:1].upper()}{name[1:]}: {kind_of(self.anomaly.kind).explanation}"

    @property
    def reasons(self) -> list[str]:
        """A sentence for each step of the cycle."""
        names = {it.index: it.name for it in self.anomaly.transactions}
        return [
            shorten(f"{names[it.before]} comes before {names[it.after]}, because {it.reason}.")
            for it in self.anomaly.cycle
        ]

    @property
    def conclusion(self) -> str:
        """The sentence that follows the reasons of a cycle."""
        return "No order of the transactions satisfies all of this." if self.anomaly.cycle else ""

    @property
    def during(self) -> list[str]:
        """A line for each of the first faults: ``during P1 partition n1 | n2 n3``."""
        shown = self.faults[:MOST_FAULTS]
        return [shorten(f"during {it.id} {fault_words(it)}") for it in shown]

    @property
    def lines(self) -> list[str]:
        """The heading, a line for each transaction, and one for each step of the cycle."""
        rows = [
            f"{name} ({about}): {steps}" if about else f"{name}: {steps}"
            for name, about, steps in self.rows
        ]
        return [self.heading, *rows, *self.reasons]

    @property
    def played(self) -> str:
        """Whether the script repeated the anomaly, as a sentence. Empty if it was not played."""
        return shorten(self.anomaly.played.sentence) if self.anomaly.played else ""

    def script(self) -> str:
        """The anomaly as SQL statements for several sessions. Empty if there is no such SQL."""
        return self.extras.attempt(f"SQL script of {self.anomaly.kind}", self._script, "")

    def _script(self) -> str:
        why = [
            self.heading,
            *self.reasons,
            self.conclusion,
            *(f"This was {it}." for it in self.during),
        ]
        return self.database.script(self.anomaly, self.operations, why)

    def script_file(self, folder: Path, finding: str = "") -> Path | None:
        """The file in a run's folder that has this script. Another promise has another script."""
        path = folder / file_of(SCRIPT_FILE, finding)
        script = self.script().encode()
        with suppress(OSError):
            return path if script and path.read_bytes().startswith(script) else None
        return None


@dataclass(frozen=True, slots=True)
class Isolation:
    """The result of a check of transactions, ready to be shown.

    Attributes:
        asked: the level that the database was asked for. Empty if there is none.
        proofs: one for each kind of anomaly that violates the promise, the most severe one first.
        allowed: if the promise holds, the proof that a stronger level does not.
    """

    result: CheckResult
    asked: str
    proofs: tuple[Proof, ...]
    allowed: Proof | None

    @property
    def line(self) -> str:
        """The check's summary in sentences: ``The clients asked for serializable. The run …``"""
        return self.line_below("")

    def line_below(self, headline: str) -> str:
        """The :attr:`line` without the level and the counts that a headline already has."""
        parts = shorten(self.result.reason).rstrip(".").split("; ")
        parts = [part for part in parts if part.removeprefix("asked for ") not in headline]
        for start, words in _OPENINGS.items():
            parts = [re.sub(f"^{start}", words, part) for part in parts]
        return " ".join(f"{part[:1].upper()}{part[1:]}." for part in parts)

    @property
    def levels(self) -> Mapping[str, Verdict]:
        """The verdict for each level."""
        return self.result.strength.levels if self.result.strength else {}

    @property
    def table(self) -> list[tuple[str, str]]:
        """The rows of the table of levels: a level, and its variant for strong sessions."""
        return [(it, SESSION + it) for it in self.levels if not it.startswith(SESSION)]

    def role(self, level: str) -> str:
        """Whether a level was asked for, or promised, or both. Empty for other levels."""
        roles = {"asked for": self.asked, "promised": self.result.checker}
        return ", ".join(role for role, name in roles.items() if name == level)


def isolation_of(record: RunRecord) -> Isolation | None:
    """The result of the check of an isolation level. None if a run has no such check."""
    result = next((it for it in record.results if it.checker in ISOLATION_LEVELS), None)
    if result is None:
        return None
    if (shown := _of_own_finding(record, result)) is None:
        return None
    proofs = tuple(Proof.of(it, result.checker, record) for it in shown)
    asked = record.plan.spec.isolation if record.plan else ""
    if result.anomalies:
        return Isolation(result, asked, proofs, None)
    return Isolation(result, asked, (), proofs[0] if proofs else None)


def _of_own_finding(record: RunRecord, result: CheckResult) -> list[Anomaly] | None:
    """Selects the :func:`examples` for the page of one finding, with its own violation first.

    Kinds that belong to other findings are left out. Returns None if the finding comes from another
    check, and ``result`` has such kinds.
    """
    ending = record.ending
    own = leading_violation(ending.own, record.results)
    if not (ending.beside and own):
        return examples(result)
    own_check, own_anomaly = own
    others = (one for one in ending.findings if one is not ending.own and not one.witness.folder)
    other_kinds = {seen.kind for finding in others for seen in finding.sightings}
    is_own_check = own_check is result
    if not is_own_check and any(anomaly.kind in other_kinds for anomaly in result.anomalies):
        return None
    first = [own_anomaly] if is_own_check and own_anomaly.transactions else []
    left_out = {*other_kinds, own_anomaly.kind}
    return first + [example for example in examples(result) if example.kind not in left_out]


def examples(result: CheckResult) -> list[Anomaly]:
    """The first anomaly of each kind that has transactions, the most severe one first.

    If the promise holds, it is the anomaly that violates a stronger level, if there is one.
    """
    stronger = [result.strength.anomaly] if result.strength and result.strength.anomaly else []
    first: dict[str, Anomaly] = {}
    for anomaly in sorted(result.anomalies or stronger, key=lambda it: gravity(it.kind)):
        if anomaly.transactions:
            first.setdefault(anomaly.kind, anomaly)
    return [*first.values()]


def cycle_graph(anomaly: Anomaly | None) -> nx.DiGraph[int]:
    """The transactions of an anomaly and their dependencies. Without an anomaly, it is empty.

    A node is the index of an operation, and has the attributes ``name``, ``outcome``, ``steps`` and
    ``words``. An edge has ``kind``, ``key`` and ``reason``. See :mod:`harness.core.transactions`.
    """
    import networkx as nx  # It takes long to load.

    graph: nx.DiGraph[int] = nx.DiGraph()
    if anomaly is not None:
        graph.graph.update(kind=anomaly.kind, sentence=anomaly.sentence)
        for it in anomaly.transactions:
            graph.add_node(
                it.index, name=it.name, outcome=it.outcome.value, steps=it.steps, words=it.words
            )
        for edge in anomaly.cycle:
            graph.add_edge(
                edge.before, edge.after, kind=edge.kind, key=edge.key, reason=edge.reason
            )
    return graph


def places(dependency: Dependency, transactions: Sequence[ShownTransaction]) -> tuple[int, int]:
    """The places of the two steps that show a dependency.

    They are END and BEGIN if the dependency is about the transactions as a whole.
    """
    steps = {it.index: it.steps for it in transactions}
    kind = dependency.kind.rpartition("-")[2]
    key = dependency.key
    if kind not in ("ww", "wr", "rw"):
        return END, BEGIN

    def having(index: int, access: str) -> list[int]:
        """The places at which a transaction reads (``r``) or writes (``w``) the key."""
        reads = access == "r"
        own = [*enumerate(steps.get(index, ()))]
        on_key = [place for place, step in own if step[1] == key and is_read(step) == reads]
        selects = [place for place, step in own if step[0] == SELECT and reads]
        return (selects or on_key) if "predicate" in dependency.kind else (on_key or selects)

    before = having(dependency.before, access=kind[0])
    after = having(dependency.after, access=kind[1])
    # Others see the last write of a transaction, and its last read sees the most.
    source = END
    if before:
        source = before[0] if kind == "rw" else before[-1]
    target = BEGIN
    if after:
        target = after[-1] if kind == "wr" else after[0]
    return source, target


def is_read(step: Step) -> bool:
    """Whether a step reads a key or a predicate."""
    return step[0] in (READ, SELECT)
