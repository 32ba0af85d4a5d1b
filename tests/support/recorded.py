"""Reads histories and values that a test has as text."""

from __future__ import annotations

from io import BytesIO

from harness.core.values import Value
from harness.histories.formats import read_source
from harness.histories.meanings import Meanings
from harness.histories.reading import Recorded
from harness.histories.source import Source, Text
from harness.histories.syntax.edn import forms_of
from harness.histories.syntax.tree import Tree


def read_text(content: str, path: str, format: str = "auto", **meanings: str) -> Recorded:
    return read_source(Source(BytesIO(content.encode()), path), format, Meanings(meanings))


def read_value(edn: str) -> Value:
    tree = Tree()
    (value,) = tree.values(forms_of(Text(f"[{edn}\n]".encode(), "f.edn"), tree).items)
    return value
