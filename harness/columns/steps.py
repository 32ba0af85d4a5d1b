"""The steps of a history's transactions as columns (see :mod:`harness.core.transactions`)."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import accumulate, pairwise

from harness.columns.arrays import Numbers, spread
from harness.columns.codes import Codes
from harness.columns.lazy import np
from harness.core import transactions
from harness.core.values import Value

FUNCTIONS = (transactions.READ, transactions.APPEND, transactions.WRITE)
READ, APPEND, WRITE = range(len(FUNCTIONS))
NO_LIST = -1


@dataclass(frozen=True, slots=True)
class Steps:
    """One row for each step. The reads of a transaction that has not committed return nil.

    Attributes:
        first, count: for each row of the table, its first step and the number of its steps. An
            operation without steps is no transaction.
        f: the place of the step's function in :data:`FUNCTIONS`.
        key: the code of the key.
        value: the code of what is written, or of a read's answer. Nil if the answer is a list.
        offset, length: where in ``items`` the list is that a read returned. Reads may share items.
            The length is :data:`NO_LIST` for all other steps.
        items: the codes of the elements of lists.
    """

    first: Numbers
    count: Numbers
    f: Numbers
    key: Numbers
    value: Numbers
    offset: Numbers
    length: Numbers
    items: Numbers

    def of_rows(self, rows: Numbers) -> tuple[Numbers, Numbers]:
        """The steps of some rows of the table, and the place of each step's row in ``rows``."""
        owners, places = spread(self.count[rows])
        return self.first[rows][owners] + places, owners

    def elements(self, steps: Numbers) -> tuple[Numbers, Numbers, Numbers]:
        """The elements that some steps read: the place in ``steps`` and in the list, the code."""
        owners, places = spread(np.maximum(self.length[steps], 0))
        return owners, places, self.items[self.offset[steps][owners] + places]

    def tuples(self, rows: Numbers, codes: Codes) -> tuple[list[Value], list[Value]]:
        """The steps of some rows, as their calls and as their results have them."""
        steps, _ = self.of_rows(rows)
        functions = [FUNCTIONS[it] for it in self.f[steps].tolist()]
        keys = codes.decode(self.key[steps])
        values = codes.decode(self.value[steps])
        elements = tuple(codes.decode(self.elements(steps)[2]))
        at = 0
        for place, length in enumerate(self.length[steps].tolist()):
            if length != NO_LIST:
                values[place] = elements[at : at + length]
                at = at + length
        answered = tuple(zip(functions, keys, values, strict=True))
        asked = tuple([(it[0], it[1], None) if it[0] == FUNCTIONS[READ] else it for it in answered])
        bounds = [*pairwise([0, *accumulate(self.count[rows].tolist())])]
        return [asked[a:b] for a, b in bounds], [answered[a:b] for a, b in bounds]
