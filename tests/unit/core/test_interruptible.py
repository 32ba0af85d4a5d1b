"""No request to stop gets lost."""

import asyncio
import signal

import pytest

from harness.core.util.alarm import Alarm
from harness.core.util.interruptible import Interruptible
from harness.runtime.sim.loop import SimLoop


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, SimLoop])
def test_a_signal_counts_although_the_loop_never_reads_it(new_loop):
    async def work():
        loop = asyncio.get_running_loop()
        close = loop.close

        def close_after_signal():
            signal.raise_signal(signal.SIGTERM)
            close()

        loop.close = close_after_signal

    (interruptible := Interruptible(Alarm())).run(work, new_loop)
    assert interruptible.interrupted
