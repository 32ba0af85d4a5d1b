"""Starts systems of several services, and finds those that answer the client."""

from __future__ import annotations

import asyncio
import json
import sys
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

import harness
from harness.core.cluster.services import called_nodes
from harness.core.faults import AIM
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.store.load import load_run
from tests.programs import service_node
from tests.support.load import load_until, without_report

NODE = f"{sys.executable} {service_node.__file__}"
SERVICES = {
    "other": {"command": f"{NODE} other"},
    "api": {"command": f"{NODE} api {{db:9000}}", "nodes": 2, "after": ["db"]},
    "db": {"command": f"sh -c 'sleep 1; exec {NODE} db'"},
    "worker": {"command": "sleep 1000", "nodes": 7},
}


class Sets:
    def __init__(self, node):
        self.url = f"http://{node.address(8000)}"

    def read(self, key):
        try:
            with urlopen(f"{self.url}/{key}", timeout=4) as answer:
                return [*map(int, answer.read().split())]
        except HTTPError as error:
            error.close()
            return None

    def add(self, key, element):
        try:
            urlopen(f"{self.url}/{key}/{element}", timeout=4).close()
        except HTTPError as error:
            error.close()
            raise


class AtPeer(Sets):
    """Succeeds first at api2, whose address it never asks for."""

    has_answer = False

    def __init__(self, node):
        super().__init__(node.peer("api"))
        self.name = node.name

    def read(self, key):
        if self.name != "api2" and not AtPeer.has_answer:
            raise ConnectionRefusedError
        elements = super().read(key)
        AtPeer.has_answer = True
        return elements


@without_report()
def run(out, **options):
    usual = {"client": Sets, "workload": "set", "nemesis": "none", "time_limit": 2, "rate": 40}
    harness.run(out=out, **usual | options)
    return load_run(out / "latest")


@pytest.mark.netns
@pytest.mark.soak
def test_the_entry_is_found_and_stored(tmp_path):
    with load_until(lambda calls: len({call.node for call in calls}) > 1):
        record = run(tmp_path, services=SERVICES, runtime="netns", time_limit=0.5)
    assert {call.node for call in record.history.operations} == {"api1", "api2"}
    assert json.loads((record.folder / "plan.json").read_text())["version"] == 5
    ports = {service.name: service.ports for service in record.plan.spec.services}
    assert ports == {"other": (8000,), "api": (8000,), "db": (9000,), "worker": ()}
    again = prepare_again(plan_of(record)).plan
    assert (len(again.nodes), again.called_nodes) == (11, ("api1", "api2"))


@pytest.mark.soak
@pytest.mark.netns
def test_a_client_that_goes_to_a_peer_makes_no_worker_an_entry():
    services = SERVICES | {"worker": {"command": "sleep 1000"}}

    async def story():
        async with harness.cluster(services=services, client=AtPeer, runtime="netns") as cluster:
            return called_nodes(cluster._cluster)

    assert asyncio.run(story()) == ("api1", "api2")


@pytest.mark.soak
@pytest.mark.netns
def test_unrelated_stores_are_not_taken_for_one(tmp_path):
    stores = {name: {"command": f"{NODE} store"} for name in ("main", "cache")}
    ending = run(tmp_path, services=stores, runtime="netns").ending
    assert ending.exit_code == 2
    assert "--entry main or --entry cache" in str(ending)


@pytest.mark.docker
@pytest.mark.soak
def test_a_compose_file_has_replicas_jobs_networks_and_restarts(image, tmp_path):
    def service(script, **more):
        volumes = [f"{service_node.__file__}:/node.py:ro", *more.pop("volumes", ())]
        return {"image": image, "command": ["sh", "-c", script], "volumes": volumes, **more}

    wait = "python3 -c 'import time; time.sleep({})'".format
    services = {
        "db": service(f"{wait(4)}; cd /data; exec python3 /node.py db", volumes=["data:/data"]),
        "api": service(
            "exec python3 /node.py api db:9000",
            deploy={"replicas": 2},
            restart="always",
            networks=["default", "front"],
            depends_on=["db"],
        ),
        "worker": service(wait(1000), scale=2, networks=["front"], depends_on=["api"]),
        "schema": service("true"),
        "fixtures": service(wait(4)),
    }
    file = tmp_path / "compose.yml"
    shared: dict[str, object] = {"volumes": {"data": {}}, "networks": {"front": {}}}
    file.write_text(json.dumps({"services": services, **shared}))
    faults = "kill@api,kill@worker,kill@db,partition@api/db"
    record = run(tmp_path, compose=file, nemesis=faults, time_limit=30)
    assert record.ending.word == "valid", record.ending
    assert {*record.plan.nodes} == {"db", "api1", "api2", "worker1", "worker2"}
    assert record.plan.called_nodes == ("api1", "api2")
    assert [one.name for one in record.plan.spec.services if not one.trusted] == ["db"]


def stack(image, folder, **scripts):
    """A Compose file whose containers differ only in a variable."""
    services = {
        name.replace("_", "-"): {
            "image": image,
            "command": ["sh", "-c", 'eval "$$SCRIPT"'],
            "environment": {"SCRIPT": script},
            "volumes": [f"{service_node.__file__}:/node.py:ro"],
        }
        for name, script in scripts.items()
    }
    file = folder / "compose.yml"
    file.write_text(json.dumps({"services": services}))
    return file


VOTER = "cd /tmp; exec python3 /node.py {} bootstrap:8000".format
VOTERS = {"bootstrap": VOTER("leader"), "db1": VOTER("follower"), "db2": VOTER("follower")}


@pytest.mark.docker
@pytest.mark.soak
def test_what_a_container_does_makes_it_a_voter_or_a_job(image, tmp_path):
    file = stack(image, tmp_path, **VOTERS, server1="true", server2="true")
    plan = run(tmp_path, compose=file).plan
    assert (sorted(plan.nodes), plan.spec.services) == (["bootstrap", "db1", "db2"], ())


@pytest.mark.docker
@pytest.mark.soak
def test_faults_begin_at_the_stores_although_other_services_have_more_nodes(image, tmp_path):
    helpers = {f"keeper{number}": "exec python3 /node.py db" for number in range(4)}
    file = stack(image, tmp_path, **helpers, **VOTERS)
    record = run(tmp_path, compose=file, nemesis="pause:one", time_limit=6)
    assert [*dict.fromkeys(fault.resolved[AIM] for fault in record.faults)][:2] == ["db", "keeper"]
    ending = run(tmp_path, compose=file, nemesis="pause@keeper", time_limit=6).ending
    assert ending.exit_code == 4
    assert "no fault reached a service that holds data (db)" in " ".join(ending.adequacy.reasons)
