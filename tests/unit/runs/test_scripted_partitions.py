"""A partition of a script warns if it probably does not do what its author means."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from harness.core.plan import RunSpec
from harness.manual import Cluster
from harness.runs.scripted.faults import ScriptedFaults


@pytest.fixture
def nodes():
    return AsyncMock(nodes=("n1", "n2", "n3"))


@pytest.fixture
def cluster(nodes):
    return Cluster(nodes, ScriptedFaults(nodes, AsyncMock(), RunSpec(), has_disks=False))


def cut_off_from(nodes, node):
    return nodes.network.cut.await_args.args[1][node]


def test_a_second_isolation_warns_that_it_heals_the_first(nodes, cluster):
    asyncio.run(cluster.isolate("n2"))
    with pytest.warns(UserWarning, match="keep=True"):
        asyncio.run(cluster.isolate("n3"))
    assert cut_off_from(nodes, "n1") == {"n3"}


@pytest.mark.parametrize(("keep", "cut"), [(True, {"n2", "n3"}), (False, {"n3"})])
def test_a_script_can_keep_or_replace_the_previous_partition(nodes, cluster, keep, cut):
    asyncio.run(cluster.isolate("n2"))
    asyncio.run(cluster.isolate("n3", keep=keep))
    assert cut_off_from(nodes, "n1") == cut
    asyncio.run(cluster.heal())
    assert nodes.network.cut.await_args.args[1] == {}
    asyncio.run(cluster.isolate("n2"))
    assert cut_off_from(nodes, "n1") == {"n2"}


@pytest.mark.parametrize("groups", [[["n2"]], [["n2"], []]])
def test_a_single_group_warns_that_it_cuts_nothing(nodes, cluster, groups):
    with pytest.warns(UserWarning, match=r"partition\(\['n2'\], \['n1', 'n3'\]\)"):
        asyncio.run(cluster.partition(*groups))
    assert not cut_off_from(nodes, "n2")
