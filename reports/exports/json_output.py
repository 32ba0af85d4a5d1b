"""The result of a run as JSON.

The check of an isolation level has the number of anomalies of each kind in ``figures``. Each of its
``anomalies`` has ``transactions``, ``cycle`` and ``script``. If the script was played, ``repeated``
and the sentence ``played`` have the result.
"""

from __future__ import annotations

import json
from dataclasses import asdict

from harness.core.faults import PART_OF
from harness.core.results.explanation import Explanation
from harness.core.results.extras import NOT_SHOWN
from harness.core.results.findings import Finding
from harness.core.run import RunRecord
from harness.core.values import Value, show, thaw
from harness.core.verdict import Anomaly, CheckResult
from harness.core.walks import story_of, tried_situations, walks_of
from harness.privacy.public import public_record
from harness.reports import findings
from harness.reports.isolation import Proof
from harness.reports.model import ISSUE_FILE, REPORT_FILE, report_path
from harness.reports.words import path_words

MOST_ANOMALIES = 20
"""The maximum number of anomalies of a check in the output."""


def json_line(record: RunRecord) -> str:
    """The last line of ``harness run --json``: one JSON object.

    Its keys are ``verdict``, ``exit_code``, ``run``, ``seed`` (null for a recorded history),
    ``sentence``, ``checkers``, ``stats``, ``noticed`` (a violation that the live check found),
    ``digest`` (a hash of the recorded data), ``report``, ``not_shown``, and those of
    :func:`context_data`. A run with a walk also has ``walk``. The line has only ASCII characters,
    so values cannot control the terminal.
    """
    record = public_record(record)
    ok, fail, info = record.history.outcomes()
    faults = record.ordinary_faults
    noticed = record.noticed
    path = report_path(record)
    data = {
        "verdict": record.ending.word,
        "exit_code": int(record.ending.command_exit_code),
        "run": path_words(record.folder),
        "seed": record.plan.spec.seed if record.plan else None,
        "sentence": record.ending.sentence,
        "checkers": checkers_data(record),
        "stats": {
            "operations": {"total": ok + fail + info, "ok": ok, "fail": fail, "info": info},
            "faults": {
                "planned": _planned(record),
                "injected": sum(fault.began_ns is not None for fault in faults),
                "proven": sum(fault.took_effect.holds for fault in faults),
                "healed": sum(fault.healed.holds for fault in faults),
            },
            "final_reads": {
                "keys": record.ending.adequacy.figures.get("final_keys", 0),
                "unread": record.ending.adequacy.figures.get("unread_keys", 0),
            },
            "duration_s": round(record.duration_ns / 1e9, 3),
        },
        "noticed": noticed and {**asdict(noticed), "key": _key(noticed.key)},
        "digest": record.digest or None,
        "report": None if path is None else path_words(path),
        **context_data(record),
        NOT_SHOWN: record.not_shown,
    }
    if story := story_of(record.faults):
        steps = [asdict(scene) for scene in story]
        data["walk"] = {"situations": tried_situations(record.faults), "steps": steps}
    return json.dumps(data, ensure_ascii=True)


def _planned(record: RunRecord) -> int:
    """The number of planned faults. The parts of a walk count in its place."""
    parts = sum(PART_OF in fault.resolved for fault in record.faults)
    return len(record.plan.schedule) - len(walks_of(record.faults)) + parts if record.plan else 0


def context_data(record: RunRecord) -> dict[str, object]:
    """The keys ``settings``, ``settings_error`` and ``explanation`` (or null), and ``remarks``.

    ``findings`` has the defects, ``doubts`` the unproven signs of defects, and ``absent`` the ids
    of the accepted ones that did not show.
    """
    settings = record.settings
    return {
        "findings": [_finding_data(record, finding) for finding in record.ending.findings],
        "doubts": [{**asdict(one), "key": _key(one.key)} for one in record.ending.doubts],
        "absent": [one.id for one in record.ending.absent],
        "remarks": record.ending.own_remarks,
        "settings": dict(settings.values) if settings and settings.values else None,
        "settings_error": settings.error if settings and settings.error else None,
        "explanation": record.explanation and explanation_data(record.explanation),
    }


def _finding_data(record: RunRecord, finding: Finding) -> dict[str, object]:
    """A finding with its headline, and the paths of its own page and bug report."""
    how = record.ending
    sentence = how.sentence if finding is how.own else finding.witness.sentence

    def path_of(name: str) -> str | None:
        path = record.folder / findings.file_in_run(finding, name)
        return path_words(path) if record.plan and path.is_file() else None

    files = {"report": path_of(REPORT_FILE), "issue": path_of(ISSUE_FILE)}
    return findings.to_data(finding) | {"sentence": sentence or None} | files


def explanation_data(explanation: Explanation) -> dict[str, object]:
    """The result of ``harness explain`` as data for JSON. Each estimate has its probability."""
    data = asdict(explanation)
    ends = (jump[end] for jump in data["jumps"] for end in ("before", "after"))
    for it in (*data["estimates"], *ends):
        it["probability"] = it["violations"] / it["runs"] if it["runs"] else None
    return data


def _key(key: Value) -> str | None:
    return None if key is None else show(key)


def checkers_data(record: RunRecord) -> dict[str, object]:
    """The key ``checkers``: the result of each check by its name."""

    def data(result: CheckResult) -> dict[str, object]:
        bare = checker_data(CheckResult(result.checker, result.verdict, result.reason))
        name = f"JSON of the check {result.checker}"
        return record.extras.attempt(name, lambda: checker_data(result, record), bare)

    return {result.checker: data(result) for result in record.results}


def checker_data(result: CheckResult, record: RunRecord | None = None) -> dict[str, object]:
    """The result of a check as data for JSON.

    With the ``record``, scripts also follow the run's dialect, processes and times.
    """
    strength = result.strength

    def data(anomaly: Anomaly) -> dict[str, object]:
        if not anomaly.transactions:
            return _anomaly(anomaly)
        # A correct database can give the answers of an anomaly that the promise allows.
        script = Proof.of(anomaly, result.checker, record).script() if result.anomalies else ""
        return _anomaly(anomaly) | _proof(anomaly, script)

    return {
        "verdict": result.verdict.value,
        "reason": result.reason,
        "limit": result.limit,
        "figures": {name: thaw(value) for name, value in result.figures.items()},
        "strength": strength
        and {
            "levels": {name: verdict.value for name, verdict in strength.levels.items()},
            "sentence": strength.sentence,
            "anomaly": strength.anomaly and data(strength.anomaly),
        },
        "anomalies": [data(anomaly) for anomaly in result.anomalies[:MOST_ANOMALIES]],
    }


def _anomaly(anomaly: Anomaly) -> dict[str, object]:
    return {
        "kind": anomaly.kind,
        "sentence": anomaly.sentence,
        "steps": list(anomaly.steps),
        "legal": list(anomaly.legal),
        "key": _key(anomaly.key),
        "operations": list(anomaly.operations),
        "culprit": anomaly.culprit,
        "at_ns": anomaly.at_ns,
    }


def _proof(anomaly: Anomaly, script: str) -> dict[str, object]:
    return {
        "transactions": [
            {**asdict(it), "outcome": it.outcome.value, "steps": thaw(it.steps)}
            for it in anomaly.transactions
        ],
        "cycle": [{**asdict(it), "key": _key(it.key)} for it in anomaly.cycle],
        "script": script or None,
        "repeated": anomaly.played and anomaly.played.repeated,
        "played": anomaly.played and anomaly.played.sentence,
    }
