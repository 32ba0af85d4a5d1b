"""The values of faults: their syntax, their plans, and their proofs in the simulation."""

from dataclasses import dataclass, replace
from itertools import pairwise

import pytest

import harness
from harness.core.aims import sides_of
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.faults import FaultRecord, Proof
from harness.core.nemeses.names import normal_fault
from harness.core.nemesis_values import values_of
from harness.core.plan import RunSpec
from harness.core.units import MILLISECOND, SECOND
from harness.engine.faults.failovers import with_visited_points
from harness.hypothesis.faults import kinds_of
from harness.nemesis.kill import Kill
from harness.nemesis.network.link_values import measured_delay, measured_rate, measured_share
from harness.runs.plan import plugins
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.plan.schedule import make_nemeses, make_schedule
from harness.series.choice.explorer import Explorer
from tests.support.marks import every


def schedule_of(faults, **more):
    names = tuple(map(normal_fault, faults.split(",")))
    return make_schedule(RunSpec(nemeses=names, **more), make_nemeses(names))


@pytest.mark.parametrize(
    ("fault", "parameters"),
    [
        ("slow:delay=0.3s", {"delay_ms": 300, "jitter_ms": 0}),
        ("slow:all:jitter=50ms:delay=1s", {"delay_ms": 1000, "jitter_ms": 50, "where": "all"}),
        ("slow@n1/n2:delay=300ms:port=2380", {"delay_ms": 300, "port": 2380}),
        ("partition:port=2379+2380", {"port": "2379+2380"}),
        ("loss:port=80+7000-7005", {"port": "80+7000-7005"}),
        ("slow:clients:delay=1s500ms@n2", {"delay_ms": 1500, "where": "clients", "order": ("n2",)}),
        ("lost-responses:delay=1s", {"how": "late", "late_ms": 1000}),
        ("partition:clients@n2", {"shape": "clients", "order": ("n2",), "who": "one"}),
        ("partition:clients@n1+n2", {"shape": "clients", "who": "all"}),
        ("clock:offset=-1h30m0s", {"offset_ms": -5_400_000}),
        ("loss:share=0.5%", {"percent": 0.5}),
        ("bandwidth:rate=1.5mbit", {"kbit_per_s": 1500}),
        ("clock:offset=-1d", {"offset_ms": -86_400_000}),
        ("disk:delay=2s:files=wal/*.log", {"how": "slow", "slow_ms": 2000, "files": "wal/*.log"}),
        ("partition:direction=in@n1+n2/n3", {"shape": "one-way-one", "way": "in"}),
        ("kill@n1+n3", {"who": "all"}),
        ("kill:one@n1+n3", {"who": "one"}),
        ("clock:offset=5s@n1+n3", {"who": "all"}),
        ("disk:full@n1+n3", {"who": "all"}),
        ("disk:full@n3", {"who": "one"}),
    ],
)
def test_every_fault_of_a_plan_has_the_values(fault, parameters):
    schedule = schedule_of(fault)
    assert len(schedule) > 1
    assert all(parameters.items() <= step.fault.params.items() for step in schedule)


def test_values_change_neither_times_nor_nodes():
    plain, valued = schedule_of("slow"), schedule_of("slow:delay=1s")
    assert [(step.at_ns, step.fault.params["order"]) for step in plain] == [
        (step.at_ns, step.fault.params["order"]) for step in valued
    ]


def test_several_values_of_one_nemesis_take_turns_beside_other_faults():
    schedule = schedule_of("slow:delay=1s,slow:delay=2s,kill")
    assert {step.fault.params.get("delay_ms") for step in schedule} == {1000, 2000, None}


@pytest.mark.parametrize("named", ["clock:offset=5s", "disk:flip:files=*.wal", "kill:for=5s"])
def test_all_keeps_the_values_of_a_named_fault(named):
    others = ("partition", "pause")
    schedule = schedule_of(f"{named},partition,pause", from_all=others)
    own = [step.fault for step in schedule if step.fault.kind not in others]
    assert own and all({5000, "*.wal"} & {*fault.params.values(), fault.for_ms} for fault in own)


@pytest.mark.parametrize("intensity", ["calm", "normal", "brutal"])
@pytest.mark.parametrize("others", ["", ",kill,slow"])
def test_faults_with_a_duration_keep_it_and_do_not_overlap(others, intensity):
    schedule = schedule_of(f"partition:for=14s{others}", intensity=intensity, time_limit_s=60)
    own = [step for step in schedule if step.fault.kind == "partition"]
    assert {step.duration_ns for step in own} == {14 * SECOND}
    assert {step.fault.kind for step in schedule} == {"partition", *others.split(",")} - {""}
    assert len({step.id for step in schedule}) == len(schedule)
    if not others:
        assert len(own) > 1 and own[-1].at_ns + 14 * SECOND < 60 * SECOND
        assert all(one.at_ns + 14 * SECOND < later.at_ns for one, later in pairwise(own))


@pytest.mark.parametrize(
    ("fault", "words"),
    [
        ("slow:delay=300", "delay must be a time from 1ms to 10s, as in slow:delay=300ms."),
        ("slow:delay=-1s", "delay must be a time"),
        ("slow:delay=", "delay must be a time"),
        ("slow:delay=1.5ms", "delay must be a time"),
        ("slow:300ms", "A value needs its name, as in slow:delay=300ms."),
        ("slow:delay=1s,jitter=1s", "A colon comes before each value"),
        ("slow:latency=1s", "It takes: delay=300ms jitter=50ms port=2380 for=10s"),
        ("slow:delay=1s:delay=2s", "delay is given twice"),
        ("slow:jitter=1s", "jitter needs a delay that is at least as long"),
        ("loss:share=0.1", "share must be a share from 0.1% to 100%, as in loss:share=10%."),
        ("loss:share=101%", "share must be"),
        ("bandwidth:rate=nan", "as in bandwidth:rate=1mbit."),
        ("clock:offset=0s", "with a minus sign for the past, as in clock:offset=-5s."),
        ("clock:drift:offset=1s", "as in clock:offset:offset=-5s."),
        ("partition:leader:direction=in", "as in partition:one-way-leader:direction=out."),
        ("partition:port=65536", "port must be a number from 1 to 65535"),
        ("partition:port=7005-7000", "a list (2379+2380) or a range (7000-7005)"),
        ("partition:port=80+", "port must be"),
        ("partition:for=1m30", "for must be a time"),
        ("partition:for=1m30s", "for=90s is longer than the load"),
        ("clock:offset=1h-30m", "offset must be a time"),
        ("loss:share=1%2%", "share must be"),
        ("slow:clients:port=80", "slow:clients does not take port"),
        ("slow:clients@n1/n2", "The clients are one side of the link"),
        ("partition@clients/n1", "The clients are a variant, as in partition:clients@n1."),
        ("partition:clients:port=80", "partition:clients does not take port"),
        ("partition@n1:2380", "A port is a value, as in partition:port=2380."),
        ("partition@n1+n1/n2", "is no link"),
        ("disk:files=/var/lib/db", "files must be a pattern within the data folder"),
        ("disk:flip@n1+n2", "This fault damages data"),
        ("membership@n1+n2+n3", "needs a whole cluster"),
        ("kill:port=80", "kill has no value 'port'. It takes: for=10s"),
        ("kill:for=2m", "kill:for=2m is longer than the load. Pass --time-limit 124 or more."),
        ("crash:every:for=5s", "takes no values"),
    ],
)
def test_a_wrong_value_gets_one_line(fault, words):
    with pytest.raises(UsageError) as raised:
        schedule_of(fault)
    assert words in str(raised.value) and "\n" not in str(raised.value)


def test_each_example_is_right_and_is_shown_as_it_is_written():
    for name in plugins.found("nemeses"):
        for value in values_of(plugins.nemesis(name)).values():
            assert value.unit.show(value.unit.parse(value.example)) == value.example


def test_a_comma_between_ports_separates_no_faults():
    spec = spec_from({"nemesis": "partition:port=1,2-3@n1,loss:port=4,kill", "time_limit": "1m30s"})
    assert spec.nemeses == ("partition:port=1+2-3@n1", "loss:port=4", "kill")
    assert spec.time_limit_s == 90
    assert normal_fault("partition@n1:port=1,2") == "partition:port=1+2@n1"


@pytest.mark.parametrize("fault", ["slow:delay=300ms", "slow:clients", "partition:clients"])
def test_a_single_node_has_the_link_to_its_clients(fault):
    assert "clients" in schedule_of(fault, nodes=1)[0].fault.params.values()


def test_the_simulation_refuses_ports():
    with pytest.raises(EnvironmentFailure, match="simulated servers have no ports"):
        prepare(spec_from({"runtime": "sim", "nemesis": "partition:port=7000"}))


def test_property_tests_take_values():
    steps = [kind.planned(("n1", "n2"), 0) for kind in kinds_of("slow:delay=1s")]
    assert {step.fault.params["delay_ms"] for step in steps} == {1000}
    with pytest.raises(UsageError, match="Remove for="):
        kinds_of("kill:for=1s")


def test_a_proof_fails_if_it_measures_another_value():
    assert measured_share(290, 1000, 30, "lost").holds
    assert not measured_share(100, 1000, 30, "lost").holds
    assert not measured_share(600, 1000, 30, "lost").holds
    assert measured_rate([1_000_000], 8, 1000).holds
    assert not measured_rate([0, 2_000_000], 8, 1000).holds
    assert "no packet had to wait" in measured_rate([10_000], 8, 10**6).words
    assert not measured_rate([10_000], 8, 10**6).holds
    link, trips = ("n1", "n2"), [301 * MILLISECOND]
    assert measured_delay({link: trips}, {link: 0}, [link], 300).holds
    assert not measured_delay({link: trips}, {link: 0}, [link, link[::-1]], 300).holds


@pytest.mark.parametrize(
    ("fault", "figure", "least", "most"),
    every(
        2,
        [
            ("slow:all:delay=2s", "delay_ms", 1999, 2001),
            ("slow:clients:delay=3s", "delay_ms", 2999, 3001),
            ("partition:clients@n1+n2+n3", "dropped", 1, 100),
            ("loss:all:share=100%", "percent", 100, 100),
            ("reorder:share=20%", "percent", 12, 28),
            ("bandwidth:all:rate=8kbit", "kbit_per_s", 4, 10),
            ("disk:delay=200ms:files=*log*", "sync_ms", 200, 202),
            ("disk:delay=10m:for=2s", "lasted_ms", 1999, 2001),
            ("partition:for=2500ms", "lasted_ms", 2499, 2501),
            ("kill:all:for=100ms", "lasted_ms", 99, 101),
        ],
    ),
)
def test_the_proof_measures_the_value_and_a_correct_system_passes(
    fault, figure, least, most, tmp_path
):
    options = {"runtime": "sim", "nodes": 3, "time_limit": 6, "rate": 30, "seed": 1}
    result = harness.run(nemesis=fault, out=tmp_path, **options)
    assert result.passed, result.story
    assert least <= result.faults[0].took_effect.figures[figure] <= most
    assert f"--nemesis {fault} " in result.command.replace("'", "")


def test_a_group_of_nodes_is_cut_off_like_a_single_one():
    spec, partition = RunSpec(nodes=3), plugins.nemesis("partition")
    assert sides_of("n1+n3", partition, spec) == (("n1", "n3"), ("n2",))
    assert sides_of("n1+n2+n3", partition, spec) == (("n1", "n2", "n3"),)


def test_a_pattern_that_matches_no_file_makes_the_run_inconclusive(tmp_path):
    options = {"runtime": "sim", "nodes": 3, "time_limit": 5, "rate": 10, "seed": 1}
    result = harness.run(nemesis="disk:full:files=*.nothing", out=tmp_path, **options)
    assert "no file that matches *.nothing was hit" in result.ending.sentence


def test_a_simulated_server_exits_at_a_read_error_and_the_run_repeats(tmp_path):
    options = {"runtime": "sim", "nodes": 3, "time_limit": 6, "rate": 30, "seed": 1}
    first, second = (harness.run(nemesis="disk:read-error", out=tmp_path, **options) for _ in "12")
    assert first.passed and first.digest == second.digest
    (fault,) = first.faults
    assert fault.proven and fault.took_effect.figures["gone"] == fault.hit


def test_a_suite_gives_its_runs_the_time_for_a_long_fault():
    explorer = Explorer(spec_from({"runtime": "sim", "nemesis": "partition:for=50s"}), 25)
    assert explorer.choose(25).combination.spec.time_limit_s > 50


OWN = {"for_ms": 114, "is_scripted": False, "who": "the janitor", "steps": 5}


class PlugIn(Kill):
    """Its parameters have names that the harness also uses."""

    @dataclass
    class Stutter:
        for_ms: int
        is_scripted: bool

    injection = Stutter
    variants = {"often": Kill.variants["one"]}  # noqa: RUF012

    def draw(self, _draft):
        return dict(OWN)

    def with_values(self, drawn, given):
        return {**drawn, **given}


@pytest.mark.parametrize(("name", "for_ms"), [("kill", 0), ("kill@n1", 0), ("kill:for=3s", 3000)])
def test_a_plug_in_keeps_its_parameters_and_its_duration(name, for_ms):
    step = make_schedule(RunSpec(nemeses=(name,)), {"kill": PlugIn()})[0]
    assert step.duration_ns == (for_ms * MILLISECOND or schedule_of(name)[0].duration_ns)
    assert (step.fault.params, step.fault.for_ms) == (OWN, for_ms)
    assert PlugIn().fault(replace(step.fault, is_scripted=True)) == PlugIn.Stutter(114, False)


def test_a_replay_does_not_take_a_figure_of_a_plug_in_for_its_parameter():
    plan = prepare(spec_from({"runtime": "sim", "nemesis": "kill"})).plan
    plan = replace(plan, schedule=make_schedule(plan.spec, {"kill": PlugIn()}))
    proof = Proof(True, "", {"steps": 3})
    record = FaultRecord(plan.schedule[0].id, "kill", 1, 1, 9, "", {}, proof, proof)
    assert with_visited_points(plan, [record]) == plan
