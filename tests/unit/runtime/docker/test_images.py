"""Tests the image in which nodes run: its name, its content and its base."""

from __future__ import annotations

import ast
import sys
import tarfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Barrier
from typing import IO

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.errors import EnvironmentFailure
from harness.core.programs import Program
from harness.runtime.docker import hostbase, images, programs
from harness.runtime.docker.engine import DockerObject, Engine, EngineFailure, EngineInfo
from harness.runtime.docker.leftovers import remove_old_images
from harness.runtime.docker.owner import BUILT_ON

files = st.dictionaries(st.text(max_size=5), st.binary(max_size=5), max_size=4)
kinds = st.text(max_size=5)


@given(files, kinds, files, kinds)
def test_equal_inputs_equal_name(
    one: dict[str, bytes], kind: str, other: dict[str, bytes], other_kind: str
) -> None:
    same = (one, kind) == (other, other_kind)
    assert (images.name(one, kind) == images.name(other, other_kind)) is same
    assert images.name(dict(reversed(one.items())), kind) == images.name(one, kind)


@given(st.lists(st.text(max_size=2), min_size=1, max_size=4), st.data())
def test_where_a_part_ends_matters(parts: list[str], data: st.DataObject) -> None:
    joined = "".join(parts)
    cut = data.draw(st.integers(0, len(joined)))
    one, other = {"": joined.encode()}, {joined[:cut]: joined[cut:].encode()}
    assert (images.name(one, "") == images.name(other, "")) is (one == other)


class RunTime(ast.NodeTransformer):
    """Removes from a syntax tree the imports that only type checkers need."""

    def visit_If(self, node: ast.If) -> ast.AST | None:
        return None if ast.unparse(node.test) == "TYPE_CHECKING" else self.generic_visit(node)


@pytest.mark.slow
def test_the_files_stand_alone() -> None:
    """Whatever a module in the image imports must be in the image as well."""
    chosen = images.project_files()
    for name in ("__init__.py", "agent/__main__.py", "target/server.py"):
        assert f"harness/{name}" in chosen
    assert not [path for path in chosen if "adapters" in path]
    for path, content in chosen.items():
        for node in ast.walk(RunTime().visit(ast.parse(content))):
            match node:
                case ast.Import(names=names):
                    wanted = [alias.name for alias in names]
                case ast.ImportFrom(module=str(module)):
                    wanted = [module]
                case _:
                    continue
            for module in wanted:
                inside = f"{module.replace('.', '/')}.py" in chosen
                inside |= f"{module.replace('.', '/')}/__init__.py" in chosen
                standard = module.split(".")[0] in sys.stdlib_module_names
                assert inside or standard, f"{path} imports {module}"


def test_the_context_is_the_same_each_time() -> None:
    chosen = {"b/two.py": b"2", "a/one.py": b"1"}
    first = images.context(chosen).getvalue()
    assert images.context(dict(reversed(chosen.items()))).getvalue() == first
    with tarfile.open(fileobj=images.context(chosen)) as tar:
        assert sorted(tar.getnames()) == ["Dockerfile", "code/a/one.py", "code/b/two.py"]


@dataclass
class FakeEngine(Engine):
    """A fake Docker engine that records builds and pulls.

    ``there`` contains the images that exist. A build fails if its base image is in ``fails_on``.
    """

    there: set[str] = field(default_factory=set)
    pulls: bool = False
    fails_on: frozenset[str] = frozenset()
    architecture: str = "x86_64"
    done: list[str] = field(default_factory=list)
    contexts: list[IO[bytes]] = field(default_factory=list)
    built_on: dict[str, str] = field(default_factory=dict)

    def has_image(self, tag: str) -> bool:
        return tag in self.there

    def pull(self, image: str, timeout_s: float):
        self.done.append(f"pull {image}")
        if not self.pulls:
            raise EngineFailure("no such host", 500)
        yield {"status": "Pulling from library/python"}
        self.there.add(image)

    def info(self) -> EngineInfo:
        return EngineInfo("Debian", "linux", self.architecture, False)

    def import_image(self, archive: str, repository: str, tag: str, changes: list[str]) -> None:
        self.done.append("import")
        self.there.add(f"{repository}:{tag}")

    def build(self, context: IO[bytes], tag: str, arguments: Mapping[str, str]) -> None:
        base = arguments["BASE"]
        assert base in self.there
        self.done.append(f"build on {base.partition(':')[0]}")
        if base in self.fails_on:
            raise EngineFailure("apt-get: no network")
        self.contexts.append(context)
        self.there.add(tag)

    def images(self, label: str) -> list[DockerObject]:
        return [
            DockerObject(
                f"sha256:{tag[-3:]}",
                tag,
                {BUILT_ON: self.built_on[tag]} if tag in self.built_on else {},
            )
            for tag in sorted(self.there)
        ]

    def remove_image(self, tag: str) -> None:
        self.done.append(f"remove {tag}")
        self.there.remove(tag)


@pytest.fixture(autouse=True)
def _small_base(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hostbase, "unavailable", lambda: None)
    monkeypatch.setattr(hostbase, "fingerprint", lambda: "0123456789abcdef")
    monkeypatch.setattr(hostbase, "write", lambda out: out.write(b"tar"))
    monkeypatch.setattr("platform.machine", lambda: "x86_64")


def test_an_image_that_is_there_is_used() -> None:
    engine, lines = FakeEngine(pulls=True), list[str]()
    tag = images.ensure(engine, lines.append)
    assert engine.done == [f"pull {images.SLIM}", "build on python"]
    assert [line.split()[0] for line in lines] == ["pulling", "adding", "image"]
    assert images.ensure(engine, lines.append) == tag
    assert len(engine.done) == 2
    assert [line.split()[0] for line in lines] == ["pulling", "adding", "image"]


def test_runs_that_start_together_build_one_image(monkeypatch: pytest.MonkeyPatch) -> None:
    engine, together = FakeEngine(), Barrier(2)

    def machine() -> str:
        together.wait()  # Both have seen that the base is missing.
        return "x86_64"

    monkeypatch.setattr("platform.machine", machine)
    with ThreadPoolExecutor(2) as pool:
        assert len({*pool.map(images.ensure, [engine] * 2, [print] * 2)}) == 1
    assert engine.done[2:] == ["import", "build on quorum-harness-base"]


def test_a_base_that_is_there_is_not_pulled() -> None:
    engine = FakeEngine(there={images.SLIM})
    images.ensure(engine, lambda _: None)
    assert engine.done == ["build on python"]


def test_without_a_registry_the_base_is_made_from_the_host() -> None:
    engine, lines = FakeEngine(), list[str]()
    images.ensure(engine, lines.append)
    assert engine.done == [f"pull {images.SLIM}", "import", "build on quorum-harness-base"]
    assert "this host's own files" in lines[0]
    assert lines[0].endswith(f"({images.SLIM} is not available here)")


def test_a_base_without_tools_and_no_network_to_fetch_them() -> None:
    engine = FakeEngine(there={images.SLIM}, fails_on=frozenset({images.SLIM}))
    images.ensure(engine, lambda _: None)
    assert engine.done == ["build on python", "import", "build on quorum-harness-base"]


def test_an_engine_of_another_architecture() -> None:
    with pytest.raises(EnvironmentFailure, match=r"no such host.*aarch64.*x86_64"):
        images.ensure(FakeEngine(architecture="aarch64"), lambda _: None)


def test_without_any_base(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hostbase, "unavailable", lambda: "the host is not Linux")
    with pytest.raises(EnvironmentFailure, match="no such host"):
        images.ensure(FakeEngine(), lambda _: None)


def test_only_old_images_of_the_harness_are_removed() -> None:
    engine = FakeEngine(pulls=True)
    now = images.ensure(engine, lambda _: None)
    old = {"quorum-harness-node:111111111111", "quorum-harness-base:222222222222", "sha256:333"}
    foreign = {images.SLIM, "third/party:latest"}
    engine.there |= old | foreign
    assert len(remove_old_images(engine)) == 3
    assert engine.there == {now, *foreign}


class Shop:
    """A target whose servers need the given programs."""

    def __init__(self, *programs: Program) -> None:
        self.programs = programs


class Server(Shop):
    """A target whose command line contains the path of a file on this host."""

    folders = ("/tmp/shop",)


SHELL = Program("sh", "dash")
UNKNOWN = Program("unknown-program", "unknown-package")


def test_on_the_hosts_base_targets_use_this_hosts_programs() -> None:
    engine = FakeEngine()
    node = images.ensure(engine, lambda _: None)
    done = len(engine.done)
    assert programs.lacking(engine, SHELL) is None
    tag, folders = programs.provide(engine, node, Shop(SHELL), lambda _: None)
    assert (tag, len(engine.done)) == (node, done)
    assert {"/usr", "/etc"} <= set(folders)
    assert set(folders).isdisjoint({"/dev", "/proc", "/run", "/sys", "/tmp", "/var"})


def test_a_command_line_uses_this_hosts_programs_on_any_base() -> None:
    engine = FakeEngine(pulls=True)
    node = images.ensure(engine, lambda _: None)
    for made in (Server(SHELL), Server()):
        tag, folders = programs.provide(engine, node, made, lambda _: None)
        assert tag == node
        assert {"/usr", "/tmp/shop"} <= set(folders)


def test_a_target_without_programs_needs_only_the_image() -> None:
    assert programs.provide(FakeEngine(), "node", object(), lambda _: None) == ("node", ())


def test_a_targets_program_is_installed_on_an_official_base() -> None:
    engine = FakeEngine(pulls=True)
    node = images.ensure(engine, lambda _: None)
    assert programs.lacking(engine, UNKNOWN) is None
    assert programs.version(engine, UNKNOWN) is None
    tag, folders = programs.provide(engine, node, Shop(UNKNOWN), lambda _: None)
    assert (engine.done[-1], folders) == (f"build on {node.partition(':')[0]}", ())
    with tarfile.open(fileobj=engine.contexts[-1]) as tar:
        (entry,) = tar.getmembers()
        text = tar.extractfile(entry)
        assert text is not None
        assert b"install --no-install-recommends -y unknown-package" in text.read()
    done = len(engine.done)
    assert programs.provide(engine, node, Shop(UNKNOWN), lambda _: None) == (tag, ())
    assert len(engine.done) == done


def test_a_targets_program_that_is_not_available() -> None:
    engine = FakeEngine()
    assert programs.lacking(engine, UNKNOWN) == (
        "unknown-program is not installed here: apt-get install unknown-package"
    )
    node = images.ensure(engine, lambda _: None)
    with pytest.raises(EnvironmentFailure, match="apt-get install unknown-package"):
        programs.provide(engine, node, Shop(UNKNOWN), lambda _: None)


@pytest.mark.slow
def test_a_targets_image_is_old_if_its_base_is_old() -> None:
    engine = FakeEngine(pulls=True)
    node = images.ensure(engine, lambda _: None)
    now, _ = programs.provide(engine, node, Shop(SHELL), lambda _: None)
    old = f"{programs.REPOSITORY}:111111111111"
    engine.there.add(old)
    engine.built_on = {now: node, old: "quorum-harness-node:111111111111"}
    assert remove_old_images(engine) == [f"image {old[:40]} (of another version)"]
    assert now in engine.there
