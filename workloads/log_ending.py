"""The final reads of logs. They continue until every record is back, because logs may lag."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from harness.core.history import logs
from harness.core.history.logs import COMMIT, COMMITTED, CONSUME, POLL, SEND
from harness.core.operations import Call, Completion, Operation, Outcome
from harness.core.values import Value


class Ending:
    """Reads each log from its start at each node, and lets the group consume the rest.

    Implements :class:`harness.core.traits.CatchUp`.
    """

    def __init__(self, nodes: Sequence[str], keys: Sequence[str]) -> None:
        self._nodes, self._keys = nodes, keys
        self._ends: defaultdict[Value, int] = defaultdict(int)
        """Key → the offset after the last record that the load has shown."""
        self._seen: set[tuple[Value, Value]] = set()
        self._unsure: list[set[tuple[Value, Value]]] = []
        """The records of each call with an unknown outcome."""
        self._floors: dict[Value, int] = {}
        """Key → the least committed offset that some node has yet to return."""
        self._consumed: dict[Value, set[Value]] = {}
        self._owed: defaultdict[Value, set[Value]] = defaultdict(set)
        """Key → the values that the final polls have returned, and the group lacks."""
        self._places = {(node, key): 0 for node in nodes for key in keys}
        self._last: dict[tuple[str, Value], Completion] = {}

    def begin(self, operations: Iterable[Operation]) -> None:
        """Learns from the load what there is to read."""
        commits: defaultdict[Value, list[Operation]] = defaultdict(list)
        reads_commits = False
        for it in (it for it in operations if it.outcome is not Outcome.FAIL):
            steps = logs.steps(it.call, it.result)
            reads_commits |= it.call.f == COMMITTED
            if it.call.f == COMMIT:
                commits[it.call.key].append(it)
            elif it.outcome is Outcome.INFO and not logs.aborts(it.call):
                self._unsure.append({(key, value) for f, key, value, _ in steps if f == SEND})
            elif it.outcome is Outcome.OK and it.call.f != COMMITTED:
                for f, key, value, result in steps:
                    records = ((result, value),) if f == SEND else result
                    self._saw(f, key, records)
                    self._ends[key] = max([self._ends[key], *(at + 1 for at, _ in records)])
        for key, some in commits.items():
            if reads_commits and (floor := logs.commit_floor(some)):
                self._floors[key] = floor[0]

    def _saw(self, f: str, key: Value, records: Any) -> None:
        self._seen.update((key, value) for _, value in records)
        if f == CONSUME:
            self._consumed.setdefault(key, set()).update(value for _, value in records)

    def missing(self) -> Sequence[tuple[str, Call]]:
        """The next calls."""
        torn = {key for it in self._unsure if it & self._seen for key, _ in it - self._seen}
        polls = [
            (node, Call(POLL, key, self._places[node, key]))
            for key in self._keys
            for node in (self._nodes if key in torn else self._behind(key))
        ]
        others = [Call(CONSUME, key) for key, values in self._owed.items() if values]
        others += [Call(COMMITTED, key) for key in self._floors]
        return [*polls, *((node, call) for call in others for node in self._nodes)]

    def _behind(self, key: str) -> Sequence[str]:
        """The nodes that are to be polled. If one has everything, the others may refuse."""
        last = {node: self._last[node, key] for node in self._nodes if (node, key) in self._last}
        refusing = {node for node, it in last.items() if it.outcome is not Outcome.OK}
        done = {
            node
            for node, it in last.items()
            if it.value == () and self._places[node, key] >= self._ends[key]
        }
        return [it for it in self._nodes if not done or it not in done | refusing]

    def answered(self, node: str, call: Call, done: Completion) -> bool:
        """Takes the end of a call. Returns whether it has brought the end nearer."""
        key = str(call.key)
        result: Any = done.value
        if call.f == POLL:
            # Empty polls may be judged as a stuck consumer. So their node must get all the time
            # to catch up, even if a later poll fails.
            last = self._last.get((node, key))
            is_waiting = last is not None and last.outcome is Outcome.OK and last.value == ()
            if done.outcome is Outcome.OK or not is_waiting:
                self._last[node, key] = done
        if done.outcome is not Outcome.OK or result in (None, ()):
            return False
        if call.f == COMMITTED:
            if reached := key in self._floors and result >= self._floors[key]:
                del self._floors[key]
            return reached
        self._saw(call.f, key, result)
        values = {value for _, value in result}
        if call.f == CONSUME:
            new = values & self._owed[key]
            self._owed[key] -= new
            return bool(new)
        if key in self._consumed:
            self._owed[key] |= values - self._consumed[key]
        before = self._places[node, key]
        self._places[node, key] = max(before, *(at + 1 for at, _ in result))
        return before < min(self._places[node, key], self._ends[key])
