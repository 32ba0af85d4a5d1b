"""Applies base.edits and bugs.edits to a copy of openraft: ``edit.py FOLDER/src``.

An edit begins with a line ``@ FILE | ANCHOR``. The anchor must occur once in the file. The
following lines replace it, and ``$0`` in them stands for the anchor.
"""

import sys
from pathlib import Path


def apply(edits: Path, source: Path) -> None:
    for edit in edits.read_text().split("\n@ ")[1:]:
        head, replacement = edit.split("\n", 1)
        name, anchor = head.split(" | ", 1)
        text = (source / name).read_text()
        if text.count(anchor) != 1:
            sys.exit(f"{edits.name}: {name} has {anchor!r} {text.count(anchor)} times, not once.")
        replacement = replacement.rstrip("\n").replace("$0", anchor)
        (source / name).write_text(text.replace(anchor, replacement))


if __name__ == "__main__":
    for name in "base.edits", "bugs.edits":
        apply(Path(__file__).with_name(name), Path(sys.argv[1]))
