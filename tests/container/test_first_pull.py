"""The first run pulls the nodes' base image. Here a real engine pulls from a real registry."""

from __future__ import annotations

import asyncio
import os
import re
import socket
import tarfile
import threading
import time
from contextlib import closing

import pytest

from harness.core.cluster import Provision
from harness.core.errors import EnvironmentFailure
from harness.runtime.docker import DockerRuntime, hostbase, images, pulls
from harness.runtime.docker.engine import Engine, EngineFailure
from tests.cli.commands import SLOW_START, harness, need
from tests.container.bases import docker
from tests.container.registry import proxy, running_registry

pytestmark = pytest.mark.docker


@pytest.fixture(scope="module")
def engine():
    need("docker")
    with closing(Engine.connect()) as engine:
        yield engine


@pytest.fixture(scope="module")
def registry(engine, tmp_path_factory):
    with running_registry(tmp_path_factory.mktemp("registry")) as address:
        yield address


def push(archive, image):
    docker("import", "--change", f"ENV PATH={hostbase.PATH}", archive, image)
    try:
        docker("push", image)
    finally:
        docker("image", "rm", image)


@pytest.fixture
def small(registry, tmp_path):
    """The name of an image of 2 MB in the registry. The engine has never downloaded its layer."""
    archive = tmp_path / "layer.tar"
    archive.write_bytes(images.archive({"noise": os.urandom(2_000_000)}).getvalue())
    push(archive, f"{registry}/small:1")
    return "small:1"


@pytest.fixture
def resume():
    event = threading.Event()
    yield event
    event.set()


def stalling_until(resume):
    def deliver(layer):
        yield layer[:1_000_000]
        resume.wait()
        yield layer[1_000_000:]

    return deliver


def only_base(image, monkeypatch):
    monkeypatch.setattr(images, "SLIM", image)
    monkeypatch.setattr(hostbase, "unavailable", lambda: "the host is not Linux")


@pytest.mark.soak
def test_a_slow_pull_shows_its_progress_and_ends(engine, registry, small, resume, monkeypatch):
    monkeypatch.setattr(pulls, "REPORT_S", 0)
    monkeypatch.setattr(pulls, "FIRST_ANSWER_S", 600)
    lines = []

    def say(line):
        # The registry has answered, so this limit must not count any more.
        monkeypatch.setattr(pulls, "FIRST_ANSWER_S", -1 if " MB" in line else 600)
        lines.append(line)
        if " MB" in line and lines.count(line) == 3:
            resume.set()

    with proxy(registry, stalling_until(resume)) as address:
        pulls.pull(engine, f"{address}/{small}", say, threading.Event(), is_optional=True)
    engine.remove_image(f"{address}/{small}")
    assert re.search(r"(?s)first run.* [01]\.\d of 2\.0 MB.*unpacking", "\n".join(lines))


@pytest.mark.soak
def test_a_pull_that_stalls_is_given_up(engine, registry, small, resume, monkeypatch):
    monkeypatch.setattr(pulls, "REPORT_S", 0)

    def say(line):
        if " MB" in line:
            monkeypatch.setattr(pulls, "SILENCE_S", 0.1)

    with proxy(registry, stalling_until(resume)) as address:
        only_base(f"{address}/{small}", monkeypatch)
        with pytest.raises(EnvironmentFailure, match=r"no progress .* of 2.0 MB.*`docker pull "):
            images.ensure(engine, say)


@pytest.mark.soak
def test_an_interruption_does_not_wait_for_the_pull(registry, small, resume, tmp_path, monkeypatch):
    monkeypatch.setattr(pulls, "SILENCE_S", 100_000)

    async def interrupted():
        task = asyncio.current_task()
        request = Provision(
            "pull", ("n1",), tmp_path, say=lambda line: small in line and task.cancel()
        )
        async with DockerRuntime().provision(request):
            pytest.fail("the pull cannot have ended")

    with proxy(registry, stalling_until(resume)) as address:
        only_base(f"{address}/{small}", monkeypatch)
        with pytest.raises(asyncio.CancelledError):
            asyncio.run(interrupted())


@pytest.mark.soak
def test_a_damaged_layer_is_reported_in_one_line(engine, registry, small, monkeypatch):
    with proxy(registry, lambda layer: [layer[::-1]]) as address:
        only_base(f"{address}/{small}", monkeypatch)
        with pytest.raises(EnvironmentFailure, match=r"\A.*digest.*`docker pull .*\Z"):
            images.ensure(engine, print)


def test_an_unknown_image_is_reported(engine, registry, monkeypatch):
    only_base(f"{registry}/unknown:1", monkeypatch)
    with pytest.raises(EnvironmentFailure, match="not found"):
        images.ensure(engine, print)


def test_a_silent_registry_hardly_delays_another_base(engine, monkeypatch):
    monkeypatch.setattr(pulls, "FIRST_ANSWER_S", 0.1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        image = f"127.0.0.1:{silent.getsockname()[1]}/python:1"
        with pytest.raises(EngineFailure, match=r"for 0.1 s \(waiting for the registry"):
            pulls.pull(engine, image, print, threading.Event(), is_optional=True)


@pytest.mark.soak
def test_the_first_run_survives_a_cut_and_a_long_silence(engine, registry, tmp_path, monkeypatch):
    with (tmp_path / "base.tar").open("wb") as archive:
        hostbase.write(archive)
    with tarfile.open(archive.name, "a") as tar:  # The engine downloads only an unknown layer.
        tar.addfile(tarfile.TarInfo(os.urandom(8).hex()))
    push(archive.name, f"{registry}/python:1")
    attempts = []

    def deliver(layer):
        attempts.append(len(layer))
        if len(attempts) > 1:
            yield layer[:1_000_000]
            time.sleep(pulls.FIRST_ANSWER_S + 4)
            yield layer[1_000_000:]

    with proxy(registry, deliver) as address:
        only_base(f"{address}/python:1", monkeypatch)
        try:
            options = ("--runtime=docker", "--nodes=3", "--nemesis=partition", "--time-limit=15")
            done = harness("run", *options, SLOW_START, cwd=tmp_path)
        finally:
            for image in filter(engine.has_image, (*images.candidates(), images.SLIM)):
                engine.remove_image(image)
    output = done.stdout + done.stderr
    print(output)
    assert (done.returncode, len(attempts)) == (0, 2)
    assert re.search(r"pulling \S+ [\d.]+ of [\d.]+ MB", output)
