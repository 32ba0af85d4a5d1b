"""The connection of a suite to a Dask cluster."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Any

from harness.core.errors import EnvironmentFailure

if TYPE_CHECKING:
    from distributed import Client

LOOK_S = 5.0
"""The time between two updates of the list of workers, in seconds."""

PATIENCE_S = 30.0
"""How long to wait for the scheduler, or for a worker that can make the remaining runs."""

RESOURCE = "nodes"
"""Workers with this Dask resource may start nodes: `dask worker ADDRESS --resources nodes=1`."""

NO_WORKER = (
    "No worker can make the remaining runs. Start one as docs/suite-reference.md "
    f"shows, and for runs on real nodes with `--resources {RESOURCE}=1`"
)


def connected(address: str) -> Client:
    """A client of the scheduler. Raises EnvironmentFailure if it does not answer in time."""
    try:
        from distributed import Client
    except ImportError as error:
        raise EnvironmentFailure(f"{error}: pip install distributed") from error
    for name in logging.root.manager.loggerDict:
        if name.startswith("distributed"):  # errors that matter are reported here
            logging.getLogger(name).setLevel(logging.CRITICAL)
    try:
        return Client(address, timeout=PATIENCE_S, set_as_default=False)
    except (OSError, ValueError) as error:
        raise EnvironmentFailure(f"There is no Dask scheduler at {address}: {error}") from error


def workers_of(client: Client) -> dict[str, dict[str, Any]]:
    """What the scheduler knows of each worker, by its address."""
    return dict(client.scheduler_info(n_workers=-1).get("workers", {}))
