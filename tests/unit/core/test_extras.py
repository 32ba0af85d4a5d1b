"""An extra that fails or never ends is left out."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.core.protocols import Limits
from harness.core.results import extras
from harness.core.results.extras import STRICT, Extras
from tests.unit.core.endless import for_ever


@pytest.fixture
def late(monkeypatch: pytest.MonkeyPatch) -> Extras:
    monkeypatch.setattr(extras, "GRACE_S", 0)
    return Extras(Limits(until=0))


def test_an_endless_extra_is_stopped_in_any_thread(late: Extras) -> None:
    assert late.attempt("first", for_ever, "none") == "none"
    with ThreadPoolExecutor(1) as other:
        assert other.submit(late.attempt, "second", for_ever, "none").result() == "none"
    assert late.missing == {
        it: f"The {it} is missing, because it reached its limit of time."
        for it in ("first", "second")
    }
    assert late.attempt("first", lambda: "again", "none") == "none"


@pytest.mark.linux
def test_a_page_outlives_its_picture_and_keeps_its_memory_limit(late: Extras) -> None:
    small = Extras(Limits(memory_bytes=1))

    def page() -> object:
        late.attempt("picture", for_ever, "")
        return b"x" * (2 * extras.LEAST_BYTES), for_ever()

    assert small.attempt("page", page, None) is None
    assert [*late.missing] == ["picture"]
    assert small.missing == {"page": "The page is missing, because it reached its limit of memory."}


def test_the_tests_see_the_bugs_that_users_are_spared(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ZeroDivisionError):
        Extras().attempt("picture", lambda: 1 / 0, None)
    monkeypatch.delenv(STRICT)
    assert Extras().attempt("picture", lambda: 1 / 0, None) is None
