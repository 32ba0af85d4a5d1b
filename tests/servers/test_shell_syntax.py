"""What the user learns about a command that was written for a shell."""

from __future__ import annotations

import shlex

import pytest

from harness.core.errors import UsageError
from harness.runs.plan.misspellings import warn
from harness.runs.plan.options import spec_from
from harness.runs.plan.system import System


@pytest.fixture
def warnings_of(capsys):
    def resolve(**options) -> str:
        warn.cache_clear()
        System(spec_from({"client": "cat", **options}))
        return capsys.readouterr().err

    return resolve


@pytest.mark.parametrize("join", ["&&", "||", "|", ";"])
def test_several_commands_are_refused(warnings_of, join) -> None:
    with pytest.raises(UsageError) as refused:
        warnings_of(server=f"db format {join} db start")
    assert str(refused.value).startswith(f"--server: No shell runs this command, so {join} would")


@pytest.mark.parametrize(
    "command",
    [
        "sh -c 'a && b > $HOME/log; echo ${HOME}'",
        'sh -c "a && echo $HOME"',
        "db '&&' \\; '>' '$HOME' \"\\$HOME\"",
        "db --url=h?a=1&b=2 --options=a=1;b=2 --match=a|b --listen *:80 ~* 5$",
        "db '{\"a_b\": {}}' {raft_multiplier=1} n{1...4} '{{ GetPrivateIP }}' '{user_1}'",
        "db {index0} {peers...:--join {address}} {nodes:{node}=http://{address}:1}",
    ],
)
def test_commands_that_need_no_shell_get_no_word(warnings_of, command) -> None:
    assert warnings_of(server=command) == ""


@pytest.mark.parametrize("word", ["{index1}", "{index+1}", "{NODE}", "{ip4}", "'a {data_dir}'"])
def test_a_misspelt_placeholder_gets_a_warning(warnings_of, word) -> None:
    warning = warnings_of(server=f"db --id={word}")
    assert "is no placeholder" in warning and "{index0}" in warning


def test_the_command_of_each_option_is_checked(warnings_of) -> None:
    for option in ("upgrade", "rejoin", "client"):
        with pytest.raises(UsageError, match=f"^--{option}: No shell"):
            warnings_of(server="db", **{option: "a && b"})
    services = {"my-db": {"command": "db '&&'"}, "api": {"command": "api {my-db} {NODE}"}}
    [line] = warnings_of(services=services).splitlines()
    assert line.startswith("harness: warning: services.api: {NODE} is no placeholder")


def test_a_backslash_continues_the_line() -> None:
    server = spec_from({"server": "db -a \\\n  -b \\\n-c '\\\n'"}).server
    assert shlex.split(server) == ["db", "-a", "-b", "-c", "\\\n"]


def test_the_warning_has_no_secret(warnings_of) -> None:
    warning = warnings_of(server="db --password Tr0{ub4dor}-3 --id={NODE}")
    assert "{NODE}" in warning and "ub4dor" not in warning
