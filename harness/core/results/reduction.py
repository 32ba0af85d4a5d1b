"""What the reduction of a failed run has found out."""

from __future__ import annotations

from dataclasses import dataclass

from harness.core.results.crash_findings import Diagnosis


@dataclass(frozen=True, slots=True)
class SmallStep:
    """A step of the reduced run, with the calls of the proof and what the nodes did."""

    number: int
    sentence: str
    facts: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Reduction:
    """The result. Its texts may quote a server, so a view must escape them.

    Attributes:
        obstacle: why there is no reduced run, as a sentence. All other fields are then empty.
        folder: that of the reduced run, relative to the folder of all runs.
        steps: those before its violation, in all rounds.
        length: the number of steps in one round, if the violation came in a later one.
        rounds: how often its repetitions have taken the steps.
        missing_sync: the cause, if the violation was gone when the disk added a sync.
        cause: a sentence with the steps that the violation needs. Empty if no test has shown any.
        evidence: sentences about the tests.
        failed, tried: how many of its repetitions have failed.
        facts: sentences about the copies of its write.
        guess: the likely cause, if no test has shown one.
        plain: its faults and its length, if it has no steps.
    """

    obstacle: str = ""
    folder: str = ""
    steps: tuple[SmallStep, ...] = ()
    rounds: int = 1
    missing_sync: Diagnosis | None = None
    cause: str = ""
    evidence: tuple[str, ...] = ()
    failed: int = 0
    tried: int = 0
    facts: str = ""
    length: int = 0
    guess: str = ""
    plain: str = ""
