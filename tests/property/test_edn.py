"""Tests that the fast reader of EDN events gives the same result as the general reader."""

from __future__ import annotations

import random
import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.errors import FormatError
from harness.histories.formats import read_text
from harness.histories.source import Text
from harness.histories.syntax import edn
from tests.property.damage import damage
from tests.property.dialects import DIALECTS, Dialect, write_events
from tests.property.samples import register_events
from tests.unit.histories.kinds import KINDS, ops

pytestmark = pytest.mark.slow


def read(content: str) -> str:
    try:
        return repr(read_text(Text(content, "h.edn"), "edn").history)
    except FormatError as error:
        return str(error)


def compare(content: str) -> None:
    """Reads a text with both readers, which must give the same history or the same error."""
    found = read(content)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(edn, "_USUAL", re.compile(r"(?!)"))
        assert read(content) == found


@pytest.mark.parametrize("end", [":value", ":value [[1]", ':value ["1]', ":value [1 [2 #]"])
def test_an_incomplete_last_field(end: str) -> None:
    compare(f"{{:process 0, :f :write, :type :invoke, {end}}}\n" + ops("read nil -> 1"))


@given(dialect=DIALECTS, seed=st.integers(0, 10**6), usual=st.booleans())
def test_all_dialects(dialect: Dialect, seed: int, usual: bool) -> None:
    if usual:
        event = dialect.event.replace("#_#{} ", "")
        dialect = replace(dialect, process="%d", joined=False, brackets=("[", "]"), event=event)
    events = register_events(random.Random(seed), 40, (1, 2) if dialect.keyed else (None,))
    content = write_events(events, dialect)
    variants = (
        content,
        re.sub(r":index \d+", "", content),
        re.sub(r":time \d+", "", content),
        re.sub(r":time (\d+)", lambda found: f":time {int(found[1]) // 1000}", content),
    )
    for variant in variants:
        compare(variant)
    for field in ("index", "time", "process"):
        compare(re.sub(rf"(:{field} \d+)\d", r"\1", content))


NUMBERS = st.recursive(
    st.sampled_from(
        ["nil", "0", "1", "2", "3", "-2", "2.0", "1.0", "2.5", "true", '"2"', ":a", "1/2"]
    )
    | st.integers(min_value=-(10**21), max_value=10**21).map(str),
    lambda inner: st.tuples(
        st.sampled_from(["[%s]", "(%s)", "#{%s}", "{:value %s}", "#tag [%s]"]),
        st.lists(inner, min_size=1, max_size=3).map(" ".join),
    ).map(lambda found: found[0] % found[1]),
    max_leaves=4,
)


@given(st.lists(st.tuples(st.sampled_from(["write", "read", "cas"]), NUMBERS, NUMBERS), min_size=1))
def test_numbers_in_different_notations(calls: list[tuple[str, str, str]]) -> None:
    """The fast and the general reader must agree on which numbers are equal.

    This matters, for example, when they decide whether the first part of a value is a key.
    """
    operations = [f"{f} {argument} -> {answer}" for f, argument, answer in calls]
    compare(ops(*operations))
    compare(ops("read [2 nil] -> [2 3]", *operations))


@given(
    kind=st.sampled_from(sorted(KINDS)),
    other=st.sampled_from(sorted(KINDS)),
    seed=st.integers(0, 10**6),
)
def test_all_kinds_whole_and_damaged(kind: str, other: str, seed: int) -> None:
    _, before, legal, illegal = KINDS[kind]
    for text in (before + legal, before + illegal):
        compare(text)
        raw = damage(random.Random(seed), text.encode(), KINDS[other][1].encode())
        compare(raw.decode(errors="replace"))
