"""Tests that the time of day in a log line becomes a time in the run."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from harness.core.units import SECOND
from harness.reports import logs

ZERO = round(datetime(2026, 12, 17, 23, 59, 50, tzinfo=UTC).timestamp()) * SECOND


@pytest.mark.parametrize(
    ("line", "seconds"),
    [
        ("13:X 17 Dec 2026 23:59:52.824 # Redis is starting", 2.824),
        ('{"ts":"2026-12-18T00:00:01.5Z","msg":"elected"}', 11.5),
        ("23:59:49 follower in term 4", -1),
        ("2026-12-18T05:29:52.500000+0530 n1 etcd[7]: elected", 2.5),
        ("2026-12-17T18:59:53-05:00 n1 etcd[7]: elected", 3),
        ("23:59:54-23:59:55 no leader", 4),
        ("12:00:00 of another day", None),
        ("no time at all", None),
        ("port 17000:00:00:001", None),
    ],
)
def test_run_time(line: str, seconds: float | None) -> None:
    at = logs.run_time(line, ZERO, 60 * SECOND)
    assert at == (None if seconds is None else round(seconds * SECOND))
