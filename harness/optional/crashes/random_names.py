"""Recognises the random parts of temporary names by comparing the files of a recording.

A single name does not show them, because mkstemp(3) and its relatives accept any prefix. Without
this, each temporary file would have its own points, its own repair and its own finding.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from fnmatch import fnmatchcase

from harness.agent.disk.points import pattern_of
from harness.core.capabilities.crash_states import FileOperation

WIDTHS = 8, 6
"""The lengths of the random part in Python, and in C and Rust."""
FEWEST = 3
_UNLIKE_A_WORD = re.compile(r"[0-9].*[A-Za-z]|[a-z].*[A-Z]|_")


def _candidates(names: Iterable[str]) -> dict[str, dict[str, str]]:
    """Returns each template that fits some names, with these names by the part that it hides."""
    parts = defaultdict[str, dict[str, str]](dict)
    for name in names:
        for width in (width for width in WIDTHS if width < len(name)):
            for start in range(len(name) - width + 1):
                before = name[:start]
                part = name[start:][:width]
                after = name[start + width :]
                if part.replace("_", "a").isalnum():
                    ends = (end and pattern_of(end) for end in (before, after))
                    parts[("?" * width).join(ends)][part] = name
    return parts


def templates_of(changes: Iterable[FileOperation]) -> list[str]:
    """Returns patterns such as ``snapshot-????????.tmp`` for created files with random names."""
    names = {change.path.rpartition("/")[2] for change in changes if change.verb == "create"}
    parts = _candidates(names)
    templates = []
    covered = set[str]()
    # Among many names, a few agree in some of their random letters.
    for template in sorted(parts, key=lambda template: (-len(parts[template]), template)):
        is_whole = "*?" not in template and "?*" not in template
        if (
            is_whole
            and covered.isdisjoint(parts[template].values())
            and _are_random(parts[template])
        ):
            templates.append(template)
            covered.update(parts[template].values())
    return templates


def _are_random(names: dict[str, str]) -> bool:
    """Returns whether the keys of ``names``, which are parts of their values, look random.

    Names that already have one pattern do not count, because they need no template.
    """
    if len(names) < FEWEST:
        return False
    patterns = {pattern_of(name) for name in names.values()}
    if len(patterns) < 2:
        return False
    each_letter_varies = all(len(set(letters)) > 1 for letters in zip(*names, strict=True))
    unlike_words = [part for part in names if _UNLIKE_A_WORD.search(part)]
    return each_letter_varies and len(unlike_words) > len(names) / 2


def renamed(
    changes: Sequence[FileOperation], templates: Collection[str]
) -> Sequence[FileOperation]:
    """The operations, with templates in their names."""

    def general(name: str) -> str:
        """Returns the first template that fits one component of a path, or ""."""
        return next((template for template in templates if fnmatchcase(name, template)), "")

    def with_template(change: FileOperation) -> FileOperation:
        names = change.path.split("/")
        if not any(map(general, names)):
            return change
        pattern = "/".join(general(name) or pattern_of(name) for name in names)
        return change._replace(name=f"{change.verb} {pattern}")

    return [*map(with_template, changes)] if templates else changes
