"""Tests which work of Compose and of the engine is done only once. Both are false."""

from __future__ import annotations

import asyncio
from subprocess import CompletedProcess
from unittest.mock import AsyncMock, Mock

from harness.core.util.answers import reusing_answers
from harness.runtime.docker import compose, compose_config
from harness.runtime.docker.compose_builds import provide_images
from harness.runtime.docker.engine import ContainerStatus
from harness.runtime.docker.external import ExternalProcesses


def test_a_command_reads_a_project_once_and_each_reader_may_change_it(tmp_path, monkeypatch):
    (path := tmp_path / "compose.yml").touch()
    run = Mock(return_value=CompletedProcess((), 0, "services: {a: {image: store}}"))
    monkeypatch.setattr(compose_config, "run", run)
    monkeypatch.setattr(compose_config, "command", lambda: ("compose",))
    with reusing_answers():
        compose_config.read(str(path))["services"]["a"].clear()
        assert compose_config.read(str(path))["services"] == {"a": {"image": "store"}}
    assert run.call_count == 1
    compose_config.read(str(path))
    assert run.call_count == 2


def test_a_command_builds_again_only_if_the_recipe_differs_or_the_image_is_gone(monkeypatch):
    monkeypatch.setattr(compose, "execute", execute := AsyncMock(return_value=None))

    def builds(context, *, has_image=True):
        execute.reset_mock()
        file = {"name": "shop", "services": {"a": {"build": context}}}
        engine = Mock(has_image=lambda _: has_image, images=lambda _: [])
        asyncio.run(provide_images(file, "compose.yml", ["a"], engine))
        return execute.called

    with reusing_answers():
        assert builds(".") and not builds(".")
        assert builds("other") and builds(".", has_image=False)
    assert builds(".") and builds(".")


def test_the_log_of_an_ended_container_is_fetched_once_for_each_end(tmp_path):
    (tmp_path / "a").mkdir()
    engine = Mock()
    processes = ExternalProcesses(engine, AsyncMock(), {"a": "a"}, tmp_path, (), Mock())
    for ended_at in ("first", "first", "second", "second"):
        engine.inspect.return_value = ContainerStatus("a", "a", "exited", 0, {}, ended_at=ended_at)
        engine.log.return_value = ended_at.encode()
        asyncio.run(processes.state("a"))
        assert (tmp_path / "a/log.txt").read_text() == ended_at
    assert engine.log.call_count == 2
