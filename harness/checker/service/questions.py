"""Turns a majority that took no write into a violation, or into a question about the design."""

from __future__ import annotations

from harness.core.plan import Plan
from harness.core.promises import NEEDS_RESTART, OFF, SERVES, STANDBY, by_design, setting
from harness.core.verdict import Doubt, Sign

BY_DESIGN = "If it is by design"

_ANSWERS = {
    Sign.NO_FAILOVER: ("Does the system have no failover by design?", "failover", OFF),
    Sign.NO_TAKEOVER: (
        "Can only some majorities take over by design, as with a witness or a chosen standby?",
        "failover",
        STANDBY,
    ),
    Sign.NEEDS_RESTART: (
        "Does a node need a restart after a disk error by design?",
        "after-disk-error",
        NEEDS_RESTART,
    ),
}


def is_violation(sign: Sign, plan: Plan) -> bool:
    """Whether the user has set the limit that the majority has missed."""
    return sign is not Sign.NEEDS_RESTART and plan.spec.promised_recovery_s is not None


def other_design(sign: Sign, plan: Plan) -> str:
    """Two sentences for a system that was never meant to do this. Empty if it states that it is."""
    if sign is not Sign.NEEDS_RESTART and not plan.promises.is_failover_implied:
        return ""
    question, key, value = _ANSWERS[sign]
    return f"{question} {by_design(key, value)}"


def question(sign: Sign, sentence: str, plan: Plan, *, has_served: bool = False) -> Doubt:
    """The doubt with all its answers. ``has_served`` means that the write only came late."""
    design = "" if has_served else other_design(sign, plan)
    sentences = [design]
    answers: list[tuple[str, str]] = []
    if design:
        _, key, value = _ANSWERS[sign]
        answers.append((BY_DESIGN, setting(key, value)))
    if sign is Sign.NEEDS_RESTART:
        strict = setting("after-disk-error", SERVES)
    else:
        limit_s = plan.spec.recovery_timeout_s
        if sign is Sign.NO_FAILOVER:
            limit_s = plan.promises.failover_limit_s(limit_s)
        strict = setting("recovery-timeout", limit_s)
        longer_s = plan.spec.patience * limit_s
        longer = setting("recovery-timeout", longer_s)
        answers.append(("If it may be so slow", longer))
        if design:
            sentences.append(f"If it is only slow, write {longer}.")
        else:
            sentences.append(f"May it be so slow? {by_design('recovery-timeout', longer_s)}")
    sentences.append(f"Otherwise write {strict}, which makes this a violation.")
    answers.append(("If it is a violation", strict))
    next_step = " ".join(filter(None, sentences))
    return Doubt(sign, sentence, next_step, is_question=True, answers=tuple(answers))
