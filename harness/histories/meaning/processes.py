"""The numbers of a file's processes, and calls that follow an unknown outcome."""

from __future__ import annotations

from harness.columns.arrays import in_order_of_appearance
from harness.columns.codes import TRUE, as_integers, is_integer
from harness.columns.lazy import np
from harness.core.history import logs
from harness.core.history.watches import LISTEN, WATCH
from harness.core.operations import FIRST_FINAL, READS
from harness.histories.meaning.calls import INFO, Calls
from harness.histories.meaning.steps import only_read

_LAST_CALLS = READS | {"dequeue", logs.POLL, logs.CONSUME, logs.COMMITTED, WATCH.name, LISTEN.name}
_NAMED = 10


def has_final_reads(calls: Calls) -> bool:
    """Whether the processes from 1,000,000 up only read, and only after the last change began.

    Otherwise they are ordinary clients, which may be named by the ids of their threads.
    """
    is_large = is_integer(calls.process) & (as_integers(calls.process) >= FIRST_FINAL)
    if not is_large.any() or (is_late := calls.start >= calls.start[is_large].min()).all():
        return False
    is_last = calls.tree.where(calls.f[is_late], _LAST_CALLS.__contains__)
    return bool((is_last | only_read(calls.tree, calls.argument[is_late])).all())


def take_final_marks(calls: Calls) -> frozenset[int]:
    """The indexes of the operations with Jepsen's ``:final? true``."""
    marked: set[int] = set()
    for fields in (calls.requests, calls.answers):
        if "final?" in fields:
            marked.update(calls.index[fields.pop("final?") == TRUE].tolist())
    return frozenset(marked)


def number_processes(calls: Calls, *, keeps_large: bool) -> None:
    """Replaces names by the next free numbers, and so the numbers that stand for final reads."""
    numbers = as_integers(calls.process)
    is_small = is_integer(calls.process) & (numbers < FIRST_FINAL)
    others = np.flatnonzero(~(is_integer(calls.process) if keeps_large else is_small))
    if len(others):
        first = int(numbers[is_small].max(initial=-1)) + 1
        ranks, places = in_order_of_appearance(calls.process[others])
        numbers[others] = first + ranks
        names = calls.tree.values(calls.process[others[places[:_NAMED]]])
        listed = ", ".join(f"{name} is {number}" for number, name in enumerate(names, first))
        kind = "names" if isinstance(names[0], str) else "large numbers"
        more = ", …" if len(places) > _NAMED else ""
        is_invented = names[0] == ""
        words = "" if is_invented else f"processes with {kind} are numbered: {listed}{more}"
        calls.assume("nameless" if is_invented else "process-numbers", words)
    calls.process = numbers


def warn_of_continued_processes(calls: Calls) -> None:
    """A call with an unknown outcome may still take effect after its process has called again."""
    if not (calls.outcome == INFO).any():
        return
    earlier, later = calls.successions()
    if not len(again := np.flatnonzero(calls.outcome[earlier] == INFO)):
        return
    first = again[later[again].argmin()]
    before, call, value = earlier[first], later[first], calls.tree.value
    more = f" ({len(again) - 1} more calls like this)" if len(again) > 1 else ""
    calls.assume(
        "calls-again",
        f"process {value(calls.process[call])} calls again (event {calls.index[call]}) while the "
        f"outcome of its {value(calls.f[before])} (event {calls.index[before]}) is unknown, so "
        f"that may still take effect{more}",
    )
