"""Which of the clients' values a caught call contains."""

import pickle
from base64 import b64encode

import pytest

from harness.core.capabilities.calls import Catch
from harness.nemesis.points.call_traffic import values_in


@pytest.mark.parametrize(
    ("segments", "values"),
    [
        ([b'{"order": 123456, "customer": "k7-ebb5"}'], ("123456", "k7")),
        ([b"\0\0\0\4\0\1\xe2\x40"], ("123456",)),
        ([pickle.dumps([123456])], ("123456",)),
        ([b'"body": "' + b64encode(b"[[123456], {}, {}]")], ("123456",)),
        ([b"COMMIT", b"k7", b"123456"], ("k7",)),
        ([b"GET /k5839201740007"], ("k7",)),
        ([b"GET /k1112223330007"], ()),
        ([b"1234567 k77 secret"], ()),
    ],
)
def test_only_whole_values_of_the_latest_call_count(segments, values):
    catch = Catch("api", "", False, 0, [segment.hex() for segment in segments])
    assert values_in(catch, {"123456", "k7"}, "583920174000") == values
