"""Tests damage to files: it changes only the range that it reports, and can be undone."""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.disk.in_memory import SECTOR, apply_damage, draw_damage, undo_damage

KINDS = ("flip", "misdirect", "truncate", "torn")
contents = st.dictionaries(st.sampled_from(["a", "b", "c"]), st.binary(max_size=2000), max_size=3)


@given(contents, st.sampled_from(KINDS), st.integers(0, 99))
def test_damage_changes_only_its_range_and_can_be_undone(
    files: dict[str, bytes], how: str, seed: int
) -> None:
    damage = draw_damage(files, how, random.Random(seed))
    if not any(files.values()):
        assert damage is None
        return
    assert damage is not None
    data = files[damage.name]
    after = apply_damage(data, damage)
    assert damage.name in damage.words
    assert undo_damage(after, damage) == data
    match how:
        case "truncate":
            assert after == data[: damage.at]
        case "torn":
            assert len(after) == len(data)
            assert not any(after[damage.at :])
            assert len(data) - damage.at <= SECTOR
        case _:
            assert len(after) == len(data)
            changed = [at for at in range(len(data)) if data[at] != after[at]]
            longest = 4 if how == "flip" else SECTOR
            assert changed
            assert damage.at <= changed[0]
            assert changed[-1] < damage.at + longest
            # A sector of zeros would look like a write that never reached the disk.
            sectors = {at // SECTOR for at in range(damage.at, damage.at + len(damage.wrong))}
            nonzero = {at // SECTOR for at in range(len(data)) if after[at] and at >= damage.at}
            assert sectors <= nonzero
    if how == "truncate":
        assert undo_damage(after + b"more", damage) is None
    elif damage.wrong != bytes(len(damage.wrong)):
        assert undo_damage(bytes(len(data)), damage) is None


def test_unknown_damage() -> None:
    with pytest.raises(ValueError, match="no such damage: 'burn'"):
        draw_damage({"a": b"x"}, "burn", random.Random(0))
