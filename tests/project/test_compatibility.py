"""Tests the promises of docs/compatibility.md. The templates have their own tests."""

from __future__ import annotations

import re
from pkgutil import resolve_name

import pytest

from tests.support.doc_pages import PAGES, ROOT

MANUAL = "\n".join(page.read_text() for name, page in PAGES.items() if name != "CHANGELOG.md")
IMPORTED = {
    f"{module}.{name}"
    for module, names in re.findall(r"(?m)^ *from (harness[\w.]*) import ([\w, ]+)", MANUAL)
    for name in re.findall(r"\w+", names)
}
NAMED = {*re.findall(r"(?<![\w./-])harness(?:\.\w+)+", MANUAL)}
FILES = {"harness.toml", "harness.schema.json", "harness.yml", "harness.Dockerfile"}


@pytest.mark.parametrize("names", [IMPORTED, NAMED - FILES], ids=["imported", "named"])
def test_every_name_in_the_manual_exists(names: set[str]) -> None:
    assert names
    for name in names:
        resolve_name(name)


def test_each_release_has_samples() -> None:
    text = PAGES["compatibility.md"].read_text()
    commits = re.findall(r"(?m)^\| \d+\.\d+\.\d+ \| (\w+) \|$", text)
    archives = {path.name for path in (ROOT / "tests" / "stored").glob("*.tar.xz")}
    assert archives == {f"{commit}.tar.xz" for commit in commits}
