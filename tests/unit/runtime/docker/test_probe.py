"""Tests how often the Docker runtime starts a container to try the agent's tools."""

from unittest.mock import AsyncMock, Mock

from harness.runtime.controls import TOOLS
from harness.runtime.docker import runtime


def test_each_image_is_tried_once_for_all_runs(monkeypatch):
    image, tried = Mock(return_value=None), AsyncMock(return_value=dict.fromkeys(TOOLS, "broken"))
    monkeypatch.setattr(runtime.Engine, "connect", Mock())
    monkeypatch.setattr(runtime.images, "existing", image)
    monkeypatch.setattr(runtime, "_abilities", tried)
    monkeypatch.setattr(runtime, "_probed", {})

    before_the_first_run = runtime.DockerRuntime()
    assert [*map(before_the_first_run.lacks, ("partition", "slow"))] == [None, None]
    assert (image.call_count, tried.call_count) == (1, 0)

    for name, tries in (("old", 1), ("old", 1), ("new", 2)):
        image.return_value = name
        assert "broken" in runtime.DockerRuntime().lacks("partition")
        assert tried.call_count == tries
