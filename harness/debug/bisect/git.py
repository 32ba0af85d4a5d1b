"""Calls git for a bisection. Commits are checked out in a temporary worktree.

So the user's files, index, branch and own ``git bisect`` stay as they are, even after a crash.

The worktree has only the submodules that the user has initialised.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeAlias

from harness.core.errors import EnvironmentFailure, UsageError
from harness.store.scratch import scratch_in

Mark: TypeAlias = Literal["good", "bad", "skip"]
"""The result for one commit, as a subcommand of ``git bisect``."""

_ONLY_SKIPPED_LEFT = 2
"""The exit code of ``git bisect`` if skipped commits hide the first bad commit."""


def environment() -> dict[str, str]:
    """The environment without the variables that would direct git to the user's files.

    Git sets these variables for hooks and aliases.
    """
    dropped = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE")
    return {name: it for name, it in os.environ.items() if name not in dropped}


@dataclass(frozen=True, slots=True)
class Checkout:
    """A working tree of a repository. ``root`` is its top folder."""

    root: Path

    @classmethod
    def here(cls) -> Checkout:
        """The working tree that contains the current folder.

        Raises:
            UsageError: there is none.
        """
        done = cls(Path.cwd())._run("rev-parse", "--show-toplevel")
        if done.returncode:
            raise UsageError(f"Change to your system's git repository ({_reason(done)}).")
        return cls(Path(done.stdout.rstrip("\n")))

    def is_bisecting(self) -> bool:
        """Whether ``git bisect start`` was called in this working tree."""
        return self._run("bisect", "log").returncode == 0

    def commit(self, name: str) -> str:
        """The hash of the commit with this name.

        Raises:
            UsageError: there is no such commit.
        """
        done = self._run("rev-parse", "--verify", "--end-of-options", f"{name}^{{commit}}")
        if done.returncode:
            shallow = self._git("rev-parse", "--is-shallow-repository") == "true"
            step = "Run `git fetch --unshallow`." if shallow else "See `git log --oneline`."
            raise UsageError(f"There is no commit {name!r}. {step}")
        return done.stdout.strip()

    def ends(self, good: str, bad: str) -> tuple[str, str]:
        """The hashes of the commits between which a bisection searches.

        If ``good`` is on another branch, the search begins where the branches separate.

        Raises:
            UsageError: a commit is unknown, or there is nothing between the commits.
        """
        first = self.commit(good)
        last = self.commit(bad)
        base = self._run("merge-base", first, last).stdout.strip()
        if base in ("", last):
            raise UsageError(f"{good} does not come before {bad}. Pass an older commit as --good.")
        return base, last

    def title(self, commit: str) -> str:
        """The short hash and the subject of a commit."""
        return self._git("log", "-1", "--no-show-signature", "--format=%h %s", commit, "--")

    @contextmanager
    def temporary(self, commit: str, parent: Path | None) -> Iterator[Checkout]:
        """Another working tree of this repository, below ``parent`` or else in TMPDIR.

        It is empty until :meth:`switch` is called.
        """
        with scratch_in(parent) as folder:
            # A Compose file may name a built image, whose name comes from that of the folder.
            root = folder.resolve() / self.root.name
            try:
                self._git("worktree", "add", "--detach", "--no-checkout", str(root), commit)
                yield Checkout(root)
            finally:
                self._run("worktree", "remove", "--force", "--force", str(root))

    def switch(self, commit: str) -> None:
        """Checks out a commit, and discards all changes. Use it only in a temporary working tree.

        Files that git ignores stay, so that builds are incremental.
        """
        self._git("checkout", "--force", "--detach", commit)
        self._git("clean", "--force", "--force", "-d")
        if (self.root / ".gitmodules").exists():
            self._git("submodule", "update", "--force", "--recursive")

    def bisect(self, good: str, bad: str, test: Callable[[str], Mark]) -> list[str]:
        """Calls ``test`` with the commits that git chooses. Returns the possible first bad commits.

        There are several, oldest first, if commits were skipped.
        """
        self._git("bisect", "start", "--no-checkout", bad, good, "--")
        marks: dict[str, Mark] = {good: "good", bad: "bad"}
        # When git has no further commit to test, it leaves BISECT_HEAD at a tested one.
        while len(left := self._left(marks)) > 1:
            commit = self.commit("BISECT_HEAD")
            if commit in marks:
                break
            marks[commit] = test(commit)
            self._git("bisect", marks[commit], commit, allowed=_ONLY_SKIPPED_LEFT)
        return left

    def _left(self, marks: dict[str, Mark]) -> list[str]:
        good = (commit for commit, mark in marks.items() if mark == "good")
        return self._git("rev-list", "--reverse", "refs/bisect/bad", "--not", *good, "--").split()

    def _git(self, *arguments: str, allowed: int = 0) -> str:
        done = self._run(*arguments)
        if done.returncode not in (0, allowed):
            raise EnvironmentFailure(f"git {arguments[0]} failed: {_reason(done)}")
        return done.stdout.strip()

    def _run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            # The user's hooks expect the user's working tree.
            ["git", "-c", f"core.hooksPath={os.devnull}", *arguments],
            cwd=self.root,
            env=environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            check=False,
        )


def _reason(done: subprocess.CompletedProcess[str]) -> str:
    return (done.stderr.strip().splitlines() or [f"exit code {done.returncode}"])[0]
