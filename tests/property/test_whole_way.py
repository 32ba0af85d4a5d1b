"""Follows random faulty histories to the console, JSON, junit.xml, HTML and SQL.

CASES is the number of histories for all models together, and SEED chooses them:

    CASES=20000 SEED=1 pytest tests/property/test_whole_way.py --timeout 0
"""

from __future__ import annotations

import io
import json
import os
import xml.etree.ElementTree as ET
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from math import ceil
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, assume, given, seed, settings
from hypothesis import strategies as st

from harness import reports
from harness.checker.anomalies.results import anomaly
from harness.checker.checks.registry import TRACED, checks_for_promise
from harness.checker.models.registry import MODELS
from harness.core.errors import UsageError
from harness.core.findings import BUILT_IN
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.operations import History
from harness.core.protocols import Evidence, Limits
from harness.core.results.outcome import RunOutcome
from harness.core.results.seals import SQL_COMMENT, sealed
from harness.core.run import RunRecord
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.verdict import LINEARIZABLE, CheckResult, Verdict
from harness.histories.formats import read_history
from harness.optional.maelstrom import workloads as maelstrom
from harness.reports.terminal.console import Console
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices, run_checks
from harness.runs.judge.verdict import ending
from harness.runs.plan import plugins
from harness.runs.plan.options import FIELDS, option_of
from harness.runs.triage.steps import triage
from harness.store.codec import parse
from harness.store.layout import VERDICT, Judgement
from harness.store.run import save_judgement
from tests.oracles import faulty_histories
from tests.oracles.faulty_histories import WITHOUT_MODEL
from tests.support.edn_writer import to_edn
from tests.support.marks import every
from tests.unit.reports import records

pytestmark = pytest.mark.slow

CASES, SEED = int(os.environ.get("CASES", "60")), os.environ.get("SEED", "0")
SHARES = dict.fromkeys((*MODELS, *WITHOUT_MODEL), 1) | dict.fromkeys(TRANSACTION_MODELS, 5)
"""Transactions get more cases, because they have more kinds of anomalies."""
PROMISES = option_of(FIELDS["--promise"]).choices
DATABASES = ("", "postgresql://db/test", "mysql://db/test", "mariadb://db/test", "sqlite:///t.db")


@pytest.mark.parametrize("model", every(4, SHARES))
def test_every_view_shows_the_whole_verdict(model: str, tmp_path: Path) -> None:
    @seed(f"{model}/{SEED}")
    @settings(
        max_examples=ceil(CASES * SHARES[model] / sum(SHARES.values())),
        phases=[Phase.generate],  # A smaller seed gives no smaller history.
        suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much],
    )
    @given(st.integers(0, 2**64))
    def holds(case: int) -> None:
        assume(follow(model, case, tmp_path))

    holds()


@pytest.mark.parametrize("kind", sorted(BUILT_IN))
def test_every_kind_of_anomaly_reaches_every_view(kind: str, tmp_path: Path) -> None:
    """Random histories lack the rare kinds, and those that come from traces or live nodes."""
    rng, record = Random(f"{kind}/{SEED}"), records.valid()
    operations = record.history.operations[:40]
    found = anomaly(kind, "n1 did <this>.", rng.sample(operations, rng.randint(2, 4)))
    found = rng.choice((found, replace(found, operations=(), culprit=None)))
    results = (CheckResult("check", Verdict.INVALID, found.sentence, (found,)),)
    history = History(operations)
    record = replace(record, folder=tmp_path, history=history, results=results, missing={})
    _assert_views(replace(record, ending=ending(record, results)), tmp_path)


def follow(model: str, case: int, folder: Path) -> bool:
    """Tests one history. Returns False if the harness refused it with a message."""
    rng = Random(f"{model}/{case}")
    transactions = model in TRANSACTION_MODELS
    promise = rng.choice([it for it in PROMISES if (it in ISOLATION_LEVELS) == transactions])
    promise = rng.choice((promise, LINEARIZABLE))
    operations, path = faulty_histories.faulty(model, rng), folder / "history"
    faulty_histories.write(operations, path)
    try:
        if rng.random() < 0.5 or model in WITHOUT_MODEL:
            record = _as_run(path, model, promise, rng)
        else:
            if rng.random() < 0.3:
                path.write_text(to_edn(History(operations)))
            elif rng.random() < 0.4:
                path.write_text(faulty_histories.as_log(operations, rng))
            record = judge(path, Choices(rng.choice((model, None)), promise=promise)).record
    except UsageError:
        return False
    _assert_views(record, folder)
    return True


def _as_run(path: Path, model: str, promise: str, rng: Random) -> RunRecord:
    """Judges a history as if a run with faults had recorded it, and reads the stored verdict."""
    names = rng.choice([*_checks(model, promise)] or [checks_for_promise(promise, [LINEARIZABLE])])
    names += rng.choice(((), ("order-hints", "critical-errors", "answered-alone", "availability")))
    history, faults = read_history(path).history, rng.choice(((), records.FAULTS))
    spec = replace(records.PLAN.spec, promise=promise)
    if model in TRANSACTION_MODELS and (sql := rng.choice(DATABASES)):
        spec = replace(spec, sql=sql, isolation="serializable")
    plan = replace(records.PLAN, spec=spec, checkers=names)
    record = replace(
        records.valid(),
        folder=path.parent,
        plan=plan,
        history=history,
        faults=faults,
        model=model,
        missing={},
    )
    evidence = Evidence(history, plan.nodes, model, faults=faults, isolation=spec.isolation)
    results = run_checks([*map(plugins.checker, names)], evidence, Limits())
    save_judgement(record.folder, ending(record, results), results)
    stored = parse((record.folder / VERDICT).read_bytes(), Judgement, VERDICT)
    record = replace(record, results=stored.results, ending=stored.ending)
    return triage(record)


@cache
def _workloads() -> list[Any]:
    return [plugins.load("workloads", name) for name in plugins.found("workloads")] + [
        *maelstrom.MAELSTROM_WORKLOADS.values()
    ]


def _checks(model: str, promise: str) -> Iterator[tuple[str, ...]]:
    """The checks of each workload for this model."""
    for workload in _workloads():
        if model in (workload.model, *workload.checkers):
            with suppress(UsageError):
                yield checks_for_promise(
                    promise, (it for it in workload.checkers if it not in TRACED)
                )


def _assert_views(record: RunRecord, folder: Path) -> None:
    outcome, report, console = record.ending.outcome, reports.build(record), io.StringIO()
    script = folder / "anomaly.sql"
    script.unlink(missing_ok=True)
    page = reports.write(report, folder).read_text()
    Console(console).verdict(report.record)
    Console(console).details(report)
    data = json.loads(reports.json_line(record))
    junit = ET.parse(folder / "junit.xml")
    assert data["not_shown"] == []
    assert (data["verdict"], data["exit_code"]) == (outcome.word, outcome.exit_code)
    assert outcome.title in console.getvalue().splitlines()[1]
    assert console.getvalue().replace("\n", "").isprintable()
    assert f'<p class="chip">{outcome.mark} {outcome.title}</p>' in page
    assert page.count("</script>") == page.count("<script")
    problems = {it.tag for it in junit.iter()} & {"failure", "error"}
    assert bool(problems) == (outcome is not RunOutcome.PASSED)
    assert "failure" in problems or outcome is not RunOutcome.BROKEN
    if script.exists():
        anomalies = (it for check in data["checkers"].values() for it in check["anomalies"])
        scripts = [sealed(it["script"], SQL_COMMENT) for it in anomalies if it.get("script")]
        assert script.read_bytes() in scripts
