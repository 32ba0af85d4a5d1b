"""Decides whether ``--resume`` may count the stored runs of a suite."""

from __future__ import annotations

from collections.abc import Iterable

from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.reports.words import joined
from harness.runs.plan.hosting import is_unmanaged
from harness.runs.setup.project_files import named_paths
from harness.suite_results.accepted import Accepted
from harness.suite_results.campaign import Suite
from harness.suite_results.subject import Subject


def check_still_accepted(suite: Suite, accepted: Accepted) -> None:
    """The stored runs count as they were judged, so a deleted entry could not fail them."""
    for name in {one.finding.id for one in suite.accepted} - {one.id for one in accepted.entries}:
        raise UsageError(f"The finding {name} is no longer accepted. Remove --resume.")


def check_unchanged(suite: Suite, then: Subject | None, now: Subject) -> None:
    """Checks that a suite still tests the same. The code may change until a run has a verdict.

    Raises:
        UsageError: the suite has other options, or verdicts about other code.
    """
    changed = then.changed_options(now) if then else []
    if any(made.tested for made in suite.combinations):
        if then:
            changed += then.changed_code(now)
        elif any(named_paths(made.spec) for made in suite.combinations):
            changed += ["the version of the harness"]  # Its release did not store the code.
    if changed:
        raise UsageError(
            f"The suite cannot continue, because {joined(tuple(changed), 'and')} changed after it "
            "began. To test the system as it is now, remove --resume. Keep logs and other output "
            "outside the project, or let git ignore them."
        )


def blind_spot(specs: Iterable[RunSpec]) -> str:
    """A warning if the servers may have changed unnoticed. Otherwise empty."""
    if not any(spec.is_remote or is_unmanaged(spec) for spec in specs):
        return ""
    return (
        "The harness cannot see whether these servers have changed. If you have deployed another "
        "version, remove --resume, because the earlier runs still count."
    )
