"""Finds the values that a nemesis takes, and reads those that the user gave it."""

from __future__ import annotations

from collections.abc import Mapping

from harness.core.errors import UsageError
from harness.core.nemeses.names import FOR_RUN, FaultName
from harness.core.nemeses.values import FOR, FaultValue
from harness.core.traits import NemesisTraits
from harness.core.values import Value


def values_of(nemesis: object) -> dict[str, FaultValue]:
    """The values that a nemesis takes, by name."""
    return {**NemesisTraits.of(nemesis).takes, "for": FOR}


def example_of(family: str, nemesis: object) -> str:
    """A fault of this nemesis with a value, such as ``slow:delay=300ms``."""
    key, value = next(iter(values_of(nemesis).items()))
    return f"{family}:{key}={value.example}"


def needed_by_values(name: FaultName, nemesis: object) -> list[str]:
    """What the runtime must be able to do for the values of a fault."""
    keys = {given.partition("=")[0] for given in name.values}
    return [value.needs for key, value in values_of(nemesis).items() if key in keys and value.needs]


def parse_values(name: FaultName, nemesis: object) -> tuple[str | None, dict[str, Value]]:
    """The variant of a fault, which its values may imply, and the parameters for its values.

    Raises:
        UsageError: a value is unknown or wrong, is given twice, or does not fit the variant.
    """
    known = values_of(nemesis)
    variant = name.variant
    parameters = dict[str, Value]()
    shown = str(name)
    family = name.family
    for key, _, text in (given.partition("=") for given in name.values):
        if (value := known.get(key)) is None:
            examples = " ".join(f"{other}={known[other].example}" for other in known)
            raise UsageError(f"{shown}: {family} has no value {key!r}. It takes: {examples}")
        if value.parameter in parameters:
            raise UsageError(f"{shown}: {key} is given twice. Remove one of them.")
        is_endless = f"{key}={text}" == FOR_RUN
        parameters[value.parameter] = 0 if is_endless else value.unit.parse(text)
        if parameters[value.parameter] is None:
            raise UsageError(
                f"{shown}: {key} must be {value.unit.describe()}, as in "
                f"{family}:{key}={value.example}."
            )
        variant = variant or value.implies or None
    for key, value in known.items():
        fits = not variant or not value.variants or variant in value.variants
        if value.parameter in parameters and not fits:
            similar = (other for other in value.variants if other.endswith(f"-{variant}"))
            suggested = next(similar, value.implies or value.variants[0])
            raise UsageError(
                f"{shown}: {family}:{variant} does not take {key}. Use a variant that does, as in "
                f"{family}:{suggested}:{key}={value.example}."
            )
    return variant, parameters


def shown_values(parameters: Mapping[str, Value], nemesis: object) -> tuple[str, ...]:
    """The values that give a fault these parameters, except its duration."""
    shown = []
    for key, value in NemesisTraits.of(nemesis).takes.items():
        if not parameters.get(value.parameter):
            continue
        text = value.unit.show(parameters[value.parameter])
        if value.unit.parse(text):  # Otherwise a user could not give this value.
            shown.append(f"{key}={text}")
    return tuple(shown)
