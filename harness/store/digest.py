"""A digest of everything that a run recorded."""

from __future__ import annotations

import hashlib
import re
from pathlib import Path

from harness.core.machine_clocks import READINGS
from harness.core.traces import without_messages
from harness.store.layout import FAULTS, HISTORY, NODES, SAMPLES
from harness.store.load import find_traces

_SENTENCE = re.compile(rb'"words":"(?:[^"\\]|\\.)*"')
"""A sentence about a fault. A later version of the harness may word it differently."""


def digest(folder: Path) -> str:
    """SHA-256, in hex, of history, faults, samples, and the nodes' traces and clock readings.

    In simulation all clocks are simulated, the wall clock too. So two runs of one plan have the
    same digest, on any machine at any time. A missing file counts as an empty one. Sentences about
    faults are left out. So are the messages in traces, because earlier versions wrote none.

    Raises:
        OSError: a file cannot be read.
    """
    files = {name: folder / name for name in (HISTORY, FAULTS, SAMPLES)}
    files |= {f"trace/{node}": path for node, path in find_traces(folder).items()}
    files |= {f"clock/{it.parent.name}": it for it in (folder / NODES).glob(f"*/{READINGS}")}
    whole = hashlib.sha256()
    for name, path in sorted(files.items()):
        content = path.read_bytes() if path.exists() else b""
        if name == FAULTS:
            content = _SENTENCE.sub(b"", content)
        elif name.startswith("trace/"):
            content = without_messages(content)
        # Without the lengths, bytes could move from one file to the next unnoticed.
        whole.update(f"{name} {len(content)}\n".encode())
        whole.update(content)
    return whole.hexdigest()
