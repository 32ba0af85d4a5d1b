"""Work that never ends, to test time budgets."""

from __future__ import annotations

from contextlib import suppress
from threading import Event


def for_ever() -> str:
    while True:
        with suppress(Exception):
            Event().wait(0.001)
