"""Tests which settings of detectors send reports to where the harness does not read them."""

import pytest

from harness.agent.servers.report_paths import lost_paths


@pytest.mark.parametrize(
    ("text", "lost"),
    [
        ("A=1\0TSAN_OPTIONS=verbosity=1:log_path=/tmp/tsan:color=never\0", "/tmp/tsan"),
        ("GORACE=halt_on_error=1 log_path=../race", "/homes/race"),
        ("ASAN_OPTIONS=log_path='/homes/n1/data/asan'", "/homes/n1/data/asan"),
        ("valgrind\0-q\0--log-file=/var/log/vg\0./db", "/var/log/vg"),
        ("TSAN_OPTIONS=log_path=/homes/n1/tsan", None),
        ("UBSAN_OPTIONS=log_path=logs/ubsan", None),
        ("UBSAN_OPTIONS=log_path=stderr", None),
        ("ASAN_OPTIONS=verbosity=1\0db\0--log_path=/var/log/db\0--log-file=/var/log/db", None),
    ],
)
def test_only_reports_outside_of_the_home_are_lost(text, lost):
    assert lost_paths([text], "/homes/n1", ["/homes/n1"]) == ({lost} if lost else set())
