"""Tests URLs, passwords, and what --sql and --isolation mean for the other options."""

from __future__ import annotations

import os
import subprocess
import sys
from unittest.mock import patch

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.optional.sql.adapter.drivers import CONNECT
from harness.optional.sql.adapter.url import PASSWORD, Host, Url, without_password
from harness.runs.plan.config import combinations, with_file
from harness.runs.plan.prepare import prepare
from tests.sql.sql_runs import plan_of

POSTGRESQL, SQLITE = "postgresql://app@db.invalid/shop", "sqlite:///test.db"


@pytest.fixture(autouse=True)
def own_environment():
    with patch.dict(os.environ):
        for name in [it for it in os.environ if it.startswith(PASSWORD)]:
            del os.environ[name]
        yield


@pytest.mark.parametrize(
    ("url", "password"),
    [
        ("postgresql://app:hunter2@{address:5432}/shop", "hunter2"),
        ("postgresql+psycopg://app:hunter%402%25@db/shop?application_name=a@b", "hunter@2%"),
        ("mysql://app:a@hunter:2@db/shop", "a@hunter:2"),
        ("postgres://app:12/hunter#{2}@db/shop", "12/hunter#{2}"),
        ("postgresql://app@azure:hunter2@db/shop", "hunter2"),
        ("postgresql://${USER_NAME}:hunter2@db/shop", "hunter2"),
        ("postgresql://db/shop?user=app&password=hunter+2", "hunter+2"),
    ],
)
def test_the_password_moves_to_the_environment_and_reaches_the_driver(url, password):
    os.environ["USER_NAME"] = "app"
    hidden = without_password(url)
    assert "hunter" not in hidden
    assert without_password(hidden) == hidden
    parsed = Url.parse(hidden)
    assert (parsed.password or parsed.settings["password"], parsed.database) == (password, "shop")
    assert parsed.hosts[0].name in ("db", "address")
    assert "hunter" not in repr(parsed)


@pytest.mark.parametrize(
    ("hosts", "expected"),
    [
        ("{address:6432}", [Host("address", 6432, True)]),
        ("{address}:6432", [Host("address", 6432, True)]),
        ("{reader}", [Host("reader", 5432, True)]),
        ("a:1,[::1]:2", [Host("a", 1, False), Host("::1", 2, False)]),
        ("db:5433", [Host("db", 5433, False)]),
    ],
)
@pytest.mark.parametrize("user", ["", "app@"])
def test_hosts_are_not_taken_for_passwords(user, hosts, expected):
    url = f"postgresql://{user}{hosts}/shop?user=a@b"
    assert without_password(url) == url
    assert [*Url.parse(url).hosts] == expected


def test_a_suite_keeps_its_passwords_apart_and_out_of_its_labels(tmp_path):
    file = tmp_path / "harness.toml"
    file.write_text(
        '[suite]\noptions = [{run.sql = "mysql://a:hunter1@db/x"}, '
        '{run.sql = "mysql://a:hunter2@db/x"}]'
    )
    found = [*combinations(file)]
    assert "hunter" not in repr(found)
    assert [Url.parse(spec.sql).password for spec, _ in found] == ["hunter1", "hunter2"]


@pytest.mark.parametrize(
    ("options", "isolation", "promise"),
    [
        (
            {"sql": "tidb://db.invalid/x", "isolation": "repeatable-read"},
            "repeatable-read",
            "read-committed",
        ),
        ({"sql": "tidb://db.invalid/x"}, "snapshot-isolation", "snapshot-isolation"),
        ({"sql": SQLITE}, "serializable", "serializable"),
        ({"sql": POSTGRESQL, "isolation": "repeatable-read"}, None, "snapshot-isolation"),
        (
            {"sql": "yugabytedb://db.invalid", "isolation": "repeatable-read"},
            None,
            "snapshot-isolation",
        ),
        ({"sql": "mysql://db.invalid/x", "isolation": "repeatable-read"}, None, "repeatable-read"),
        (
            {"sql": "mariadb://db.invalid/x", "isolation": "snapshot-isolation"},
            None,
            "snapshot-isolation",
        ),
        ({"sql": POSTGRESQL, "promise": "read-committed"}, "serializable", "read-committed"),
        ({"sql": POSTGRESQL, "promise": "linearizable"}, "serializable", "strict-serializable"),
        ({"sql": POSTGRESQL, "workload": "register"}, "serializable", "linearizable"),
    ],
)
def test_the_promise_follows_from_the_level(options, isolation, promise):
    plan = plan_of(**options)
    assert (plan.spec.isolation, plan.spec.promise) == (isolation or options["isolation"], promise)
    assert plan.spec.workload == options.get("workload", "list-append")
    assert promise in plan.checkers
    is_derived = not options.keys() & {"promise", "workload"}
    assert any(it.startswith(f"promise {promise}") for it in plan.notes) == is_derived
    assert prepare(plan.spec).plan == plan


class Connects:
    def connect(self): ...


class Reads:
    def read(self, key): ...
    def write(self, key, value): ...


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"sql": "oracle://a:hunter2@db/x"}, "scheme 'oracle' is unknown"),
        ({"sql": "host=db password=my hunter2"}, "not a URL"),
        ({"sql": "postgresql://a:hunter2@db:port/x"}, "no valid host"),
        ({"sql": "postgresql://a:${NOT_SET}@db/x"}, "environment variable NOT_SET"),
        ({"sql": "mysql://db"}, "one host and a database"),
        ({"sql": "sqlite://"}, "only a file"),
        ({"sql": "sqlite:///:memory:"}, "only a file"),
        ({"sql": SQLITE, "server": "true"}, "SQLite has no server"),
        ({"sql": SQLITE, "isolation": "read-committed"}, "Pass --isolation serializable"),
        ({"sql": "mysql://db/x", "isolation": "snapshot-isolation"}, "mariadb://"),
        ({"sql": "postgresql://{address:5432}/x"}, "Pass --compose"),
        ({"sql": POSTGRESQL, "nemesis": "partition"}, "--nemesis needs nodes"),
        ({"sql": POSTGRESQL, "client": "x.py"}, "--client and --sql"),
        ({"sql": POSTGRESQL, "sql_replica": SQLITE}, "same kind"),
        ({"sql_replica": POSTGRESQL}, "Pass --sql"),
        ({"runtime": "none"}, "Pass --sql or --client"),
        ({"isolation": "serializable"}, "raft cannot be asked"),
        (
            {
                "runtime": "none",
                "client": Reads,
                "workload": "register",
                "isolation": "serializable",
            },
            "register has no transactions",
        ),
        ({"runtime": "none", "client": Connects, "isolation": "repeatable-read"}, "Pass --promise"),
    ],
)
def test_wrong_options_get_one_line_without_the_password(options, words):
    with pytest.raises(UsageError, match=words) as raised:
        plan_of(**options)
    assert "hunter" not in str(raised.value)
    assert "\n" not in str(raised.value)


def test_a_missing_driver_names_the_command_that_installs_it(monkeypatch):
    monkeypatch.setattr("harness.runs.plan.requirements.find_spec", lambda _: None)
    with pytest.raises(EnvironmentFailure, match=r"psycopg is missing.*install 'psycopg\[binary\]"):
        plan_of(sql=POSTGRESQL)


@pytest.mark.slow
def test_no_driver_is_imported_before_a_connection():
    program = "import sys, harness.cli.check, harness.cli.run; print(*sys.modules)"
    output = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert not {"psycopg", "pymysql"} & {*output.split()}


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ({"isolation": "read-committed"}, {"compose", "sql", "isolation"}),
        ({"client": "shop.py"}, {"compose", "client"}),
        ({"sql": "postgresql://other@{address:5432}/x"}, {"compose", "sql"}),
        ({"sql": SQLITE}, {"sql"}),
    ],
)
def test_a_test_replaces_the_url_of_harness_toml(own, expected, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    text = '[target]\ncompose = "a.yml"\n[run]\nsql = "postgresql://{address:5432}/shop"'
    (tmp_path / "harness.toml").write_text(text)
    merged = with_file(own)
    assert merged.keys() == expected
    assert own.items() <= merged.items()


def test_connections_to_mysql_share_their_tls_context():
    def made(ssl):
        return CONNECT["pymysql"](Url.parse(f"mysql:///x?defer_connect=true&ssl={ssl}"), [], 1)

    assert made("true").ctx is made("true").ctx
    assert not made("false").ssl
    with pytest.raises(UsageError, match="Write ssl=true or ssl=false"):
        made("maybe")
