"""Tests which imports count as the user's code."""

from __future__ import annotations

import os

from harness.runs.setup.python_imports import PythonImports


def test_a_checkout_of_the_harness_is_not_the_users_code(tmp_path):
    for package in ("harness", "driver"):
        (tmp_path / package).mkdir()
        (tmp_path / package / "__init__.py").touch()
    text = "import harness, driver\nfrom harness import Node"
    found = PythonImports().imported_by(tmp_path / "client.py", text)
    assert {*found} == {tmp_path / "driver/__init__.py"}


def test_more_folders_and_repeated_imports_need_no_more_looks_at_files(tmp_path, monkeypatch):
    (tmp_path / "lib/driver").mkdir(parents=True)
    (tmp_path / "lib/driver/wire.py").touch()
    looks = []
    stat = os.stat
    monkeypatch.setattr(os, "stat", lambda *it, **named: looks.append(it) or stat(*it, **named))

    def looks_with(count):
        imports = PythonImports()
        imports.add_root(tmp_path / "lib")
        for number in range(count):
            (tmp_path / f"other{number}").mkdir(exist_ok=True)
            imports.add_root(tmp_path / f"other{number}")
        looks.clear()
        found = imports.imported_by(tmp_path / "client.py", "import json, driver.wire\n" * count)
        assert {*found} == {tmp_path / "lib/driver/wire.py"}
        return len(looks)

    assert 0 < looks_with(1) == looks_with(50)
