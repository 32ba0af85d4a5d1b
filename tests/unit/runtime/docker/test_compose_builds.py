"""Tests that a run builds and pulls under no tag of the user. Compose and the engine are false."""

from __future__ import annotations

import asyncio
import tarfile
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from harness.core.errors import UsageError
from harness.runtime.docker import compose, leftovers
from harness.runtime.docker.compose_builds import for_build, provide_images
from harness.runtime.docker.compose_images import REPOSITORY, image_of
from harness.runtime.docker.dockerfiles import with_images
from harness.runtime.docker.engine import DockerObject
from harness.runtime.docker.owner import CONTEXT


def project(**services):
    return {"name": "shop", "services": services}


@pytest.fixture
def execute(monkeypatch):
    monkeypatch.setattr(compose, "execute", execute := AsyncMock(return_value=None))
    return execute


def provide(file, names, *existing):
    engine = Mock(has_image=existing.__contains__, images=lambda _: [])
    return asyncio.run(provide_images(file, "compose.yml", names, engine)), engine


def test_all_users_of_a_built_image_get_our_tag():
    file = project(
        a={"build": "/shop", "image": "shop", "pull_policy": "build"},
        b={"image": "docker.io/library/shop:latest"},
        c={"image": "shop:1", "pull_policy": "always"},
        d={"build": "/shop", "image": "shop:1", "profiles": ["release"]},
    )
    made = compose.for_run(file, [], {}, iter(["10.0.1.0/24"]), False)["services"]
    assert made["a"]["image"].startswith(f"{REPOSITORY}:shop-")
    assert (made["b"]["image"], made["c"]["image"]) == (made["a"]["image"], "shop:1")
    assert {service["pull_policy"] for service in made.values()} == {"never"}
    assert not any("build" in service for service in made.values())


def test_a_tag_belongs_to_one_folder_whatever_the_arguments():
    def tag(**build):
        return image_of(project(a={"build": build}), "a")

    assert tag(context="/one") == tag(context="/one", args={"A": "1"}) != tag(context="/two")


def test_a_build_changes_no_other_image(tmp_path):
    build = {"context": "/shop", "tags": ["shop:2"], "cache_to": ["type=local"], "pull": True}
    file = project(a={"build": build}, b={"build": build, "image": "tool", "profiles": ["debug"]})
    for service in for_build(file, tmp_path)[0]["services"].values():
        assert service["image"].startswith(f"{REPOSITORY}:")
        assert service["build"].keys() == {"context", "labels"}
    assert build["tags"] == ["shop:2"]


@pytest.mark.parametrize(
    ("text", "changed"),
    [
        ("FROM base\nRUN echo base", "FROM ours\nRUN echo base"),
        (
            "from --platform=x \\\n  base as base\nFROM base",
            "from --platform=x \\\n  ours as base\nFROM base",
        ),
        ("ARG A=ba\nARG B=${A}se\nFROM $B", "ARG A=ba\nARG B=${A}se\nFROM ours"),
        ("ARG GIVEN=other\nFROM ${GIVEN}", "ARG GIVEN=other\nFROM ours"),
        ('FROM "${UNSET:-base}"', "FROM ours"),
        ("FROM base:2\nCOPY --from=base / /", "FROM base:2\nCOPY --from=ours / /"),
        ("RUN --mount=type=bind,from=base,dst=/a x", "RUN --mount=type=bind,from=ours,dst=/a x"),
    ],
)
def test_the_images_of_a_dockerfile_are_replaced(text, changed):
    def replace(image):
        return "ours" if image == "base" else image

    assert with_images(text, {"GIVEN": "base"}, replace) == changed


def test_an_image_is_built_after_and_on_our_copy_of_its_base(tmp_path, execute):
    (tmp_path / "Dockerfile").write_text("FROM base")
    (tmp_path / "Dockerfile.dockerignore").write_text("secret")
    (copies := tmp_path / "copies").mkdir()
    contexts = {"tools": "docker-image://base"}
    file = project(
        app={"build": str(tmp_path), "image": "app"},
        worker={"image": "app"},
        tool={"build": {"context": "/tool", "additional_contexts": contexts}},
        base={"build": str(tmp_path), "image": "base"},
    )
    builds = {name: it.get("build") for name, it in for_build(file, copies)[0]["services"].items()}
    ours, copy = image_of(file, "base"), builds["app"]["dockerfile"]
    assert Path(copy).read_text() == f"FROM {ours}"
    assert Path(f"{copy}.dockerignore").read_text() == "secret"
    assert builds["tool"]["additional_contexts"] == {"tools": f"docker-image://{ours}"}
    assert "dockerfile" not in builds["base"], "it extends the user's image of its own name"
    provide(file, ["worker"])
    commands = [call.args[4:] for call in execute.call_args_list]
    assert commands == [("build", "base"), ("build", "app", "tool")]


def test_images_that_are_built_on_each_other_are_refused(execute):
    def service(name, base):
        return {"image": name, "build": {"dockerfile_inline": f"FROM {base}"}}

    with pytest.raises(UsageError, match="images of a and b are built on each other"):
        provide(project(a=service("a", "b"), b=service("b", "a")), ["a"])


def test_only_missing_images_are_pulled(execute):
    file = project(a={"image": "old", "pull_policy": "always"}, b={"image": "new"})
    provide(file, ["a", "b"], "old")
    assert [call.args[4:] for call in execute.call_args_list] == [("pull", "b")]


def test_after_a_failed_build_our_tag_gets_a_copy_of_the_users_image(execute):
    execute.return_value = "no network"
    file = project(a={"build": "/shop", "image": "shop:1"}, b={"build": "/shop"})
    error, engine = provide(file, ["a"], "shop:1")
    ((context, tag, _),) = (call.args for call in engine.build.call_args_list)
    with tarfile.open(fileobj=context) as archive:
        recipe = archive.extractfile("Dockerfile")
        assert recipe and recipe.readline() == b"FROM shop:1\n"
    assert (error, tag) == ("no network", image_of(file, "a"))


def test_only_replaced_images_and_those_without_a_folder_are_stale(tmp_path):
    def image(name, folder):
        return DockerObject(name.rpartition(":")[2], name, {CONTEXT: str(folder)})

    stale = [image("replaced", tmp_path), image(f"{REPOSITORY}:gone", tmp_path / "gone")]
    kept = [
        image(f"{REPOSITORY}:current", tmp_path),
        image("being-built", tmp_path.parent),
        image("mine:1", tmp_path / "gone"),
    ]
    engine = Mock(images=lambda _: [*stale, *kept])
    leftovers.remove_stale_builds(engine, [str(tmp_path)])
    assert [call.args[0] for call in engine.remove_image.call_args_list] == [
        it.name for it in stale
    ]
