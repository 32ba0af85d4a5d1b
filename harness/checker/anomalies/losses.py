"""Losses: data that was acknowledged and is not there at the end.

**Which reads count.** A read of a key counts only if it began after the last acknowledged change of
this key. There are two cases:

* A run of the harness ends with *final reads*: after all faults have been undone, clients with
  process numbers from ``FIRST_FINAL`` on read every key, and nothing changes any more. Only the
  last final read of each node counts. If the run was interrupted before them, no loss is reported,
  because the node that answered an earlier read may have had old data.
* If a history does not name its nodes, the read that began last counts, together with all reads
  that overlap it. Jepsen's ``set-full`` does the same.

**Promises that allow old reads.** Here only final reads prove a loss. A recorded history may not
mark them, and nothing in it shows whether its test had let the replicas catch up. So the user says
whether the *last reads* of the keys (:func:`latest_at_each_node`) are final, and the check asks if
the verdict depends on it. One kind of loss needs no answer, because a replica that is behind lacks
only the newest writes. An element is *overtaken* if no read has it, although the last reads have
one that was added later. No other key has a part in any of this.

**Lost, missing or stale.** Acknowledged data is *lost* if no read that counts returns it. It is
*missing at some nodes* if only some of these reads return it, because the replicas differ or one is
behind. If a read that does not count lacks data that was acknowledged before, it is a *stale read*.

**What may have been removed or overwritten is never reported as lost.** Sets and lists are checked
only if all changes were additions, and counters only if nothing was subtracted. An unanswered call
may have taken effect, so it may explain why data is missing. For counters, queues and registers,
the reported number of losses is therefore a minimum.

For a register, only the loss of the last acknowledged write can be seen. This write is lost if the
final reads return an older value that must have been overwritten.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from harness.columns.selections import between, having, latest, of_form, samples
from harness.core.findings import MISSING, VIOLATES_EVERY_LEVEL, WRONG_BALANCES
from harness.core.operations import FIRST_FINAL, Operation, Outcome
from harness.core.units import SECOND
from harness.core.verdict import Anomaly

CATCH_UP_NS = SECOND
"""A correct replica may be this far behind.

If a read follows an overtaken element more closely, it proves no loss, unless it is final.
"""

FOR_GOOD = "gone for good"
"""What a sentence says about data that no final read has returned."""

UNPROVEN = "unproven_losses"
"""The figure with the number of violations that would be losses if a majority had run."""

KINDS = VIOLATES_EVERY_LEVEL | {MISSING, WRONG_BALANCES}
"""The ids of the findings about losses.

In these findings, the final reads contradict acknowledged changes.
"""


@dataclass(frozen=True, slots=True)
class Loss:
    """Acknowledged data of one key that is lost, or that some nodes lack.

    Attributes:
        count: the number of writes or elements that are lost or missing.
        anomaly: the write and the read that prove the loss.
        at: node → how many writes or elements this node lacks, for each node that was read.
        changes: the acknowledged calls whose data is lost or missing, ``count`` in number. Empty if
            it is not known which calls these are.
    """

    count: int
    anomaly: Anomaly
    at: Mapping[str, int]
    changes: tuple[Operation, ...] = ()


def last_reads(reads: Sequence[Operation], changes: Sequence[Operation]) -> Sequence[Operation]:
    """The reads of one key that show its final state. Empty if no read does.

    ``changes`` are all calls that can have changed the key, whatever their outcome.
    """
    answered = successful(reads)
    since = max((it.end or 0 for it in latest(successful(changes), "end")), default=-1)
    after = between(answered, "start", low=since + 1)
    final = of_form(after, lambda it: it.final)
    if final or not after or any(it.node is not None for it in samples(after)):
        return _last_of_each_node(final)
    return between(answered, "end", low=latest(after, "start")[0].start)


def _last_of_each_node(reads: Sequence[Operation]) -> Sequence[Operation]:
    """A run asks again after an old answer. If the node then has the data, it was only stale."""
    if len(reads) < 2 or any(read.node is None for read in samples(reads)):
        return reads
    last = {(read.node, read.call): read.index for read in reads}
    return reads if len(last) == len(reads) else having(reads, "index", [*last.values()])


def latest_at_each_node(reads: Sequence[Operation]) -> list[Operation]:
    """The read of each node that began last, and those that overlap it.

    ``reads`` are answered, and in the order of their calls. Unnamed nodes count as one.
    """
    began = {read.node: read.start for read in reads}
    return [read for read in reads if (read.end or 0) >= began[read.node]]


def had_time(write: Operation, read: Operation, *, timed: bool) -> bool:
    """Whether a correct replica had the time to get an acknowledged write before a read."""
    return not timed or read.start - (write.end or 0) >= CATCH_UP_NS


def question_of_last_reads(lack: str) -> str:
    """The reason of an unknown verdict. ``lack`` says what the last reads lack."""
    return (
        f"{lack}. It is lost, or the node that answered is behind. Did the nodes have time to "
        "catch up before the last reads of each key? If so, pass --last-reads final. Otherwise, "
        "pass --last-reads ordinary"
    )


def successful(operations: Sequence[Operation]) -> Sequence[Operation]:
    """The operations that were acknowledged or answered."""
    return of_form(operations, lambda it: it.outcome is Outcome.OK and it.end is not None)


def as_final(read: Operation) -> Operation:
    """A copy of a read that counts as a final one."""
    return replace(read, process=FIRST_FINAL + read.process % FIRST_FINAL)


def node_of(read: Operation) -> str:
    """The node that answered a read, as text."""
    return read.node or "an unnamed node"


def summed(losses: Sequence[Loss], words: Callable[[str, int, str], str]) -> tuple[Loss, ...]:
    """Sorts losses by size. The first one of each kind gets a sentence with the total.

    Some losses also change from *lost* to *missing at some nodes*. If a key was read at only one
    node, the data that this node lacks first counts as lost. But the node may also lack data of
    other keys that other nodes do have. Then the node is behind or has diverged, so everything that
    it lacks counts as missing at some nodes.

    Args:
        losses: one for each key and kind.
        words: makes the sentence with the total. Its arguments are the kind, the total, and a text
            that says how much each node lacks.
    """
    behind = {
        node
        for loss in losses
        if loss.anomaly.kind == MISSING
        for node, count in loss.at.items()
        if count
    }
    nodes = {node for loss in losses for node in loss.at}
    totals: Counter[str] = Counter()
    missing: Counter[str] = Counter()
    found: list[Loss] = []
    for loss in sorted(losses, key=lambda loss: -loss.count):
        asked = loss.at.keys()
        if asked and asked <= behind and asked != nodes:
            loss = replace(loss, anomaly=replace(loss.anomaly, kind=MISSING))
        totals[loss.anomaly.kind] += loss.count
        if loss.anomaly.kind == MISSING:
            missing.update(loss.at)
        found.append(loss)
    where = ", ".join(f"{count:,} at {node}" for node, count in sorted(missing.items()) if count)
    for place, loss in enumerate(found):
        kind = loss.anomaly.kind
        if kind in totals:
            sentence = words(kind, totals.pop(kind), where if kind == MISSING else "")
            found[place] = replace(loss, anomaly=replace(loss.anomaly, sentence=sentence))
    return tuple(found)


def loss_words(
    of: int, noun: str, last: Iterable[Operation], *, least: bool = False
) -> Callable[[str, int, str], str]:
    """Makes the ``words`` for :func:`summed`.

    They return sentences such as ``778 of 2,463 acknowledged additions are gone for good.``

    Args:
        of: how many were acknowledged.
        noun: what they are, in the singular.
        last: the reads that prove the losses. Only final reads prove that data is gone for good,
            because the node that answered another read may have had old data.
        least: whether the total of the losses is only a minimum.
    """

    gone = FOR_GOOD if all(it.final for it in last) else "missing at the end"

    def words(_kind: str, total: int, where: str) -> str:
        what = f"{MISSING} ({where})" if where else gone
        if of == 1:
            return f"The only acknowledged {noun} is {what}."
        head = f"At least {total:,}" if least and total < of else f"{total:,}"
        return f"{head} of {of:,} acknowledged {noun}s {'is' if total == 1 else 'are'} {what}."

    return words
