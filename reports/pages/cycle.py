"""The proof that an isolation level is violated, as an SVG picture.

The transactions are boxes, one below the other. Arrows that lead down are on the right, and the
arrow that closes the cycle is on the left. So arrows and labels never cross a box.
"""

from __future__ import annotations

from markupsafe import Markup

from harness.core.transactions import Dependency, ShownTransaction
from harness.core.values import show
from harness.reports.isolation import BEGIN, END, Proof, places
from harness.reports.pages.svg import Picture, number, text_width
from harness.reports.words import counted, numeral, shorten, without_middle

MOST_DRAWN = 12
"""A proof with more transactions has no picture."""

MOST_STEPS = 8
"""A box shows this number of steps, and all others at which an arrow begins or ends."""

STEP = 80
"""The maximum length of a step, in characters."""

WIDTH = 860
MARGIN = 14
HEAD = 28
ROW = 24
GAP = 26
BEND = 26

LABELS = {
    "ww": "wrote {key} before {after}",
    "wr": "wrote {key}, and {after} saw it",
    "rw": "missed {after}'s write of {key}",
    "process": "came first in the same client",
    "realtime": "ended before {after} began",
}
"""What the first transaction of a dependency did."""


def draw(proof: Proof, name: str) -> Markup | None:
    """The picture. None if there are too many transactions. ``name`` is unique on the page."""
    anomaly = proof.anomaly
    if len(anomaly.transactions) > MOST_DRAWN:
        return None
    edges = [(it, *places(it, anomaly.transactions)) for it in anomaly.cycle]
    marked = {(it.before, first) for it, first, _ in edges}
    marked |= {(it.after, then) for it, _, then in edges}
    by_index = {it.index: it for it in anomaly.transactions}
    cycle_first = dict.fromkeys([*(edge.before for edge in anomaly.cycle), *by_index])
    shown = [by_index[index] for index in cycle_first]
    texts = [without_middle(words, STEP) for it in shown for words in it.words]
    texts += [f"{it.name}  {proof.about(it)}" for it in shown]
    box_width = max(220.0, *(text_width(it, 14) + 28 for it in texts))
    labels = [_label(it, by_index) for it in anomaly.cycle]
    side_width = max((text_width(it[1], 13) for it in labels), default=0) + 2 * BEND + 2 * MARGIN
    width = max(WIDTH, box_width + 2 * side_width)
    left = (width - box_width) / 2

    picture = Picture(name, "cycle")
    heights: dict[tuple[int, int], float] = {}
    top = float(MARGIN)
    for transaction in shown:
        own = {place for index, place in marked if index == transaction.index}
        picture.raw(f'<g data-event="{transaction.index:d}">')
        rows = _box(picture, proof, transaction, own, (left, top, box_width))
        picture.raw("</g>")
        heights |= {(transaction.index, place): y for place, y in rows.items()}
        top = rows[END] + 6 + GAP
    for count, ((edge, first, then), label) in enumerate(zip(edges, labels, strict=True)):
        start = heights[edge.before, first]
        end = heights[edge.after, then]
        # One step can have an arrow on each side of its middle.
        is_right = start < end
        outward, x = (1, left + box_width) if is_right else (-1, left)
        start = start + 4 * outward
        end = end - 4 * outward
        stagger = 14 * (count % 2) if is_right else 0
        turn = x + outward * (BEND + stagger)
        _arrow(picture, edge.kind, x, turn, start, end)
        middle = (start + end) / 2
        anchor = "start" if is_right else "end"
        may_be_staggered = is_right and len(edges) > 2
        text_x = x + outward * (BEND + 22 if may_be_staggered else BEND + 8)
        kind, sentence = label
        picture.text("kind", text_x, middle - 3, f"{numeral(count + 1)} {kind}", anchor)
        picture.text("small", text_x, middle + 14, sentence, anchor)
    title = f"{counted(len(shown), 'transaction')} that prove the anomaly {anomaly.kind}"
    return picture.markup(width, top - GAP + MARGIN, title, " ".join(proof.lines))


def _label(edge: Dependency, known: dict[int, ShownTransaction]) -> tuple[str, str]:
    words = LABELS.get(edge.kind.removeprefix("predicate-"), "comes before {after}")
    words = words.format(key=f"key {shorten(show(edge.key), 12)}", after=known[edge.after].name)
    return edge.kind, f"{known[edge.before].name} {words}"


def _box(
    picture: Picture,
    proof: Proof,
    transaction: ShownTransaction,
    marked: set[int],
    place: tuple[float, float, float],
) -> dict[int, float]:
    """Draws a transaction at ``place``: left, top and width. Returns the y of each drawn step.

    The result also has BEGIN and END. A row with an ellipsis stands for steps that are left out.
    """
    left, top, width = place
    rows: list[int | None] = []
    for step in range(len(transaction.words)):
        if step < MOST_STEPS or step in marked:
            rows.append(step)
        elif rows[-1] is not None:
            rows.append(None)
    height = HEAD + ROW * len(rows) + 8
    culprit = not proof.anomaly.cycle and transaction.index == proof.anomaly.culprit
    picture.rect("box bad" if culprit else "box", left, top, width, height, 6)
    picture.text("who", left + 12, top + 19, transaction.name + (" ✕" if culprit else ""))
    picture.text("small", left + width - 12, top + 19, proof.about(transaction), "end")
    picture.line("rule", left + 1, top + HEAD, left + width - 1, top + HEAD)
    heights = {BEGIN: top + HEAD / 2, END: top + height - 6}
    for row, shown in enumerate(rows):
        y = top + HEAD + 4 + ROW * row
        if shown in marked:
            picture.rect("marked", left + 5, y + 1, width - 10, ROW - 2, 4)
        words = "…" if shown is None else without_middle(transaction.words[shown], STEP)
        picture.text("step", left + 12, y + 17, words)
        if shown is not None:
            heights[shown] = y + ROW / 2
    return heights


def _arrow(picture: Picture, kind: str, x: float, turn: float, start: float, end: float) -> None:
    """Draws an arrow that leaves the boxes at ``x``, runs along ``turn``, and returns."""
    out = 1 if turn > x else -1
    near = number(turn - 8 * out)
    tip = number(x + 9 * out)
    far = number(turn)
    first = number(start)
    last = number(end)
    picture.path(
        "edge time" if kind in ("process", "realtime") else "edge",
        f"M{number(x)} {first}H{near}Q{far} {first} {far} {number(start + 8 * out)}"
        f"V{number(end - 8 * out)}Q{far} {last} {near} {last}H{tip}",
    )
    picture.path("head", f"M{number(x)} {last}L{tip} {number(end - 5)}V{number(end + 5)}Z")
