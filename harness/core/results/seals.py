"""Recognises the harness's own reports by their content.

The last line of a report is its seal: a comment with a checksum of the text before it. So a report
that the user has edited is no longer recognised.
"""

from __future__ import annotations

import re
from hashlib import sha256
from mmap import ACCESS_READ, mmap
from pathlib import Path

MARKUP_COMMENT = "<!-- {} -->"
SQL_COMMENT = "-- {}"

_LABEL = "quorum-harness checksum "
_SEAL = re.compile(rb"(?:<!--|--) %b([0-9a-f]{16})(?: -->)?\s*" % _LABEL.encode())

_WITHOUT_SEAL = (
    # JSON has no comments.
    rb'\{\n "format": "quorum-harness-zoo",',
    # Up to 0.8.0: a page, its plain form, zoo.html, junit.xml, zoo.md, issue.md and anomaly.sql.
    rb'<!doctype html>\n<html lang="en">\n<head>\n<meta http-equiv="Content-Security-Policy" '
    rb'content="default-src &#39;none&#39;; script-src [^"]*; img-src data:; '
    rb'base-uri &#39;none&#39;; form-action &#39;none&#39;">\n',
    rb'<!doctype html>\n<html lang="en"><meta charset="utf-8"><title>[A-Z ]+</title><pre>',
    rb'<!doctype html>\n<html lang="en">\n(?:<meta .*\n){2}<title>Track record on seeded bugs<',
    rb'<\?xml version="1.0" encoding="utf-8"\?>\n<testsuites>\n'
    rb'  <testsuite name="harness\.[^"]+" timestamp="',
    rb"(?:.+:\n\n)?\| # \| (?:bug|defect) \| nemesis \| workload \| found \(95 %\) \|",
    rb"# (?s:.*)\n\nRecognised secrets are replaced by .*\n\Z",
    rb"-- For (?s:.*)\n-- If all statements succeed with these answers, this is what is wrong:\n",
)
"""Each pattern matches a format from the first byte of its file."""


def sealed(text: str, comment: str = MARKUP_COMMENT) -> bytes:
    """The content of a report's file. ``comment`` is the form of a comment in its language."""
    content = text.encode()
    return content + f"{comment.format(_LABEL + _checksum(content))}\n".encode()


def is_report(path: Path) -> bool:
    """Whether a file that is not empty is an unchanged report of the harness."""
    # The file may be a history of many gigabytes.
    with path.open("rb") as file, mmap(file.fileno(), 0, access=ACCESS_READ) as content:
        if not (seals := [*_SEAL.finditer(content)]):
            return any(re.match(pattern, content) for pattern in _WITHOUT_SEAL)
        last = seals[-1]
        ends_file = last.end() == len(content)
        stored_checksum = last[1].decode()
        return ends_file and stored_checksum == _checksum(content[: last.start()])


def _checksum(content: bytes) -> str:
    return sha256(content).hexdigest()[:16]
