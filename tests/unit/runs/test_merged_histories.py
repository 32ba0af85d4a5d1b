"""The files of several clients can be checked as one history."""

import json

import pytest

from tests.cli.commands import harness, last_json
from tests.unit.runs.home_made import FORMATS, as_edn, as_json, call, timed


def at(start, events):
    return timed(events, clock=lambda place: start + place)


def files(last):
    """Both programs call their client 0, and their first calls overlap."""
    first = at(10, call(0, "write", 4)) + at(40, call(0, "read", result=last))
    second = at(10, call(0, "read", result=4)) + at(20, call(0, "write", 5))
    return first, second


def check(folder, texts, *options):
    for name, text in zip("ab", texts, strict=True):
        (folder / name).write_text(text)
    return harness("check", "a", "b", *options, cwd=folder)


@pytest.mark.parametrize("write", FORMATS)
@pytest.mark.parametrize(("last", "code"), [(4, 1), (5, 0)])
def test_merged_files_have_one_verdict(tmp_path, write, last, code):
    found = last_json(check(tmp_path, map(write, files(last)), "--merge", "--json"))
    assert (found["exit_code"], found["operations"]) == (code, 4)


def test_lists_in_separate_vectors_are_merged(tmp_path):
    parts = at(10, call(0, "append", 4)), at(20, call(0, "read", result=[]))
    assert check(tmp_path, (f"[{as_edn(part)}]" for part in parts), "--merge").returncode == 1


def test_the_report_repeats_the_check_with_all_files(tmp_path):
    check(tmp_path, map(as_json, files(4)), "--merge", "--html", "page.html")
    assert "harness check a b --merge" in (tmp_path / "page.html").read_text()


def test_only_files_that_look_like_one_test_are_refused(tmp_path):
    texts = [*map(as_json, files(4))]
    done = check(tmp_path, texts, "--json")
    assert done.returncode == 2 and "--merge" in done.stderr
    assert [json.loads(line)["exit_code"] for line in done.stdout.splitlines()] == [2, 2]
    assert check(tmp_path, texts, "--no-merge", "--model", "register:initial=any").returncode == 0
    whole = as_json(timed(call(0, "write", 4) + call(1, "read", result=4)))
    assert check(tmp_path, [whole, whole]).returncode == 0


@pytest.mark.parametrize(
    ("second", "words"),
    [
        (as_json(call(1, "write", 5)), "needs a time"),
        (as_edn(at(20, call(1, "write", 5))), "b: --merge needs files of one format"),
        (as_json(at(50, call(1, "write", 5) + call(1, "write", 6)[1:])), "b:3:1: "),
    ],
    ids=["no times", "another format", "damage"],
)
def test_files_that_cannot_be_merged_are_refused(tmp_path, second, words):
    done = check(tmp_path, [as_json(files(4)[0]), second], "--merge")
    assert done.returncode == 2 and words in done.stderr
