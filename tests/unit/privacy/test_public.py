"""Tests what the public copies of a run's data hide, and what they must keep."""

from __future__ import annotations

import json
import resource
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest

from harness import reports
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.util.files import is_private
from harness.privacy.public import public, public_record, public_spec, redactor_for
from harness.privacy.redaction import Redactor
from harness.runs.plan.user_files import learn_secrets
from harness.store.results import Results
from harness.store.sharing import is_shared
from harness.suite_results.campaign import Combination
from tests.unit.reports import records


@pytest.mark.parametrize("secret", ["swordfish", "Tr0ub@dor/3!", "73105529", "é<b>x7+y=="])
@pytest.mark.parametrize(
    "command",
    [
        "env DB_PASSWORD=§ db",
        "db --password § --port 1",
        "java -Ddb.password=§ -jar db.jar",
        "sh -c 'db --requirepass \"§\"'",
        "db --peer postgresql://app:§@a/b",
        "db --dsn 'host=a password=§ port=1'",
        'db --config \'{"secret":"§","port":1}\'',
    ],
)
def test_a_secret_of_a_command_is_hidden_in_each_echo(command: str, secret: str) -> None:
    spec = RunSpec(server=command.replace("§", secret))
    assert public_spec(spec).server == command.replace("§", "***")
    echoes = f"{secret} {quote(secret)} {json.dumps(secret)} {secret[:5]}…{secret[-4:]}"
    assert public(echoes, redactor_for(spec)) == '*** *** "***" ***…***'


@pytest.mark.parametrize(
    ("value", "secret"),
    [
        ("${LOGIN}", "Xk3vfile"),
        ("${OUTER:?}", "Xk3vcaller"),
        ("${UNSET:-Xk3vdefault}", "Xk3vdefault"),
    ],
)
def test_a_variable_that_is_used_as_a_password_is_one(value, secret, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("OUTER", "Xk3vcaller")
    (tmp_path / ".env").write_text("LOGIN=Xk3vfile\nTAG=release7")
    (tmp_path / "compose.yml").write_text(f"image: $TAG\nDB_PASSWORD: {value}")
    _, redactor = learn_secrets(RunSpec(compose=str(tmp_path / "compose.yml")))
    assert public(f"release7 {secret} “{secret[:9]}”", redactor) == "release7 *** “***”"


def test_options_without_a_secret_stay() -> None:
    spec = RunSpec(
        server="db --password-file pw.txt --auth-mode simple --token-ttl 600000 --key node1234.pem",
        client="auth.py:Client",
        sql="postgresql://app:${SHOP_PASSWORD}@{address:5432}/shop",
    )
    assert public_spec(spec) == spec


@pytest.mark.parametrize(
    "text",
    [
        "auth-service: lost write",
        "fencing-tokens: 1,200 tokens",
        "acquire → token=1234567",
        '{"token":17,"auth":null,"key":"k1"}',
        "the counterexample in examples/",
        "n1 logged “password=***”.",
    ],
)
def test_ordinary_output_stays(text: str) -> None:
    redactor = Redactor()
    redactor.code('token = self.ask("acquire")\nPASSWORD = "example"')
    assert public(text, redactor) == text


def test_a_password_that_only_a_log_has_is_hidden() -> None:
    log = "temporary password: Xk3vmade\nlogin with Xk3vmade\npassword=abc\ntoken: invalid"
    run = replace(records.stale_read(), logs={"n1": log})
    shown = public_record(run)
    assert shown.logs["n1"] == log.replace("Xk3vmade", "***").replace("abc", "***")
    assert (shown.ending, shown.results) == (run.ending, run.results)


def test_only_resuming_a_suite_needs_its_secrets(tmp_path: Path) -> None:
    spec = RunSpec(server="db --password Xk3vmade")
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin([Combination(spec, f"server={spec.server}")], 0, 1, explores=spec)
    holders = [path for path in tmp_path.rglob("*.*") if b"Xk3vmade" in path.read_bytes()]
    assert all(map(is_private, holders))
    with closing(Results(tmp_path)) as results:
        assert results.explores(number) == results.combinations(number)[1].spec == spec
        for path in holders:
            path.unlink()
        assert results.suite(number).combinations[0].spec.server == "db --password ***"
        with pytest.raises(UsageError):
            results.combinations(number)


def test_files_are_shared_only_after_the_search(tmp_path: Path) -> None:
    files = {"meta.json": "{}", "compose.json": "{}", "crash.txt": "connect(password='abc')"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert not is_shared(tmp_path / "meta.json", tmp_path)
    reports.write(replace(records.stale_read(), folder=tmp_path), tmp_path)
    assert [name for name in files if is_shared(tmp_path / name, tmp_path)] == ["meta.json"]


def test_a_report_that_does_not_fit_leaves_no_part(tmp_path: Path) -> None:
    run = replace(records.stale_read(), folder=tmp_path, missing={})
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (50_000, limits[1]))
    try:
        reports.write_if_possible(run)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert "report" in run.missing and not [*tmp_path.glob("*report*")]
