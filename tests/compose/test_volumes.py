"""Tests that a run reads the user's volumes and folders, and never changes them."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from typing import Any, cast

import pytest

import harness
from harness.runtime.docker import bind_mounts
from harness.runtime.docker.images import CODE
from tests.compose.compose_files import docker, left_over, node, write
from tests.programs.redirected_store import Store

pytestmark = pytest.mark.docker

OWN = "quorum-test-own"


@pytest.fixture(autouse=True)
def _only_the_engine_sees_files(monkeypatch):
    monkeypatch.setattr(bind_mounts, "_mode", lambda _: None)


async def in_node(file, command):
    async with harness.cluster(compose=file, client=Store, nodes=["b"]) as cluster:
        container = cast(Any, cluster._cluster).processes.containers["b"]
        return docker("exec", container, "sh", "-ec", command)


@pytest.mark.soak
def test_every_kind_of_volume_is_copied(image, tmp_path):
    kinds = ("external", "memory", "bound", "folder", "anonymous", "inherited")
    each = f"for kind in {' '.join(kinds)}; do %s /$kind/x; done"
    (tmp_path / "bound").mkdir()
    options = {
        "external": [],
        "empty": [],
        "memory": ["-otype=tmpfs", "-odevice=tmpfs"],
        "bound": ["-otype=none", "-oo=bind", f"-odevice={tmp_path}/bound"],
    }
    mounts = ["external:/external", "memory:/memory", "bound:/bound", "./folder:/folder"]
    job = {"image": image, "entrypoint": ["sh", "-c", ">/mine/job"], "volumes": ["external:/mine"]}
    # The image has files in CODE, with which the engine would fill an empty volume.
    reader = {"image": image, "entrypoint": ["cat"], "volumes": [f"empty:{CODE}:ro"]}
    server = node(image, "b", volumes=mounts, volumes_from=[f"container:{OWN}"])
    volumes = {name: {"external": True, "name": f"{OWN}-{name}"} for name in options}
    file = write(tmp_path, {"b": server, "job": job, "reader": reader}, volumes=volumes)
    with ExitStack() as stack:
        flags = [f"-v{tmp_path}/{name}:/{name}" for name in ("folder", "inherited")]
        for name, words in options.items():
            docker("volume", "create", *words, f"{OWN}-{name}")
            stack.callback(docker, "volume", "rm", f"{OWN}-{name}")
            flags.append(f"-v{OWN}-{name}:/{name}" + (":ro" if name == "empty" else ""))
        docker("run", "-di", "--name", OWN, "-v/anonymous", *flags, image, "cat")
        stack.callback(docker, "rm", "-fv", OWN)
        docker("exec", OWN, "sh", "-ec", each % "echo $kind >")
        seen = asyncio.run(in_node(file, f"{each % 'cat'}; {each % 'echo run >'}"))
        assert seen.split() == [*kinds]
        after = docker("exec", OWN, "sh", "-ec", f"{each % 'cat'}; echo /external/* /empty/*")
        assert after.split() == [*kinds, "/external/x", "/empty/*"]
    assert not left_over()


def test_a_copied_link_does_not_lead_back_to_the_users_folder(image, tmp_path):
    for name in ("outer", "mine"):
        (tmp_path / name).mkdir()
    (tmp_path / "outer/link").symlink_to(tmp_path / "mine")
    file = write(tmp_path, {"b": node(image, "b", volumes=["./outer:/a", "./outer/link:/b"])})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(bind_mounts, "resolved", lambda source, folder: folder / source)
        with pytest.raises(harness.EnvironmentFailure, match="symbolic link"):
            asyncio.run(in_node(file, ">/b/x"))
    assert not [*(tmp_path / "mine").iterdir()]
