"""Executes the steps of ``action.yml`` as GitHub does, with stand-ins for other actions."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from contextlib import chdir
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import mkdtemp
from typing import Any
from unittest.mock import patch

import yaml

from harness.runs import github_action
from tests.cli.commands import ROOT, environment

ACTION = yaml.safe_load((ROOT / "action.yml").read_text())
LONGEST_VARIABLE = 128 << 10
"""An input becomes an environment variable, whose length Linux limits."""

_TOKEN = re.compile(r"'[^']*'|[A-Za-z][\w-]*(?:\.[\w-]+)+|toJSON\(matrix\)|&&|\|\|")
_OUTPUT = re.compile(r"^([\w-]+)(?:=([^\n]*)|<<(\w+)\n(.*?)\n\3)$", re.MULTILINE | re.DOTALL)


class StepFailed(Exception):
    pass


@dataclass
class GitHub:
    """The caches and artifacts of a repository.

    ``programs`` is the folder with ``python``, ``pip`` and ``harness``. ``source`` is the action's.
    """

    folder: Path
    programs: Path
    source: Path = ROOT
    caches: dict[tuple[str, str], dict[str, bytes]] = field(default_factory=dict)
    """(key, path) → files. A cache is only found with the path with which it was saved."""
    artifacts: dict[tuple[int, str], dict[str, bytes]] = field(default_factory=dict)
    """(run, name) → files."""

    def job(self, files: dict[str, str], name="test", run=1, attempt=1, matrix=None) -> Job:
        """Starts a job on a new runner, with these files in its workspace."""
        top = self.folder / "runner"
        if top.exists():
            top.rename(mkdtemp(dir=self.folder))
        for it in ("work", "temp"):
            (top / it).mkdir(parents=True)
        for path, text in files.items():
            (top / "work" / path).write_text(text)
        env = environment() | {
            "GITHUB_PATH": str(top / "path"),
            "GITHUB_ACTIONS": "true",
            "GITHUB_ACTION_PATH": str(self.source),
            "GITHUB_JOB": name,
            "GITHUB_RUN_ID": str(run),
            "GITHUB_RUN_ATTEMPT": str(attempt),
            "GITHUB_OUTPUT": str(top / "output"),
            "GITHUB_STEP_SUMMARY": str(top / "summary.md"),
            "RUNNER_ENVIRONMENT": "self-hosted",
            "RUNNER_TEMP": str(top / "temp"),
        }
        return Job(self, top / "work", env, run, matrix)


@dataclass
class Job:
    """A job. ``failed`` and ``log`` describe its last use of the action."""

    github: GitHub
    workspace: Path
    env: dict[str, str]
    run: int
    matrix: dict[str, Any] | None
    failed: bool = False
    log: str = ""
    signals: list[tuple[str, int]] = field(default_factory=list)
    """Cancels the job: when a text appears in the log, only the step's process gets its signal."""

    def use(self, inputs: dict[str, str] | None = None) -> dict[str, str]:
        """Executes the action, and returns its outputs."""
        defaults = {name: it.get("default", "") for name, it in ACTION["inputs"].items()}
        assert (inputs or {}).keys() <= defaults.keys()
        values = {f"inputs.{name}": it for name, it in (defaults | (inputs or {})).items()}
        values |= {"runner.temp": self.env["RUNNER_TEMP"]}
        values |= {"runner.environment": self.env["RUNNER_ENVIRONMENT"]}
        values |= {"toJSON(matrix)": json.dumps(self.matrix, indent=2)}
        self.failed, self.log = False, ""
        for step in ACTION["runs"]["steps"]:
            condition = step.get("if", "True")
            outcome, outputs = "skipped", {}
            if ("always()" in condition or not self.failed) and _evaluate(condition, values):
                try:
                    outcome, outputs = "success", self._execute(step, values)
                except StepFailed as error:
                    outcome = "failure"
                    self.log += f"Error: {error}\n"
                    self.failed |= not step.get("continue-on-error")
            values[f"steps.{step.get('id')}.outcome"] = outcome
            values |= {f"steps.{step.get('id')}.outputs.{name}": it for name, it in outputs.items()}
        return {name: _fill(it["value"], values) for name, it in ACTION["outputs"].items()}

    def _execute(self, step: dict[str, Any], values: dict[str, str]) -> dict[str, str]:
        given = {
            name: _fill(it, values) for name, it in step.get("with", step.get("env", {})).items()
        }
        if any(len(it.encode()) >= LONGEST_VARIABLE for it in given.values()):
            raise StepFailed("Argument list too long")
        if "run" in step:
            assert step["shell"] == "bash"
            return self._bash(_fill(step["run"], values), given)
        stand_ins: dict[str, Any] = {
            "actions/setup-python": self._setup_python,
            "actions/cache/restore": self._restore,
            "actions/cache/save": self._save,
            "actions/upload-artifact": self._upload,
        }
        arguments = {name.replace("-", "_"): it for name, it in given.items()}
        return stand_ins[step["uses"].partition("@")[0]](**arguments) or {}

    def _setup_python(self, python_version: str, update_environment="true") -> dict[str, str]:
        if update_environment == "true":
            self.env["PATH"] = f"{self.github.programs}:{self.env['PATH']}"
        return {"python-path": f"{self.github.programs}/python", "python-version": python_version}

    def _bash(self, script: str, env: dict[str, str]) -> dict[str, str]:
        output = Path(self.env["GITHUB_OUTPUT"])
        output.write_text("")
        output.with_name("step.sh").write_text(script)
        bash = ["bash", "--noprofile", "--norc", "-eo", "pipefail", output.with_name("step.sh")]
        with subprocess.Popen(
            ["env", "--default-signal=INT", *bash],
            env=self.env | env,
            cwd=self.workspace,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as step:
            assert step.stdout
            for line in step.stdout:
                self.log += line
                if self.signals and self.signals[0][0] in line:
                    self.failed = True
                    step.send_signal(self.signals.pop(0)[1])
        if step.returncode:
            raise StepFailed(f"Process completed with exit code {step.returncode}.")
        if output.with_suffix(".arguments").exists():
            self._run_module(output)
        return {it[1]: it[2] or it[4] or "" for it in _OUTPUT.finditer(output.read_text())}

    def _run_module(self, output: Path) -> None:
        """Makes the call that ``python`` has recorded. A new process would need a second."""
        files = output.with_suffix(".arguments"), output.with_suffix(".variables")
        arguments, variables = (file.read_text().split("\0")[:-1] for file in files)
        files[0].unlink()
        with (
            chdir(self.workspace),
            patch.dict(os.environ, [it.split("=", 1) for it in variables], clear=True),
            patch.object(sys, "argv", arguments),
        ):
            github_action._main()

    def _restore(self, path: str, key: str, restore_keys: str = "") -> dict[str, str]:
        newest = [name for name, saved in reversed(self.github.caches) if saved == path]
        starts = [key, *restore_keys.splitlines()]
        found = next((name for start in starts for name in newest if name.startswith(start)), None)
        if found is None:
            return {}
        for name, content in self.github.caches[found, path].items():
            (self.workspace / name).parent.mkdir(parents=True, exist_ok=True)
            (self.workspace / name).write_bytes(content)
        return {"cache-hit": str(found == key).lower()}

    def _save(self, path: str, key: str) -> None:
        assert len(key) <= 512 and "," not in key
        if (key, path) in self.github.caches or not (files := self._files(path)):
            self.log += "Warning: Cache save failed.\n"
        else:
            self.github.caches[key, path] = files

    def _upload(self, name: str, path: str) -> None:
        if re.search(r'[":<>|*?\r\n\\/]', name):
            raise StepFailed("The artifact name is not valid.")
        if (self.run, name) in self.github.artifacts:
            raise StepFailed("An artifact with this name already exists on the workflow run.")
        top = self.workspace / path  # The names in an artifact are relative to its folder.
        if files := {
            os.path.relpath(self.workspace / name, top): data
            for name, data in self._files(path).items()
        }:
            self.github.artifacts[self.run, name] = files

    def _files(self, pattern: str) -> dict[str, bytes]:
        path = self.workspace / pattern
        found = (it for top in path.parent.glob(path.name) for it in (top, *top.rglob("*")))
        return {
            os.path.relpath(it, self.workspace): it.read_bytes() for it in found if it.is_file()
        }


def _fill(text: str, values: dict[str, str]) -> str:
    return re.sub(r"\$\{\{(.*?)\}\}", lambda match: str(_evaluate(match[1], values)), text)


def _evaluate(expression: str, values: dict[str, str]) -> object:
    """Evaluates an expression of GitHub by translating it to Python."""

    def translate(match: re.Match[str]) -> str:
        token = match[0]
        operator = {"&&": "and", "||": "or"}.get(token)
        return operator or (token if token.startswith("'") else repr(values.get(token, "")))

    return eval(_TOKEN.sub(translate, expression).strip(), {"always": lambda: True})


PROGRAMS = {
    # Like the builds of setup-python outside their usual folder, it needs help to find libpython.
    # It leaves the action's module to the test's process, unless the job sets OWN_PROCESS.
    "python": f"""
        [ "${{LD_LIBRARY_PATH%%:*}}" = "${{0%/bin/python}}/lib" ] || exit 127
        if [ "$3" = pip ]; then shift 3; exec "${{0%/*}}/pip" "$@"; fi
        if [ "$3" = harness.runs.github_action ] && [ -z "$OWN_PROCESS" ]; then
            shift 2
            printf '%s\\0' "$@" >"$GITHUB_OUTPUT.arguments"
            exec env -0 >"$GITHUB_OUTPUT.variables"
        fi
        exec {sys.executable} "$@"
    """,
    "pip": 'echo "pip $*"',
    # Prints its arguments, and adds a line to the results.
    "harness": """
        [ "${LD_LIBRARY_PATH%%:*}" = "${0%/bin/harness}/lib" ] || exit 127
        printf '<%s>' "$@"
        mkdir -p "${2#--out=}"
        echo "$MARK" >>"${2#--out=}/results.sqlite"
    """,
}


def install(github: GitHub, name: str, script: str) -> None:
    (github.programs / name).write_text(f"#!/bin/sh\n{script}\n")
    (github.programs / name).chmod(0o755)
