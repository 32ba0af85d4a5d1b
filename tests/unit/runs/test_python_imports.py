"""Tests which imports count as the user's code."""

from __future__ import annotations

from harness.runs.setup.python_imports import imported_by


def test_a_checkout_of_the_harness_is_not_the_users_code(tmp_path):
    for package in ("harness", "driver"):
        (tmp_path / package).mkdir()
        (tmp_path / package / "__init__.py").touch()
    text = "import harness, driver\nfrom harness import Node"
    found = imported_by(tmp_path / "client.py", text, [tmp_path])
    assert {*found} == {tmp_path / "driver/__init__.py"}
