"""The order of operations that their times do not settle.

If one operation ends at the instant at which another one begins, they count as concurrent. But a
client that writes and then reads in the same millisecond must see its write.
"""

from __future__ import annotations

from heapq import heappop, heappush

from harness.columns.arrays import (
    Flags,
    Numbers,
    distinct_of,
    first_of_each,
    grouped,
    members,
    offsets,
    order_of_groups,
    place_in,
    ranked,
)
from harness.columns.codes import NIL, as_integers
from harness.columns.lazy import np
from harness.histories.meaning.calls import INFO, NO_ROW, Calls
from harness.histories.meaning.fields import Fields
from harness.histories.meaning.times import Timeline, Times, to_nanoseconds
from harness.histories.names import OPERATION, named, names_time

_NAMED = 5


def take_other_clock(calls: Calls) -> None:
    """Events without ``time`` may have a field like ``t_ns``, or one for each end of a call.

    Clients often write their lines late, so the order of the lines alone gives wrong verdicts.
    """
    if (calls.start != NIL).any():
        return
    pairs = [(name, name) for name in calls.requests if names_time(name)]
    starts, ends = (named(calls.requests, OPERATION[role]) for role in ("start", "end"))
    pairs += zip(starts, ends, strict=False)
    if clocks := [pair for pair in pairs if grows_in_calls(calls, *pair)]:
        start, end = max(clocks, key=lambda pair: len(calls.tree.distinct(calls.answers[pair[1]])))
        calls.start, calls.end = calls.requests[start], calls.answers[end]
        for name in {start, end}:
            del calls.requests[name], calls.answers[name]
        words = f"the times are taken from {' and '.join(dict.fromkeys((start, end)))}"
        calls.assume("field-as-time", words)


def grows_in_calls(calls: Calls, of_calls: str, of_ends: str) -> bool:
    """Whether each event has a time in a field, which grows in some calls and shrinks in none."""
    ended = calls.end_row != NO_ROW
    start = Times(calls.tree, calls.requests[of_calls][ended])
    end = Times(calls.tree, calls.answers[of_ends][ended])
    if not (start.is_known & end.is_known).all():
        return False
    are_whole = (start.kind == end.kind).all()
    first, last = (start.bits, end.bits) if are_whole else (start.numbers(), end.numbers())
    return bool((last >= first).all() and (last > first).any())


def order_events(calls: Calls, fields: Fields, *, is_numbered: bool) -> Timeline:
    """Without usable times, the indexes of the events or their places stand for the times."""
    timeline = Timeline(calls)
    is_timed = timeline.take_times()
    times = timeline.of(calls.start, calls.end)
    if is_timed and (times != times[:1]).any():
        return timeline
    calls.timed = False
    indexes = as_integers(fields["index"][timeline.rows])
    if is_numbered and (np.diff(indexes) < 0).any():
        timeline.sort_by(indexes, "indexes")
    else:
        timeline.set(np.arange(len(times)))
    return timeline


def separate_ties(calls: Calls, timeline: Timeline) -> bool:
    """Moves events with equal times apart, if the lines are in order. Returns whether it did."""
    times = timeline.of(calls.start, calls.end)
    if np.diff(times).min(initial=1) != 0:
        return False
    places = np.arange(len(times))
    timeline.set(np.maximum.accumulate(times - places) + places)
    return True


def order_records(calls: Calls) -> None:
    """Sorts whole operations. Those with equal times are concurrent, unless one client made them.

    Raises:
        FormatError: an operation ends before it starts.
    """
    to_nanoseconds(calls)
    for place in np.flatnonzero(calls.end < calls.start)[:1]:
        raise calls.refusal(place, "this operation ends before it starts")
    if (np.diff(calls.start) <= 0).any():
        calls.keep(np.lexsort((calls.end, calls.start)))
    key = calls.tree.frozen(calls.key)
    times = np.concatenate((calls.start, calls.end))
    if calls.timed and not (times % 10**9).any() and ranked(times)[1] < len(times):
        words = "times are whole seconds: operations in the same second count as concurrent"
        calls.assume("whole-seconds", words)
    brief = np.flatnonzero(calls.start == calls.end)
    if grouped(calls.process[brief], key[brief], calls.start[brief])[1] < len(brief):
        words = "the order of a client's operations with equal times is not judged"
        calls.assume("no-duration", words)
    has_clients = (calls.process != NIL).all()
    calls.process = np.where(calls.process == NIL, calls.code(""), calls.process)
    if not _split_overlapping(calls) and has_clients:
        calls.start, calls.end = separated(
            calls.process, key, calls.start, calls.end, calls.outcome == INFO
        )


def _split_overlapping(calls: Calls) -> bool:
    """Gives overlapping records of one process free processes. Returns whether there are any."""
    earlier, later = calls.successions()
    overlapping = np.unique(calls.process[later[calls.start[later] < calls.end[earlier]]])
    rows = np.flatnonzero(np.isin(calls.process, overlapping))
    names = calls.tree.values(overlapping)
    for name, own in zip(names, members(*ranked(calls.process[rows])), strict=True):
        lanes = _lanes(calls.start[rows[own]], calls.end[rows[own]])
        others = (f"{name}/{lane + 1}" for lane in range(1, max(lanes) + 1))
        calls.process[rows[own]] = calls.tree.encode([name, *others])[lanes]
    if several := [str(name) for name in names if name != ""]:
        words = "operations of a process overlap, so it counts as several"
        calls.assume("overlap", f"{words}: {', '.join(several[:_NAMED])}")
    return bool(names)


def _lanes(starts: Numbers, ends: Numbers) -> list[int]:
    """For each interval, the lowest number that no other one has at its start."""
    free: list[int] = []
    busy: list[tuple[int, int]] = []
    found = []
    for start, end in zip(starts.tolist(), ends.tolist(), strict=True):
        while busy and busy[0][0] <= start:
            heappush(free, heappop(busy)[1])
        lane = heappop(free) if free else len(busy)
        heappush(busy, (end, lane))
        found.append(lane)
    return found


def separated(
    process: Numbers, key: Numbers, start: Numbers, end: Numbers, is_unanswered: Flags
) -> tuple[Numbers, Numbers]:
    """New times that separate the operations of one client on one key that touch each other.

    Their common instant becomes three nanoseconds: one for the end of the earlier operation, one
    for operations without a duration, and one for the later call. The operations of other clients
    on this key span all three, so they stay concurrent with both. Therefore each instant of a key
    can be split for only one client. The operations must be in order of call.
    """
    groups, count = grouped(key, process)
    order = order_of_groups(groups, count)
    earlier, later = order[:-1], order[1:]
    touches = (groups[earlier] == groups[later]) & (end[earlier] == start[later])
    touching = np.sort(later[touches & ~is_unanswered[earlier]])
    if not len(touching):
        return start, end
    instants, moments = distinct_of(np.concatenate((start, end)))
    widths = np.ones(len(instants), np.int64)
    widths[moments[touching]] = 3
    before = offsets(widths)[:-1]
    moved = (np.maximum.accumulate(instants - before) + before)[moments]
    spots, count = grouped(np.tile(key, 2), moments)
    splitting = first_of_each(spots[touching], count)[spots]
    is_split = splitting < len(touching)
    is_own = is_split & (process[touching].take(splitting, mode="clip") == np.tile(process, 2))
    is_end = np.arange(len(moved)) >= len(start)
    # An unanswered operation may have had no duration, too.
    is_brief = np.tile((start == end) | is_unanswered, 2)
    moved += np.where(is_own, np.where(is_brief, 1, 2 * ~is_end), 2 * (is_split & is_end))
    return moved[: len(start)], moved[len(start) :]


def repetitions(calls: Calls) -> Flags:
    """Which operations are equal to an earlier one in all their fields and times."""
    tree = calls.tree
    found = np.zeros(len(calls), np.bool_)
    groups, _ = grouped(calls.process, calls.f, tree.bits(calls.start), tree.bits(calls.end))
    rows = np.flatnonzero((np.bincount(groups)[groups] > 1) & (calls.start != NIL))
    columns = (calls.start, calls.end, calls.key, calls.argument, calls.result)
    others = (*calls.requests.values(), *calls.answers.values())
    groups, _ = grouped(groups[rows], *(tree.frozen(codes[rows]) for codes in (*columns, *others)))
    found[rows] = place_in(groups, groups) < np.arange(len(rows))
    return found
