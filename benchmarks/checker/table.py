"""Formats the rows of the benchmark and their summary as Markdown."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from statistics import median

from benchmarks.checker.measure import PEERS, Measured
from benchmarks.checker.rows import Row

_HEADS = ("history", "API s", "explained s", "command s", "command MB", "command ÷ json")


def head(peers: Iterable[str]) -> str:
    heads = [*_HEADS]
    for name in peers:
        heads += [f"{name} s", *(f"{name} ÷ {column}" for column in _columns(name))]
    return _line(heads) + "\n" + "|---" * len(heads) + "|"


def line(row: Row, peers: Iterable[str]) -> str:
    explained = None if row.explained is row.verdict else row.explained
    cells = [row.name, _seconds(row.verdict), _seconds(explained), _seconds(row.command)]
    cells.append(f"{row.command.peak_bytes / 1e6:,.0f}" if row.command else "")
    cells.append(
        f"{row.command.seconds / row.decoding_s:.1f}" if row.command and row.decoding_s else ""
    )
    for name in peers:
        theirs = row.peers.get(name)
        cells.append(_seconds(theirs))
        cells += [_ratio_cell(theirs, _ours(row, column)) for column in _columns(name)]
    return _line(cells)


def summary(rows: Sequence[Row], peer: str) -> Iterator[str]:
    """The median ratios to a peer, and the histories that only one side decided."""
    shared = [row for row in rows if peer in row.peers]
    decided = [row for row in shared if row.peers[peer].decided]
    yield f"{peer} decided {len(decided)} of {len(shared)} histories."
    for column in _columns(peer):
        ratios = {
            row.name: _ratio(row.peers[peer], ours)
            for row in decided
            if (ours := _ours(row, column))
        }
        if ratios:
            worst = min(ratios, key=ratios.__getitem__)
            yield (
                f"- {peer} ÷ {column}: median {median(ratios.values()):.2f}, "
                f"below 1 on {sum(ratio < 1 for ratio in ratios.values())}, "
                f"lowest {ratios[worst]:.2f} ({worst})"
            )
    only_ours = sum(row.verdict.decided and not row.peers[peer].decided for row in shared)
    yield f"- Decided only by the harness, and left out of the medians: {only_ours}"
    missed = [row.name for row in decided if not (row.verdict.decided and row.explained.decided)]
    yield f"- Decided only by {peer}, and counted with the ratio 0: {len(missed)}"
    yield from (f"  - {name}" for name in missed)


def _columns(peer: str) -> tuple[str, ...]:
    """Our measurements that do the same work as the peer's."""
    return ("command",) if PEERS[peer].whole else ("API", "explained")


def _ours(row: Row, column: str) -> Measured | None:
    return {"API": row.verdict, "explained": row.explained, "command": row.command}[column]


def _ratio(theirs: Measured, ours: Measured) -> float:
    return theirs.seconds / ours.seconds if ours.decided else 0


def _ratio_cell(theirs: Measured | None, ours: Measured | None) -> str:
    if theirs is None or ours is None or not (theirs.decided or ours.decided):
        return ""
    return f"{'' if theirs.decided else '> '}{_ratio(theirs, ours):,.2f}"


def _seconds(result: Measured | None) -> str:
    if result is None:
        return ""
    if result.verdict is None:
        return "NO RESULT"
    return f"{result.seconds:.4f}" if result.decided else f"undecided ({result.seconds:.1f})"


def _line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |"
