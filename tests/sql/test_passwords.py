"""Tests that the driver gets any password of a URL, and that no part of it is shown or stored."""

from __future__ import annotations

import os
from random import Random
from unittest.mock import patch
from urllib.parse import unquote

import psycopg
import pytest

from harness.cli import main
from harness.core.errors import UsageError
from harness.optional.sql.adapter.url import Url, without_password

MARK = "Qzx"
GLUE = (*"@@@//??::&&==#,;'\"\\{}[]$%+ \né", "://", "%40", "?user=", "@db/", ":12/", "?a=", "&b=")
URLS = (
    "postgresql://app:PASSWORD@127.0.0.1:1/shop",
    "postgresql://app@cloud:PASSWORD@{address:5432}/shop?sslmode=require&application_name=a@b",
    "postgresql://app:PASSWORD@/shop?host=/no/such@folder",
    "postgresql://app@[::1]:1/shop?password=PASSWORD&sslmode=require",
    "postgresql:///shop?password=PASSWORD",
    "mysql://app:PASSWORD@db/shop?ssl_ca=/etc/openssl@3/ca.pem",
    "jdbc:mysql://db/shop?user=app&password=PASSWORD&cachePrepStmts=true",
    "mysql://db/shop?password=PASSWORD&ssl-mode=REQUIRED",
    "mysql://db:1/shop?user=a@b&password=PASSWORD&ssl=true",
)


@pytest.fixture(autouse=True)
def own_environment():
    with patch.dict(os.environ):
        yield


def random_password(rng):
    parts = [rng.choice(GLUE) + rng.choice((MARK, MARK, "")) for _ in range(rng.randint(1, 6))]
    return rng.choice((MARK, "12", "")) + "".join(parts)


@pytest.mark.parametrize("url", URLS)
def test_the_stored_url_does_not_depend_on_the_password(url):
    rng = Random(url)
    for _ in range(150):
        password = random_password(rng)
        os.environ.pop("HARNESS_SQL_PASSWORD", None)
        hidden = without_password(url.replace("PASSWORD", password))
        assert hidden == url.replace("PASSWORD", "${HARNESS_SQL_PASSWORD}"), password
        parsed = Url.parse(hidden)
        assert (parsed.password or parsed.settings["password"]) == unquote(password)


@pytest.mark.parametrize(
    "url",
    [
        "postgresql://app:Qzx@Qzx/Qzx?password=Qzx@db/shop",
        "postgresql://db:port/shop?password=Qzx@Qzx",
        "postgresql://app:Qzx%00@db/shop",
        "app:Qzx://Qzx@db/shop",
        "host=db password=Qzx Qzx=Qzx",
        "host=db password='Qzx",
    ],
)
def test_a_url_whose_password_cannot_be_moved_is_refused(url):
    with pytest.raises(UsageError) as raised:
        without_password(url)
    assert MARK.lower() not in str(raised.value).lower()


@pytest.mark.parametrize("start", ["db", "app@db", "app:${SECRET}@db:5432"])
def test_a_database_may_have_an_at_sign_that_cannot_end_a_password(start, monkeypatch):
    monkeypatch.setenv("SECRET", MARK)
    url = Url.parse(without_password(f"postgresql://{start}/shop@eu"))
    assert (url.hosts[0].name, url.database) == ("db", "shop@eu")


@pytest.mark.parametrize("seed", range(2))
def test_no_output_and_no_file_has_a_part_of_the_password(seed, tmp_path, monkeypatch, capsys):
    def refuse(password, **others):
        raise psycopg.OperationalError(f"authentication failed for {others}")

    monkeypatch.setattr(psycopg, "connect", refuse)
    monkeypatch.chdir(tmp_path)
    url = URLS[0].replace("PASSWORD", MARK + random_password(Random(seed)))
    assert main(["run", "--sql", url, "--sql-replica", url, *["--json"] * (seed % 2)]) == 2
    files = {it.name: it.read_text() for it in tmp_path.rglob("*") if it.is_file()}
    assert {"plan.json", "report.html"} <= files.keys()
    assert MARK not in str((files, capsys.readouterr()))


@pytest.mark.parametrize(
    "before",
    [
        ["check"],
        ["check", "--json"],
        [],
        ["run"],
        ["run", "--nodes"],
        ["run", "--target"],
        ["replay"],
    ],
)
def test_a_url_in_the_wrong_place_is_not_quoted(before, capsys):
    assert main([*before, "postgresql://app:Qzx@\\Qzx/#@db/shop"]) == 2
    assert MARK not in str(capsys.readouterr())
