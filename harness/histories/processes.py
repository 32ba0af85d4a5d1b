"""The numbers of a file's processes, and calls that follow an unknown outcome."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from harness.core.operations import FIRST_FINAL
from harness.histories.reading import Assumption

CALLS_AGAIN = "calls-again"


def calls_again(
    process: object, index: int | None, f: str, before: int | None, count: int
) -> Assumption:
    """The assumption about ``count`` calls after an unknown outcome. It names the first of them."""
    more = f" ({count - 1} more calls like this)" if count > 1 else ""
    return Assumption(
        CALLS_AGAIN,
        f"process {process} calls again (event {index}) while the outcome of its "
        f"{f} (event {before}) is unknown, so that may still take effect{more}",
    )


def process_numbers(
    calling: Iterable[int | str], below: float = FIRST_FINAL
) -> tuple[dict[int | str, int], list[Assumption]]:
    """Gives each process a number.

    Numbers less than ``below`` stay as they are. Names and larger numbers are replaced by the next
    free numbers. The default of ``below`` is :data:`FIRST_FINAL`, because the harness reserves the
    numbers from there on for final reads.
    """
    processes = dict.fromkeys(calling)
    numbers = {it: it for it in processes if isinstance(it, int) and it < below}
    first = max(numbers.values(), default=-1) + 1
    others = [it for it in processes if it not in numbers]
    given = {name: number for number, name in enumerate(others, first)}
    names = ", ".join(f"{name} is {number}" for name, number in islice(given.items(), 10))
    kind = "names" if others and isinstance(others[0], str) else "large numbers"
    words = f"processes with {kind} are numbered: {names}{', …' if len(given) > 10 else ''}"
    assumed = Assumption("process-numbers", words, depends_only_on_forms=True)
    return numbers | given, [assumed] if given else []
