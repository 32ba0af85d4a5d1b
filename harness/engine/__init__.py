"""Executes a planned run: set-up, load with faults, recovery, final reads and tear-down.

The engine works with any target, nemeses and workload. It publishes each event of the run
immediately (:mod:`harness.core.events`). One subscriber writes the events to the run's folder, so
that a crash loses nothing. Others show them on the console, or check the history during the run.
"""

from harness.engine.load import Watch
from harness.engine.prepared import PreparedRun
from harness.engine.runner import Recording, run_phases
from harness.engine.set_up import start

__all__ = ["PreparedRun", "Recording", "Watch", "run_phases", "start"]
