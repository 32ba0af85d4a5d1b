"""Finds the write that each operation of a register has read from.

A *version* is a write or the initial value. Its *dependents* are the reads that returned it, and
the compare-and-set that replaced it.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable

from harness.checker.levels.store import SEES, SETS, Store
from harness.checker.model import Kind
from harness.core.units import FOREVER


class Versions:
    """The versions of some registers. The initial one of object ``n`` is ``len(store) + n``.

    Attributes:
        values, starts: the state of each version, and when it began.
        sources: operation → its version, if only one with its value had begun when it returned.
        dependents: the inverse of ``sources``, in order of return.
        required: the answered operations, and the unanswered ones that they read from.
        unclear: the required operations with several possible sources.
        unexplained: those with none.
    """

    def __init__(self, store: Store) -> None:
        self.store = store
        self.values = [*store.to, *store.initial]
        self.starts = starts = store.starts + [-FOREVER] * len(store.initial)
        self._writers: dict[int, list[int]] = {}
        versions = (it for it, value in enumerate(self.values) if value >= 0)
        for version in sorted(versions, key=starts.__getitem__):
            self._writers.setdefault(self.values[version], []).append(version)
        self.sources: dict[int, int] = {}
        self.dependents: dict[int, list[int]] = {}
        self.unclear: set[int] = set()
        self.unexplained: list[int] = []
        queue = [*range(store.answered)]
        self.required = {*queue}
        for place in queue:  # grows
            if store.kinds[place] not in SEES:
                continue
            writers, end = self._writers.get(store.at[place]), store.ends[place]
            if not writers or starts[writers[0]] > end:
                self.unexplained.append(place)
            elif len(writers) > 1 and starts[writers[1]] <= end:
                self.unclear.add(place)
            else:
                self.sources[place] = source = writers[0]
                self.dependents.setdefault(source, []).append(place)
                if source < len(store) and source not in self.required:
                    self.required.add(source)
                    queue.append(source)

    def changes(self, places: Iterable[int]) -> list[list[int]]:
        """For each object, its writes and compare-and-sets among some places."""
        found: list[list[int]] = [[] for _ in self.store.initial]
        for place in places:
            if self.store.kinds[place] in SETS:
                found[self.store.objects[place]].append(place)
        return found

    def with_sources(self, places: Iterable[int]) -> set[int]:
        """Adds the writes that some operations read from: the last one that had begun."""
        store, queue = self.store, [it for it in places if it < len(self.store)]
        found = {*queue}
        for place in queue:  # grows
            if store.kinds[place] in SEES or store.kinds[place] == Kind.READ_OTHER:
                writers = self._writers.get(store.at[place], [])
                begun = bisect_right(writers, store.ends[place], key=self.starts.__getitem__)
                if begun and (source := writers[begun - 1]) < len(store) and source not in found:
                    found.add(source)
                    queue.append(source)
        return found
