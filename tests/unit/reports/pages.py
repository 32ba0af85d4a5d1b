"""Renders and parses the HTML page of a report."""

from __future__ import annotations

import base64
import gzip
import json
from html.parser import HTMLParser
from typing import Any

from harness.core.run import RunRecord
from harness.reports.model import build
from harness.reports.pages import html


class Page(HTMLParser):
    """A parsed page: its elements with their attributes, its scripts and styles, and its text."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.elements: list[tuple[str, dict[str, str]]] = []
        self.inline: list[tuple[str, dict[str, str], str]] = []
        self.words: list[str] = []
        self._open: tuple[str, dict[str, str]] | None = None
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        made = {name: value or "" for name, value in attrs}
        self.elements.append((tag, made))
        self._open = (tag, made) if tag in ("script", "style") else None

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.elements.append((tag, {name: value or "" for name, value in attrs}))

    def handle_endtag(self, tag: str) -> None:
        self._open = None

    def handle_data(self, data: str) -> None:
        if self._open is None:
            self.words.append(data)
        else:
            self.inline.append((*self._open, data))

    @property
    def text(self) -> str:
        """Returns the visible text of the page as one line."""
        return " ".join(" ".join(self.words).split())


def page(record: RunRecord) -> Page:
    return Page(html.render(build(record)))


def data_of(found: Page) -> Any:
    (text,) = (text for tag, made, text in found.inline if made.get("id") == "data")
    return json.loads(text)


def unpacked(found: Page) -> Any:
    """Returns the columns of the operations, and those of the events."""
    columns, texts = (gzip.decompress(base64.b64decode(part)) for part in data_of(found)["packed"])
    rows, events = json.loads(columns)
    events["text"] = texts.decode().split("\n")
    rows |= {name: [events[name][event] for event in rows["event"]] for name in events}
    return rows, events
