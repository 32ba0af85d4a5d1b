"""A strategy for the calls of clients, and the calls that each workload needs."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import cycle, islice
from typing import cast

from hypothesis import strategies as st

from harness.checker.models.registry import parse_model
from harness.core.errors import UsageError
from harness.core.history.steps import changed_keys, read_of
from harness.core.operations import BLIND, PLAIN_READS, Call, known_functions
from harness.core.plan import RunSpec, Script, ScriptedCall
from harness.core.transactions import TXN
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.record import record
from harness.core.values import Value
from harness.hypothesis.faults import SLOT_NS
from harness.hypothesis.summary import Summarized
from harness.hypothesis.transactions import MOST_STEPS, STEPS, DraftStep, filled_steps
from harness.reports.words import counted
from harness.runs.plan.workload import make_workload

LATE_MS = 9
"""The maximum delay of a call after a multiple of :data:`SLOT_NS`, in milliseconds."""

FUNCTIONS = {
    "register": ("read", "write", "cas"),
    "set": ("read", "add"),
    "counter": ("read", "increment"),
    "append": ("read", "append"),
    "cas-register": ("read", "cas"),
    "queue": ("dequeue", "enqueue"),
    "job-queue": ("dequeue", "enqueue"),
    "unique-ids": ("generate",),
    **dict.fromkeys(STEPS, (TXN,)),
}
"""The functions that the strategies call for a workload, the simplest first."""


@dataclass(frozen=True, slots=True)
class Operations(Summarized):
    """The calls of the clients, in order of time.

    Clients are assigned to nodes round-robin. If ``final`` is true, every key is read at every node
    after the last fault, and every queue is emptied.
    """

    workload: str
    calls: tuple[ScriptedCall, ...]
    final: bool = True

    def __repr__(self) -> str:
        return f"<{counted(len(self.calls), 'call')} of the workload {self.workload}>"


def operations(
    workload: str = "register",
    *,
    clients: int = 5,
    keys: int = 2,
    most: int = 60,
    within_s: float = 4.0,
    calls: st.SearchStrategy[Call] | None = None,
) -> st.SearchStrategy[Operations]:
    """A strategy for the calls of clients. Many calls overlap.

    Hypothesis shrinks a failure towards fewer and earlier calls, fewer clients and keys, and reads
    instead of writes. Every written value is unique for its key. A compare-and-set expects a value
    that was written shortly before.

    Args:
        workload: decides which checks apply.
        clients, keys, most: the largest number of clients, keys and calls.
        within_s: all calls start within this time, in seconds.
        calls: a strategy for single calls. Required for workloads from plug-ins.

    Raises:
        UsageError: the workload is unknown, or ``calls`` is missing.
    """
    make_workload(RunSpec(workload=workload))
    if clients < 1 or keys < 1 or within_s < 0:
        raise UsageError("operations need a client and a key at least, and a time that is not < 0")
    if calls is None and workload in STEPS:
        step = st.tuples(st.sampled_from(STEPS[workload]), st.integers(1, keys))
        steps = st.lists(step, min_size=1, max_size=MOST_STEPS)
        calls = steps.map(lambda it: Draft(TXN, None, tuple(it)))
    elif calls is None:
        calls = st.sampled_from(_drafts(workload, keys))
    call = st.tuples(
        st.integers(0, round(within_s * SECOND) // (2 * SLOT_NS)),
        st.integers(0, LATE_MS),
        st.integers(0, clients - 1),
        calls,
    )

    # Hypothesis makes short lists. This separate choice asks for longer ones, and shrinks first.
    @st.composite
    def drawn(draw: st.DrawFn) -> Operations:
        final = draw(st.sampled_from((False, True, True, True)))
        wanted = draw(st.integers(0, most))
        return _laid_out(workload, draw(st.lists(call, min_size=wanted, max_size=most)), final)

    return drawn()


@record
class Draft(Call):
    """A call whose value is filled in later, because it depends on earlier writes to its key.

    A cas expects the value of an earlier write. ``back`` selects this write: 0 is the last write, 1
    is the write before it.
    """

    back: int = 0


def functions_of(workload: str) -> tuple[str, ...]:
    """The functions to call for a workload.

    Raises:
        UsageError: they are unknown.
    """
    if workload not in FUNCTIONS:
        known = ", ".join(FUNCTIONS)
        raise UsageError(
            f"The calls of workload {workload!r} are unknown. Pass a strategy for them as "
            f"calls=…. Known workloads: {known}."
        )
    return FUNCTIONS[workload]


def _drafts(workload: str, keys: int) -> list[Draft]:
    """Lists every call that Hypothesis can choose, by key and with the simplest function first."""
    drafts = []
    for number in range(1, keys + 1):
        for f in functions_of(workload):
            deltas = (1, 2, 3) if f == "increment" else (None,)
            backs = (0, 1) if f == "cas" else (0,)
            drafts += [Draft(f, f"k{number}", delta, back) for delta in deltas for back in backs]
    return drafts


def _laid_out(workload: str, drawn: list[tuple[int, int, int, Call]], final: bool) -> Operations:
    """Sorts the calls by time, and fills in the values that depend on earlier calls."""
    written: defaultdict[Value, list[int]] = defaultdict(list)
    scripted = []
    for slot, late_ms, thread, call in sorted(drawn, key=lambda item: item[:3]):
        made = filled_in(call, written[call.key]) if isinstance(call, Draft) else call
        scripted.append(ScriptedCall(thread, 2 * slot * SLOT_NS + late_ms * MILLISECOND, made))
    return Operations(workload, tuple(scripted), final)


def filled_in(draft: Draft, given: list[int]) -> Call:
    """Turns a draft into a call. If the call writes a value, appends this value to ``given``.

    ``given`` has the values that earlier calls wrote to the key, in order.
    """
    if draft.f == TXN:
        return Call(TXN, None, tuple(filled_steps(cast("Sequence[DraftStep]", draft.value), given)))
    if draft.f == "increment" or not draft.function.argument:
        return Call(draft.f, draft.key, draft.value)
    expected = given[-1 - draft.back] if draft.back < len(given) else None
    given.append(len(given) + 1)
    return Call(draft.f, draft.key, (expected, given[-1]) if draft.f == "cas" else given[-1])


def require_checks(script: Script, workload: str, model: str | None) -> None:
    """Makes sure that the checks know every function that is called.

    Otherwise every run would pass, because the checks ignore functions that they do not know.

    Raises:
        UsageError: the checks do not know one of the functions.
    """
    functions: Collection[str] | None = FUNCTIONS.get(workload)
    if model is not None and model not in STEPS:
        functions = parse_model(model).functions
    if functions is None:
        return
    for f in dict.fromkeys(item.call.f for item in script.calls):
        if f not in functions:
            known = ", ".join(sorted(functions))
            raise UsageError(f"Workload {workload} cannot check {f!r}, only: {known}")


def final_calls(calls: Iterable[Call], nodes: Sequence[str]) -> Iterator[tuple[str, Call]]:
    """The calls after the last fault, each with its node. They read keys and empty queues."""
    functions: defaultdict[Value, Counter[str]] = defaultdict(Counter)
    changed: dict[Value, None] = {}
    for call in calls:
        if call.f == TXN:
            changed |= dict.fromkeys(changed_keys(call))
        else:
            functions[call.key][call.f] += 1
    if changed:
        yield from ((node, read_of(changed)) for node in nodes)
    for key, counts in functions.items():
        if counts["enqueue"]:
            # The additional dequeue finds the queue empty, which shows what was lost.
            for node in islice(cycle(nodes), counts["enqueue"] + 1):
                yield node, Call("dequeue", key)
        else:
            for f in sorted({*map(_shown_by, counts)} - {""}):
                yield from ((node, Call(f, key)) for node in nodes)


def _shown_by(f: str) -> str:
    """The function that shows the final state of a key after calls of ``f``. Empty if none does."""
    known = known_functions().get(f)
    if known is None or f in BLIND | PLAIN_READS:
        return "read"
    if known.read_by:
        return known.read_by
    shows_state = known.result and known.shows_writes and not known.argument
    return f if shows_state else ""
