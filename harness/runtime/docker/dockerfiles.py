"""Replaces the names of the images that a Dockerfile builds on."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

_FLAGS = re.IGNORECASE | re.MULTILINE
_GAP = r"(?:[ \t]|\\\r?\n)+"
_FROM = rf"^[ \t]*FROM{_GAP}(?:--\S+{_GAP})*"
_IMAGE = re.compile(rf"({_FROM}|--from=|--mount=(?:\S*,)?from=)([^\s,\\]+)", _FLAGS)
_STAGE = re.compile(rf"{_FROM}\S+{_GAP}AS{_GAP}(\S+)", _FLAGS)
_ARG = re.compile(rf"^[ \t]*ARG{_GAP}((?:\\\r?\n|.)*)", _FLAGS)
_VARIABLE = re.compile(r"\$(\w+)|\$\{(\w+)(?::?-([^}]*))?\}")


def with_images(text: str, arguments: Mapping[str, str], replace: Callable[[str], str]) -> str:
    """A Dockerfile in which ``replace`` has chosen each image. ``arguments`` are the build's."""
    values = dict(arguments)
    for line in _ARG.findall(text):
        for name, default in re.findall(r"(\w+)=(\S*)", line):
            values.setdefault(name, _expanded(default, values))

    def replaced(found: re.Match[str]) -> str:
        image = _expanded(found[2], values)
        stages = [name.lower() for name in _STAGE.findall(text, 0, found.start())]
        if image.lower() in stages or (new := replace(image)) == image:
            return found[0]
        return found[1] + new

    return _IMAGE.sub(replaced, text)


def _expanded(word: str, values: Mapping[str, str]) -> str:
    expanded = _VARIABLE.sub(lambda found: values.get(found[1] or found[2]) or found[3] or "", word)
    return expanded.strip("\"'")
