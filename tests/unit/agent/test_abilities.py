"""The probes of the agent on unusual machines."""

import errno
import struct
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.agent import abilities
from harness.agent.clock import vdso
from harness.agent.servers import cgroups, limits
from harness.agent.tools import Refused


def test_a_probe_that_crashes_disables_only_its_mechanism(monkeypatch):
    monkeypatch.setattr("harness.agent.linux.new_netns", Mock(side_effect=RuntimeError))
    monkeypatch.setattr(abilities.clocks, "why_unavailable", Mock(side_effect=struct.error("'i'")))
    monkeypatch.setattr(limits, "why_no_cgroups", lambda: None)
    lacks = abilities.why_unavailable()
    assert "error: 'i'" in lacks["clocks"]
    assert lacks["limits"] is None


def test_a_vdso_at_a_fixed_address_is_refused(monkeypatch):
    symbols = {f"__vdso_{name}": (0xFFFFFFFFFF700400, 20) for name in vdso._FUNCTIONS}
    monkeypatch.setattr(vdso, "_symbols", lambda _: symbols)
    monkeypatch.setattr(vdso, "_used", lambda _: 0)
    with pytest.raises(Refused, match="layout"):
        vdso.Patch(bytes(8192))


@pytest.mark.parametrize("is_v2", [True, False])
def test_a_login_session_learns_how_to_get_a_cgroup(is_v2, tmp_path, monkeypatch):
    if is_v2:
        (tmp_path / "cgroup.controllers").write_text("cpu")
        (tmp_path / "cgroup.subtree_control").write_text("cpu")
    denied = PermissionError(errno.EACCES, "Permission denied", str(tmp_path / "new"))
    monkeypatch.setattr(cgroups, "group_of", lambda *_: tmp_path)
    monkeypatch.setattr(Path, "mkdir", Mock(side_effect=denied))
    assert ("systemd-run --user --scope -p Delegate=yes" in limits.why_no_cgroups()) == is_v2
