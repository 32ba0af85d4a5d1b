"""The options with which ``harness clean`` and ``harness doctor`` reach other machines."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.cli.options import spec_options
from harness.core.cluster import Runtime
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.runs.plan import plugins
from harness.runs.plan.options import FIELDS, spec_from
from harness.runs.plan.other_machines import MACHINE_OPTIONS, remote_runtime

machine_options = spec_options(*MACHINE_OPTIONS, "runtime", "plugins")


def machines(asked: Mapping[str, Any]) -> tuple[RunSpec, Runtime] | None:
    """The options and the runtime for the machines that the user named. None if there are none.

    Raises:
        UsageError: the options do not fit each other.
    """
    spec = spec_from({flag.removeprefix("--"): asked.get(it.name) for flag, it in FIELDS.items()})
    for file in spec.plugins:
        plugins.plug_in(file)
    if runtime := remote_runtime(spec):
        return spec, runtime
    if spec.containers or spec.runtime != RunSpec().runtime:
        flag = "--containers" if spec.containers else "--runtime"
        raise UsageError(f"{flag} needs --hosts or --kubernetes here. Pass one, or remove {flag}.")
    return None
