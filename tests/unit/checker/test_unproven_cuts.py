"""A partition that is not proven says nothing about which nodes could reach each other."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.analysis.reachability import isolations, separates
from harness.checker.anomalies.healthy_majority import windows
from harness.core.faults import Proof
from harness.core.units import SECOND
from harness.core.values import freeze
from tests.unit.checker.faults import NODES, fault


@pytest.mark.parametrize("proven", [True, False])
def test_only_a_proven_cut_is_evidence(proven: bool) -> None:
    drops = freeze({"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]})
    cut = replace(fault("partition", drops=drops), took_effect=Proof(proven, ""))
    assert bool(isolations([cut], NODES)) is proven
    assert separates(cut, "n1", "n2") is proven
    assert any(it.since == cut.began_ns for it in windows([cut], NODES, 14 * SECOND)) is proven
