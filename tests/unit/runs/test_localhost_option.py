"""Tests the value of ``--localhost``, and the advice about it."""

from __future__ import annotations

import pytest

from harness.core.cluster.localhost import Localhost
from harness.core.errors import UsageError
from harness.engine.localhost_ports import OpenPorts
from harness.runs.plan.conflicts import check_options
from harness.runs.plan.options import spec_from


def test_the_ports_fix_the_number_of_nodes():
    spec = spec_from({"server": "store", "localhost": [8001, "8002+9002"]})
    assert spec.localhost_ports.ports == {"n1": (8001,), "n2": (8002, 9002)}
    assert "nodes" in spec.given, "a suite must not choose another number"


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"localhost": "8001-8003"}, "'8001-8003' is not a port"),
        ({"localhost": "1,65536"}, "'65536' is not a port"),
        ({"localhost": "1+,2"}, "'' is not a port"),
        ({"localhost": "1+3,2+3"}, "repeats port 3"),
        ({"nodes": 3}, "each of the 3 nodes, but has 2"),
        ({"server": None}, "needs --server"),
        ({"runtime": "docker"}, "needs --runtime netns"),
        ({"host_network": True}, "do not work together"),
        ({"hosts": "a,b"}, "--hosts and --localhost"),
    ],
)
def test_wrong_options(options, message):
    with pytest.raises(UsageError, match=message):
        check_options(spec_from({"server": "store", "localhost": "1,2", **options}))


def opened(given, first, second, host="127.0.0.1"):
    bound = {"n1": [(host, port) for port in first], "n2": [(host, port) for port in second]}
    return OpenPorts(Localhost.parse(given, [*bound]), bound)


def test_advice_leaves_out_private_and_random_ports():
    ports = opened([], [81, 6060, 41234, 50051], [82, 6060, 57001, 50052])
    assert ports.advice().endswith("--localhost 81+50051,82+50052.")
    assert not ports.mistake()
    assert not opened([], [80, 41234], [80, 57001]).advice()
    assert not opened([], [81], [82], "10.77.0.11").advice()


def test_mistakes_in_the_value():
    given = ["81", "82"]
    assert "port 82 to n2, but n1 listens" in opened(given, [82], [81]).mistake()
    assert "only at ::1" in opened(given, [81], [82], "::1").mistake()
    assert "--localhost 81+71,82+72." in opened(given, [71, 81], [72, 82]).mistake()
    assert not opened(given, [81, 6060], [82]).mistake()
    assert not opened(given, [81, 40001], [82, 40002]).mistake()
