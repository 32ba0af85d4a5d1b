"""A correct system of several services passes under aimed faults."""

import sys

import pytest

from harness.core.faults import AIM
from harness.core.verdict import CRASHES, REMARK
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.series.job import SuiteJob
from tests.cli.commands import need
from tests.programs import fragile_services

pytestmark = pytest.mark.netns


@pytest.mark.soak
def test_only_used_links_and_disks_get_a_turn_and_workers_are_restarted(tmp_path):
    need("netns")
    program = f"{sys.executable} -S {fragile_services.__file__}"
    options = {
        "server": f"[services.db] {program} db {{data}} "
        f"[services.api,after=db] {program} api {{db:9000}} "
        f"[services.worker,nodes=2,after=db] {program} worker {{db:9000}}",
        "client": fragile_services.__file__,
        "nemesis": "kill@worker2,partition@each,power@each",
        "entry": "api",
    }
    usual = {"runtime": "netns", "workload": "set", "rate": 30, "time_limit": 8, "seed": 1}
    record = run_quietly(prepare(spec_from(usual | options)), tmp_path)
    assert record.ending.word == "valid", record.ending
    hit = {f"{fault.kind}@{fault.resolved[AIM]}" for fault in record.faults}
    assert hit == {"kill@worker2", "partition@db/api", "partition@db/worker", "power@db"}
    assert REMARK in next(one for one in record.results if one.checker == CRASHES).figures
    assert not record.unused_disks


@pytest.mark.soak
def test_a_run_proves_that_no_service_uses_its_disk(tmp_path):
    need("netns")
    (tmp_path / "outside").mkdir()
    program = f"{sys.executable} -S {fragile_services.__file__}"
    options = {
        "server": f"[services.db] {program} db {tmp_path}/outside "
        f"[services.api,after=db] {program} api {{db:9000}}",
        "client": fragile_services.__file__,
        "nemesis": "power@each",
        "entry": "api",
    }
    spec = spec_from({"runtime": "netns", "workload": "set", "time_limit": 4} | options)
    run = SuiteJob(tmp_path)(spec)
    assert (run.word, run.faults, run.diskless) == ("inadequate", (), True)
