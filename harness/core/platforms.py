"""What the harness advises if this machine is not Linux."""

import sys

_USE_CONTAINER = "put `container/run` before the command (see docs/container.md)"


def is_linux() -> bool:
    """Whether this process runs on Linux."""
    return sys.platform == "linux"


def needs_linux(what: str) -> str | None:
    """A message that ``what`` works only in the harness's container. None on Linux."""
    return None if is_linux() else f"{what} needs Linux: {_USE_CONTAINER}"


def or_netns() -> str:
    """The end of an advice about Docker, which offers namespaces where they exist."""
    return ", or use --runtime netns" if is_linux() else ""
