"""Pulls an image, reports the progress, and gives up only if there is none.

A pull has no limit for its whole time, because a slow connection is no error.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from queue import Empty, SimpleQueue
from typing import Any

from harness.runtime.docker.engine import Engine, EngineFailure

FIRST_ANSWER_S = 8.0
"""The wait for the registry if the image is optional. Some networks silently drop all packets."""
SILENCE_S = 300.0
"""The wait for all other news. An engine may report nothing while it unpacks a layer."""
REPORT_S = 5.0
_POLL_S = 0.1

Event = Mapping[str, Any]


class Stopped(Exception):
    """The caller no longer wants the image."""


@dataclass(slots=True)
class Progress:
    """The state of a pull, according to the engine's events."""

    has_begun: bool = False
    sizes: dict[str, int] = field(default_factory=dict)
    received: dict[str, int] = field(default_factory=dict)
    downloading: set[str] = field(default_factory=set)
    retrying: set[str] = field(default_factory=set)

    def note(self, event: Event) -> None:
        """Takes the next event."""
        self.has_begun = True
        layer, status = event.get("id", ""), event.get("status", "")
        self.retrying.discard(layer)
        if status in ("Pulling fs layer", "Downloading"):
            detail = event.get("progressDetail") or {}
            self.downloading.add(layer)
            self.received[layer] = detail.get("current", 0)
            self.sizes[layer] = max(detail.get("total", 0), self.received[layer])
        elif status in ("Download complete", "Already exists", "Pull complete"):
            self.downloading.discard(layer)
            self.received[layer] = self.sizes.get(layer, 0)
        elif status.startswith("Retrying"):
            self.retrying.add(layer)

    def __str__(self) -> str:
        if self.retrying:
            return "a download failed, and Docker tries again"
        if self.received and not self.downloading:
            return "unpacking"
        if size := sum(self.sizes.values()):
            return f"{sum(self.received.values()) / 1e6:.1f} of {size / 1e6:.1f} MB"
        return "waiting for the registry"


def pull(
    engine: Engine,
    image: str,
    say: Callable[[str], None],
    stop: threading.Event,
    *,
    is_optional: bool,
) -> None:
    """Pulls an image. ``say`` gets a line when the registry has answered, and every few seconds.

    Raises:
        EngineFailure: the image was not pulled.
        Stopped: another thread has set ``stop``.
    """
    progress = Progress()
    heard_at = said_at = time.monotonic()
    interval_s = REPORT_S
    with closing(_Reader(engine, image)) as reader:
        while not stop.is_set():
            with suppress(Empty):
                event = reader.get(_POLL_S)
                if event is None:
                    return
                if not progress.has_begun:
                    say(f"pulling {image} (only in the first run)")
                progress.note(event)
                heard_at = time.monotonic()
            now = time.monotonic()
            limit_s = FIRST_ANSWER_S if is_optional and not progress.has_begun else SILENCE_S
            if now - heard_at > limit_s:
                raise EngineFailure(f"pulling {image}: no progress for {limit_s:g} s ({progress})")
            if now - said_at >= interval_s:
                say(f"pulling {image}: {progress}")
                said_at = now
                interval_s *= 1.2  # A long pull must not flood the notes of the run.
    raise Stopped


class _Reader:
    """Reads the events of a pull in a thread, because a read cannot be interrupted."""

    def __init__(self, engine: Engine, image: str) -> None:
        self._events: SimpleQueue[Event | Exception | None] = SimpleQueue()
        self._is_closed = False
        threading.Thread(target=self._read, args=(engine, image), daemon=True).start()

    def get(self, timeout_s: float) -> Event | None:
        """The next event, or None at the end. Raises the error of the pull, or Empty."""
        event = self._events.get(timeout=timeout_s)
        if isinstance(event, Exception):
            raise event
        return event

    def close(self) -> None:
        """Cancels the pull at its next event."""
        self._is_closed = True

    def _read(self, engine: Engine, image: str) -> None:
        try:
            # This time-out only ends a thread whose caller has given up.
            with closing(engine.pull(image, timeout_s=SILENCE_S + 60)) as events:
                for event in events:
                    if self._is_closed:
                        return
                    self._events.put(event)
        except Exception as error:
            self._events.put(error)
        else:
            self._events.put(None)
