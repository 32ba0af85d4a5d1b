"""The one way from the records of another tool's file to a history."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from harness.columns.codes import of_integers
from harness.columns.lazy import np
from harness.columns.rows import Rows
from harness.columns.selections import of_file
from harness.core.operations import FIRST_FINAL, History
from harness.histories.guesses import kafka
from harness.histories.guesses.doubts import usual_meanings
from harness.histories.guesses.order import of_operations
from harness.histories.jsonl import Header
from harness.histories.meaning import (
    answers,
    completions,
    order,
    other_fields,
    porcupine,
    processes,
)
from harness.histories.meaning.calls import Calls
from harness.histories.meaning.fields import JEPSEN, Fields
from harness.histories.meaning.late_values import take_late_values
from harness.histories.meaning.layouts import Layout
from harness.histories.meaning.nesting import take_nested_values
from harness.histories.meaning.outcomes import decide_outcomes
from harness.histories.meaning.steps import take_transactions
from harness.histories.meanings import NO_MEANINGS, Meanings
from harness.histories.names import EVENT, named
from harness.histories.reading import CUT_OFF, Assumption, Doubt, Recorded, is_home_made
from harness.histories.syntax.csv_table import JOINED
from harness.histories.syntax.records import Records

_KEYED = {"": None, "keyed": True, "plain": False}
"""The suffix of a format's name → whether values are ``[key value]``, if the user has said it."""
_SESSIONS = ("awdit", "plume")


@dataclass(frozen=True)
class Interpretation:
    """One way to read some records.

    Attributes:
        separates_ties: whether events with equal times happened in the order of their lines.
        keeps_repetitions: whether equal lines are separate operations.
        printed: the records of Jepsen's ``history.txt``, which may have more answers of polls.
    """

    records: Records
    format: str
    meanings: Meanings = NO_MEANINGS
    separates_ties: bool = True
    keeps_repetitions: bool = True
    printed: Records | None = None

    def recorded(self) -> Recorded:
        """The history with all assumptions about it.

        Raises:
            FormatError: the records contradict each other, or no model can judge their values.
        """
        name, _, suffix = self.format.partition(":")
        calls, fields = self._calls()
        if kafka.is_kafka(calls):
            return self._of_kafka(calls, fields)
        take_nested_values(calls, keyed=_KEYED[suffix])
        completions.take_keys(calls)
        completions.add_to_keys(calls, fields)
        take_late_values(calls)
        has_final_reads = (
            calls.is_home_made
            and (calls.process == of_integers(np.array(FIRST_FINAL))).any()
            and processes.has_final_reads(calls)
        )
        completions.take_errors_from_values(calls)
        completions.find_refusals(calls)
        completions.errors_as_texts(calls)
        completions.decide_conditional_writes(calls)
        steps = take_transactions(calls)
        processes.warn_of_continued_processes(calls)
        processes.number_processes(calls, keeps_large=bool(has_final_reads))
        sums = completions.sums(calls)
        if calls.is_home_made:
            completions.name_unjudged_answers(calls)
        completions.drop_meaningless_values(calls)
        completions.take_tokens(calls, fields.names.get("token", "token"))
        marked_final = frozenset() if calls.is_home_made else processes.take_final_marks(calls)
        other_fields.open_other_fields(calls, fields)
        if calls.is_home_made:
            other_fields.take_key(calls)
            other_fields.require_values(calls)
        if name == "porcupine-kv":
            porcupine.require_key_value_store(calls)
        history = History(
            of_file(Rows(calls.table(steps)), tuple),
            timed=calls.timed,
            sums=sums,
            sessions_only=name in _SESSIONS,
            completions_only=calls.completions_only and name not in _SESSIONS,
            marked_final=marked_final,
        )
        if history.completions_only:
            words = "the calls are missing, so only the order within each process is known"
            calls.assume("no-calls", words)
        history, assumed = of_operations(history, calls)
        calls.assumptions += (*assumed, *usual_meanings(calls))
        if calls.is_home_made:
            other_fields.ask_about_fields(calls)
        return self._finished(calls, history)

    def _again(self, more: Mapping[str, str]) -> History:
        return replace(self, meanings=self.meanings | more).recorded().history

    def _calls(self) -> tuple[Calls, Fields]:
        """The operations with their outcomes and their times."""
        records = self.records
        is_porcupine = porcupine.has_events(records)
        if is_porcupine:
            records = porcupine.joined_events(records)
        fields = Fields(records, self.meanings, None if self._is_home_made() else JEPSEN)
        layout = Layout(fields, self._again)
        calls = layout.calls()
        calls.timed &= not is_porcupine
        signs, is_numbered = layout.signs(calls), layout.is_numbered
        del layout  # Its columns would be part of the peak of memory.
        if calls.are_records:
            _require_whole_file(calls)
            answers.take_values_of_reads(calls, fields)
        if calls.is_home_made:
            signs += answers.open_answers(calls, fields)
        decide_outcomes(calls, signs)
        completions.apply_words(calls)
        if calls.completions_only:
            return calls, fields
        if calls.is_home_made and not calls.are_records:
            order.take_other_clock(calls)
        if calls.is_home_made and not is_numbered:
            self._doubt_repetitions(calls)
        if calls.are_records:
            order.order_records(calls)
            return calls, fields
        timeline = order.order_events(calls, fields, is_numbered=is_numbered)
        if self.separates_ties and order.separate_ties(calls, timeline):
            # The files of several clients may have been joined and sorted by time.
            is_sure = is_numbered or not (calls.is_home_made or len(records.paths) > 1)
            words = "events with equal times are taken in the order of their lines"
            calls.assumptions.append(
                Assumption("tied", words, None if is_sure else self._concurrent)
            )
        return calls, fields

    def _is_home_made(self) -> bool:
        """A file in EDN is not Jepsen's if it has other names for the fields of events."""
        others = self.records.columns.keys() - {*JEPSEN}
        lacking = {"process", "type", "f"} - self.records.columns.keys()
        has_other_names = any(named(others, EVENT[role]) for role in lacking)
        return is_home_made(self.format) or has_other_names

    def _concurrent(self, _: History) -> Iterator[Doubt]:
        other = replace(self, separates_ties=False).recorded().history
        tied = "events with equal times happened in the order of their lines"
        yield Doubt(tied, "If they did, remove the times.", other)

    def _doubt_repetitions(self, calls: Calls) -> None:
        def once(_: History) -> Iterator[Doubt]:
            advice = "Remove lines that were recorded twice, or give each line a number."
            other = replace(self, keeps_repetitions=False).recorded().history
            yield Doubt("equal lines are separate operations", advice, other)

        is_repeated = order.repetitions(calls)
        if not self.keeps_repetitions:
            calls.keep(~is_repeated)
        elif is_repeated.any():
            calls.assumptions.append(Assumption("no-repeated-lines", "", once))

    def _of_kafka(self, calls: Calls, fields: Fields) -> Recorded:
        """Jepsen's Kafka workload has a fixed meaning."""
        if self.printed is not None:
            kafka.add_answers(calls, Interpretation(self.printed, "jepsen-log")._calls()[0])
        completions.errors_as_texts(calls)
        is_final = kafka.rewrite(calls)
        processes.number_processes(calls, keeps_large=False)
        calls.process += FIRST_FINAL * is_final
        other_fields.open_other_fields(calls, fields)
        if calls.is_home_made:
            other_fields.ask_about_fields(calls)
        return self._finished(
            calls, History(of_file(Rows(calls.table()), tuple), timed=calls.timed)
        )

    def _finished(self, calls: Calls, history: History) -> Recorded:
        other_fields.name_unjudged(calls)
        assumed = [*self.records.assumptions, *calls.assumptions]
        if JOINED in assumed and not history.timed:
            advice = "If they do, remove the repeated names of the columns."
            doubt = Doubt("the joined tables continue each other", advice, None)
            assumed.append(JOINED._replace(other_reading=lambda _: [doubt]))
        return Recorded(self.format, Header(), history).assuming(*assumed)


def _require_whole_file(calls: Calls) -> None:
    """Clients often record an operation when it ends."""
    if any(assumption.id == CUT_OFF for assumption in calls.records.assumptions):
        words = "the file is cut off. A missing write may explain a read, so pass the whole file"
        raise calls.records.error(len(calls.records) - 1, words)
