"""The nodes of a run, and what the harness can do to them: protocols that runtimes implement."""

# ruff: noqa: F403
from harness.core.cluster.disks import *
from harness.core.cluster.network import *
from harness.core.cluster.nodes import *
from harness.core.cluster.processes import *

CLIENTS = "clients"
"""The name that stands for all clients in a link from clients to a node."""
