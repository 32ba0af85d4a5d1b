"""Which ends of connections show that data bypasses a cut."""

from __future__ import annotations

from dataclasses import replace

from harness.runtime.detours import End, detours, suspects

CUT = {("n1", "n2"), ("n2", "n1")}
CALLER = End("n1", "10.0.0.1:50000", "10.0.0.9:3002", None, False, 9000, 5, 5001, 70)
CALLED = End("n2", "10.0.0.2:2380", "10.0.0.9:41000", None, True, 5, 5, 70, 5000)


def found(*ends: End) -> list[str]:
    return list(detours(suspects(ends, CUT, 1), ends, CUT, 1))


def test_ends_with_the_same_bytes_belong_together() -> None:
    assert found(CALLER, CALLED) == ["n2 still receives data from n1 through 10.0.0.9"]


def test_the_agents_may_look_at_different_moments() -> None:
    first = [CALLER, replace(CALLED, received=5200)]
    second = [replace(CALLER, sent=5601), replace(CALLED, received=5900)]
    assert list(detours(first, second, CUT, 1))


def test_a_client_and_a_call_to_another_service_are_no_detour() -> None:
    assert not found(CALLER, replace(CALLED, received=4000))
    assert not found(CALLER, replace(CALLED, sent=900))


def test_a_proxy_that_the_cut_has_stopped_is_no_detour() -> None:
    assert not found(CALLER, replace(CALLED, data_ms=2000))


def test_the_same_messages_from_the_own_side_are_no_detour() -> None:
    assert not found(CALLER, CALLED, replace(CALLER, node="n3", local="10.0.0.3:50000"))
