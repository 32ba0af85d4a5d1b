"""Tests which runs a suite chooses, and what it makes of their results."""

import json
import re
import xml.etree.ElementTree as ET
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from harness.cli import main
from harness.core import checklist as rows
from harness.core.checklist import CHECKLIST
from harness.core.modes import COPY_SEARCH, mode_of
from harness.core.results import causes
from harness.core.results.findings import guessed
from harness.core.results.outcome import RunOutcome
from harness.core.results.sightings import Sighting
from harness.core.verdict import Doubt, ExitCode, Sign
from harness.optional.sql.variety import GROUPS, OF_FORMS
from harness.runs.plan.options import spec_from
from harness.series.choice.explorer import Explorer
from harness.series.choice.search_space import SearchSpace
from harness.series.job import SuiteJob
from harness.suite_results.accepted import with_id
from harness.suite_results.campaign import RunSummary
from tests.support.choices import specs_of, teach, usual_rows

# Runs are only planned, but that asks the machine.
pytestmark = [pytest.mark.netns, pytest.mark.usefixtures("shared_plans")]

CLUSTER = "sh {peers:7000}"


def chosen(number=16, **options):
    return specs_of(Explorer(spec_from(options), 600), number)


@pytest.mark.parametrize(
    ("methods", "workloads"),
    [
        ("get put add", ["set", "register"]),
        ("enqueue dequeue acquire release", ["job-queue", "lease"]),
        ("transaction", ["list-append"]),
        ("send poll", ["log"]),
        ("write listen", ["watch-latest"]),
        ("write watch", ["watch"]),
        ("connect", ["list-append", "closed-predicate", "rw-register"]),
    ],
)
def test_no_workload_demands_more_than_the_methods_promise(client, methods, workloads):
    spec = spec_from({"server": CLUSTER, "client": client(methods)})
    assert SearchSpace(spec).workloads == workloads


@pytest.mark.parametrize(
    ("code", "has_predicates"),
    [
        ('[self.rows(step) if step[0] == "rp" else None for step in ops]', True),
        ('ops[0][0] in {"r", "rp"}', True),
        ('self.call("rpc", ops)  # no "rp" yet', False),
    ],
)
def test_a_client_gets_predicates_early_if_it_has_their_step(client, code, has_predicates):
    file = client("read append", f"    def transaction(self, ops):\n        return {code}\n")
    workloads = [spec.workload for spec in chosen(5, server=CLUSTER, client=file)]
    assert ("closed-predicate" in workloads) == has_predicates


def test_the_options_of_the_user_hold_for_all_runs(client):
    fixed = {"nodes": 4, "rate": 7, "concurrency": 3, "nemesis": "kill", "intensity": "calm"}
    specs = chosen(server=CLUSTER, client=client(), **fixed)
    assert {(it.nodes, it.rate, it.concurrency, it.nemeses, it.intensity) for it in specs} == {
        (4, 7, 3, ("kill",), "calm")
    }
    assert {it.workload for it in specs} == {"set", "register"}


@pytest.mark.parametrize(
    ("options", "sizes"),
    [
        ({"server": CLUSTER}, [3, 1, 5]),
        ({"server": "sh {address}"}, [1]),
        ({"server": CLUSTER, "nemesis": "partition:majority-ring"}, [5]),
    ],
)
def test_sizes_fit_the_command_and_the_faults(client, options, sizes):
    assert SearchSpace(spec_from({"client": client(), **options})).sizes == sizes


def test_faults_that_always_fail_give_their_time_to_others(client):
    explorer = Explorer(spec_from({"server": "sh", "client": client()}), 600)
    specs = specs_of(
        explorer, 140, lambda spec: {"exit_code": ExitCode(spec.nemeses == ("kill:all",))}
    )
    assert [spec.nemeses for spec in specs].count(("kill:all",)) == 3
    assert [spec.nemeses for spec in specs].count(("disk:full",)) > 3
    assert "more runs of kill:all on 1 node: 3 runs in a row had the same failure" in explorer.hints


@pytest.mark.parametrize(
    ("results", "continues"),
    [
        ([causes.NEVER_SYNCS], False),
        ([causes.NOT_ON_DISK] * 2, False),
        ([causes.NOT_ON_DISK], True),
        (["", causes.NOT_ON_DISK, causes.NOT_ON_DISK], True),
    ],
)
def test_a_system_that_never_syncs_gets_no_more_power_losses(client, results, continues):
    explorer = Explorer(spec_from({"server": "sh", "client": client()}), 600)
    for cause in results:
        teach(explorer, ExitCode(bool(cause)), causes=(cause,), faults=("power",))
    faults = {name for spec in specs_of(explorer, 30) for name in spec.asked_nemeses}
    assert faults >= {"crash:kill", "crash:every"}
    assert bool(faults & {"power:all", "crash", "crash:function", "disk:lost-sync"}) is continues


@pytest.mark.parametrize(
    ("methods", "faults", "workloads"),
    [
        ("read write add", (), {"register"}),
        ("read write add", ("kill",), {"set", "register"}),
        ("read add", (), {"set"}),
    ],
)
def test_a_workload_that_fails_before_any_fault_leaves_the_faults_to_others(
    client, methods, faults, workloads
):
    explorer = Explorer(spec_from({"server": "sh", "client": client(methods)}), 600)
    teach(explorer, ExitCode.VIOLATION, faults=faults)
    specs = specs_of(explorer, 16)
    assert {spec.workload for spec in specs if spec.nemeses} == workloads


def test_some_runs_have_large_data_and_as_much_time_for_faults(client):
    specs = chosen(server="sh", client=client())
    assert {spec.dataset for spec in specs} == {"small", "large"}
    first = next(spec for spec in specs if "restart" in spec.asked_nemeses)
    assert (first.dataset, first.time_limit_s - first.filling_s) == ("large", 40)
    assert {spec.dataset for spec in chosen(sql="postgresql://127.0.0.1/shop")} == {"small"}


@pytest.mark.parametrize(
    ("methods", "first"), [("", ["set", "job-queue"]), ("delete", ["register", "set", "job-queue"])]
)
def test_the_workloads_take_turns_at_large_data_and_deletes_come_first(client, methods, first):
    specs = chosen(server="sh", client=client(f"read write add enqueue dequeue {methods}"))
    assert [spec.workload for spec in specs if spec.dataset == "large"][: len(first)] == first


def searches_end(code, states):
    return lambda spec: (
        {"exit_code": code, "states": states} if mode_of(spec).restores_disks else {}
    )


def test_searches_that_are_too_short_become_longer_and_rarer(client):
    def searches_s(code, states):
        explorer = Explorer(spec_from({"server": "sh", "client": client()}), 600)
        specs = specs_of(explorer, 22, searches_end(code, states))
        return [spec.time_limit_s for spec in specs if mode_of(spec).restores_disks]

    usual, thin = searches_s(ExitCode.VALID, 50), searches_s(ExitCode.INADEQUATE, 0)
    assert searches_s(ExitCode.VIOLATION, 2)[:2] == thin[:2]
    assert usual[:2] == [30, 30] and thin[:2] == [30, 90] and len(thin) < len(usual)


def test_each_level_has_a_run_before_the_searches():
    specs = chosen(sql="postgresql://{address:5432}/shop", server="sh {data}")[:4]
    assert {"serializable", "repeatable-read", "read-committed"} == {it.isolation for it in specs}


def test_each_level_is_held_to_its_own_promise():
    specs = chosen(sql="postgresql://127.0.0.1/shop")
    assert {(it.isolation, it.promise, it.nemeses) for it in specs} == {
        ("serializable", "serializable", ()),
        ("repeatable-read", "snapshot-isolation", ()),
        ("read-committed", "read-committed", ()),
    }
    assert specs[0].isolation == "serializable"
    assert ("list-append", "read-committed") in {(it.workload, it.isolation) for it in specs[:7]}
    assert "repeatable-read" not in SearchSpace(spec_from({"sql": "mysql://127.0.0.1/a"})).levels


@pytest.fixture
def suite(client, tmp_path, monkeypatch, capsys):
    """Runs a suite on a false clock. ``outcome`` decides how each run ends."""
    monkeypatch.chdir(tmp_path)
    now = [0.0]
    monkeypatch.setattr("time.time", lambda: now[0])

    def run(outcome, *more, diskless=False, budget_s=600, reaches=usual_rows, sign=None):
        specs, began = [], now[0]

        def job(_, spec):
            specs.append(spec)
            now[0] += spec.time_limit_s + 20
            code = ExitCode(outcome(spec))
            word = RunOutcome.of(code).word
            ran: Any = {"operations": 9, "faults": ("kill",)} if code in (0, 1, 4) else {}
            failed: Any = {"kind": word, "symptom": "harm" * (code == 1)} if code else {}
            ran["findings"] = (guessed("", Sighting("harm")),) if code == 1 else ()
            ran["diskless"] = diskless and "power:all" in ",".join(spec.nemeses)
            if code == 4 and spec.services:
                ran["faults"] = ()
            ran["points"] = {CHECKLIST: reaches(spec)} if code in (0, 1) else {}
            if code == 3:
                doubt = Doubt(
                    sign or Sign.FEW_COPIES, "A write. " * 50, "Prove it.", is_question=bool(sign)
                )
                doubt = with_id(doubt, spec)
                ran = {"doubt": doubt, "otherwise": ExitCode.VALID, "faults": ("kill",)}
            wall_s = spec.time_limit_s + 20
            return RunSummary(spec, word, code, "Why.", wall_s=wall_s, **ran, **failed)

        monkeypatch.setattr(SuiteJob, "__call__", job)
        code = main(
            [
                "suite",
                f"--budget={budget_s}",
                "--jobs=1",
                f"--server={CLUSTER}",
                f"--client={client()}",
                *more,
            ]
        )
        assert now[0] - began <= budget_s
        return code, specs, capsys.readouterr().out

    return run


def test_a_failure_is_repeated_and_the_summary_says_what_is_left(suite):
    code, specs, text = suite(lambda it: not it.nemeses, budget_s=900)
    assert code == 1 and len({it.seed for it in specs}) == len(specs) > 10
    assert sum(not it.nemeses for it in specs) > 1
    assert f"kill ({len(specs)})" in text and "missing" not in text and "Not tested" not in text
    page = Path("runs/index.html").read_text()
    assert "workload append: give the client append()" in page and "workload set" not in page


def test_the_summary_names_what_the_budget_left_out_and_only_advice_that_fits(suite):
    _, _, text = suite(lambda _: 0, "--budget=40")
    head, first, *_, page_line, last = text.splitlines()
    assert re.search(
        r"\n  workload=register, .* and \d+ more: raise --budget to 10m for more\n", text
    )
    text = Path("runs/index.html").read_text()
    assert "budget 40 s" in head and "00:00 left" in first and "runs/index.html" in page_line
    assert last == "  Next: Test more  raise --budget to 10m for more"
    next_step, missed = (line for line in text.splitlines() if "raise --budget" in line)
    assert "Test more: <code>raise --budget to 10m for more" in next_step
    assert "workload=register, nodes=1, nodes=5, pause" in missed and "lost-responses" in missed
    assert "kill" not in missed and "membership" not in missed
    assert not any(word in text for word in ("remove_member", "--runtime sim", "enqueue"))


@pytest.mark.parametrize("folder", ["", "{data}"])
def test_disk_faults_are_left_out_if_the_server_has_no_data_folder(suite, folder):
    server = f"--server=sh {folder}"
    code, specs, text = suite(lambda spec: 4 * ("power:all" in spec.nemeses), server, diskless=True)
    assert code == 0 and "(new" not in text
    assert any("disk:lost-sync" in spec.nemeses for spec in specs) == bool(folder)
    assert ("inconclusive" in text) == bool(folder) != ("keep its files in {data}" in text)


@pytest.mark.parametrize("is_proven", [False, True])
def test_an_inconclusive_run_does_not_prove_that_disks_are_unused(client, is_proven):
    server = "[services.db] sh {data} [services.api] sh {db:9000}"
    explorer = Explorer(spec_from({"server": server, "client": client(), "entry": "api"}), 600)
    spec = replace(explorer.usual.spec, nemeses=("power:all@each",), from_all=())
    fits = teach(explorer, ExitCode.INADEQUATE, spec=spec, operations=9, diskless=is_proven)
    assert fits != is_proven
    assert (
        any(hint.startswith("what power, crash and disk") for hint in explorer.hints) == is_proven
    )


@pytest.mark.soak
@pytest.mark.parametrize("is_proven", [False, True])
def test_services_lose_their_disk_faults_only_if_their_disks_are_unused(suite, is_proven):
    services = "--server=[services.db] sh {data} [services.api] sh {db:9000}"

    def outcome(spec):
        return 4 * ("power:all@each" in spec.nemeses)

    _, specs, text = suite(outcome, services, "--entry=api", diskless=is_proven, budget_s=1200)
    assert any("power:all@each" in spec.nemeses for spec in specs)
    assert any("crash@each" in spec.nemeses for spec in specs) != is_proven
    assert ("disk do to files: no service wrote to {data}" in text) == is_proven


def test_an_interrupted_suite_does_not_blame_the_budget(suite):
    code, _, text = suite(Mock(side_effect=KeyboardInterrupt))
    assert code == 130 and "--resume" in text and "no time" not in text
    assert "--budget" not in text


def test_a_suite_that_ends_early_advises_no_budget_anywhere(suite):
    code, _, text = suite(Mock(side_effect=[0, KeyboardInterrupt]), "--json")
    assert code == 130 and "the suite ended early" in text
    assert json.loads(text.splitlines()[-1])["checklist"]["needed_budget_s"] is None
    assert "--budget" not in text + Path("runs/index.html").read_text()


def test_a_rare_failure_is_counted_among_all_runs_with_its_faults(suite):
    _, specs, text = suite(lambda it: it.seed == 2, "--seed=1", "--nodes=1")
    alike = [spec for spec in specs if spec.nemeses == specs[1].nemeses]
    assert len({it.time_limit_s for it in alike}) > 1 and f"1 of {len(alike)} such runs" in text


def test_a_size_that_does_not_start_is_left_out_and_a_suite_continues(suite):
    code, specs, text = suite(lambda it: 5 * (it.nodes == 1), budget_s=1500)
    assert code == 0 and [it.nodes for it in specs].count(1) == 1 and "--nodes 1: Why." in text
    _, later, _ = suite(lambda _: 0, "--resume")
    assert later[0].seed == max(it.seed for it in specs if it.nodes > 1) + 1
    assert [it.nemeses for it in later[:3]] != [it.nemeses for it in specs[:3]]


@pytest.mark.parametrize("code", [2, 5])
def test_a_system_that_cannot_run_ends_the_suite_at_once(suite, code):
    ended, specs, _ = suite(lambda _: code)
    assert (ended, len(specs)) == (code, 1)


@pytest.mark.soak
def test_a_slow_system_gets_more_time_between_faults(suite):
    _, specs, _ = suite(lambda it: 4 * (it.intensity == "brutal"), "--nodes=1")
    specs = [spec for spec in specs if not mode_of(spec).restores_disks]
    (place,) = (at for at, it in enumerate(specs) if it.intensity == "brutal")
    assert specs[place + 1].nemeses == specs[place].nemeses
    _, specs, _ = suite(lambda it: 4 * ("power:all" in it.nemeses), "--nodes=1")
    assert sum(it.intensity == "brutal" for it in specs) > 1


def test_most_runs_need_a_verdict(suite):
    code, _, text = suite(lambda it: 4 if it.seed == 2 else 0, "--seed=1")
    assert code == 0 and "inconclusive" in text
    code, _, text = suite(lambda it: 0 if it.seed == 102 else 4, "--seed=101")
    assert code == 4 and "The suite is inconclusive" in text and "kill (1)" in text


def without(row, **more):
    return lambda spec: {name: n for name, n in usual_rows(spec).items() if name != row} | more


@pytest.mark.parametrize("row", [rows.FAILOVER, rows.ALL_LOSE_POWER, rows.RETURN, rows.SKEW])
def test_a_suite_passes_only_with_each_needed_row_and_keeps_the_others(suite, row):
    code, _, text = suite(lambda _: 0, "--json", budget_s=50, reaches=without(row))
    data = json.loads(text.splitlines()[-1])["checklist"]
    assert (code, data["lacking"]) == (4, [row]) and data["needed_budget_s"] >= 100
    assert "Raise --budget to" in Path("runs/index.html").read_text()
    cases = ET.parse("runs/junit.xml").findall(".//*[@classname='harness.checklist'][error]")
    assert [case.get("name") for case in cases] == [row]
    assert suite(lambda _: 0, "--resume", budget_s=50, reaches=lambda _: {row: 1})[0] == 0


@pytest.mark.parametrize(
    ("row", "statement"),
    [
        (rows.FAILOVER, "--failover=off"),
        (rows.FAILOVER, "--promise=eventual"),
        (rows.RETURN, "--failover=off"),
        (rows.SKEW, "--needs-synchronized-clocks"),
        (rows.ALL_LOSE_POWER, "--copies=off"),
    ],
)
def test_a_row_is_not_needed_if_the_system_does_not_promise_it(suite, row, statement):
    assert suite(lambda _: 0, statement, budget_s=50, reaches=without(row))[0] == 0


@pytest.mark.parametrize(("sign", "ends"), [(Sign.NO_FAILOVER, True), (Sign.NEEDS_RESTART, False)])
def test_a_question_ends_a_suite_if_each_walk_would_ask_it(suite, sign, ends):
    code, specs, text = suite(lambda it: 3 * (it.seed == 1), "--seed=1", budget_s=120, sign=sign)
    assert code == 3 and "Prove it." in text
    assert (len(specs) == 1) is ends
    assert ("harness accept" not in text) is ends


@pytest.mark.parametrize(("survives", "code"), [(1, 0), (0, 3)])
def test_a_later_write_with_too_few_copies_gets_a_power_loss(suite, survives, code):
    runs = count()

    def outcome(_):
        return 3 if next(runs) == 3 else 0

    def reaches(spec):
        return usual_rows(spec) | {rows.SURVIVED_SHORT: survives * (spec.seed > 4)}

    ended, specs, _ = suite(outcome, "--seed=1", f"--server={CLUSTER} {{data}}", reaches=reaches)
    assert (specs[4].nemeses, specs[4].nodes) == ((COPY_SEARCH,), specs[3].nodes)
    assert ended == code


def test_the_summary_counts_the_writes_with_too_few_copies(suite):
    reaches = without("", **{rows.COUNTED_WRITES: 261, rows.SHORT_WRITES: 20})
    assert "20 of 261" in suite(lambda _: 0, budget_s=50, reaches=reaches)[2]


def test_a_full_count_of_copies_names_its_limit(suite):
    _, _, text = suite(lambda _: 0, budget_s=50, reaches=without("", **{rows.COUNTED_WRITES: 261}))
    assert "not the records that commit them" in " ".join(text.split())


def test_a_broken_suite_is_not_called_inconclusive(suite):
    code, _, text = suite(lambda _: 1, budget_s=50, reaches=lambda _: {})
    assert code == 1 and "inconclusive" not in text
    assert not ET.parse("runs/junit.xml").findall(".//error")


def test_a_listed_suite_takes_limits_and_says_what_it_leaves_out(suite):
    limits = "--ready-timeout=70", "--recovery-timeout=80", "--rate=9"
    code, (spec,), text = suite(lambda _: 0, "--test-count=1", *limits)
    assert (spec.ready_timeout_s, spec.recovery_timeout_s, spec.rate) == (70, 80, 9)
    assert code == 0 and "leaves out the walk" in text and "crash:copies" in text


def test_no_listed_run_starts_that_would_end_after_the_budget(suite):
    _, specs, text = suite(lambda _: 0, "--test-count=100")
    assert len(specs) == 600 // (specs[0].time_limit_s + 20) and "--resume" in text


def test_crash_states_come_early_and_keep_their_share_after_findings(client):
    explorer = Explorer(spec_from({"server": "sh", "client": client()}), 600)
    specs = specs_of(explorer, 40, searches_end(ExitCode.VIOLATION, 50))
    searched_s = sum(spec.time_limit_s for spec in specs if mode_of(spec).restores_disks)
    assert mode_of(specs[1]).restores_disks
    assert searched_s / sum(spec.time_limit_s for spec in specs) == pytest.approx(0.5, abs=0.1)


@pytest.mark.parametrize(
    ("options", "found_by", "groups"),
    [
        ({}, "serializable", {*GROUPS}),
        ({}, "liveness", {"all"}),
        ({"sql_variety": "merge"}, "serializable", {"merge"}),
    ],
)
def test_the_forms_of_sql_take_turns_at_a_level_that_has_failed(options, found_by, groups):
    explorer = Explorer(spec_from({"sql": "postgresql://127.0.0.1/shop", **options}), 600)
    first = explorer.usual.spec
    teach(explorer, ExitCode.VIOLATION, found_by=(found_by,))
    specs = specs_of(explorer, 24)
    failed = [spec for spec in specs if spec.isolation == "serializable"]
    assert {name for spec in failed for name in spec.sql_variety} == groups
    assert {spec.sql_variety for spec in specs if spec not in failed} == {first.sql_variety}


def test_each_form_of_sql_is_in_one_group():
    parts = [names for group, names in GROUPS.items() if group != "all"]
    assert all(sum(form in names for names in parts) == 1 for form in OF_FORMS)


def test_a_thin_search_returns_sooner_if_it_has_found_a_bug(client):
    def second_place(code):
        explorer = Explorer(spec_from({"server": "sh", "client": client()}), 600)
        specs = specs_of(explorer, 16, searches_end(code, 2))
        return [place for place, spec in enumerate(specs) if mode_of(spec).restores_disks][1]

    assert second_place(ExitCode.VIOLATION) < second_place(ExitCode.INADEQUATE)
