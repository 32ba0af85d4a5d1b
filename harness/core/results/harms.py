"""The harms of findings, which order them."""

from __future__ import annotations

from enum import Enum

from harness.core.findings import Family, Severity, family_of, kind_of


class Harm(Enum):
    """What a defect does to the users of a system. The worst comes first."""

    LOST = "lost data"
    WRONG = "wrong data"
    INCONSISTENT = "inconsistent answers"
    NO_SERVICE = "no service"
    NEW_NODE = "a new node cannot start"

    @classmethod
    def of(cls, kind: str) -> Harm:
        """The harm of a kind of violation."""
        if family_of(kind) in (Family.OUTAGE, Family.NO_START, Family.CRASH):
            return cls.NO_SERVICE
        of_data = {
            Severity.LOST: cls.LOST,
            Severity.DIFFERENT: cls.WRONG,
            Severity.WRONG: cls.WRONG,
        }
        return of_data.get(kind_of(kind).severity, cls.INCONSISTENT)

    @property
    def rank(self) -> int:
        """0 for the worst harm."""
        return [*Harm].index(self)


def worst_harm(*harms: Harm) -> Harm:
    """The worst of one or more harms."""
    return min(harms, key=lambda harm: harm.rank)
