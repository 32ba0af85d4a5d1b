"""The check ``data-folders``: the faults of the disks must have reached the clients' data.

A folder may hold only logs, or belong to a dashboard. No name shows that, but the use of the
files does. A server syncs its data or reads it again, and it only appends to a log.
"""

from __future__ import annotations

from harness.core.aims import EACH
from harness.core.capabilities.power import data_advice
from harness.core.cluster.services import data_services
from harness.core.plan import RunSpec
from harness.core.service_events import FoldersUsed, FolderUse
from harness.core.verdict import IDLE, REMARK, UNJUDGED, CheckResult, Verdict

DATA_FOLDERS = "data-folders"


def judge_folders(used: FoldersUsed, spec: RunSpec) -> CheckResult | None:
    """Reports data that the faults of the disks could not reach. None if nothing suggests this.

    The run is unjudged if a service at which faults were aimed shows two of three signs: it is
    known to hold data, it writes elsewhere, and no tested disk is busy. Otherwise a write outside
    the data folders adds a remark.
    """
    holders = data_services(spec.services or [use.service for use in used.uses])
    is_idle = not any(use.is_busy for use in used.uses)
    missed = [use for use in used.uses if not _is_reached(use)]
    for use in missed:
        is_aimed_at = not {EACH, use.service.name, *use.service.nodes}.isdisjoint(used.aims)
        signs = (use.service in holders, bool(use.outside), is_idle)
        if is_aimed_at and sum(signs) >= 2:
            return _result(UNJUDGED, f"no fault of a disk reached the data: {_words(use, spec)}")
    for use in (*missed, *used.uses):
        if use.outside:
            return _result(REMARK, f"Not all files were tested: {_words(use, spec)}.")
    return None


def _is_reached(use: FolderUse) -> bool:
    """Whether the data of a service is on the tested disks, as far as the run can tell."""
    if use.is_busy or use.rereads:
        return True
    # A server that was not restarted has had no reason to read its files.
    is_plausible = use.syncs > 0 or not use.has_restarted
    return use.has_disks and is_plausible and not use.outside


def _result(figure: str, words: str) -> CheckResult:
    return CheckResult(
        DATA_FOLDERS,
        Verdict.VALID,
        words.removesuffix("."),
        figures={IDLE: True, figure: words},
        description="The servers keep their data in the folders that faults can reach.",
    )


def _words(use: FolderUse, spec: RunSpec) -> str:
    name = use.service.name
    if use.outside:
        did = f"wrote to {use.outside}, which is in no data folder"
    elif use.has_disks:
        did = "never synced or read a file in the data folder"
    else:
        did = "had no data folder"
    otherwise = f", or pass --trusted {name}" if name else ""
    return f"{name or 'the servers'} {did}. {data_advice(is_compose=bool(spec.compose))}{otherwise}"
