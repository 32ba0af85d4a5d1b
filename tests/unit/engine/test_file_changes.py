"""A watch looks at files when they change, and otherwise sleeps."""

from __future__ import annotations

import asyncio
from contextlib import closing

import pytest

from harness.engine import file_changes
from harness.engine.file_changes import FileWatch


async def some_turns() -> None:
    for _ in range(20):
        await asyncio.sleep(0)


def looks_after(monkeypatch, folder, *changes, more=()) -> list[int]:
    """The number of looks at first, and after each change."""
    monkeypatch.setattr(file_changes, "CALM_S", 3600)
    looks, counts, answers = [], [], iter(more)

    def look():
        looks.append(1)
        return next(answers, False)

    async def watch():
        with closing(FileWatch([folder], look, 0)):
            for change in (lambda: None, *changes):
                change()
                await some_turns()
                counts.append(len(looks))
        await some_turns()
        assert len(looks) == counts[-1]

    asyncio.run(watch())
    return counts


@pytest.mark.linux
def test_only_a_change_causes_a_look(tmp_path, monkeypatch):
    log = tmp_path / "log"
    changes = lambda: log.write_text("new"), log.read_text, lambda: log.write_text("again")
    assert looks_after(monkeypatch, tmp_path, *changes) == [1, 2, 2, 3]


@pytest.mark.linux
def test_a_look_with_more_to_do_is_repeated(tmp_path, monkeypatch):
    assert looks_after(monkeypatch, tmp_path, more=(True, True)) == [3]


def test_a_folder_without_reports_is_polled(tmp_path, monkeypatch):
    first, later = looks_after(monkeypatch, tmp_path / "missing", lambda: None)
    assert 1 < first < later
