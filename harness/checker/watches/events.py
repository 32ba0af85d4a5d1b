"""Checks watches that promise every change of a key.

The events of all answers, sorted by revision, are the key's log. Each answer must be the part of
the log that follows the revision in its call. The log in turn must fit the writes and deletes. This
needs only their times, so it also finds a change that every watcher has missed.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from itertools import count, pairwise
from operator import attrgetter
from typing import Any, cast

from harness.checker.anomalies.results import Uncheckable, caller
from harness.checker.watches import deletes, findings
from harness.checker.watches.findings import NEAR, change, pictured
from harness.checker.watches.key_history import KeyHistory, during, end_of
from harness.checker.watches.silence import Patience, is_notable
from harness.core.findings import ViolationKind
from harness.core.history.sequences import Cell, Row
from harness.core.history.watches import WATCH, WatchEvent, compacted_of, events_of, progress_of
from harness.core.operations import Operation, Outcome, Versions
from harness.core.units import FOREVER
from harness.core.values import Value, show
from harness.core.verdict import Anomaly


class EventLog:
    """The events of one key. *Gap* i is the time between the events i - 1 and i.

    Attributes:
        received: the number of events in all answers.
        compacted: the number of answers that report a compaction.
        delivered: the number of acknowledged writes that have an event.
    """

    def __init__(self, key: KeyHistory, versions: Mapping[int, Versions]) -> None:
        self._key, self._versions = key, versions
        self.received = self.compacted = self.delivered = 0
        self._answers: list[Operation] = []
        """The calls that received events."""
        self._empty: list[Operation] = []
        events, witnesses = self._read_answers()
        self._revisions = sorted(events)
        self._log = tuple(map(events.__getitem__, self._revisions))
        self._witnesses = [*map(witnesses.__getitem__, self._revisions)]
        """The call that first received each event."""
        self._writes: list[Operation | None] = []
        self._places: dict[Value, int] = {}
        """The place of the first event with each value."""
        self._deleted: list[int] = []
        """The places of the events without a value."""
        self._opens = [-FOREVER]
        """The earliest time at which each gap can have begun."""
        self._closes: list[int] = []
        """The latest time at which each gap can have ended."""
        self._writes_fit = self._place_events()
        self._crossed: list[Operation | None] = [None] * (len(self._log) + 1)
        """For each gap, a call whose answer says that it has no change."""

    def _read_answers(self) -> tuple[dict[int, WatchEvent], dict[int, Operation]]:
        """For each revision, the event that was received first, and the call that received it."""
        first: dict[int, WatchEvent] = {}
        witnesses: dict[int, Operation] = {}
        for it in sorted(self._key.watches, key=attrgetter("end")):
            after, events = it.call.value, events_of(it.result)
            if type(after) is not int:
                raise Uncheckable(f"event {it.index}: a watch needs a revision, not {show(after)}")
            if events:
                self._answers.append(it)
                self.received += len(events)
                for event in events:
                    if event[0] not in first:
                        first[event[0]], witnesses[event[0]] = event, it
            elif events is not None or progress_of(it.result) is not None:
                self._empty.append(it)
            elif (compacted_of(it.result) or 0) > after:
                self.compacted += 1
            else:
                raise Uncheckable(
                    f"the watch after revision {after} returned {show(it.result):.60}. Return "
                    'a list of (revision, value), or {"compacted": N} with a later revision'
                )
        return first, witnesses

    def _place_events(self) -> bool:
        """Finds the write and the times of each event. Returns False if a write may be wrong.

        It is one loop, because each further one would fetch all operations from memory again.
        """
        writes, ok, failed = self._key.writes, Outcome.OK, Outcome.FAIL
        opens, fit = -FOREVER, True
        for place, (_, value) in enumerate(self._log):
            write, end = writes.get(value), end_of(self._witnesses[place])
            if value is None:
                self._deleted.append(place)
            elif self._places.setdefault(value, place) != place or not write:
                fit = False
            elif write.outcome is ok:
                self.delivered += 1
            elif write.outcome is failed:
                fit = False
            if write:
                opens = max(opens, write.start)
                if write.end is not None and write.end < end:
                    end = write.end
            if end < opens:
                fit = False
            self._writes.append(write)
            self._opens.append(opens)
            self._closes.append(end)
        self._closes = _lowest_from_each([*self._closes, FOREVER])
        return fit

    def anomalies(self, patience: Patience) -> Iterator[Anomaly]:
        """The violations. Each step relies on the earlier ones, so the first that fails ends it."""
        steps = self._wrong_answers, self._wrong_writes, self._wrong_deletes, self._missed_by_all
        for step in (*steps, self._missed_revisions):
            if first := next(found := step(), None):
                yield first
                yield from found
                break
        yield from self._early_notices()
        yield from self._stuck(patience)

    def _proof(self, place: int) -> Operation:
        """The operation whose answer first showed that an event had happened."""
        write, witness = self._writes[place], self._witnesses[place]
        return write if write and end_of(write) < end_of(witness) else witness

    def _wrong_answers(self) -> Iterator[Anomaly]:
        revisions, log = self._revisions, self._log
        following = dict(zip(revisions, count(1)))
        for call in self._answers:
            after: Any = call.call.value
            events: Any = call.result
            first = following.get(after) or bisect_right(revisions, after)
            last = first + len(events)
            if log[first:last] != events:
                yield self._disorder(call, after, events) or self._difference(call, first, events)
            else:
                # A watch that begins within a gap says nothing about the earlier part.
                first += after > (revisions[first - 1] if first else 0)
                self._crossed[first:last] = [call] * (last - first)

    def _disorder(
        self, call: Operation, after: int, events: Sequence[WatchEvent]
    ) -> Anomaly | None:
        for place, ((before, _), event) in enumerate(pairwise([(after, None), *events])):
            if event[0] <= before:
                kind, how = findings.REORDERED, f"after revision {before}"
                if event[0] <= after:
                    kind, how = findings.REPEATED, "which is not newer"
                elif event in events[:place]:
                    kind, how = findings.REPEATED, "twice"
                sentence = f"{_watched(call)} and received {_words(event)}, {how}."
                return pictured(kind, sentence, [call], "revision", [_row(call, place, wrong=True)])
        return None

    def _difference(self, call: Operation, first: int, events: Sequence[WatchEvent]) -> Anomaly:
        place, got = next(it for it in enumerate(events, first) if it[1] != self._log[it[0]])
        due, other = self._log[place], self._witnesses[place]
        if got[0] == due[0]:
            kind, how = findings.CONFLICT, f"but {caller(other)} received {change(due[1])} there"
        else:
            kind, how = findings.MISSED, f"but not {_words(due)}, which {caller(other)} received"
        sentence = f"{_watched(call)} and received {_words(got)}, {how}."
        return self._anomaly(kind, sentence, [other, call], due[0])

    def _wrong_writes(self) -> Iterator[Anomaly]:
        if self._writes_fit:
            return
        for place, (_, value) in enumerate(self._log):
            if value is None:
                continue
            call, first = self._witnesses[place], self._places[value]
            if phantom := self._key.why_phantom(value, call):
                yield self._wrong_event(findings.PHANTOM, place, *phantom)
            elif first != place:
                how = f"but this write already had revision {self._revisions[first]}"
                proof = [self._witnesses[first], call]
                yield self._wrong_event(findings.REPEATED, place, how, proof)
            elif (write := self._key.writes[value]).start > self._closes[place + 1]:
                older = bisect_right(self._closes, self._closes[place + 1]) - 1
                if not self._writes[older] or self._places[self._log[older][1]] == older:
                    how = f"but {_words(self._log[older])} was done before this write began"
                    proof = [self._proof(older), write, self._witnesses[older], call]
                    yield self._wrong_event(findings.REORDERED, place, how, proof)

    def _wrong_deletes(self) -> Iterator[Anomaly]:
        if not (places := self._deleted):
            return
        calls = [(it.start, end_of(it)) for it in self._key.deletes]
        windows = [(self._opens[it], self._closes[it]) for it in places]
        if not (wrong := deletes.unmatched(windows, calls)):
            narrow = deletes.narrowed(windows, calls)
            wrong = deletes.unmatched(narrow, calls)[:1] if narrow != windows else []
        for place in (places[it] for it in wrong):
            how = "but no call of delete can have taken effect there"
            around = filter(None, self._writes[max(0, place - 1) : place + 2])
            yield self._wrong_event(findings.PHANTOM, place, how, [*around, self._witnesses[place]])
        if not wrong:  # The times of the deletes also limit those of the gaps around them.
            for place, window in zip(places, narrow, strict=True):
                self._opens[place + 1], self._closes[place] = window
            self._opens = _highest_up_to_each(self._opens)
            self._closes = _lowest_from_each(self._closes)

    def _missed_by_all(self) -> Iterator[Anomaly]:
        """A change without an event needs a gap that no watch has crossed.

        A delete also fits wherever the key has no value, because it need not have an event there.
        """
        unseen = [it for it in self._key.acknowledged_writes if it.call.value not in self._places]
        unwatched = [gap for gap, call in enumerate(self._crossed) if call is None]
        empty = [0, *(place + 1 for place in self._deleted)]
        deleted = self._key.acknowledged_deletes
        for changes, gaps in ((unseen, unwatched), (deleted, sorted(unwatched + empty))):
            for it in changes:
                first = bisect_left(self._closes, it.start)
                if self._opens[gaps[bisect_left(gaps, first)]] > end_of(it):
                    yield self._missed(it, first)

    def _missed(self, missed: Operation, gap: int) -> Anomaly:
        later = bisect_right(self._opens, end_of(missed)) - 1
        since = f"from revision {self._revisions[gap - 1]} " if gap else ""
        sentence = (
            f"No watcher received the acknowledged {missed.words()} of {show(missed.call.key)}, "
            f"although watches covered the key {since}up to {_words(self._log[later])}, which "
            "began later."
        )
        calls = [*filter(None, (self._crossed[gap], self._crossed[later]))]
        # The revision of the change is unknown, so the picture numbers the changes.
        first = max(0, gap - NEAR)
        texts = [change(it) for _, it in self._log[first : gap + NEAR]]
        texts.insert(gap - first, "")
        cells = tuple(Cell(at, it, not it) for at, it in enumerate(texts, first + 1))
        made = Row(caller(missed), (Cell(gap + 1, missed.words()),), missed.index)
        began = (it for it in self._key.deletes if it.start == self._opens[later + 1])
        proof = [missed, self._writes[later] or next(began), *calls]
        return pictured(findings.MISSED, sentence, proof, "change", [made, Row("watchers", cells)])

    def _missed_revisions(self) -> Iterator[Anomaly]:
        """A change with a known revision also binds a watch that began in a gap."""
        unseen = sorted((changes := self._changes_by_revision()).keys() - self._revisions)
        for call in self._answers if unseen else ():
            place = bisect_right(unseen, cast(int, call.call.value))
            last = cast("Sequence[WatchEvent]", call.result)[-1]
            if place < len(unseen) and (revision := unseen[place]) < last[0]:
                sentence = (
                    f"{_watched(call)} and received {_words(last)}, but not "
                    f"{changes[revision].words()}, which was acknowledged with revision {revision}."
                )
                yield self._anomaly(findings.MISSED, sentence, [changes[revision], call], revision)

    def _changes_by_revision(self) -> dict[int, Operation]:
        """The changes that must have an event at the position in their answer.

        Positions may also count something else, such as the entries of a log. So they count only
        if they agree with the events. A delete has an event only if it directly follows a write.
        """
        key = self._key
        agree = {
            position == revision
            for revision, write in zip(self._revisions, self._writes, strict=True)
            if write and (position := self._position(write))
        }
        if agree != {True}:
            return {}
        changes = {at: write for write in key.acknowledged_writes if (at := self._position(write))}
        deleted = {self._position(delete): delete for delete in reversed(key.deletes)}
        unplaced_ns = deleted.pop(0).start if 0 in deleted else FOREVER
        return changes | {
            at: deleted[at]
            for before, at in pairwise(sorted(changes | deleted))
            if before in changes and at not in changes and end_of(deleted[at]) < unplaced_ns
        }

    def _position(self, call: Operation) -> int:
        """The revision in the answer to a change. 0 if there is none."""
        known = self._versions.get(call.index)
        position = known.found if known else call.position
        return position if isinstance(position, int) else 0

    def _early_notices(self) -> Iterator[Anomaly]:
        for call in self._empty:
            if (announced := progress_of(call.result)) is None:
                continue
            place = bisect_right(self._revisions, cast(int, call.call.value))
            if place < len(self._log) and (due := self._log[place])[0] <= announced:
                other = self._witnesses[place]
                sentence = (
                    f"{_watched(call)} and received a progress notice for revision {announced} "
                    f"before {_words(due)}, which {caller(other)} received."
                )
                yield self._anomaly(findings.OVERTAKEN, sentence, [other, call], due[0])

    def _stuck(self, patience: Patience) -> Iterator[Anomaly]:
        waits: dict[tuple[int, Value], list[Operation]] = {}
        for it in self._empty:
            waits.setdefault((it.process, it.call.value), []).append(it)
        for calls in filter(is_notable, waits.values()):
            after = cast(int, calls[0].call.value)
            if not (due := self._due(after)):
                continue
            revision, what, known = due
            answers = ((it, events_of(it.result)) for it in during(self._key.watches, calls))
            ahead = (it for it, events in answers if events and events[-1][0] > after)
            if complaint := patience.complaint(calls, what, known, ahead):
                yield self._anomaly(findings.STUCK, *complaint, revision)

    def _due(self, after: int) -> tuple[int, str, Operation] | None:
        """A change that certainly follows a revision: its lowest revision, words and proof."""
        place = bisect_right(self._revisions, after)
        if place < len(self._log):
            return self._revisions[place], _words(self._log[place]), self._proof(place)
        last, value = self._log[-1] if place else (0, None)
        newer = self._key.replacement(value, self._closes[place - 1] if place else -FOREVER)
        return (after + 1, newer.words(), newer) if newer and last == after else None

    def _wrong_event(
        self, kind: ViolationKind, place: int, how: str, proof: list[Operation]
    ) -> Anomaly:
        sentence = f"{_watched(proof[-1])} and received {_words(self._log[place])}, {how}."
        return self._anomaly(kind, sentence, proof, self._revisions[place])

    def _anomaly(
        self, kind: ViolationKind, sentence: str, proof: list[Operation], revision: int
    ) -> Anomaly:
        """Shows the log around a revision, and below it the answers in the proof."""
        place = bisect_left(self._revisions, revision)
        near = self._log[max(0, place - NEAR) : place + NEAR + 1]
        rows = [Row("known events", tuple(Cell(at, change(it)) for at, it in near))]
        *others, culprit = proof
        for call in [*{it.index: it for it in others if it is not culprit}.values(), culprit]:
            if call.call.f != WATCH.name or compacted_of(call.result):
                continue
            events = events_of(call.result) or ()
            at = sum(it < revision for it, _ in events)
            lacks = call is culprit and revision not in dict(events)
            rows.append(_row(call, at, wrong=call is culprit, lacking=revision if lacks else None))
        return pictured(kind, sentence, proof, "revision", rows)


def _highest_up_to_each(times: list[int]) -> list[int]:
    """Like ``accumulate(times, max)``, but several times as fast."""
    highest = -FOREVER
    return [highest := it if it > highest else highest for it in times]


def _lowest_from_each(times: list[int]) -> list[int]:
    lowest = FOREVER
    return [lowest := it if it < lowest else lowest for it in reversed(times)][::-1]


def _row(call: Operation, place: int, *, wrong: bool, lacking: int | None = None) -> Row:
    """The events around a place in an answer. The revision ``lacking`` should have been there."""
    texts = [(at, change(it)) for at, it in events_of(call.result) or ()]
    if lacking is not None:
        texts.insert(place, (lacking, ""))
    near = [*enumerate(texts)][max(0, place - NEAR) : place + NEAR + 1]
    cells = tuple(Cell(*it, wrong and at == place) for at, it in near)
    return Row(f"{caller(call)}, after {call.call.value}", cells, call.index)


def _watched(call: Operation) -> str:
    return f"{caller(call)} watched {show(call.call.key)} after revision {call.call.value}"


def _words(event: WatchEvent) -> str:
    return f"{'the delete' if event[1] is None else change(event[1])} at revision {event[0]}"
