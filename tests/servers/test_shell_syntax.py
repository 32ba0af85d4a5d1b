"""What the user learns about a command that was written for a shell."""

from __future__ import annotations

import shlex
import subprocess
import sys

import pytest

from harness.core.cluster import Place
from harness.core.errors import UsageError
from harness.runs.plan.misspellings import warn
from harness.runs.plan.options import spec_from
from harness.runs.plan.system import System
from harness.target.adapters.custom.command_line import expand, expand_rejoin


@pytest.fixture
def warnings_of(capsys):
    def resolve(**options) -> str:
        warn.cache_clear()
        System(spec_from({"client": "cat", **options}))
        return capsys.readouterr().err

    return resolve


def advised(message: str) -> str:
    [command] = shlex.split(message.partition("Otherwise write ")[2])
    return command


@pytest.mark.parametrize("join", ["&&", "||", "|", ";"])
def test_several_commands_are_refused(warnings_of, join) -> None:
    with pytest.raises(UsageError) as refused:
        warnings_of(server=f"db format {join} db start")
    assert str(refused.value).startswith(f"--server: No shell runs this command, so {join} would")
    assert advised(str(refused.value)) == f'sh -c "db format {join} db start"'


@pytest.mark.parametrize(
    ("word", "named"),
    [
        *((word, word) for word in (">", ">>", "2>&1", "&", "${HOME}", "$HOME", "${home_dir}")),
        *((">log", ">"), ("~/db", "~"), ('"$HOME/db"', "$HOME"), ("--id=$(id)", "$("), ("a;", ";")),
        ("start>log", ">"),
    ],
)
def test_other_syntax_gets_a_warning(warnings_of, word, named) -> None:
    [line] = warnings_of(server=f"db {word}").splitlines()
    assert f"so {named} would be a plain argument" in line
    assert warnings_of(server=advised(line)) == ""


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
    services = {"my-db": {"command": "db '&&'"}, "api": {"command": "api {my-db} > log"}}
    [line] = warnings_of(services=services).splitlines()
    assert line.startswith("harness: warning: services.api: No shell")


def test_a_backslash_continues_the_line() -> None:
    server = spec_from({"server": "db -a \\\n  -b \\\n-c '\\\n'"}).server
    assert shlex.split(server) == ["db", "-a", "-b", "-c", "\\\n"]


def test_the_advice_has_no_secret(warnings_of) -> None:
    warning = warnings_of(server="db --password Tr0ub4dor-3 > log")
    assert "--password ***" in warning and "Tr0ub4dor" not in warning


def test_the_advice_works_with_any_path(warnings_of, tmp_path, monkeypatch) -> None:
    (home := tmp_path / "a $b 'c\"; d").mkdir()
    (tmp_path / "args.py").write_text("import sys; print(sys.argv[1:])")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LEVEL", "high")
    program = f"{sys.executable} -S args.py"
    second = f"{program} 'a b' \"$LEVEL{{home}}\" {{peers...:-j {{node}}}} >{{home}}/log"
    with pytest.raises(UsageError) as refused:
        warnings_of(server=f"{program} {{data}}/0.db && {second}")
    command = advised(str(refused.value))
    assert warnings_of(server=command) == ""
    argv = expand(command, Place("n1", dict.fromkeys(("n1", "n2"), "a"), "", "", str(home)))
    printed = subprocess.run(argv, cwd=home, capture_output=True, text=True, check=True).stdout
    assert printed == f"{[f'{home}/data/0.db']}\n"
    assert (home / "log").read_text() == f"{['a b', f'high{home}', '-j', 'n2']}\n"


def test_the_advice_for_a_rejoin_keeps_the_usual_command(warnings_of) -> None:
    with pytest.raises(UsageError) as refused:
        warnings_of(server="db", rejoin="wipe {data} && {command} --join")
    place = Place("n1", {"n1": "a"}, "", "", "/a b")
    argv = expand_rejoin(advised(str(refused.value)), place).argv
    assert argv == ("sh", "-c", "wipe '/a b/data' && \"$@\" --join", "sh", "{command}")
