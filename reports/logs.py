"""Finds the run time of each line in the log of a node."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from harness.core.cluster.node_logs import NodeLog
from harness.core.run import RunRecord
from harness.core.units import MILLISECOND, SECOND, show_ms
from harness.reports.skewed_times import SLACK_NS, true_times

TIME = re.compile(r"(?<!\d)(\d\d):(\d\d):(\d\d)(?:[.,](\d{1,9}))?(?!\d)")
ZONE = re.compile(r"([+-])([01]\d):?([0-5]\d)(?![\d:])")
"""A time zone directly after a time, as in the journal of a machine that does not use UTC."""
DAY = 24 * 3600 * SECOND
EARLY = 600 * SECOND
"""How long before or after the run a log line may have been written, in nanoseconds.

Lines outside this period get no run time.
"""
PROMPT = 50 * MILLISECOND
"""A line's own time is used if the line arrived this soon after it, because it is more exact."""


def line_times(
    record: RunRecord, node: str, lines: Sequence[str], received_ns: Sequence[int] = ()
) -> Iterator[tuple[int, bool]]:
    """The run time of each line, and whether it is known.

    A line that has no time of arrival gets its own time, corrected for the node's clock. If that is
    missing too, it follows the line before it. A log without any time is at the end of the run.
    """
    zero_ns = record.wall_ns
    end_ns = record.duration_ns
    if zero_ns is not None and node in record.machine_clocks:
        zero_ns += record.machine_clocks[node].wall_offset_ns
    stamps = [None if zero_ns is None else run_time(line, zero_ns, end_ns) for line in lines]
    skews = [span for fault in record.faults for span in fault.spans(node=node) if span.skew]
    without_arrival = stamps[len(received_ns) :]
    known_stamps = [stamp for stamp in without_arrival if stamp is not None]
    corrected = iter(true_times(known_stamps, skews, end_ns))
    # For each line, the times at which it may have been written.
    possible = [
        [stamp if stamp is not None and 0 <= received - stamp < PROMPT else received]
        for stamp, received in zip(stamps, received_ns, strict=False)
    ]
    possible += [[] if stamp is None else next(corrected) for stamp in without_arrival]
    at_ns = next((times[0] for times in possible if times), end_ns)
    for times in possible:
        # Lines keep their order, but one that names a distant time must not move all later ones.
        if times and not 0 < at_ns - times[0] < SLACK_NS:
            at_ns = times[0]
        yield at_ns, len(times) == 1


def notes(record: RunRecord, node: str, log: NodeLog) -> Iterator[str]:
    """Sentences about what is missing in a log, and about the source of its times."""
    for part, size in zip(("first", "last"), log.cut, strict=True):
        if size > 0:
            yield f"the {part} {size:,} bytes are left out. They are in nodes/{node}/log.txt."
    if log.text and not log.received_ns and not (record.plan and record.plan.simulated):
        yield "the times come from the lines, corrected for known skew. “?” is an unknown time."
    if log.text and (clock := record.machine_clocks.get(node)):
        offset_ns = clock.wall_offset_ns
        error = show_ms(clock.wall_error_ns)
        how = f"{show_ms(abs(offset_ns))} {'behind' if offset_ns < 0 else 'ahead of'}"
        yield f"the wall clock of this machine was {how} the harness's (± {error})."


def run_time(line: str, zero_ns: int, end_ns: int) -> int | None:
    """Converts the first time of day in a log line to run nanoseconds.

    None if the line has no time of day. Also None if the time is more than :data:`EARLY` before the
    start or after the end of the run.
    """
    match = TIME.search(line[:100])
    if match is None:
        return None
    hours, minutes, seconds = (int(match[place]) for place in (1, 2, 3))
    fraction_ns = int((match[4] or "0").ljust(9, "0"))
    of_day = (hours * 3600 + minutes * 60 + seconds) * SECOND + fraction_ns
    if zone := ZONE.match(line, match.end()):
        sign = -1 if zone[1] == "-" else 1
        of_day -= sign * (int(zone[2]) * 3600 + int(zone[3]) * 60) * SECOND
    # The date is not read, so this is the first such time of day from ``-EARLY`` on.
    since = (of_day - zero_ns + EARLY) % DAY - EARLY
    return since if since <= end_ns + EARLY else None
