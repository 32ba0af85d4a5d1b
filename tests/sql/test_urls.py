"""Tests the connection strings of other tools by what the driver gets for them."""

from __future__ import annotations

import os
import ssl
from unittest.mock import Mock, patch

import pytest
from hypothesis import given
from hypothesis import strategies as st
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from harness.cli import main
from harness.core.errors import UsageError
from harness.optional.sql.adapter.url import Url, without_password


def connected(text):
    with patch.dict(os.environ):
        stored = without_password(text)
        assert "hunter" not in stored
        assert without_password(stored) == stored
        return Url.parse(stored).connect(Mock(), 1)


def given_to_libpq(text):
    with patch("psycopg.connect", dict):
        given = {name: it for name, it in connected(text).items() if name != "connect_timeout"}
    assert given.pop("client_encoding") == "utf8"
    return given


def test_a_url_can_choose_another_encoding():
    with patch("psycopg.connect", dict):
        assert connected("postgresql://db/?client_encoding=latin1")["client_encoding"] == "latin1"


TEXTS = st.text("ab1 '\\@:/?&=%#+é", min_size=1, max_size=8)
KEYWORDS = {
    "host": st.sampled_from(["db", "::1", "/run/my sockets"]),
    "port": st.just("6432"),
    **dict.fromkeys(("user", "dbname", "options"), TEXTS),
}


@given(st.fixed_dictionaries({"password": TEXTS.map("hunter{}".format)}, optional=KEYWORDS))
def test_keywords_mean_what_they_mean_to_libpq(values):
    text = make_conninfo(**values)
    assert given_to_libpq(text) == conninfo_to_dict(text)


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("host = a,b port = 1,2", ""),
        ("service=shop", ""),
        ("postgresql://%2Frun%2Fpg:1/shop?ssl=true", ""),
        ("postgres://a:1,[::1]:2/shop?options=-c%20a%3Db", ""),
        ("jdbc:postgresql:shop", "host=localhost port=5432 dbname=shop"),
        (
            "jdbc:postgresql://db:1/?user=app&password=hunter2&tcpKeepAlive=true&ssl=true",
            "host=db port=1 user=app password=hunter2 sslmode=verify-full",
        ),
        (
            "jdbc:postgresql:///?currentSchema=s&options=-c+a=b&ApplicationName=x",
            "options='-c a=b -c search_path=s' application_name=x",
        ),
        ("jdbc:postgresql:///?targetServerType=primary", "target_session_attrs=read-write"),
    ],
)
def test_postgresql(text, meaning):
    assert given_to_libpq(text) == conninfo_to_dict(meaning or text)


@pytest.mark.parametrize(
    ("text", "socket"),
    [
        ("jdbc:mysql://db:1/shop?user=app&password=hunter2&cachePrepStmts=true&", None),
        ("jdbc:mariadb:///shop?user=app&password=hunter2&localSocket=/run/s&", "/run/s"),
        ("app:hunter2@tcp(db:1)/shop?parseTime=true&", None),
        ("app:hunter2@unix(/run/s)/shop?", "/run/s"),
        ("mysql://app:hunter2@(/run/s)/shop?", "/run/s"),
        ("mysql://app:hunter2@localhost/shop?socket=(/run/s)&connect-timeout=9000&", "/run/s"),
    ],
)
def test_mysql(text, socket):
    made = connected(f"{text}defer_connect=true")
    assert (made.user, made.password, made.db) == ("app", b"hunter2", "shop")
    assert made.unix_socket == socket
    assert socket or (made.host, made.port) == ("db", 1)


@pytest.mark.parametrize(
    ("query", "checks"),
    [
        ("useSSL=false", None),
        ("ssl-mode=REQUIRED", (ssl.CERT_NONE, False)),
        ("useSSL=false&sslMode=VERIFY_CA", (ssl.CERT_REQUIRED, False)),
        ("ssl-mode=VERIFY_IDENTITY", (ssl.CERT_REQUIRED, True)),
    ],
)
def test_tls_is_as_strict_as_the_url_says(query, checks):
    made = connected(f"mysql://db/shop?defer_connect=true&{query}")
    assert ((made.ctx.verify_mode, made.ctx.check_hostname) if made.ssl else None) == checks


@pytest.mark.parametrize("query", ["sslMode=STRICT", "trustCertificateKeyStoreUrl=file:a.jks"])
def test_no_parameter_of_tls_is_ignored(query):
    with pytest.raises(UsageError, match=query.partition("=")[0]):
        Url.parse(f"jdbc:mysql://db/shop?{query}")


@pytest.mark.parametrize("file", ["a.db", "/data/a.db"])
def test_a_file_of_jdbc(file):
    assert Url.parse(f"jdbc:sqlite:{file}").database == file


@pytest.mark.parametrize("text", ["host=db password=hunter2", "app:hunter2@tcp(db)/shop"])
def test_a_string_in_the_wrong_place_is_not_quoted(text, capsys):
    assert main(["run", text]) == 2
    assert "hunter" not in str(capsys.readouterr())
