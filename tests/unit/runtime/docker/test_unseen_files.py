"""Tests which files of this host a build gets, and which ones a node misses."""

import pytest

from harness.runtime.docker.hidden_files import why_hidden
from harness.runtime.docker.origins import is_sent


@pytest.mark.parametrize(
    ("lists", "name", "counts"),
    [
        ({".dockerignore": "*\n!**/src\n"}, "src/main/Raft.java", True),
        ({".dockerignore": "*\n!**/src\n"}, "modules/raft/src/log.rs", True),
        ({".dockerignore": "*\n!**/src\n"}, "modules/raft/target/log.o", False),
        ({".dockerignore": "BUILD\n"}, "build/server.jar", True),
        ({".dockerignore": "# built\n/build/\n"}, "build/libs/server.jar", False),
        ({".dockerignore": "**/logs\n"}, "a/b/logs/c/today", False),
        ({".dockerignore": "build\n", "Dockerfile.dockerignore": ".git\n"}, "build/a.jar", True),
        ({".dockerignore": "build\n", "other.dockerignore": ".git\n"}, "build/a.jar", True),
    ],
)
def test_the_files_of_a_build(tmp_path, lists, name, counts):
    for file, text in lists.items():
        (tmp_path / file).write_text(text)
    assert is_sent(tmp_path, [tmp_path / "other"])(tmp_path / name) is counts


@pytest.mark.parametrize(
    ("program", "line", "is_named"),
    [
        ("sh", "start.sh: 1: exec: {hidden}/store: not found", True),
        ("sh", "sh: 1: exec: {shown}/link: not found", True),
        ("env", "env: ‘store’: No such file or directory", True),
        ("store", "ModuleNotFoundError: No module named 'raft'", True),
        ("sh", "the store is locked", False),
        ("sh", "sh: 1: {hidden}/typo: not found", False),
        ("sh", "/" + "long" * 2000, False),
    ],
    ids=["script", "link", "PATH", "another Python", "other reason", "no file", "long"],
)
def test_a_file_that_a_node_cannot_see(tmp_path, monkeypatch, program, line, is_named):
    (hidden := tmp_path / "hidden").mkdir()
    (shown := tmp_path / "shown").mkdir()
    (hidden / "store").touch(0o755)
    (shown / "link").symlink_to(hidden / "store")
    monkeypatch.setenv("PATH", str(hidden))
    reason = why_hidden([program], [line.format(hidden=hidden, shown=shown)], [str(shown)])
    assert f"cannot see {hidden}/store," in reason if is_named else not reason
