"""Tests that removing a run's objects depends on nothing else, and removes nothing else."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Any

import pytest

from harness.cli import main
from harness.core.cluster import Provision
from harness.runs.plan import plugins
from harness.runtime.docker import leftovers, runtime
from harness.runtime.docker.engine import DockerObject, EngineFailure
from harness.runtime.docker.provisioner import Provisioner


class FakeEngine:
    def __init__(self, stuck=""):
        self.stuck, self.left = stuck, {"a": "container", "b": "container", "net": "network"}
        self.left["hook"] = "container"

    def objects(self, label):
        labelled = ((name, kind) for name, kind in self.left.items() if name != "hook")
        return [DockerObject(name, name, {}, kind=kind) for name, kind in labelled]

    def containers(self, label):
        assert label == "com.docker.compose.project=harness-x"
        return [DockerObject("hook", "hook")]

    def remove(self, name, kind="container"):
        if name == self.stuck:
            raise EngineFailure(f"{name} is stuck")
        del self.left[name]

    def close(self): ...


@pytest.mark.parametrize("error", [EngineFailure("no logs"), OSError("disk full"), KeyError("bug")])
def test_everything_is_removed_although_saving_fails(error, tmp_path):
    class Failing(Provisioner):
        async def save(self):
            raise error

    engine: Any = FakeEngine()
    with suppress(KeyError):
        asyncio.run(Failing(engine, Provision("x", (), tmp_path), "", print, False).end())
    assert not engine.left


def test_an_object_that_cannot_be_removed_does_not_keep_the_others():
    engine: Any = FakeEngine("a")
    with pytest.raises(EngineFailure, match="a is stuck"):
        leftovers.remove(engine, "x")
    assert list(engine.left) == ["a"]


@pytest.mark.parametrize(
    ("options", "removes"), [([], False), (["--images", "--dry-run"], False), (["--images"], True)]
)
def test_clean_removes_images_only_with_its_option(options, removes, monkeypatch, capsys):
    removed: list[str] = []
    engine: Any = FakeEngine()
    engine.remove_image = removed.append
    monkeypatch.setattr(plugins, "found", lambda kind: ["docker"])
    monkeypatch.setattr(plugins, "runtime", lambda name: runtime.DockerRuntime())
    monkeypatch.setattr(runtime.DockerRuntime, "missing", lambda self: None)
    monkeypatch.setattr("harness.runtime.docker.engine.Engine.connect", lambda: engine)
    monkeypatch.setattr(leftovers, "dead_runs", lambda engine: {})
    monkeypatch.setattr(leftovers, "old_images", lambda engine: [DockerObject("1", "old:1")])
    assert main(["clean", *options]) == 0
    assert removed == ["old:1"] * removes
    assert ("old:1" in capsys.readouterr().out) == bool(options)
