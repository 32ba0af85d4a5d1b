"""Tests the lock between runs on one machine.

Several simulated runs can hold the lock at the same time. A run on real nodes holds it alone.
"""

from __future__ import annotations

import random
import threading

import pytest

from harness.series.executors.machine_lock import machine


def test_a_run_on_real_nodes_has_the_machine_to_itself(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path_factory.mktemp("machine")))
    inside: list[bool] = []
    seen: set[tuple[bool, ...]] = set()
    both = threading.Barrier(2, timeout=60)

    def work(kinds: list[bool]) -> None:
        for alone in kinds:
            with machine(alone=alone):
                inside.append(alone)
                seen.add(tuple(sorted(inside)))
                inside.remove(alone)
        both.wait()
        with machine(alone=False):
            both.wait()  # Two simulated runs do not wait for each other.

    # Each open file has its own lock, so threads exclude each other as processes do.
    order = random.Random(1)
    kinds = [[order.random() < 0.3 for _ in range(200)] for _ in range(2)]
    threads = [threading.Thread(target=work, args=(it,)) for it in kinds]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
        assert not thread.is_alive()
    assert seen <= {(True,), (False,), (False, False)}
    assert {(True,), (False,)} <= seen
