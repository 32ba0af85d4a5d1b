"""Keeps the rules in running containers from expiring if their agent is starved.

``python -m tests.support.long_lease`` is the command ``harness`` with this change.
"""

from __future__ import annotations

import sys

import pytest

from harness.cli import main
from harness.runtime import transport

LONGER = "from harness.agent.network import rules; rules.LEASE_S, rules.SURE_LEASE_S = 600, 599"


def lengthen(patch: pytest.MonkeyPatch) -> None:
    """The rules then end only if the agent removes them, so it also gets more time for that."""
    before, first_import, after = transport._BOOT.partition("from harness")
    patch.setattr(transport, "_BOOT", f"{before}{LONGER}; {first_import}{after}")
    patch.setattr("harness.runtime.docker.attached.END_S", 120.0)


if __name__ == "__main__":
    lengthen(pytest.MonkeyPatch())
    sys.exit(main())
