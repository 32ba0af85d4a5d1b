"""Real servers start from the one command in the docstring of their example."""

from __future__ import annotations

import ast
import os
import re
import shlex

import pytest

from tests.cli.commands import ROOT, SLOW_START, harness_process, need
from tests.support.packages import need_programs
from tests.support.rates import conclusive

pytestmark = [pytest.mark.systems, pytest.mark.soak]


@pytest.mark.parametrize(
    ("example", "runtime"),
    [
        ("minio/client.py", "netns"),
        ("consul/watch.py", "netns"),
        pytest.param("etcd/client.py", "docker", marks=pytest.mark.docker),
    ],
)
def test_nodes_find_each_other_by_their_names(example, runtime, tmp_path, monkeypatch) -> None:
    need(runtime)
    text = ast.get_docstring(ast.parse((ROOT / "examples" / example).read_text())) or ""
    [origin] = re.findall(r"harness get (\S+)\)", text)
    monkeypatch.setenv("PATH", str(need_programs(origin)), prepend=os.pathsep)
    words = shlex.split(text[text.index("harness run") :])[1:]
    assert re.search(r"\{(nodes|peers)\S*:[^}]*\{node\}", words[-1])
    words += ["--nemesis=kill", "--time-limit=6", "--rate=20", "--seed=1", f"--runtime={runtime}"]
    done = conclusive(harness_process, *words, SLOW_START, f"--out={tmp_path}", cwd=ROOT)
    assert done.returncode == 0, done.stdout + done.stderr
