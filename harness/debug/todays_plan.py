"""Brings the plan of a stored run up to date with ``harness.toml``, because a fix may be there."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from harness.core.plan import FLAGS, Plan
from harness.core.wording import listed
from harness.reports.words import path_words
from harness.runs.plan.config import default_file, of_a_run, read_run
from harness.runs.plan.options import spec_from

OF_THE_PLAN = (
    "nemeses",
    "intensity",
    "branches",
    "seed",
    "time_limit_s",
    "concurrency",
    "rate",
    "keep_going",
)
"""The options that a script or a stored plan replaces."""
_OF_THE_RUN = (*OF_THE_PLAN, "target", "nodes", "workload", "runtime", "dataset")
"""The options that a suite or a reduction may have chosen."""
_OF_THE_SERVERS = ("server_flags", "options", "bugs", "election_timeout_ms", "ready_timeout_s")


class Updated(NamedTuple):
    """A plan, and sentences about the options in which the file differs from the run."""

    plan: Plan
    notes: tuple[str, ...] = ()
    has_changed: bool = False


def todays_plan(plan: Plan) -> Updated:
    """Takes the file's new value of an option, unless the command line may have set the old one.

    Raises:
        UsageError: the file is wrong.
    """
    spec = plan.spec
    file = Path(spec.config) if spec.config else default_file()
    if file is None:
        return Updated(plan)
    if not file.is_file():
        return Updated(
            plan, (f"{path_words(file)} is missing, so the run's own options are used.",)
        )
    today = spec_from(of_a_run(read_run(file)))
    names = [name for name in FLAGS if name in (*today.given, *spec.from_config)]
    differing = [name for name in names if getattr(today, name) != getattr(spec, name)]
    describes_system = bool(spec.config) or today.target == spec.target
    replaceable = set(spec.from_config)
    if describes_system:
        replaceable |= set(_OF_THE_SERVERS) - set(spec.given)
    used = [name for name in differing if name in replaceable]
    unused = [name for name in differing if name not in (*used, *_OF_THE_RUN)]
    notes = []
    if used:
        notes.append(f"The runs use the new {_options(used)} of {path_words(file)}.")
    if unused:
        notes.append(
            f"{path_words(file)} has another {_options(unused)}, but the runs use what the "
            "original run had. To test the file's values, run the suite again."
        )
    spec = replace(spec, **{name: getattr(today, name) for name in used})
    return Updated(replace(plan, spec=spec), tuple(notes), has_changed=bool(used))


def _options(names: list[str]) -> str:
    return listed([FLAGS[name] for name in names])
