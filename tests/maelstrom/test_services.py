"""Tests that each service keeps its consistency level, and violates the next stronger one."""

from __future__ import annotations

from typing import Any

from harness.optional.maelstrom.services import Service, services


def write(value: int) -> dict[str, Any]:
    return {"type": "write", "key": 1, "value": value}


def cas(old: int, new: int, **more: Any) -> dict[str, Any]:
    return {"type": "cas", "key": 1, "from": old, "to": new, **more}


READ = {"type": "read", "key": 1}


def reads(service: Service, reader: str, writes: int) -> list[int]:
    """Lets a client write several times. Returns what ``reader`` reads after each write.

    0 means that there is no value.
    """
    seen = []
    for value in range(1, writes + 1):
        assert service("n0", write(value)) == {"type": "write_ok"}
        seen.append(service(reader, READ).get("value", 0))
    return seen


def test_the_linearizable_store_returns_the_newest_value_and_error_codes() -> None:
    store = services(1)["lin-kv"]
    assert store("n0", READ)["code"] == 20
    assert store("n0", cas(1, 2))["code"] == 20
    assert store("n0", cas(1, 2, create_if_not_exists=True)) == {"type": "cas_ok"}
    assert store("n1", cas(1, 3))["code"] == 22
    assert store("n1", {"type": "append"})["code"] == 10
    assert reads(store, "n1", 50) == [*range(1, 51)]


def test_the_sequential_store_may_lag_behind_but_never_goes_back() -> None:
    seen = reads(services(1)["seq-kv"], "n1", 200)
    assert seen == sorted(seen) != [*range(1, 201)]
    # A client sees its own writes.
    assert reads(services(1)["seq-kv"], "n0", 50) == [*range(1, 51)]


def test_the_sequential_store_changes_its_newest_state() -> None:
    store = services(1)["seq-kv"]
    store("n0", write(0))
    done = 0
    for number in range(300):
        client = f"n{number % 3}"
        seen = store(client, READ).get("value")
        done += seen is not None and store(client, cas(seen, seen + 1))["type"] == "cas_ok"
    # No increment was lost, so the value equals their number.
    assert done > 50
    assert any(store("n3", cas(done, -1))["type"] == "cas_ok" for _ in range(100))


def test_the_last_write_wins_only_after_merging() -> None:
    store = services(1)["lww-kv"]
    seen = reads(store, "n0", 200)
    assert seen != sorted(seen)
    assert {store("n0", READ)["value"] for _ in range(200)} >= {200}
    assert {store("n0", READ)["value"] for _ in range(20)} == {200}


def test_timestamps_are_all_different() -> None:
    clock = services(1)["lin-tso"]
    assert [clock("n0", {"type": "ts"})["ts"] for _ in range(3)] == [1, 2, 3]
    assert clock("n0", READ)["code"] == 10
