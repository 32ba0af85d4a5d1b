"""Tests the unpacking of images, and the refusal of features."""

from __future__ import annotations

import io
import json
import tarfile
from tarfile import CHRTYPE, DIRTYPE, LNKTYPE, REGTYPE, SYMTYPE

import pytest

from harness.agent.servers.containers import inside
from harness.core.errors import UsageError
from harness.optional.vm.exported import export, features, images
from harness.runtime.docker import compose_config, compose_data


def unpack(root, *entries):
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for name, kind, fields in entries:
            entry = tarfile.TarInfo(name)
            for key, value in {"type": kind, **fields}.items():
                setattr(entry, key, value)
            archive.addfile(entry)
    file.seek(0)
    with tarfile.open(fileobj=file) as archive:
        return images.unpack(archive, root)


def test_what_a_user_cannot_reproduce_is_listed(tmp_path):
    owners = unpack(
        root := tmp_path / "root",
        ("bin", DIRTYPE, {"mode": 0o555, "mtime": 7}),
        ("bin/su", REGTYPE, {"mode": 0o4755}),
        ("bin/plain", REGTYPE, {}),
        ("same", LNKTYPE, {"linkname": "bin/plain"}),
        ("db", DIRTYPE, {"mode": 0o700, "uid": 70, "gid": 71}),
        ("db/link", SYMTYPE, {"linkname": "/../bin"}),
        ("null", CHRTYPE, {}),
    )
    assert owners == [("bin", 0, 0, 0o555), ("bin/su", 0, 0, 0o4755), ("db", 70, 71, 0o700)]
    assert (root / "bin/su").stat().st_mode == 0o100755
    assert (root / "bin").stat().st_mtime == 7
    (tmp_path / "link").symlink_to(root)
    assert inside(tmp_path / "link", "/db/link/plain").samefile(root / "same")
    assert not (root / "null").exists()


@pytest.mark.parametrize(
    "entries",
    [
        [("../mine", REGTYPE, {})],
        [("up", SYMTYPE, {"linkname": ".."}), ("up/new", REGTYPE, {})],
        [("it", SYMTYPE, {"linkname": "../mine"}), ("it", REGTYPE, {})],
        [("it", LNKTYPE, {"linkname": "../mine"})],
    ],
)
def test_an_archive_cannot_leave_its_folder(tmp_path, entries):
    (tmp_path / "mine").write_text("mine")
    with pytest.raises((tarfile.TarError, FileExistsError)):
        unpack(tmp_path / "root", *entries)
    assert {it.name for it in tmp_path.iterdir()} == {"mine", "root"}
    assert (tmp_path / "mine").read_text() == "mine"


@pytest.mark.parametrize(
    ("service", "feature"),
    [
        ({"privileged": True}, "privileged"),
        ({"key_of_the_future": 1}, "key_of_the_future"),
        ({"networks": {"default": {"ipv4_address": "10.0.0.2"}}}, "ipv4_address"),
        ({"networks": ["back"]}, "back"),
        ({"networks": ["six"]}, "enable_ipv6"),
        ({"volumes": ["old:/data"]}, "external"),
        ({"tmpfs": "/run:size=1m"}, "tmpfs"),
    ],
)
def test_a_refusal_names_the_service_and_the_feature(service, feature):
    file = {
        "services": {"a": {"image": "x", "privileged": False, "x-note": 1}, "b": service},
        "networks": {"six": {"enable_ipv6": True}},
        "volumes": {"old": {"external": True}},
    }
    with pytest.raises(UsageError, match=f"Service b .*{feature}"):
        features.check(file)


def test_only_a_required_dependency_needs_an_active_profile(monkeypatch):
    def active_part(**options):
        services = {"a": {"depends_on": {"b": options}}, "b": {"profiles": ["debug"]}}
        printed = json.dumps({"services": services})
        monkeypatch.setattr(compose_config, "_settings", lambda _: {"COMPOSE_PROFILES": ""})
        monkeypatch.setattr(compose_config, "command", lambda: ("sh", "-c", 'echo "$0"', printed))
        return compose_data.active_part(compose_config.read(__file__), ["a"])["services"]

    assert active_part(required=False) == {"a": {"depends_on": {}}}
    with pytest.raises(UsageError, match="COMPOSE_PROFILES"):
        active_part()


def test_a_variable_without_a_value_unsets_that_of_the_image(tmp_path):
    file = {"services": {"a": {"environment": {"UNSET": None, "EMPTY": ""}}}}
    image = {"Cmd": ["serve"], "Env": ["UNSET=1", "EMPTY=1", "KEPT=1"]}
    environment = export._service(file, "a", tmp_path, image, ()).environment
    assert [*map(environment.get, ("UNSET", "EMPTY", "KEPT"))] == [None, "", "1"]
