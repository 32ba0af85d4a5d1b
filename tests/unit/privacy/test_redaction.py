"""Tests which parts of commands, files and logs are hidden. ``§`` stands for a secret."""

from __future__ import annotations

import pytest

from harness.privacy.redaction import Redactor

CONFIGURATION = (
    "db --password § --port 1",
    "db --root-password=§ --port 1",
    "db --token \\\n  § --port 1",
    "db --auth '§' --dir=$PWD/data",
    'command: ["db", "--requirepass", "§", "--port", "1"]',
    "command:\n  - --pass\n  - §\n  - --port",
    "api key: §",
    "PGPASSWORD=§ psql",
    '- "DB_PASSWORD=§"',
    "  DB_PASSWORD: §\n  PORT: 1",
    "environment: {DB_PASSWORD: §, PORT: 1}",
    "SERVICE_KEY=§",
    "ENV DB_PASSWORD §",
    'rpc_secret = "§"',
    '{"encrypt": "§", "port": 1}',
    "password: |\n  §\nport: 1",
    "auth:\n  user: app\n  password: §",
    "- name: DB_PASSWORD\n  value: §",
    "<password>§</password>",
    "requirepass §\nport 1",
    "user app on >§ +@all",
    "CREATE USER app PASSWORD '§';",
    "CREATE USER app IDENTIFIED BY '§';",
    "amqp://app:§@a:1,amqp://app:§@b:1",
    "app:§@tcp(a:1)/db",
    "http://db:5432/a http://db:{port} http://db:$PORT http://[::1]:80 redis://db:6379,db:6380",
    "curl -u app:§ http://a:1",
    "mysql -uroot -p§ test",
    "redis-cli -a § ping",
    "-----BEGIN RSA PRIVATE KEY-----\n§\n-----END RSA PRIVATE KEY-----",
    "--password $PASSWORD --auth=trust --auth --port 1 -u 999:999 --no-password\nport 1",
    "postgresql://app:${PASSWORD}@{address:5432}/db postgresql://app@a/db",
    "socat -u TCP:a:1 -",
    "authorization: enabled",
)
CODE = (
    'PASSWORD: str = "§"',
    'connect(user="app", password="§", host="a")',
    'connect("host=a password=§ port=1")',
    'get(url, auth=("§", "§"), method="GET")',
    'token = os.environ.get("TOKEN", "§")',
    'secret = (\n    "§"\n)\nhost = "a"',
    '{"api_key": "§", "key": "k1"}',
    'headers["X-Token"] = "§"',
    'db.login("§", "§")',
    "# password: §",
    'token = reply["header"]\nif token:\n    pass\nreturn self.ask("release", token=token)',
)


@pytest.mark.parametrize("secret", ["x7", "Tr0ub@dor/3!"])
def test_only_the_secret_is_hidden(secret: str) -> None:
    for hide, texts in ((Redactor.configuration, CONFIGURATION), (Redactor.code, CODE)):
        found = [hide(Redactor(), it.replace("§", secret)) for it in texts]
        assert found == [it.replace("§", "***") for it in texts]


@pytest.mark.parametrize(
    "text",
    [
        "password: correct horse",
        "db --password 'correct horse'",
        "PASSWORD=${OTHER:-horse}",
        "db ${PASSWORD:-horse}",
        "Authorization: Basic horse123",
        "found 'timeout calling postgres://app:horse'",
        r'{"msg": "{\"password\":\"horse\"}"}',
    ],
)
def test_no_part_of_a_secret_stays(text: str) -> None:
    assert "horse" not in Redactor().configuration(text)


def test_the_fast_search_of_logs_knows_every_form() -> None:
    for line in "\n".join(CONFIGURATION).replace("§", "Tr0ub4dor").splitlines():
        if "Tr0ub4dor" not in Redactor().text(line):
            assert "Tr0ub4dor" not in Redactor().output(line)


def test_a_known_value_is_hidden_without_its_name() -> None:
    redactor = Redactor(public="PostgreSQL")
    redactor.learn({"API_TOKEN": "abcdef12", "PWD": "/srv/shop", "USER": "tester"})
    redactor.configuration("password = swordfish\nadmin_password = postgres")
    text = "postgres refused tester in /srv/shop: "
    assert redactor.text(f"{text}abcdef12, swordfish") == f"{text}***, ***"
