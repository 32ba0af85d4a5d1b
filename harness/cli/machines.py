"""The options with which ``harness clean`` and ``harness doctor`` reach other machines."""

from __future__ import annotations

from harness.cli.options import given_options, spec_options
from harness.core.errors import UsageError
from harness.runs.plan.conflicts import MACHINE_OPTIONS
from harness.runs.plan.hosting import Hosting
from harness.runs.plan.options import spec_from

machine_options = spec_options(*MACHINE_OPTIONS, "runtime", "plugins")


def machines() -> Hosting:
    """The machines that the options of the current command name, or else this host.

    Raises:
        UsageError: the options do not fit each other.
    """
    spec = spec_from(given_options())
    if not spec.is_remote and (spec.containers or spec.runtime != "auto"):
        flag = "--containers" if spec.containers else "--runtime"
        raise UsageError(f"{flag} needs --hosts or --kubernetes here. Pass one, or remove {flag}.")
    return Hosting(spec)
