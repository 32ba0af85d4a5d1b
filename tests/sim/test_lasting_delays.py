"""Delays with ``for=run``: their plans, the faults above them, and the verdicts."""

from dataclasses import replace

import pytest

import harness
from harness.analysis.lasting_delays import delay_doubt
from harness.core.errors import UsageError
from harness.core.operations import Outcome
from harness.core.units import MILLISECOND
from harness.core.verdict import UNJUDGED, ExitCode
from harness.reports.terminal.outline import _faults
from harness.reports.words import run_command
from harness.runs.plan.options import spec_from
from harness.runs.plan.outline import outline_of
from harness.runs.plan.prepare import prepare
from harness.runtime.client_delays import ClientDelays
from harness.runtime.sim.network import SimNetwork

OPTIONS = {"runtime": "sim", "nodes": 3, "time_limit": 8, "rate": 20, "seed": 1}
REGIONS = "slow:delay=50ms:for=run@n1/n2,slow:delay=150ms:for=run@n1/n3"


def prepared(nemesis, **more):
    return prepare(spec_from({**OPTIONS, "nemesis": nemesis, **more}))


@pytest.fixture
def run(tmp_path):
    return lambda nemesis, **more: harness.run(nemesis=nemesis, out=tmp_path, **OPTIONS | more)


def figures(result, check):
    return next(found.figures for found in result.results if found.checker == check)


def test_the_other_faults_keep_their_plan(tmp_path):
    delayed = prepared(f"{REGIONS},kill,slow")
    assert delayed.plan.schedule == prepared("kill,slow").plan.schedule
    assert f"--nemesis kill,slow,{REGIONS} " in run_command(delayed.plan)
    assert "slow:all@n1/n3 delay=150ms for=run" in "".join(_faults(outline_of(delayed, tmp_path)))
    assert replace(delayed.plan.spec, nemeses=("pause",)).asked_nemeses == (
        "pause",
        *REGIONS.split(","),
    )


def test_only_the_delays_of_one_link_add_up():
    lasting = prepared(
        f"{REGIONS},slow:delay=10ms:for=run,slow:clients:delay=7ms:for=run"
    ).plan.lasting
    assert (lasting.node_trip_ms, lasting.client_trip_ms) == (320, 14)


@pytest.mark.parametrize("fault", ["kill", "slow", "loss:share=1%", "disk:delay=1s"])
def test_other_faults_cannot_last(fault):
    with pytest.raises(UsageError, match="Only a chosen delay can last"):
        prepared(f"{fault}:for=run")


def test_each_call_is_delayed_and_availability_is_still_judged(run):
    result = run("slow:delay=20ms:for=run,slow:clients:delay=100ms:for=run")
    assert result.passed, result.story
    assert figures(result, "availability")["windows"] == 1
    assert figures(result, "delays")["delay1"].get("delay_ms") == pytest.approx(20, abs=1)
    served = [call for call in result.history.operations if call.outcome is Outcome.OK]
    assert min(call.end - call.start for call in served if not call.final) >= 240 * MILLISECOND


@pytest.mark.parametrize(
    ("lasting", "above"),
    [
        ("slow:delay=600ms", "partition:one"),
        ("slow:delay=600ms", "slow:all:delay=10ms"),
        ("slow:clients:delay=1s", "kill:leader"),
        ("slow:clients:delay=200ms", "transfer"),
        ("slow:clients:delay=1s", "slow:clients:delay=10ms"),
    ],
)
def test_a_fault_above_a_long_delay_proves_only_itself(run, lasting, above):
    (fault,) = run(f"{lasting}:for=run,{above}", time_limit=6).faults
    assert fault.proven, fault
    assert fault.took_effect.figures.get("delay_ms", 10) == pytest.approx(10, abs=1)


@pytest.mark.soak
def test_a_walk_repeats_above_a_delay(run):
    delays = "slow:delay=20ms:jitter=5ms:for=run,slow:clients:delay=5ms:jitter=5ms:for=run"
    first, second = (run(f"walk,{delays}", time_limit=4) for _ in "12")
    assert first.passed and first.digest == second.digest, first.story


def test_time_outs_that_are_too_short_for_the_network_are_no_violation(run):
    result = run("slow:delay=400ms:for=run", operation_timeout=10)
    assert result.ending.exit_code == ExitCode.INADEQUATE
    assert "Pass --election-timeout 4000,8000" in figures(result, "availability")[UNJUDGED]


def test_an_outage_above_a_short_delay_is_a_violation(run, monkeypatch):
    send = SimNetwork.send

    def send_unless_delayed(network, *message):
        if network.channels["n1", "n2"].behaviour is None:
            send(network, *message)

    monkeypatch.setattr(SimNetwork, "send", send_unless_delayed)
    result = run("slow:delay=20ms:for=run", time_limit=5)
    assert result.ending.exit_code == ExitCode.VIOLATION
    assert [found.checker for found in result.results if found.anomalies] == ["availability"]


def test_only_long_delays_excuse_an_outage():
    assert not delay_doubt(prepared("slow:delay=25ms:for=run").plan)
    assert delay_doubt(prepared(REGIONS).plan)
    assert not delay_doubt(prepared(REGIONS).plan, is_promised=True)
    assert not delay_doubt(prepared(REGIONS, election_timeout="1500,3000").plan)
    slow_clients = prepared("slow:clients:delay=1s:for=run").plan
    assert "--operation-timeout 20 " in delay_doubt(slow_clients, is_promised=True)


def test_a_delay_without_effect_makes_the_run_inconclusive(run, monkeypatch):
    monkeypatch.setattr(ClientDelays, "delay_ns", lambda *_: 0)
    result = run("slow:clients:delay=100ms:for=run", time_limit=4)
    assert result.ending.exit_code == ExitCode.INADEQUATE
    assert "had no effect: round trips show a delay of 0 ms" in result.ending.sentence
