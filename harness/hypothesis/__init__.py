"""Property tests with Hypothesis (https://hypothesis.works).

:func:`execute` runs an example of :func:`scenarios` on real nodes of any system.

    @settings(REAL_NODES)
    @given(scenarios("job-queue", faults=["partition", "kill"]))
    def test_my_system(cluster, scenario):
        assert execute(scenario, **cluster.options).passed

:func:`simulate` runs an example of :func:`schedules` and :func:`operations` in simulation.

    @settings(SIMULATION)
    @given(schedules(), operations())
    def test_my_simulated_system(schedule, calls):
        assert simulate(schedule, calls).valid

Faults, workloads and targets have the same names as on the command line.
"""

try:
    import hypothesis  # noqa: F401
except ImportError as error:
    raise ImportError("harness.hypothesis needs Hypothesis: pip install hypothesis") from error

from harness.hypothesis.calls import Operations, operations
from harness.hypothesis.execution import REAL_NODES, execute
from harness.hypothesis.faults import Schedule, schedules
from harness.hypothesis.scenario import Scenario, scenarios
from harness.hypothesis.simulation import SIMULATION, simulate

__all__ = [
    "REAL_NODES",
    "SIMULATION",
    "Operations",
    "Scenario",
    "Schedule",
    "execute",
    "operations",
    "scenarios",
    "schedules",
    "simulate",
]
