"""A digest of everything that a run recorded."""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from pathlib import Path

from harness.core.cluster.machine_clocks import READINGS
from harness.core.errors import FormatError
from harness.core.walks import LESSONS
from harness.store.codec import parse
from harness.store.damage import damaged, require_sizes
from harness.store.layout import FAULTS, HISTORY, META, NODES, PLAN, SAMPLES
from harness.store.load import find_traces, load_judgement, load_meta
from harness.store.upgrade.names import as_hashed
from harness.traces.reader import without_messages

_SENTENCE = re.compile(rb'"words":"(?:[^"\\]|\\.)*"')
"""A sentence about a fault. A later version of the harness may word it differently."""
_LESSONS = re.compile(rb'"%s":"(?:[^"\\]|\\.)*"' % LESSONS.encode())
_EFFECTS = re.compile(rb'("healing_ns":\w+),"effects":(?:null|\[.*\])')
"""The last field of a fault's record. Earlier versions did not store it."""


def digest(folder: Path) -> str:
    """Returns the SHA-256 hash of a run's recorded data, in hexadecimal.

    The hash covers the history, the faults, the status samples, and the nodes' traces and clock
    readings. A missing file counts as an empty one. The hash equals the digest in the run's
    verdict, unless the files have changed. A simulated run has the same hash when you replay it on
    any machine with the same versions.

    Raises:
        OSError: a file cannot be read.
    """
    # The first release hashed every byte, and its files do not say so.
    with suppress(FormatError):
        stored = load_judgement(folder)
        if stored and stored.digest and stored.digest == _hash(folder, every_byte=True):
            return stored.digest
    return _hash(folder, every_byte=False)


def _hash(folder: Path, *, every_byte: bool) -> str:
    """Hashes the recorded files of a run.

    Unless ``every_byte`` is set, it leaves out the sentences, effects and lessons of faults, and
    the messages in traces. The stored digests of runs leave them out too.
    """
    files = {name: folder / name for name in (HISTORY, FAULTS, SAMPLES)}
    files |= {f"trace/{node}": path for node, path in find_traces(folder).items()}
    files |= {
        f"clock/{readings.parent.name}": readings
        for readings in (folder / NODES).glob(f"*/{READINGS}")
    }
    hasher = hashlib.sha256()
    for name, path in sorted(files.items()):
        content = path.read_bytes() if path.exists() else b""
        if name == FAULTS and not every_byte:
            content = _LESSONS.sub(b"", content)
            content = _EFFECTS.sub(rb"\1", content)
            content = _SENTENCE.sub(b"", content)
            content = as_hashed(content, _plan_version(folder))
        elif name.startswith("trace/") and not every_byte:
            content = without_messages(content)
        # Without the lengths, bytes could move from one file to the next unnoticed.
        hasher.update(f"{name} {len(content)}\n".encode())
        hasher.update(content)
    return hasher.hexdigest()


def _plan_version(folder: Path) -> object:
    with suppress(FileNotFoundError, FormatError):
        return parse((folder / PLAN).read_bytes(), dict, PLAN).get("version")
    return None


def require_whole(folder: Path) -> None:
    """Raises FormatError if a run that has a verdict has lost a part of its files."""
    meta = load_meta(folder)
    stored = load_judgement(folder)
    require_sizes(folder, meta)
    if not stored:
        return
    for name in (META, PLAN):
        if not (folder / name).exists():
            raise damaged(folder, f"{name} is missing")
    # Earlier versions stored no sizes.
    if stored.digest and meta.sizes is None and stored.digest != digest(folder):
        raise damaged(folder, "its recorded data has changed since its verdict")
