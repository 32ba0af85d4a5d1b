"""All guesses, in the order in which they are made.

A guess changes a :class:`Reading`, and returns the assumptions that it has made.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from typing import Literal, TypeAlias

from harness.core.operations import History
from harness.histories import numbers
from harness.histories.assemble import assemble, pair
from harness.histories.guesses import (
    answers,
    clients,
    completion_keys,
    doubts,
    drains,
    fences,
    function_names,
    ignored_answers,
    kafka,
    kafka_answers,
    late_values,
    markers,
    nesting,
    other_fields,
    other_results,
    other_times,
    outcomes,
    records,
    refusals,
    spellings,
    streams,
    ties,
    times,
    transactions,
    versions,
)
from harness.histories.reading import Assumption, Doubt, Doubted, Reading, Recorded

Stage: TypeAlias = Literal[
    "records",
    "events",
    "pairs",
    "operations",
    "kafka events",
    "kafka pairs",
    "names",
    "values",
    "numbers",
    "answers",
    "steps",
    "logs",
    "streams",
]

GUESSES: Mapping[Stage, Sequence[Callable[[Reading], Iterable[Assumption] | None]]] = {
    "records": (outcomes.mapped_words, other_fields.mapped_fields, markers.without_markers),
    "events": (
        other_times.times_in_other_fields,
        records.numbered_functions,
        records.arguments_of_reads,
        records.expected_values,
        answers.unstated_outcomes,
        records.missing_ends,
        times.endless_calls,
        records.unclear_versions,
        times.nanoseconds,
        records.coarse_times,
        records.overlaps,
        transactions.missing_calls,
        versions.indexes_as_versions,
        clients.without_nemesis,
        outcomes.failed_reads,
        drains.itemised_drains,
        other_fields.possible_processes,
        transactions.missing_processes,
        transactions.steps,
        transactions.whole_records,
    ),
    "pairs": (
        doubts.usual_meanings,
        nesting.refuse_whole_maps,
        ignored_answers.fields_within_answers,
        nesting.nested_values,
        completion_keys.keys_in_completions,
        late_values.values_in_answers,
        clients.numbered_processes,
        clients.continued_processes,
        other_results.results_in_other_fields,
        outcomes.errors,
        versions.conditional_writes,
        outcomes.sums,
        outcomes.meaningless_values,
        fences.token_fields,
        other_fields.unread_fields,
        ignored_answers.fields_beside_answers,
        times.order,
        ties.order_of_lines,
        transactions.all_overlap,
    ),
    "operations": (
        drains.single_dequeues,
        fences.locks,
        versions.clear_versions,
        ties.order_of_clients,
        other_fields.keys_in_other_fields,
        refusals.outdated_versions,
        other_fields.left_out,
    ),
    # Jepsen's Kafka workload has a fixed meaning. These stages replace the three above.
    "kafka events": (
        other_times.times_in_other_fields,
        times.nanoseconds,
        clients.without_nemesis,
        transactions.missing_processes,
    ),
    "kafka pairs": (
        clients.numbered_processes,
        outcomes.errors,
        times.order,
        kafka_answers.ignored_fields,
        kafka.operations,
        other_fields.left_out,
    ),
    # These stages depend on the model, so the caller that knows it chooses among them.
    "names": (function_names.known_functions,),
    "values": (spellings.plain_results, numbers.cells, numbers.different_keys),
    "numbers": (numbers.equal_numbers,),
    "answers": (transactions.reads_without_answers,),
    "steps": (transactions.empty_texts, numbers.equal_steps),
    "logs": (streams.plain_calls,),
    "streams": (streams.plain_values,),
}


def interpret(reading: Reading) -> None:
    """Makes the history of the events that the syntax has found.

    Raises:
        EventError: the events contradict each other, or no model can judge their values.
    """
    _guess(reading, "records")
    if reading.history.sessions_only:  # These formats have pairs with a fixed meaning.
        reading.assumptions += clients.numbered_processes(reading)
    elif kafka.is_kafka(reading):
        _guess(reading, "kafka events")
        reading.pairs = pair(reading.events)
        _guess(reading, "kafka pairs")
        reading.change(operations=tuple(assemble(reading.pairs, reading.processes)))
        return
    else:
        _guess(reading, "events")
        reading.pairs = pair(reading.events)
        _guess(reading, "pairs")
    if (untied := reading.history.untied) is not None:
        reading.change(untied=_finished(replace(reading, history=untied, assumptions=[])))
    reading.change(operations=assemble(reading.pairs, reading.processes))
    reading.history = _finished(reading)


def for_model(recorded: Recorded, *stages: Stage, functions: Set[str] | None = None) -> Recorded:
    """Makes guesses that depend on the model. ``functions`` are its functions, if it is known."""
    name = recorded.format.partition(":")[0]
    reading = Reading(name, history=recorded.history, functions=functions)
    for stage in stages:
        _guess(reading, stage)

    def all_doubts() -> Iterator[Doubt]:
        yield from recorded.doubts()
        file = Doubted(reading.history, reading.text, lambda _: reading.history)
        for assumption in reading.assumptions:
            yield from assumption.other_reading(file) if assumption.other_reading else ()

    changed = replace(recorded, history=reading.history, doubts=all_doubts)
    return changed.assuming(*reading.assumptions)


def _finished(reading: Reading) -> History:
    _guess(reading, "operations")
    return replace(reading.history, operations=tuple(reading.history.operations))


def _guess(reading: Reading, stage: Stage) -> None:
    for guess in GUESSES[stage]:
        reading.assumptions += guess(reading) or ()
