"""Makes many runs: suites, swarms, and the runs of seeded and known bugs."""

CALLS_CLIENTS = True
"""The stack of a stuck client is shown without the frames of this package."""
