"""Keeps the list of functions above ruff's limit of complexity from growing."""

import json
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]

EXCEPTIONS = [
    "harness/checker/levels/version_graph.py version_graph",
    "harness/checker/models/initial_states.py _work",
    "harness/checker/transactions/explain.py _flaw_words",
    "target/node.py _carry_out",
    "tests/datadriven/interpreter.py _carry_out",
]
"""Remove a function when it has become simpler. Never add one."""


def test_only_the_listed_functions_are_too_complex():
    options = "--select=C901", "--ignore-noqa", "--exit-zero", "--no-cache", "--output-format=json"
    printed = subprocess.check_output([sys.executable, "-m", "ruff", "check", *options], cwd=ROOT)
    found = [
        f"{Path(it['filename']).relative_to(ROOT)} {it['message'].split('`')[1]}"
        for it in json.loads(printed)
    ]
    assert sorted(found) == EXCEPTIONS
