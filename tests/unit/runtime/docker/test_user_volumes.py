"""Tests which volumes that a Compose file declares are copied, left alone or refused."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from harness.core.errors import UsageError
from harness.runtime.docker import bind_mounts
from harness.runtime.docker.user_volumes import as_bind_mounts

NFS = {"type": "nfs", "o": "addr=nas.invalid,rw", "device": ":/shop"}


def file_with(volume, mount="data:/data"):
    return {"services": {"a": {"volumes": [mount]}}, "volumes": {"data": volume}}


def test_a_share_is_opened_read_only_and_copied(tmp_path):
    file = file_with({"driver_opts": NFS})
    ((path, volume),) = as_bind_mounts(file, Mock()).items()
    assert volume.options == NFS | {"o": "addr=nas.invalid,rw,ro"}
    (source,) = bind_mounts.sources(file, tmp_path)
    assert (source.path, source.written) == (path, True)


def test_the_engine_does_not_fill_a_folder_that_is_only_read():
    file = file_with({"driver_opts": {"o": "bind", "device": "/shop"}}, "data:/data:ro")
    as_bind_mounts(file, Mock())
    assert file["services"]["a"]["volumes"] == ["data:/data:ro,nocopy"]


@pytest.mark.parametrize(
    "volume", [None, {"driver": "cloud"}, {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}]
)
def test_a_new_volume_stays(volume):
    file = file_with(volume)
    assert not as_bind_mounts(file, Mock())
    assert file == file_with(volume)


@pytest.mark.parametrize(
    "file",
    [
        file_with({"driver": "cloud", "driver_opts": {"bucket": "shop"}}),
        file_with({"driver": "cloud", "driver_opts": {"bucket": "shop"}}, "data:/data:ro"),
        file_with(None, {"type": "cluster", "source": "data", "target": "/data"}),
    ],
)
def test_what_cannot_be_copied_is_refused(file):
    with pytest.raises(UsageError, match="volume data"):
        as_bind_mounts(file, Mock())
