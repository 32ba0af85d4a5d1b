"""Tests that a run neither meets the user's own containers nor moves the user's tags."""

from __future__ import annotations

import asyncio
import json
import secrets
import socket
from contextlib import ExitStack, closing
from types import SimpleNamespace
from typing import Any, cast

import pytest

import harness
from harness.runtime.docker import compose_config, leftovers
from harness.runtime.docker.compose_builds import provide_images
from harness.runtime.docker.engine import Engine
from tests.compose.compose_files import (
    built_images,
    docker,
    inside,
    left_over,
    node,
    remove_built_images,
    write,
)
from tests.programs.redirected_store import Store

pytestmark = pytest.mark.docker

PROJECT = "com.docker.compose.project"
CALL_B = (
    "import socket\ntry: socket.create_connection(('b', 8000)); print('reached')\nexcept OSError: 0"
)


@pytest.fixture(scope="module")
def mine(image, tmp_path_factory):
    """A project, and the user's network, application, images and port that it names."""
    folder, name = tmp_path_factory.mktemp("sealed"), f"quorum-test-{secrets.token_hex(4)}"
    (folder / "base.Dockerfile").write_text(f"FROM {image}\nENV VERSION=new\n")
    (folder / "Dockerfile").write_text(f"FROM {name}:base\n")
    with ExitStack() as stack:
        port = stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for tag in ("base", "prod"):
            docker("tag", image, f"{name}:{tag}")
            stack.callback(docker, "rmi", f"{name}:{tag}")
        stack.callback(remove_built_images, folder)
        docker("network", "create", "--internal", name)
        stack.callback(docker, "network", "rm", name)
        docker("run", "-di", "--name", name, "--network", name, "--dns", "127.0.0.1", image, "cat")
        stack.callback(docker, "rm", "-f", name)
        services = {
            "b": node(f"{name}:prod", "b", build=".", networks=["shop"], external_links=[name]),
            "proxy": node(*(f"{name}:prod", "b"), ports=[f"{port}:8000"], pull_policy="always"),
            "base": {
                "image": f"{name}:base",
                "build": {"context": ".", "dockerfile": "base.Dockerfile"},
                "command": "python3 -V",
                "network_mode": "bridge",
            },
        }
        file = write(folder, services, networks={"shop": {"external": True, "name": name}})
        yield SimpleNamespace(folder=folder, name=name, file=file, port=port)
    assert not left_over()


def observe(mine, **options):
    async def story():
        async with harness.cluster(
            compose=mine.file, client=Store, nodes=["b"], **options
        ) as cluster:
            b = cast(Any, cluster._cluster).processes.containers["b"]
            project = json.loads(docker("inspect", b))[0]["Config"]["Labels"][PROJECT]
            listed = docker(
                "ps", "--format", "{{.Ports}}", "--filter", f"label={PROJECT}={project}"
            )
            return SimpleNamespace(
                reached=bool(inside(mine.name, CALL_B)),
                version=inside(b, "import os; print(os.environ.get('VERSION'))"),
                published="->" in listed,
            )

    return asyncio.run(story())


@pytest.fixture(scope="module")
def seen(mine):
    return observe(mine)


def test_the_users_application_does_not_reach_the_copy(seen):
    assert not seen.reached


def test_the_copy_runs_although_its_port_is_in_use(seen):
    assert not seen.published


def test_the_copy_has_the_new_code_and_the_users_tags_stay(seen, mine, image):
    assert seen.version == "new"
    tags = image, f"{mine.name}:base", f"{mine.name}:prod"
    assert len({*docker("inspect", "--format", "{{.Id}}", *tags).split()}) == 1


@pytest.mark.soak
def test_the_users_application_reaches_the_copy_in_a_shared_network(mine):
    assert observe(mine, share="shop").reached


@pytest.mark.soak
def test_clients_in_the_hosts_network_do_not_reach_the_users_port(mine):
    with pytest.raises(harness.UsageError, match=f"Port {mine.port} of service proxy is in use"):
        observe(mine, host_network=True)


@pytest.mark.soak
@pytest.mark.usefixtures("seen")
def test_a_build_replaces_our_images_and_clean_finds_them(mine):
    before = built_images(mine.folder)
    with (mine.folder / "base.Dockerfile").open("a") as recipe:
        recipe.write("ENV FURTHER=1\n")
    with closing(Engine.connect()) as engine:
        file = compose_config.read(mine.file)
        assert not asyncio.run(provide_images(file, mine.file, ["b"], engine))
        removable = {
            image.id.removeprefix("sha256:")[:12] for image in leftovers.old_images(engine)
        }
    after = built_images(mine.folder)
    assert len(before) == len(after) == 2
    assert {*after} <= removable - {*before}
