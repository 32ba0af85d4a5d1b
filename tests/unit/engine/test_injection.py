"""Tests that every fault is undone, whatever happens, and that its record is complete."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from harness.core.faults import FaultRecord, Proof
from harness.core.protocols import FaultContext
from harness.core.util.tasks import shielded
from harness.engine.faults.injection import Injector
from harness.nemesis.faults import reasons
from tests.unit.engine.parts import (
    NO_CLUSTER,
    Recorder,
    ScriptedFault,
    ScriptedTarget,
    as_nemeses,
    as_target,
    journal,
    step,
)


def inject(fault: ScriptedFault, cancel: bool = False) -> tuple[FaultRecord, list[FaultRecord]]:
    recorder = Recorder()
    target = as_target(ScriptedTarget(lambda call: None))
    injector = Injector(NO_CLUSTER, target, as_nemeses(fault), journal(recorder))

    async def go() -> None:
        long_ms = 3_600_000 if cancel else 1
        task = asyncio.create_task(injector.run((step(duration_ms=long_ms),)))
        if cancel:
            await fault.began.wait()
            task.cancel()
            await asyncio.sleep(0)
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
        else:
            await task

    asyncio.run(go())
    return injector.records["S1"], recorder.faults


def test_a_fault_begins_is_checked_and_is_undone() -> None:
    fault = ScriptedFault([])
    record, written = inject(fault)
    assert fault.log == ["begin", "prove", "end"]
    assert record.took_effect.holds and record.healed.holds and record.error is None
    assert record.words == "n1 | n2"
    assert [entry.ended_ns is None for entry in written] == [True, False]


def test_a_fault_without_an_effect() -> None:
    record, _ = inject(ScriptedFault([], takes_effect=False))
    assert not record.took_effect.holds and record.healed.holds


def test_a_fault_that_cannot_begin_is_still_undone() -> None:
    fault = ScriptedFault([], fails_in="begin")
    record, _ = inject(fault)
    assert fault.log == ["begin", "end"]
    assert record.began_ns is None and not record.took_effect.holds
    assert record.error == "not injected: begin failed"


def test_a_fault_that_cannot_be_undone_is_an_error() -> None:
    record, _ = inject(ScriptedFault([], fails_in="end"))
    assert not record.healed.holds and record.error == "not undone: end failed"


def test_a_check_that_fails() -> None:
    record, _ = inject(ScriptedFault([], fails_in="prove"))
    assert (
        not record.took_effect.holds
        and record.took_effect.words == "the effect could not be checked: prove failed"
    )
    assert record.healed.holds


def test_an_error_without_a_message_is_named() -> None:
    class Silent(ScriptedFault):
        async def prove(self, context: FaultContext) -> Proof:
            raise TimeoutError

    record, _ = inject(Silent([]))
    assert record.took_effect.words == "the effect could not be checked: no answer in time"
    assert reasons({"n1": TimeoutError()}) == "n1: TimeoutError"


def test_a_cancellation_undoes_the_fault_first() -> None:
    fault = ScriptedFault([])
    record, _ = inject(fault, cancel=True)
    assert fault.log == ["begin", "end"]
    assert record.healed.holds
    assert record.took_effect.words == "the run ended before the effect was checked"


def test_a_cancellation_does_not_interrupt_the_undoing() -> None:
    class Cancelled(ScriptedFault):
        async def end(self, context: FaultContext) -> Proof:
            injecting.cancel()
            for _ in range(5):  # The cancellation passes through several tasks.
                await asyncio.sleep(0)
            return await super().end(context)

    fault = Cancelled([])
    target = as_target(ScriptedTarget(lambda call: None))
    injector = Injector(NO_CLUSTER, target, as_nemeses(fault), journal(Recorder()))
    with asyncio.Runner() as runner, pytest.raises(asyncio.CancelledError):
        injecting = runner.get_loop().create_task(injector.run((step(),)))
        runner.get_loop().run_until_complete(injecting)
    assert fault.log == ["begin", "prove", "end"]
    assert injector.records["S1"].undone


def test_faults_of_one_nemesis_do_not_overlap() -> None:
    fault = ScriptedFault([])
    target = as_target(ScriptedTarget(lambda call: None))
    injector = Injector(NO_CLUSTER, target, as_nemeses(fault), journal(Recorder()))
    asyncio.run(injector.run((step(0, 20), replace(step(1, 1), id="S2"))))
    assert fault.log == ["begin", "prove", "end"] * 2
    assert injector.done
    first, second = injector.records["S1"], injector.records["S2"]
    assert first.ended_ns is not None and second.began_ns is not None
    assert second.asked_ns < first.ended_ns <= second.began_ns


def test_shielded_work_is_finished_despite_cancellations() -> None:
    done: list[str] = []

    async def work() -> None:
        for _ in range(5):
            await asyncio.sleep(0)
        done.append("work")

    async def go() -> None:
        task = asyncio.create_task(shielded(work()))
        for _ in range(3):
            await asyncio.sleep(0)
            task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert done == ["work"]

    asyncio.run(go())


def test_a_stop_ends_active_faults_and_begins_no_more() -> None:
    fault = ScriptedFault([])
    target = as_target(ScriptedTarget(lambda call: None))
    injector = Injector(NO_CLUSTER, target, as_nemeses(fault), journal(Recorder()))
    hour = 3_600_000
    steps = (step(duration_ms=hour), replace(step(at_ms=hour), id="S2"))

    async def go() -> None:
        task = asyncio.create_task(injector.run(steps))
        await fault.began.wait()
        injector.stop()
        await task

    asyncio.run(go())
    assert fault.log == ["begin", "prove", "end"]
    assert injector.records["S1"].took_effect.holds and injector.records["S1"].healed.holds
    assert injector.done and list(injector.records) == ["S1"]
