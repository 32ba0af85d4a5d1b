"""Tests which runs a suite chooses for a cluster. The results are made up."""

from contextlib import closing
from dataclasses import replace
from itertools import islice

import pytest

from harness.core.checklist import (
    ALL_LOSE_POWER,
    CHECKLIST,
    FAILED_IN,
    FAILOVER,
    HOP,
    LEARNT,
    RETURN,
    SKEW,
)
from harness.core.points import CRASH_POINT
from harness.core.results import causes
from harness.core.server_assertions import ASSERTIONS, SATISFIED
from harness.core.units import SECOND
from harness.core.values import freeze
from harness.core.verdict import CheckResult, ExitCode, Verdict
from harness.core.walks import SITUATION, WORKED, Tally
from harness.reports.exports import checklist
from harness.reports.exports.suites import coverage
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.series.choice.explorer import Explorer
from harness.series.choice.scenarios import CLUSTER, SCENARIOS, SERVICE_SCENARIOS
from harness.series.job import SuiteJob, summary_of
from harness.store.results import Results
from harness.suite_results.campaign import Combination, RunSummary
from tests.support.choices import specs_of, teach, turns

# Runs are only planned, but that asks the machine.
pytestmark = [pytest.mark.netns, pytest.mark.usefixtures("shared_plans")]

METHODS = "read write add delete leader"
MAIN = [(("walk",), 3), (("walk:network",), 3), (("walk:network",), 5), (("crash:every",), 3)]


@pytest.fixture
def explorer(client):
    system = {"server": "sh {peers:7000} {data}", "client": client(METHODS)}
    return lambda budget_s=300, **options: Explorer(spec_from(system | options), budget_s)


def kinds_of(specs):
    return [
        *dict.fromkeys(
            (spec.nemeses, spec.nodes) for spec in specs if spec.nemeses != ("crash:copies",)
        )
    ]


def test_a_cluster_with_a_data_folder_tests_its_copies_first(explorer):
    groups = [turn.group for turn in turns(explorer(), budget_s=300, overhead_s=10)]
    assert groups[:2] == ["copies", "walk"]
    assert groups.count("copies") == 1
    assert specs_of(explorer(server="sh {peers:7000}"), 1)[0].nemeses == ("walk",)


def fails(faults, *steps):
    """Lets the runs with these faults fail after 10 s, and after these steps."""
    failed = {"exit_code": ExitCode.VIOLATION, "wall_s": 10, "faults": steps}
    return lambda spec: failed if spec.nemeses == (faults,) else {}


@pytest.mark.parametrize(("budget_s", "overhead_s"), [(180, 3), (300, 3), (300, 20), (600, 3)])
def test_the_main_scenarios_come_first_and_all_runs_end_in_time(explorer, budget_s, overhead_s):
    made = [*turns(explorer(budget_s), budget_s=budget_s, overhead_s=overhead_s)]
    kinds = kinds_of(turn.spec for turn in made)
    assert kinds[:3] == MAIN[:3] and (MAIN[3] in kinds or budget_s < 100 * overhead_s)
    assert {"set", "register"} <= {turn.spec.workload for turn in made if turn.group == "walk"}
    assert 0.75 * budget_s <= sum(turn.wall_s for turn in made if turn.spec.nodes > 1)
    assert sum(turn.wall_s for turn in made) <= budget_s


def test_the_main_scenarios_precede_the_third_walk_even_if_walks_reach_few_rows(explorer):
    few = {"reached": {FAILOVER: 1, ALL_LOSE_POWER: 1, RETURN: 1, SKEW: 1}}
    specs = specs_of(explorer(), 12, lambda _: few)
    third = [place for place, spec in enumerate(specs) if spec.nemeses == ("walk",)][2]
    assert kinds_of(specs[:third]) == MAIN


def test_a_minute_has_a_whole_walk_and_no_search_that_could_not_end(explorer):
    specs = specs_of(explorer(60), 12)
    assert (specs[1].nemeses, specs[1].time_limit_s) == (("walk",), 20)
    assert MAIN[-1] not in [(spec.nemeses, spec.nodes) for spec in specs]


def test_a_long_run_is_shortened_to_the_rest_of_the_budget(explorer):
    made = [*turns(explorer(), budget_s=140, overhead_s=20)]
    assert [turn.spec.time_limit_s for turn in made] == [10, 40, 24]


def test_slow_failovers_lengthen_walks_but_cost_other_runs_nothing(explorer):
    chooser = explorer()
    slow = {"wall_s": 135, "tally": Tally(duration_ns=130 * SECOND, opening_ns=50 * SECOND)}
    specs = specs_of(chooser, 3, lambda spec: slow if "walk" in spec.nemeses else {})
    assert [spec.time_limit_s for spec in specs] == [10, 40, 250]
    assert chooser.choose(left_s=30).group == "cluster"


@pytest.mark.parametrize(
    ("options", "copies"),
    [({}, "on"), ({"copies": "off"}, "off")],
)
def test_network_walks_count_copies_if_they_can(explorer, options, copies):
    specs = specs_of(explorer(**options), 4)
    assert {spec.copies for spec in specs if spec.nemeses == ("walk:network",)} == {copies}


def test_a_fixed_size_holds_for_all_scenarios(explorer):
    specs = specs_of(explorer(nodes=3), 12)
    assert all(kind in kinds_of(specs) for kind in MAIN if kind[1] == 3)
    assert {spec.nodes for spec in specs} == {3}


def test_a_suite_of_upgrades_does_not_walk(explorer):
    specs = specs_of(explorer(upgrade="bash {peers:7000} {data}"), 8)
    assert not any("walk" in ",".join(spec.nemeses) for spec in specs)


def test_a_simulated_cluster_has_whole_walks_even_in_a_small_budget():
    specs = specs_of(Explorer(spec_from({"runtime": "sim"}), 20), 1)
    assert (specs[0].nemeses, specs[0].time_limit_s) == (("walk",), 20)
    specs = specs_of(Explorer(spec_from({"runtime": "sim"}), 300), 8)
    assert (specs[1].workload, specs[1].nemeses) == ("list-append", ())
    assert (specs[2].workload, specs[2].nemeses) == ("closed-predicate", ())
    assert kinds_of([specs[0], *specs[3:]])[:3] == MAIN[:3]


def test_a_cluster_among_services_shares_the_time_with_them(explorer):
    server = "[services.db,nodes=3] sh {peers:7000} {data} {cache:9000} [services.cache] sh"
    made = [*turns(explorer(server=server, entry="db"), budget_s=600, overhead_s=10)]
    assert made[0].group == "walk"
    assert {"services", "network walk"} <= {turn.group for turn in made}


def test_walks_get_sets_then_registers_and_transactions_last(explorer, client):
    chooser = explorer(client=client(f"{METHODS} transaction"))
    walks = (turn.spec.workload for turn in turns(chooser) if turn.group == "walk")
    assert [*dict.fromkeys(islice(walks, 6))] == ["set", "register", "list-append"]


def test_the_first_search_has_large_registers_if_the_client_can_delete(explorer):
    searches = (turn.spec for turn in turns(explorer()) if turn.group == "cluster states")
    loads = [(spec.workload, spec.dataset) for spec in islice(searches, 2)]
    assert loads == [("register", "large"), ("set", "small")]


@pytest.mark.parametrize(("step", "following"), [("power", "walk:servers"), ("kill", "walk")])
def test_only_one_milder_walk_follows_a_failure_after_a_power_loss(explorer, step, following):
    made = turns(explorer(), fails("walk", "partition", step))
    walks = (turn.spec.nemeses[0] for turn in made if turn.group == "walk")
    assert [*islice(walks, 3)] == ["walk", following, "walk"]


@pytest.mark.parametrize(("rows", "last"), [((HOP, RETURN), "walk"), ((), "walk:servers")])
def test_power_losses_continue_while_walks_can_avoid_an_accepted_failure(explorer, rows, last):
    places = iter({FAILED_IN + row: 1} for row in rows)

    def result(spec):
        failed = fails("walk", "power")(spec)
        return failed and failed | {"is_accepted": True, "reached": next(places, {})}

    walks = (turn.spec.nemeses[0] for turn in turns(explorer(), result) if turn.group == "walk")
    assert [*islice(walks, 5)] == ["walk", "walk:servers", "walk", "walk:disks", last]


def test_a_cluster_that_never_syncs_walks_without_power_losses(explorer):
    chooser = explorer()
    teach(chooser, ExitCode.VIOLATION, causes=(causes.NEVER_SYNCS,), faults=("power",))
    faults = {spec.nemeses for spec in specs_of(chooser, 8)}
    assert ("walk:servers",) in faults and ("walk",) not in faults


def test_the_user_is_asked_about_all_faults_and_not_only_about_the_first_run(explorer):
    assert explorer(nemesis="all").usual.spec.asked_nemeses == ("all",)


def test_a_resumed_suite_chooses_as_if_it_had_not_stopped(explorer, tmp_path):
    first, resumed = explorer(), explorer()
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin((), 1, 0, explores=first.spec)
        for turn in islice(turns(first, fails("walk", "power")), 7):
            results.add_turn(number, turn)
        for turn in results.turns(number):
            resumed.recall(turn)
    assert resumed.hints == first.hints
    assert specs_of(resumed, 8) == specs_of(first, 8)


def test_different_scenarios_have_different_names():
    scenarios = {
        *SCENARIOS,
        *SERVICE_SCENARIOS,
        *(scenario for group in CLUSTER for scenario in group.scenarios),
    }
    assert len({scenario.name for scenario in scenarios}) == len(scenarios)


def test_the_steps_of_a_walk_count_as_ordinary_faults_and_as_situations(tmp_path):
    options = {"runtime": "sim", "nemesis": "walk:network", "time_limit": 5, "rate": 20, "seed": 1}
    run = SuiteJob(tmp_path)(spec_from(options))
    assert "partition" in run.faults and "walk" not in run.faults
    assert any(run.points[SITUATION].values()) and run.points[CHECKLIST][RETURN]


def test_a_suite_keeps_the_goals_of_a_run_that_passed(tmp_path):
    spec = spec_from({"runtime": "sim", "nemesis": "none", "time_limit": 2, "seed": 1})
    record = run_quietly(prepare(spec), tmp_path)
    goals = CheckResult(ASSERTIONS, Verdict.VALID, "", figures={SATISFIED: freeze({"cut": 0})})
    record = replace(record, results=(*record.results, goals))
    run = SuiteJob(tmp_path).complete(record, summary_of(record, spec, 1))
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin((), 1, 1)
        results.add(results.add_combination(number, Combination(spec)), run)
        suite = results.suite(number)
    assert [(line.id, line.count) for line in checklist.lines(suite)] == [("assertion: cut", 0)]
    assert suite.is_conclusive and not suite.points


def test_the_summary_counts_situations_and_crash_states(explorer, tmp_path):
    chooser = explorer()
    visits = {"walk": {SITUATION: {"a": 2, "b": 0}}, "states": {CRASH_POINT: {"c": 7, "d": 5}}}
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin((), 1, 0, explores=chooser.spec)
        for group, points in visits.items():
            spec = next(turn.spec for turn in turns(chooser) if turn.group == group)
            run = RunSummary(spec, "valid", ExitCode.VALID, "", points=points)
            results.add(results.add_combination(number, Combination(spec)), run)
        rows = coverage(results.suite(number))
    assert rows["points"] == "2 of 2 crash points"
    assert rows["walks"] == "1 kind of step tried"
    assert rows["states"] == "12 crash states tried"


def test_a_method_is_named_as_broken_until_it_has_worked(explorer):
    chooser, failed = explorer(), Tally(broken_methods={"compact": "KeyError: 'log'"})
    teach(chooser, ExitCode.ENVIRONMENT, tally=failed, operations=9)
    (words,) = chooser.broken_methods
    assert "compact()" in words and "KeyError: 'log'" in words
    assert any(words in hint for hint in chooser.hints)
    teach(chooser, ExitCode.VALID, tally=Tally(), reached={LEARNT + WORKED + "compact": 1})
    teach(chooser, ExitCode.VALID, tally=failed)
    assert not chooser.broken_methods
