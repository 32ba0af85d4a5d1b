"""Tests which folders of a Compose file go onto the nodes' disks, and who sees them there."""

from __future__ import annotations

from functools import partial
from pathlib import Path, PurePosixPath

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.agent.disk import copies
from harness.agent.tools import Refused
from harness.core.cluster import ServerSpec
from harness.core.errors import UsageError
from harness.runtime.docker import compose, compose_data, data_folders

VOLUMES = {
    "one": None,
    "shared": {},
    "ram": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}},
    "nfs": {"driver_opts": {"type": "nfs", "device": ":/x"}},
    "cloud": {"driver": "ebs"},
}
IMAGES = {"plain": [], "db": ["/var/db/"]}


def choose(*named, **services):
    """The services a and b are the nodes. A list stands for a service with these volumes."""
    services = {
        name: {"image": "plain", **({"volumes": it} if isinstance(it, list) else it)}
        for name, it in services.items()
    }
    file = {"services": services, "volumes": VOLUMES}
    nodes = [it for it in "ab" if it in services]
    return file, data_folders.choose(file, Path("/absent"), nodes, named, IMAGES.__getitem__)


def paths(choice):
    return [str(it.target) for it in choice.folders["a"]]


@pytest.mark.parametrize(
    ("service", "expected"),
    [
        (["one:/x", "./a:/y:rw,z", "/z"], ["/x", "/y", "/z"]),
        ([{"type": "volume", "target": "/x"}, {"type": "tmpfs", "target": "/y"}], ["/x"]),
        (["/x/wal", "/x"], ["/x", "/x/wal"]),
        (["./a:/y", "./a/part:/x"], ["/y"]),
        (["one:/x:ro", "ram:/r", "nfs:/n", "cloud:/c", "shared:/s", "./all/a:/a"], []),
        ([f"{__file__}:/file", "/dev/null:/null", "/sys:/host", "/:/root"], []),
        ({"image": "db"}, ["/var/db"]),
        ({"image": "db", "tmpfs": "/var/db:size=1m"}, []),
        ({"image": "db", "volumes": ["one:/var/db:ro"]}, []),
        ({"volumes_from": ["service:store:rw"]}, ["/var/db"]),
        ({"volumes_from": ["store:ro"]}, []),
    ],
)
def test_folders_that_only_one_node_writes_are_chosen(service, expected):
    other = ["shared:/s", "./all:/all", "one:/x:ro", "/own"]
    _, choice = choose(a=service, b=other, store={"image": "db"})
    assert paths(choice) == expected
    assert choice.lacking == ([] if expected else ["a"])


def test_named_folders_replace_the_default_but_include_the_volumes_in_them():
    a = {"image": "db", "volumes": ["shared:/s", "/logs"]}
    _, choice = choose("/var", "a:/s/a", "b:/s/b", a=a, b=["shared:/s"])
    assert paths(choice) == ["/s/a", "/var", "/var/db"]


@pytest.mark.parametrize("named", ["data", "/", "/x/..", "c:/x", "a:", "/s", "/s/x", "/ro/x", "/r"])
def test_a_folder_that_cannot_be_on_a_disk_is_refused(named):
    with pytest.raises(UsageError):
        choose(named, a=["shared:/s", "one:/ro:ro", "ram:/r"], b=["shared:/s"])


def opened(file, service, path):
    """The host's file that a path in a container leads to."""
    mounts = dict(it.split(":")[1::-1] for it in file["services"][service]["volumes"])
    target = max(filter(path.is_relative_to, mounts), key=len, default=None)
    return target and mounts[target] / path.relative_to(target)


PARTS = st.lists(st.sampled_from(["/p", "/q"]), max_size=2).map("".join)
MOUNTS = st.dictionaries(st.sampled_from(["/x", "/y"]), PARTS).map(
    lambda found: [f"/absent{source}:{target}" for target, source in found.items()]
)


@given(MOUNTS, MOUNTS, MOUNTS)
def test_services_share_the_same_files_as_before(a, b, other):
    file, choice = choose(a=a, b=b, other=other)
    changed = data_folders.redirected(file, choice, partial(compose_data.place, "/disks"))
    steps = ("", "p", "q")
    files = [PurePosixPath(top, i, j, "f") for top in ("/x", "/y") for i in steps for j in steps]
    seen = [(name, path) for name in file["services"] for path in files]
    pairs = {(opened(file, *it), opened(changed, *it)) for it in seen}
    assert len(pairs) == len({old for old, _ in pairs}) == len({new for _, new in pairs})
    for it in choice.all:
        assert opened(changed, it.service, it.target).is_relative_to(f"/disks/{it.service}")


def test_only_awaited_services_that_need_no_node_prepare_folders():
    def after(*names):
        return {"depends_on": {it: {"condition": compose_data.COMPLETED} for it in names}}

    file, choice = choose(
        a={"volumes": ["one:/x"], **after("fill", "unrelated")},
        b={"volumes": ["./b:/x"], **after("backup")},
        fill={"volumes": ["one:/x"], **after("keys")},
        backup={"volumes": ["./b:/x"], "depends_on": ["a"]},
        sidecar=["one:/x"],
        keys=[],
        unrelated=[],
    )
    assert compose_data.preparers(file, choice) == ["fill", "keys"]


def test_a_data_folder_is_never_behind_a_link(tmp_path):
    (tmp_path / "own").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "own")
    with pytest.raises(Refused):
        copies.make_folder(tmp_path / "link/data")
    assert not [*(tmp_path / "own").iterdir()]


@pytest.mark.parametrize(
    ("service", "old"),
    [({}, ["$$db"]), ({"entrypoint": "x"}, []), ({"command": "x 'y $$z'"}, ["x", "y $$z"])],
)
def test_a_new_command_can_contain_the_old_one(service, old):
    spec = ServerSpec(("{command}", "$join"), env={"B": "2"})
    changed = compose.with_command({**service, "environment": {"A": "1"}}, spec, ["$db"])
    assert changed["command"] == [*old, "$$join"]
    assert changed["environment"] == {"A": "1", "B": "2"}
