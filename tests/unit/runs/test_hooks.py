"""Tests that the hooks of plug-ins are declared, and that a misspelt one gets a warning."""

from __future__ import annotations

import ast
import importlib
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.core.plan import RunSpec
from harness.core.plugins import PLUGGED
from harness.core.traits import WorkloadTraits
from harness.runs.plan import plugins
from harness.runs.plan.misspellings import CLIENT_HOOKS, misspellings
from harness.runs.plan.prepare import prepare

ROOT = Path(__file__).parents[3]

NO_HOOKS = {
    "the services of a cluster": "target node_services",
    "Python and pytest": "F_SETSIG TCP_KEEPIDLE cache co_filename encoding errno fdatasync "
    "fixturenames getuid ipv4_mapped memfd_create reason register_at_fork sched_getaffinity "
    "sched_setaffinity sqlite_errorcode strerror",
    "SQL drivers": "autocommit cursor dbapi_connection lastrowid paramstyle prepare_threshold "
    "raw_connection rowcount",
    "embedded classes and connections": "driver_modules shared",
    "parts that only some clusters have": "client_network clocks dial disks hidden network request",
    "declared members": "columns description functions model name pid statuses transaction watch",
}


def literal_names(path: Path) -> Iterator[str]:
    source = path.read_text()
    for node in ast.walk(ast.parse(source if "attr(" in source else "")):
        match node:
            case ast.Call(ast.Name("getattr" | "hasattr"), [_, ast.Constant(str(name)), *_]):
                yield name


def test_no_new_hook_is_found_by_its_name():
    allowed = {*CLIENT_HOOKS, *" ".join(NO_HOOKS.values()).split()}
    undeclared = {
        (name, path.name)
        for folder in ("harness", "nemesis", "reports", "target", "workloads")
        for path in (ROOT / folder).rglob("*.py")
        for name in literal_names(path)
        if name not in allowed and not name.startswith("_")
    }
    assert not undeclared, "Declare a hook in core/traits.py. Add other names to NO_HOOKS."


def test_a_trait_replaces_only_its_own_default():
    traits = WorkloadTraits.of(type("Workload", (), {"in_step": True}))
    assert (traits.in_step, traits.defines) == (True, ())
    assert not WorkloadTraits.of(object()).in_step


@pytest.mark.parametrize(
    ("role", "body", "hook"),
    [
        ("workload", "def leave_key(self): ...", "leave_keys"),
        ("workload", "def __init__(self): self.catchup = 1", "catch_up"),
        ("nemesis", "color = 'process'", "colour"),
        ("nemesis", "least_ndoes = 2", "least_nodes"),
        ("target", "def statusses(self): ...", "statuses"),
        ("target", "traceFile = 'trace'", "trace_file"),
        ("checker", "descripton = ''", "description"),
        ("runtime", "def old_image(self): ...", "old_images"),
        ("client", "def setup_cluster(self): ...", "set_up_cluster"),
        ("client", "def leadr(self): ...", "leader"),
        ("client", "def setup_cluster(self): ...\n def read(self): self.setup_cluster()", None),
        ("client", "def setup_cluster(self): ...\n def set_up_cluster(self): ...", None),
        ("client", "header = reader = is_leader = closed = ready = _leader = LEADER = 1", None),
        ("client", "def __init__(self): self.member = self.setting = 1", None),
        ("workload", "def __init__(self, given): self.options = given", None),
        ("target", "status = log = seed = 1", None),
    ],
)
def test_a_misspelling_is_told_from_a_helper(tmp_path, monkeypatch, role, body, hook):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "own.py").write_text(f"class Own:\n {body}\n")
    kind = plugins.client(f"{tmp_path}/own.py")
    assert isinstance(kind, type)
    assert [meant for _, meant in misspellings(role, kind, [kind])] == ([hook] if hook else [])


def test_planning_warns_once(tmp_path, monkeypatch, capsys):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(PLUGGED, "nemeses", {})
    (tmp_path / "nap.py").write_text(
        "from harness.nemesis.pause import Pause\n"
        "class Nap(Pause):\n name = 'nap'\n least_node = 3\n"
    )
    for _ in range(2):
        prepare(RunSpec(runtime="sim", nemeses=("nap",), plugins=(f"{tmp_path}/nap.py",)))
    assert re.findall(r"`(\w+)`", capsys.readouterr().err) == ["least_node", "least_nodes"]


@pytest.mark.parametrize("role", ["checker", "client", "nemesis", "target", "workload"])
def test_templates_have_no_misspellings(role):
    module = importlib.import_module(f"harness.templates.{role}")
    kinds = [
        kind
        for kind in vars(module).values()
        if isinstance(kind, type) and kind.__module__ == module.__name__
    ]
    assert kinds
    assert not [pair for kind in kinds for pair in misspellings(role, kind, [kind])]
