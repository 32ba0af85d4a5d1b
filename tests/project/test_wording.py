"""Tests that source and docs avoid phrases that are hard to understand."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]

INSTEAD = {
    r"nobody|somebody": "name the thing: there is no leader",
    r"whoever|who comes": "the caller, the user, the operation",
    r"accus(?:e|ed|es)|acquit\w*": "reports a violation, passes",
    r"hurts?": "inject faults",
    r"(?:is|are) (?:said|told)": "prints, reports",
    r"so many|as often as": "the number of",
    r"but for": "except",
    r"of others|of a stranger": "third-party, external",
    r"by itself|once more|goes on": "automatically, again, continues",
}
"""The phrases to avoid (regular expressions), and what to write instead."""

ALLOWED = {
    "harness/core/findings.py": "terms that nobody consented to",
    "harness/runtime/docker/hostbase.py": "nobody:x:65534",
    "tests/": "nobody|NOBODY",
}
"""Exceptions: phrases that one file or folder may contain (regular expressions).

For example, stored data contains some of them as ids, and ``nobody`` is a Unix user.
"""


def test_texts_avoid_unclear_phrases() -> None:
    listed = subprocess.run(
        ["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    found, any_phrase = [], re.compile(rf"\b(?:{'|'.join(INSTEAD)})\b")
    for name in listed.stdout.splitlines():
        path = ROOT / name
        if path.suffix not in (".py", ".md", ".j2", ".js", ".toml", ".rs") or path == Path(
            __file__
        ):
            continue
        allowed = "|".join(words for start, words in ALLOWED.items() if name.startswith(start))
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            if not any_phrase.search(line.lower()) or (allowed and re.search(allowed, line)):
                continue
            for phrase, instead in INSTEAD.items():
                if match := re.search(rf"\b(?:{phrase})\b", line, re.IGNORECASE):
                    found.append(f"{name}:{number}: {match[0]!r}. Write: {instead}")
    assert not found, "\n".join(found)
