"""The protocols that targets, workloads, nemeses and checks implement, also those in plug-ins.

Abilities that only some targets have are separate protocols (:class:`HasLeader`, …), tested with
``isinstance``. Optional members with a default are in :mod:`harness.core.traits`. Everything is
async code on one event loop, so that a simulated runtime can replace a real one.
"""

# ruff: noqa: F403
from harness.core.protocols.checks import *
from harness.core.protocols.nemeses import *
from harness.core.protocols.runtimes import *
from harness.core.protocols.targets import *
from harness.core.protocols.workloads import *
