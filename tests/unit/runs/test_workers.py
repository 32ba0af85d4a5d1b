"""Tests what worker processes share with the harness."""

import os
from functools import partial

import pytest

from harness.core.util.answers import asked_once, reusing_answers
from harness.runs.workers import Workers, result_of


def test_answers_pass_in_both_directions():
    workers = Workers(1, asked_once)

    def in_worker(question):
        job = partial(asked_once, question)
        return result_of(workers.start(job, partial(str, "of the worker")))

    try:
        with reusing_answers():
            asked_once("a", lambda: "of the harness")
            assert [*map(in_worker, "ab")] == ["of the harness", "of the worker"]
            assert asked_once("b", lambda: "of the harness") == "of the worker"
        assert in_worker("a") == "of the worker"
    finally:
        workers.kill()


@pytest.mark.parametrize("apart", [False, True])
def test_a_worker_can_have_its_own_session(apart):
    workers = Workers(1, asked_once, apart=apart)
    try:
        assert (result_of(workers.start(os.getsid, 0)) != os.getsid(0)) == apart
    finally:
        workers.kill()
