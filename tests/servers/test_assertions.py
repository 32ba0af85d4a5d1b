"""Tests the check for assertions with the real SDKs of Antithesis."""

import asyncio
import secrets
import shutil
import subprocess
import sys
from types import SimpleNamespace

import pytest

import harness
from harness.checker.service.assertions import judge_assertions
from harness.core import findings
from harness.core.cluster import Provision, ServerSpec
from harness.core.protocols import Containers
from harness.core.results.finding_ids import id_of
from harness.core.server_assertions import satisfied
from harness.core.verdict import ExitCode
from harness.engine.assertions.collector import Assertions
from harness.nemesis.faults import until
from harness.runtime.docker.runtime import DockerRuntime
from harness.runtime.netns import NetnsRuntime
from harness.store import load_run
from tests.cli.commands import need
from tests.compose.compose_files import write
from tests.programs import alarmed_server
from tests.support.load import are_conclusive, faults_after, without_live_check, without_report
from tests.support.marks import in_soak

pytestmark = pytest.mark.netns

RUST = """
use antithesis_sdk::prelude::*;
fn main() {
    antithesis_init();
    let details = serde_json::json!({"term": 7});
    let is_first = std::fs::create_dir("started").is_ok();
    assert_always!(!is_first, "one leader", &details);
    assert_sometimes!(true, "elects", &details);
    if is_first { assert_unreachable!("gap", &details); }
    if std::env::args().count() > 1 {
        assert_reachable!("installs", &details);
        assert_unreachable!("never", &details);
        assert_always!(false, "not evaluated", &details);
    }
}
"""


def run(tmp_path, nemesis, argument=""):
    need("netns")
    pytest.importorskip("antithesis")
    program = alarmed_server.__file__
    with without_live_check(), without_report(), faults_after(are_conclusive):
        harness.run(
            server=f"{sys.executable} {program} {{data}} {argument}",
            client=program,
            runtime="netns",
            nodes=1,
            nemesis=nemesis,
            time_limit=4,
            rate=30,
            concurrency=2,
            seed=1,
            out=tmp_path,
        )
    return load_run(tmp_path / "latest")


@pytest.mark.parametrize("nemesis", ["power:all:for=200ms", in_soak("crash:every")])
def test_a_false_always_breaks_a_run_whose_answers_are_right(tmp_path, nemesis):
    record = run(tmp_path, nemesis, "wrong")
    assert record.ending.exit_code is ExitCode.VIOLATION
    (failed,) = (anomaly for result in record.results for anomaly in result.anomalies)
    assert (failed.kind, failed.detail) == (findings.FAILED_ASSERTION, "starts empty")
    assert 'alarmed_server.py:37, with {"rows": ' in record.ending.sentence
    (defect,) = record.ending.findings
    assert defect.id == id_of("alarmed_server", "guess: failed assertion “starts empty”")
    assert satisfied(record.results)["starts"] > 1
    assert "starts empty" in (record.folder / "nodes/n1/assertions.jsonl").read_text()


@pytest.mark.soak
def test_a_run_passes_without_satisfying_a_sometimes(tmp_path):
    record = run(tmp_path, "none", "wrong")
    assert record.ending.exit_code is ExitCode.VALID
    assert satisfied(record.results) == {"starts": 1, "owes rows": 0}


@pytest.mark.soak
@pytest.mark.skipif(not shutil.which("cargo"), reason="needs Rust")
@pytest.mark.parametrize("version", ["0.2", "0.4"])
def test_the_reports_of_rust_survive_a_restart(tmp_path, version):
    need("netns")

    def cargo(*words):
        subprocess.run(["cargo", "--quiet", *words], cwd=tmp_path, check=True)

    cargo("init", "--name=server", "--vcs=none")
    cargo("add", f"antithesis_sdk@{version}", "serde_json")
    (tmp_path / "src/main.rs").write_text(RUST)
    cargo("build", "--target-dir=target")
    assertions = Assertions()

    async def start_twice():
        request = Provision(secrets.token_hex(4), ("n1",), tmp_path / "nodes")
        async with NetnsRuntime().provision(request) as cluster:

            async def has_ended():
                return (await cluster.processes.state("n1")).state == "gone"

            with assertions.collecting(cluster):
                for _ in range(2):
                    server = ServerSpec((f"{tmp_path}/target/debug/server",))
                    await cluster.processes.launch("n1", server)
                    assert await until(has_ended, 60)

    asyncio.run(start_twice())
    result = judge_assertions(assertions.seen(0))
    assert [anomaly.sentence for anomaly in result.anomalies] == [
        '“one leader” was false on n1 at src/main.rs:7, with {"term": 7}.',
        'n1 reached the unreachable “gap” at src/main.rs:9, with {"term": 7}.',
    ]
    assert satisfied([result]) == {"elects": 2, "installs": 0}


@pytest.mark.soak
@pytest.mark.docker
def test_a_service_of_a_compose_file_reports_across_restarts(tmp_path, image):
    report = '{"assert_type": "reachability", "must_hit": true, "hit": true, "message": "starts"}'
    script = f"""echo '{{"antithesis_assert": {report}}}' > $$ANTITHESIS_SDK_LOCAL_OUTPUT"""
    command = ["sh", "-c", f"{script}; exec sleep 999"]
    service = {"image": image, "user": "70", "read_only": True, "command": command}
    target = SimpleNamespace(containers=Containers(write(tmp_path, {"a": service})))
    assertions = Assertions()

    async def has_started(times):
        return satisfied(filter(None, [judge_assertions(assertions.seen(0))])) == {"starts": times}

    async def start_twice():
        request = Provision(secrets.token_hex(4), ("a",), tmp_path / "nodes", target=target)
        async with DockerRuntime().provision(request) as cluster:
            with assertions.collecting(cluster):
                await cluster.processes.launch("a", ServerSpec(()))
                assert await until(lambda: has_started(1), 60)
                await cluster.processes.kill("a")
                await cluster.processes.start("a")
                assert await until(lambda: has_started(2), 60)

    asyncio.run(start_twice())
