"""crash:every on three nodes."""

import json
import sys
from dataclasses import replace

import pytest

from harness import reports
from harness.core.points import CATCH_UPS
from harness.core.results.crash_findings import CRASH_STATES
from harness.core.verdict import ExitCode
from harness.optional.crashes import cluster_search, filling
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.store import load_run
from tests.programs import quorum_sets

pytestmark = pytest.mark.netns


def sets(defect, client="Sets"):
    file = quorum_sets.__file__
    server = f"{sys.executable} -S {file} {{data}} {defect} {{index}} {{peers:7000}}"
    return {
        "server": server,
        "nodes": 3,
        "runtime": "netns",
        "client": f"{file}:{client}",
        "workload": "set",
    }


@pytest.fixture
def search(tmp_path, monkeypatch):
    """Searches until a condition about the tally holds, so that no result depends on the time."""
    explore = cluster_search.ClusterSearch.explore
    monkeypatch.setattr(filling, "MOST_WRITES", 5)

    def run(options, is_enough):
        async def explore_enough(self, _is_over):
            run.tour = self.recording[0]
            await explore(self, lambda: is_enough(self.tally))

        monkeypatch.setattr(cluster_search.ClusterSearch, "explore", explore_enough)
        usual = {"nemesis": "crash:every", "seed": 1}
        spec = spec_from(usual | {"time-limit": 500} | options)
        return run_quietly(prepare(spec), tmp_path / "runs")

    return run


def summary(record):
    (result,) = (result for result in record.results if result.checker == CRASH_STATES)
    return result


def has_tried_with_peers(count):
    return lambda tally: tally.findings or tally.tried - tally.alone >= count


@pytest.mark.soak
def test_a_kill_in_a_catch_up_is_found_stored_and_repeated(search, tmp_path):
    cause = "a crash leaves sets unfinished"
    record = search(sets("in-place"), lambda tally: cause in tally.findings)
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert {step for _, step in search.tour.steps} >= {*CATCH_UPS}
    stored = map(load_run, (record.folder, *record.folder.glob("findings/*")))
    (finding,) = (run for run in stored if run.crash.cause == cause)
    assert "file sets empty" in finding.crash.advice[0]
    assert sorted(finding.crash.nodes) == ["n1", "n2", "n3"]
    assert 'id="crash"' in reports.write(finding, finding.folder).read_text()
    again = run_quietly(replace(prepare_again(finding.plan), replays=finding), tmp_path / "again")
    assert again.ending.exit_code is ExitCode.VIOLATION
    assert f"{finding.crash.nodes[0]} exits before its first answer" in again.ending.sentence


@pytest.mark.soak
def test_a_server_that_needs_its_peers_is_not_blamed(search):
    record = search(sets("needs-peers"), has_tried_with_peers(20))
    assert not summary(record).figures["findings"]
    assert summary(record).figures["tried"] >= 20


@pytest.mark.soak
def test_a_cluster_that_needs_all_nodes_gets_a_shorter_tour(search):
    options = sets("none", "SetsOnAll") | {"recovery-timeout": 5}
    record = search(options, has_tried_with_peers(10))
    assert record.ending.exit_code is ExitCode.VALID, record.ending
    assert "did not serve while a node was down" in summary(record).figures["remark"]


@pytest.mark.soak
@pytest.mark.parametrize("nodes", [3, 5])
def test_the_reference_raft_passes(search, nodes):
    record = search({"nodes": nodes, "runtime": "netns"}, has_tried_with_peers(30))
    assert not summary(record).figures["findings"]
    assert not summary(record).figures["undecided"]


@pytest.mark.soak  # A sync by any other program on the machine saves the data.
def test_a_log_without_syncs_loses_data_in_a_stale_majority(search):
    record = search(
        {"bug": "log-not-fsynced", "nodes": 3, "runtime": "netns"}, has_tried_with_peers(100)
    )
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert "sync" in record.crash.cause


@pytest.mark.soak
@pytest.mark.docker
def test_the_containers_of_a_compose_file_are_searched(search, image, tmp_path):
    file = quorum_sets.__file__
    node = {
        "image": image,
        "entrypoint": ["python3", "/sets.py", "/db", "in-place"],
        "volumes": [f"{file}:/sets.py:ro", "/db"],
        "expose": [quorum_sets.PORT],
    }
    (compose := tmp_path / "compose.yml").write_text(
        json.dumps({"services": dict.fromkeys("abc", node)})
    )
    options = {"compose": str(compose), "client": f"{file}:Sets", "workload": "set"}
    record = search(options, lambda tally: tally.findings)
    assert sorted(record.crash.nodes) == ["a", "b", "c"]
    again = run_quietly(replace(prepare_again(record.plan), replays=record), tmp_path / "again")
    assert again.ending.exit_code is ExitCode.VIOLATION
