"""Explains a violation by a minimal counterexample in sentences."""

from __future__ import annotations

import functools
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import cast

from harness.checker.explain.classify import Classification, classify
from harness.checker.explain.digests import Digest, digests
from harness.checker.explain.excerpt import Excerpt, excerpt, first_replacement, in_order_of_call
from harness.checker.explain.minimize import failing_first, fails_at, focused, shrink
from harness.checker.explain.phrases import did, had_happened, step, tells_state
from harness.checker.explain.possible_states import (
    UNCLEAR,
    Partial,
    PossibleStates,
    longest_order,
    possible_states,
)
from harness.checker.model import Model, State, no_traffic
from harness.checker.search.limits import Budget, LimitReached
from harness.columns.selections import having
from harness.core.operations import Operation
from harness.core.protocols import Limits
from harness.core.units import show_ms
from harness.core.values import Value, show
from harness.core.verdict import Anomaly

SHRINK_S = 6.0
LANE_S = 1.0
PARTIAL_S = 3.0
QUICK_S = 1.0
MANY = 5_000
"""The time limit for finding the longest legal order before the culprit, in seconds.

``SHRINK_S`` is the limit for making the counterexample smaller, and ``LANE_S`` the one for finding
the possible states. If an object has more than ``MANY`` operations, each limit is at most
``QUICK_S``, because a search seldom finds more in a long history.
"""

SPARE_STEPS, STEPS_PER_OPERATION = 5_000, 10
"""The search steps for each of these parts. Few need a fifth, and more seldom help the others."""

MOST_SHRUNK, MOST_SHOWN = 100_000, 1_000
"""With more operations than these before and after shrinking, there is no counterexample."""

MOST_SEEN = 10_000
"""The possible states are not computed from more operations than this."""


@dataclass(frozen=True)
class Violation:
    """An object whose history is not linearizable.

    Attributes:
        operations: all operations on the object.
        culprit: the operation that cannot be linearized. No legal order gets past its return.
        timed: whether the history has real times. If not, the sentences have no durations.
        delay_ns: if the culprit is a stale read, for how long its value had been replaced.
        last_reads: those that show the final state, if ``operations`` leaves out some reads.
    """

    key: Value
    operations: Sequence[Operation]
    culprit: Operation
    model: Model
    timed: bool = True
    delay_ns: int = field(default=0, kw_only=True)
    last_reads: Sequence[Operation] = field(default=(), kw_only=True)

    @functools.cached_property
    def _strongest(self) -> Sequence[Operation]:
        """The operations that show the whole delay of a stale read. Empty if there are none."""
        if not self.delay_ns:
            return ()
        part = first_replacement(self.operations, self.culprit, self.delay_ns, self.model)
        budget = Budget(Limits().at_most(QUICK_S))
        return part if _fails(part, self.culprit, self.model, budget) else ()

    @functools.cached_property
    def _near(self) -> Excerpt | None:
        return excerpt(self.operations, self.culprit, self.model)

    @functools.cached_property
    def _observed(self) -> set[Hashable]:
        """The values that the culprit has read. A set can have a million."""
        action = self.model.action(self.culprit)
        return set() if action is None else set(self.model.traffic(action).needs)

    def can_be_shown(self, limits: Limits) -> bool:
        """Whether no other violation comes before the culprit, at least in its neighbourhood."""
        near = self._near.proof if self._near else self.operations
        return _fails(near, self.culprit, self.model, Budget(limits.at_most(QUICK_S)))

    def explain(self, limits: Limits) -> tuple[Anomaly, tuple[int, ...]]:
        """The anomaly with its counterexample, and the longest legal order before the culprit.

        ``limits`` are those of the whole check.
        """

        def budget(seconds: float) -> Budget:
            made = Budget(limits.at_most(seconds if len(operations) <= MANY else QUICK_S))
            made.last_step = SPARE_STEPS + STEPS_PER_OPERATION * len(operations)
            return made

        operations, culprit, model, near = self.operations, self.culprit, self.model, self._near
        digest = self._digest(budget(SHRINK_S))
        proof = related = digest.operations if digest else operations
        if near is not None:
            related = near.related
            proof = failing_first(near.proof, culprit, model, budget(SHRINK_S)) or operations
            near = near if proof is near.proof else None
        if len(self._strongest or proof) > MOST_SHRUNK:
            return self.name(), ()
        wrong = having(proof, "index", [culprit.index])[0]
        kept, values = shrink(self._strongest or proof, wrong, model, budget(SHRINK_S))
        if len(kept) > MOST_SHOWN:
            return self.name(), ()
        named = self._classified(related, kept, wrong)
        if digest is not None:
            kept = [*having(operations, "index", [it.index for it in kept])]
        # Only the digest of a set shows the possible states, as far as its elements go.
        whole = proof if digest and model.restrict else operations
        held, lane_budget = PossibleStates(), functools.partial(budget, LANE_S)
        if near is not None and near.since is not None:
            held = possible_states(near.window, kept, culprit, model, lane_budget, near.since)
        elif len(seen := focused(whole, model, values)) <= MOST_SEEN:
            described = _as_part(model) if len(seen) < len(operations) else model
            own = having(seen, "index", [culprit.index])[0]
            held = possible_states(seen, kept, own, described, lane_budget)
        partial = longest_order(operations, culprit, model, budget(PARTIAL_S))
        possible = _possible(culprit, held, partial)
        anomaly = self._named(named, kept, possible)
        if named.wrong is not None:  # This read returned data that was undone later.
            steps = self._steps(sorted([*kept, named.wrong], key=lambda it: it.start), {})
            steps[named.wrong.index] = anomaly.sentence
        else:
            shown = in_order_of_call([*kept, *named.context])
            others = [it for it in shown if it.index != culprit.index]
            steps = self._steps(others, digest.notes if digest else {})
            why = self._gap(others) + (f"; {possible}" if possible else "")
            steps[culprit.index] = f"{culprit.who.capitalize()} {did(culprit, self.key)}{why}."
            legal = held.legal if tells_state(culprit) and held.legal not in _EMPTY_WORDS else ()
            anomaly = replace(anomaly, legal=legal, lane=held.lane)
        return replace(anomaly, operations=(*steps,), steps=(*steps.values(),)), partial.order

    def _steps(self, shown: Sequence[Operation], notes: Mapping[int, str]) -> dict[int, str]:
        """A sentence for each operation, by its index."""
        steps = {it.index: step(it, self.key, timed=self.timed) for it in shown}
        return steps | {it: f"{steps[it]} {notes[it]}" for it in steps if it in notes}

    def name(self) -> Anomaly:
        """The anomaly without a counterexample. This is much faster than :meth:`explain`."""
        operations, wrong = self._near.related if self._near else self.operations, self.culprit
        if digest := self._digest(Budget(Limits().at_most(QUICK_S))):
            wrong = having(digest.operations, "index", [wrong.index])[0]
            real = having(operations, "index", [it.index for it in digest.operations])
            return self._named(self._classified(digest.operations, (), wrong), real, None)
        named = self._classified(operations, (), wrong)
        return self._named(named, self._strongest or operations, None)

    def _classified(
        self, operations: Sequence[Operation], kept: Sequence[Operation], wrong: Operation
    ) -> Classification:
        if self.last_reads:
            operations = in_order_of_call([*self.last_reads, *operations])
        return classify(operations, kept, wrong, self.model)

    def _digest(self, budget: Budget) -> Digest | None:
        """A digest that fails at the culprit. None if there is none, or the history is short."""
        if len(self.operations) <= (MANY if self.model.restrict else MOST_SEEN):
            return None
        for digest in digests(self.operations, self.culprit, self.model):
            if _fails(digest.operations, self.culprit, self.model, budget):
                return digest
        return None

    def _named(
        self, named: Classification, operations: Sequence[Operation], possible: str | None
    ) -> Anomaly:
        """An anomaly with one sentence: what the culprit did, and why this is impossible."""
        reason = self._gap(operations) if named.because is None else f", {named.because}"
        reason = reason or f"; {possible or 'no legal order of the operations allows it'}"
        wrong = named.wrong or self.culprit
        return Anomaly(
            kind=named.kind,
            sentence=f"{wrong.who.capitalize()} {did(wrong, self.key)}{reason}.",
            operations=(wrong.index,),
            culprit=wrong.index,
            key=self.key,
            at_ns=wrong.end,
        )

    def _gap(self, operations: Sequence[Operation]) -> str:
        """Text such as ``, 30 ms after the write of 4 had been acknowledged``.

        It names the operation that contradicts the culprit. If there are several, it names the one
        that returned last before the call of the culprit. Empty if there is none, or if the model
        does not declare which values an operation writes.
        """
        model, culprit = self.model, self.culprit
        if model.traffic is no_traffic:
            return ""
        action, needs = model.action(culprit), self._observed
        before: list[Operation] = []
        for item in operations:
            known = model.action(item)
            if known is None or item.end is None or item.end >= culprit.start or known == action:
                continue
            written = set(model.traffic(known).brings)
            if not written or not written <= needs:
                before.append(item)
        if not before:
            return ""
        last = max(before, key=lambda item: cast("int", item.end))
        gap = f"after {had_happened(last, culprit)}"
        if self.timed:
            gap = f"{show_ms(culprit.start - cast('int', last.end))} {gap}"
        lacks = last.call.f in ("add", "append") and isinstance(culprit.result, tuple)
        return f" without {show(last.call.value)}, {gap}" if lacks else f", {gap}"


def _fails(part: Sequence[Operation], culprit: Operation, model: Model, budget: Budget) -> bool:
    try:
        return fails_at(part, culprit, model, budget)
    except LimitReached:
        return False


_EMPTY_WORDS = (("{…}",), ("[…]",))
"""Legal answers that are not shown, because they do not help the reader.

They describe a collection that has none of the values in the counterexample.
"""


def _as_part(model: Model) -> Model:
    """A copy of a model that describes collections as incomplete: ``{… 72}``.

    The dots stand for the values that the counterexample leaves out because they do not matter.
    """

    def describe(state: State) -> str:
        words = model.describe(state)
        if words[:1] not in ("{", "["):
            return words
        return f"{words[0]}…{' ' if len(words) > 2 else ''}{words[1:]}"

    return replace(model, describe=describe)


def _possible(culprit: Operation, held: PossibleStates, partial: Partial) -> str | None:
    """The legal answers as text, or else why the culprit is not legal."""
    values = " or ".join(held.legal) if held.legal != UNCLEAR else ""
    if values and tells_state(culprit):
        return f"legal here: {values}"
    if partial.reason is not None:
        if len(held.legal) == 1 and partial.reason.endswith(held.legal[0]):
            return f"at that time {partial.reason}"
        return f"in the longest legal order of the others {partial.reason}"
    return f"possible then: {values}" if values else None
