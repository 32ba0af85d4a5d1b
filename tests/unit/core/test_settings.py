"""Tests how the answer of a ``settings()`` becomes short texts without secrets."""

from __future__ import annotations

from functools import cache, cached_property

import pytest

from harness.core.results.settings import LONGEST_VALUE, MOST, Settings, has_settings
from harness.store.codec import parse, to_json


def test_values_become_texts_in_their_order():
    answer = {"w": 1, "j": True, "concern": {"level": "local", "tags": ["a", None]}, 3: b"x\ny"}
    assert [*Settings.of(answer).values.items()] == [
        ("w", "1"),
        ("j", "true"),
        ("concern", "level=local, tags=(a, none)"),
        ("3", "x y"),
    ]


@pytest.mark.parametrize(
    "answer",
    [
        {"password": "hunter2"},
        {"sslPassword": "hunter2"},
        {"API key": "hunter2"},
        {"requirepass": "hunter2"},
        {"auth": ("app", "hunter2")},
        {"options": {"tls": {"client_secret": "hunter2"}}},
        {"headers": [("Authorization", "hunter2")]},
        {"url": "mongodb://app:hunter2@a,b/?w=1"},
        {"url": "postgresql://app:p@s/ s?hunter2@a/shop"},
        {"url": "nats://hunter2@a"},
        {"url": "https://a/?w=1&access_token=hunter2&j=1"},
        {"dsn": "host=a password='my hunter2' user=app"},
        {"dsn": "Server=a;Pwd=hunter2;"},
        {"dsn": "app:hunter2@tcp(a:3306)/shop"},
        {"command": "cli --password hunter2 get"},
        {"header": "Authorization: Bearer hunter2"},
        {"json": '{"token": "hunter2"}'},
        {"object": ValueError("Client(auth=('app', 'hunter2'))")},
        {"redis://:hunter2@a": "master"},
        {"cut": f"{'x' * (LONGEST_VALUE - 20)} redis://:hunter2{'y' * 50}@a"},
        {"huge": f"redis://:hunter2{'y' * 10**6}@a"},
    ],
)
def test_secrets_are_hidden(answer):
    found = Settings.of(answer)
    assert len(found.values) == 1
    assert "hunter2" not in repr(found)


def test_the_rest_of_a_url_stays():
    answer = {
        "url": "mongodb://app:hunter2@a:27017/?authSource=admin&password=x&w=1",
        "plain": "redis://a:6379/0",
        "fencing token": True,
        "partition key": "id",
    }
    assert Settings.of(answer).values == {
        "url": "mongodb://***@a:27017/?authSource=admin&password=***&w=1",
        "plain": "redis://a:6379/0",
        "fencing token": "true",
        "partition key": "id",
    }


def test_an_exception_shows_no_password():
    error = Settings.of_exception(OSError("cannot reach redis://:hunter2@a")).error
    assert "OSError" in error and "hunter2" not in error


def test_odd_and_huge_answers_can_be_stored():
    class Mute:
        def __str__(self):
            raise RuntimeError

    endless: list[object] = []
    endless.append(endless)
    odd = {"mute": Mute(), "loop": endless, "half": "\ud800", "big": 10**9999, "x" * 999: [0] * 999}
    found = Settings.of({**odd, **dict.fromkeys(map(str, range(10_000)), "y" * 999)})
    stored = to_json(found)
    assert len(found.values) == MOST + 1 and len(stored) < 4000
    assert parse(stored, Settings, "meta.json") == found


@pytest.mark.parametrize("answer", [None, "requirepass hunter2", iter(int, 1)])
def test_only_a_mapping_counts(answer):
    found = Settings.of(answer)
    assert found.error and not found.values and "hunter2" not in found.error


def fail(_self):
    raise AssertionError("called")


@pytest.mark.parametrize(
    ("member", "counts"),
    [
        (fail, True),
        (cache(fail), True),
        (lambda self, verbose=False: {}, True),
        (staticmethod(lambda: {"w": 1}), True),
        (classmethod(fail), True),
        ({"password": "x"}, False),
        (property(fail), False),
        (cached_property(fail), False),
        (lambda self, place: "", False),
        (dict, False),
    ],
)
def test_only_a_method_without_arguments_counts(member, counts):
    kind = type("Client", (), {"settings": member})
    assert (has_settings(kind), has_settings(kind())) == (counts, counts)
