"""Workload example: users claim names, and each name keeps its first owner.

    harness run --plugin example.py --workload example --client client.py --server COMMAND

The client needs the methods ``claim(name, user)``, which returns False if the name is taken, and
``owner(name)``, which returns None if it is free.
"""

import random
from collections.abc import Iterator, Sequence

from harness.core.findings import Finding, Severity
from harness.core.operations import Call, Completion, Function, Operation, Outcome
from harness.core.protocols import Evidence, Limits, WorkloadOptions
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult, Verdict


class Example:
    """Clients claim names, and ask for their owners."""

    name = "example"
    model = None
    checkers = ("example-owners",)
    # Built-in functions such as read and write need no definition.
    defines = (
        Function(
            "claim", argument=True, result=False, changes=True, refusable=True, read_by="owner"
        ),
        Function("owner", argument=False, result=True, changes=False),
    )
    functions = frozenset(it.name for it in defines)

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        self.rng, self.nodes, self.users = rng, options.nodes, 0
        self.names: dict[Value, None] = {}

    def next(self, thread: int) -> Call | None:  # noqa: ARG002
        """The next call of a client thread, or None if it has no more calls.

        Use only ``rng`` for random choices, so that a seed repeats the run.
        """
        name = f"name{self.users // 5 + self.rng.randrange(3)}"
        if self.rng.random() < 0.5:
            return Call("owner", name)
        self.users += 1
        return Call("claim", name, self.users)

    def ended(self, call: Call, completion: Completion) -> None:
        """Receives the result of a call, so that later calls can depend on it."""
        if completion.outcome is not Outcome.FAIL:
            self.names[call.key] = None

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Returns the calls to make after the last fault, each with the node that receives it.

        These calls read every key at every node, so that the check can find lost data.
        """
        return [(node, Call("owner", name)) for name in self.names for node in self.nodes]


class ExampleOwners:
    """Finds names that changed or lost their owner."""

    name = "example-owners"
    description = "A name belongs to one user who claimed it, and stays with this user."
    findings = (Finding("wrong owner", Severity.WRONG, "gave a name to the wrong owner"),)

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Compares the answers of all operations."""
        operations = evidence.history.operations
        if found := tuple(wrong_owners(operations)):
            return CheckResult(self.name, Verdict.INVALID, found[0].sentence, found[:10])
        claims = sum(it.call.f == "claim" and it.outcome is Outcome.OK for it in operations)
        # A history without claims is no evidence that the system is correct.
        verdict = Verdict.VALID if claims else Verdict.UNKNOWN
        return CheckResult(self.name, verdict, f"{claims} names were claimed")


def wrong_owners(operations: Sequence[Operation]) -> Iterator[Anomaly]:
    """Compares each answer with the first one that showed the owner of its name."""
    # A claim with an unknown outcome (INFO) may have taken effect.
    possible = {it.call for it in operations if it.outcome is not Outcome.FAIL}
    answered = (it for it in operations if it.outcome is Outcome.OK)
    known: dict[Value, tuple[Operation, Value]] = {}
    for it in sorted(answered, key=lambda it: it.end or 0):
        name, user = it.call.key, it.call.value if it.call.f == "claim" else it.result
        first, owner = known.get(name, (it, user))
        if user is not None:
            known[name] = first, owner
        if user is not None and Call("claim", name, user) not in possible:
            words = f"The owner of {name} was {user!r}, who had no successful claim."
        elif user != owner and (user is not None or (first.end or 0) < it.start):
            words = f"The owner of {name} was {owner!r}, and then {user!r}."
        else:
            continue
        shown = tuple(sorted({first.index, it.index}))
        yield Anomaly("wrong owner", words, shown, culprit=it.index, key=name, at_ns=it.end)
