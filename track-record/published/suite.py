"""Installs a version, and gives it the same command as all others."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import NamedTemporaryFile

from harness.core.errors import EnvironmentFailure
from harness.runtime import programs
from published.catalogue import CONFIG, Bug, Version
from published.debian import unpack
from published.evidence import violations

RESULT = "result.json"


@contextmanager
def configured(version: Version) -> Iterator[tuple[Path, dict[str, str]]]:
    """Installs a version. Yields its ``harness.toml``, and the variables that its servers need."""
    package = install(version.origin)
    folders = [*filter(None, (package, *map(install, version.drivers)))]
    path = [Path(sys.executable).parent, *(it / "bin" for it in folders), os.environ["PATH"]]
    env = {"PATH": ":".join(map(str, path)), "PYTHONPATH": ":".join(map(str, folders))}
    text = (version.folder / CONFIG).read_text()
    with NamedTemporaryFile("w", dir=version.folder, prefix=".", suffix=".toml") as config:
        config.write(text.replace("{package}", str(package)).replace("{version}", version.number))
        config.flush()
        yield Path(config.name), env


def search(version: Version, out: Path, budget_s: float, seed: int, enough: Sequence[Bug]) -> int:
    """Runs the suite and returns its exit code. Stops it when it has found all of ``enough``."""
    shutil.rmtree(out, ignore_errors=True)
    out.mkdir(parents=True)
    with configured(version) as (config, env), (out / "output.txt").open("w") as output:
        command = [sys.executable, "-P", "-m", "harness", "suite", str(config), "--no-shrink"]
        command += [f"--budget={budget_s}", f"--seed={seed}", f"--out={out}", "--keep=1000"]
        suite = subprocess.Popen(
            command, cwd=version.folder, env=os.environ | env, stdout=output, stderr=output
        )
        while suite.poll() is None:
            if enough and all(any(run.shows(it) for run in violations(out)) for it in enough):
                suite.terminate()
                break
            with suppress(subprocess.TimeoutExpired):
                suite.wait(2)
        code = suite.wait()
    (out / RESULT).write_text(json.dumps({"exit_code": code, "budget_s": budget_s, "seed": seed}))
    return code


def install(origin: str) -> Path | None:
    kind, _, package = origin.partition(":")
    if kind == "debian":
        return unpack(package)
    if kind == "host":
        name, _, number = package.partition("@")
        if number not in programs.run(["dpkg-query", "-W", "-f=${Version}", name]).stdout:
            raise EnvironmentFailure(f"Install Debian's {name} {number}.")
    return None if kind in ("host", "own") else programs.get(origin)
