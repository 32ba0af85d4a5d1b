"""Nodes that applied the same entries have the same state."""

from __future__ import annotations

from dataclasses import dataclass, field

from harness.checker.anomalies.results import counted, listed
from harness.checker.raft.invariants.invariant import Invariant
from harness.checker.raft.saved import State
from harness.core import findings
from harness.traces.node import NodeView
from harness.traces.shapes import Fields


@dataclass(slots=True)
class StateMachineSafety(Invariant):
    """All nodes that applied the same index have the same state (Ongaro 2014, figure 3.2).

    States after a restart and states from snapshots are compared as well. So the check also finds
    entries that were applied twice. Nodes that applied the same index must also have the same
    voters (section 4.1).

    At the end of the traces, the last states of nodes with the same applied index are compared
    again. If they differ, one violation names all of these nodes.
    """

    name = "state-machine-safety"
    description = "Nodes that applied the same log entries have the same state."

    finals: dict[str, tuple[int, str, int]] = field(default_factory=dict)
    configs: dict[int, tuple[tuple[int, tuple[str, ...]], str, int]] = field(default_factory=dict)

    def after_boot(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks the state of the snapshot with which a server has started."""
        if node.applied and "state" in line:
            self.shown(t, node, node.applied, str(line["state"]))

    def after_apply(self, t: int, node: NodeView, line: Fields) -> None:
        """Checks the voters and the states after some entries."""
        self.configured(t, node, node.applied)
        for index, state in line.get("states", ()):
            self.shown(t, node, index, str(state))

    def shown(self, t: int, node: NodeView, index: int, state: str) -> None:
        """Compares a node's state after entry ``index`` with the first one known for this index.

        ``state`` is the fingerprint of the node's state.
        """
        self.checked += 1
        self.finals[node.name] = index, state, t
        first = self.saved.other_state(index, own := State(state, node.name, t))
        if first is None:
            return
        if first.node == node.name:
            sentence = f"{first.node} has a different state after entry {index} than before."
        else:
            sentence = f"{first.node} and {node.name} have different states after entry {index}."
        did = f"applied entry {index}: state"
        steps = [(shown.t, shown.node, f"{did} {shown.fingerprint}") for shown in (first, own)]
        self.report(findings.DIFFERENT_STATES_AT_ONE_INDEX, sentence, steps=steps)

    def configured(self, t: int, node: NodeView, index: int) -> None:
        """Checks that all nodes have the same voters after they applied entry ``index``.

        If several configurations were written at once, the trace contains only the last one. If its
        index is higher than ``index``, the voters are unknown, and nothing is checked.
        """
        at, voters = node.configs[-1] if node.configs else (index + 1, ())
        if at > index:
            return
        own = at, tuple(sorted(voters))
        config, name, since = self.configs.setdefault(index, (own, node.name, t))
        if config != own:
            steps = tuple(
                (when, who, f"applied entry {index} with {_config_words(*used)}")
                for when, who, used in ((since, name, config), (t, node.name, own))
            )
            sentence = f"{name} and {node.name} have different voters after entry {index}."
            if config[1] == own[1]:
                sentence = (
                    f"{name} and {node.name} have different configurations after entry {index}: "
                    f"those of the entries {config[0]} and {at}, which have the same voters."
                )
            self.report(findings.DIFFERENT_VOTERS_AT_ONE_INDEX, sentence, steps=steps)

    def finish(self) -> None:
        """Compares the last states of all nodes, after the end of the traces."""
        ends: dict[int, dict[str, str]] = {}
        for node, (index, state, _) in sorted(self.finals.items()):
            ends.setdefault(index, {})[node] = state
        for index, states in sorted(ends.items()):
            if len(set(states.values())) > 1:
                held = ", ".join(f"{state} on {node}" for node, state in states.items())
                last = max(states, key=lambda node: self.finals[node][2])
                self.report(
                    findings.FINAL_STATES_DIFFER,
                    f"{listed(list(states))} ended at entry {index} with different states: {held}.",
                    at=(self.finals[last][2], last),
                )

    def words(self) -> str:
        """Says what was checked: ``30 states at 12 indices``."""
        return f"{counted(self.checked, 'state')} at {len(self.saved.states):,} indices"


def _config_words(index: int, voters: tuple[str, ...]) -> str:
    config = f"the configuration of entry {index}" if index else "the first configuration"
    return f"{config}, whose voters are {listed(list(voters))}"
