"""Tests which services of usual Compose files become nodes."""

from __future__ import annotations

import pytest

from harness.runtime.docker.compose_nodes import choose, other_task, sentinels


def three(stem, command=None, image="db", **more):
    return {f"{stem}{it}": {"image": image, "command": command, **more} for it in (1, 2, 3)}


def one(command=None, image="db", **more):
    return {"image": image, "command": command, **more}


ROACHES = three("roach", "start --insecure --join=roach1,roach2")
REDIS = {
    "main": one("redis-server --appendonly yes"),
    "copy": one(["redis-server", "--replicaof", "main", "6379"], depends_on=["main"]),
}
MONGOS = three("mongo", ["mongod", "--replSet", "rs0"])
WAITS = {"first": {"condition": "service_completed_successfully"}}


@pytest.mark.parametrize(
    ("nodes", "others", "reason"),
    [
        (ROACHES, {"once": one("init --insecure --host=roach1")}, "it prepares"),
        (ROACHES, {"x": one("sh -c 'sleep 5 && ./cockroach init'")}, "it prepares"),
        (ROACHES, {"x": one("workload run kv")}, "it is a client"),
        (MONGOS, {"rs": one("mongosh --eval 'rs.initiate()'")}, "it is a client"),
        (MONGOS, {"mongo-setup": one(entrypoint="/scripts/go.sh")}, "another program"),
        (REDIS, three("s", "redis-server /s.conf --sentinel"), "it is a Sentinel"),
        (REDIS, three("s", "sh -c 'cp /a /b; exec redis-sentinel /b'"), "it is a Sentinel"),
        (REDIS, three("s", image="bitnami/redis-sentinel:7"), "it is a Sentinel"),
        (REDIS, three("s", image=None, build={"context": "/app/sentinel"}), "it is a Sentinel"),
        (REDIS, three("s", "sh /sentinel-entrypoint.sh"), "it is a Sentinel"),
        (REDIS, three("s", "redis-benchmark -h main"), "it is a client"),
        (three("n", "--me x"), {"hammer": one(entrypoint=["python3", "h.py"])}, "another program"),
        (three("n", depends_on=WAITS), {"first": one()}, "waits for its end"),
        (three("n"), {"n4": one(profiles=["big"])}, "profile is not active"),
        (three("client-store-"), {"proxy": one(image="nginx")}, "another image"),
        ({"a": one(image="db:1"), "b": one(image="db:2")}, {"x": one("init")}, "it prepares"),
    ],
)
def test_services_that_are_no_nodes(nodes, others, reason):
    choice = choose({**others, **nodes})
    assert choice.nodes == tuple(nodes)
    assert all(f"not {name} (" in choice.why for name in others) and reason in choice.why


@pytest.mark.parametrize(
    "services",
    [
        {"primary": one(), **three("replica", "bash -c 'pg_basebackup; postgres'")},
        {"pg": one(), **three("standby", "/follow.sh", depends_on=["pg"])},
        {"first": one("sh -c 'mongod & mongosh --eval x; wait'"), **MONGOS},
        {"mongo0": one("/found-and-serve.sh"), **MONGOS},
        three("r", "sh -c 'redis-server s.conf --sentinel & exec redis-server r.conf'"),
        {name: one(f"./store {name}") for name in ("alpha", "beta", "gamma")},
        three("sentinel"),
        {"x": one("/found.sh"), **three("n", "serve", environment={"JOIN": "http://x:80"})},
        {"x": one("bootstrap"), **three("n", "join x")},
        {"only": one()},
    ],
)
def test_nodes_may_have_different_commands(services):
    assert choose(services).nodes == tuple(services)


@pytest.mark.parametrize(
    "name", ["n-bootstrap", "init", "setup", "client", "load", "exporter", "sentinel", "cli"]
)
def test_a_name_decides_nothing(name):
    services = {**three("n", "agent -server"), name: one("agent -server -expect 4")}
    assert choose(services).nodes == tuple(services)


@pytest.mark.parametrize("router", [one("mongos --port 1"), one("store-cli serve", expose=[1])])
def test_a_server_is_no_client_because_of_the_name_of_its_program(router):
    assert not other_task("router", {"router": router, **MONGOS})


@pytest.mark.parametrize(("program", "found"), [("./api", []), ("redis-sentinel /a", ["built"])])
def test_the_folder_of_a_project_makes_no_sentinel(tmp_path, program, found):
    (folder := tmp_path / "shop-with-sentinel").mkdir()
    (folder / "compose.yaml").touch()
    (folder / "Dockerfile").write_text(f"FROM base\nCMD {program}\n")
    assert sentinels({"built": {"build": {"context": str(folder)}}}) == found
