"""How earlier versions have named findings. Users have committed the ids that follow from this."""

from __future__ import annotations

from collections.abc import Iterator

from harness.core import findings
from harness.core.findings import Family, family_of
from harness.core.results import causes
from harness.core.results.defects import INCONSISTENT, guess_key, harm_name
from harness.suite_results.grouping import Group

_OLD_HARMS: dict[str, str] = {Family.DIFFERENT: INCONSISTENT, Family.DOUBLED: "extra"}
"""0.6.0 has separated the first family, and its successor the second."""
_FROM_TIMES = (causes.UNREPLICATED, causes.NOT_ON_DISK, causes.OLD_LEADER, causes.LAGGING_FOLLOWER)


def old_keys(kind: str, detail: str, cause: str, former: str, withdrawn: str) -> Iterator[str]:
    """The keys that earlier versions have given to a violation whose cause was not tested.

    Args:
        detail: what tells it from another finding of its run with the same cause.
        cause: the id of today's cause, if there is one.
        former: the cause of the run's headline, if 0.5.0 also gave it to this violation.
        withdrawn: the cause that 0.6.0 gave to it, if that was another one.
    """
    if former:
        yield guess_key(former)
    elif not cause:
        yield guess_key(_OLD_HARMS.get(family_of(kind), harm_name(kind)))
    if withdrawn:
        yield guess_key(withdrawn)
        yield f"{withdrawn}: {detail}"


def was_preferred(withdrawn: str, cause: str, kind: str) -> bool:
    """Whether 0.6.0 has named a withdrawn cause in place of today's cause."""
    family = family_of(kind)
    if withdrawn == causes.NOT_RETURNED:
        return not cause and family == Family.LOST
    is_strong = withdrawn == causes.LOGS_DIVERGE or family in (Family.LOST, Family.DIFFERENT)
    return not cause or (is_strong and cause in _FROM_TIMES)


def was_stored_as(failure: Group, earlier: Group) -> bool:
    """Whether a suite of an earlier version has stored a failure under another name."""
    if failure.system != earlier.system:
        return False
    if failure.cause and earlier.cause:
        # Where the traces had a violation, earlier versions stored it in place of its cause.
        firsts = {signs.kind.partition(": ")[2] for signs in failure.signs}
        firsts -= {causes.EXITS, findings.SERVER_CRASHED, findings.NO_PRE_VOTE}
        return earlier.cause in {causes.OF_TRACES.get(first, first) for first in firsts}
    # Results of version 1 have only the first finding of a run, which is in ``kind``.
    kinds = set() if earlier.cause else {signs.kind for signs in earlier.signs}
    return any(signs.kind in kinds for signs in failure.signs)
