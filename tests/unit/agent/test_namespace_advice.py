"""Tests what a user reads if the machine refuses new namespaces."""

import pytest

from harness.agent.namespaces import how_to_allow
from harness.cli import main
from harness.runs.plan import plugins
from harness.runtime.netns import NetnsRuntime

APPARMOR = "kernel/apparmor_restrict_unprivileged_userns"


def advice(folder, settings):
    for name, value in settings.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(f"{value}\n")
    return how_to_allow(folder)


@pytest.mark.parametrize(
    ("settings", "change"),
    [
        ({APPARMOR: 1, "kernel/unprivileged_userns_clone": 1}, f"{APPARMOR}=0"),
        ({"kernel/unprivileged_userns_clone": 0}, "kernel/unprivileged_userns_clone=1"),
        ({APPARMOR: 0, "user/max_net_namespaces": 0}, "user/max_net_namespaces=10000"),
    ],
)
def test_the_command_changes_only_the_setting_that_forbids_them(settings, change, tmp_path):
    assert f"`sudo sysctl -w {change.replace('/', '.')}`" in advice(tmp_path, settings)


def test_without_such_a_setting_the_advice_is_about_the_sandbox(tmp_path):
    assert advice(tmp_path, {APPARMOR: 0}).startswith("No setting of this kernel forbids them")


@pytest.mark.parametrize("columns", ["40", "80"])
def test_doctor_prints_the_whole_setting(columns, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", columns)
    monkeypatch.setattr(NetnsRuntime, "missing", lambda _: advice(tmp_path, {APPARMOR: 1}))
    found = plugins.found

    def only_netns(kind):
        return {"netns": found(kind)["netns"]} if kind == "runtimes" else found(kind)

    monkeypatch.setattr(plugins, "found", only_netns)
    monkeypatch.setattr("harness.cli.doctor.programs_of", lambda _: ())
    main(["doctor"])
    output = capsys.readouterr().out
    assert "kernel.apparmor_restrict_unprivileged_userns=0" in output
    assert "--embedded" in output
