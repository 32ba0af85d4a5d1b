"""Lists: clients append elements, and all reads must agree on their order.

Of the known systems, ZooKeeper, Redis, NATS and PySyncObj have this workload. With
``reads=leader``, NATS needs one request for each element, so reads of long lists can time out.
"""

from __future__ import annotations

from harness.core.operations import Call
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import Key, Keyed


class Append(Keyed):
    """Clients append elements to lists and read the lists.

    Three in four calls of a writer are appends, and four in five calls of a reader are reads. The
    elements of a list are 1, 2, 3, …, and a few of them are appended twice.
    """

    name = "append"
    model: str | None = "kv-append"
    checkers: tuple[str, ...] = ("append", "linearizable", *TRACE_CHECKS)
    functions = frozenset({"read", "append"})
    has_payloads = fills = True
    life = (50, 80)

    def change(self, key: Key) -> Call:
        return Call("append", key.name, key.element())
