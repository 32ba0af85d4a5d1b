"""Rules for changes of the members (Ongaro 2014, section 4.1, with his correction of 2015)."""

from __future__ import annotations

from bisect import bisect_right

from harness.optional.raft_rules.cluster import Config, Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Rules, hint, names
from harness.traces.node import DurableLog, log_at_boot
from harness.traces.shapes import Fields


class Members(Rules):
    """A node uses the last configuration in its log. A leader makes one safe change at a time."""

    def _start(self) -> None:
        self._changes: dict[str, tuple[Config, Config]] = {}
        """Leader → its configuration before an unsaved change, and the new one."""
        self._wrong: set[str] = set()
        """The nodes whose wrong configuration is reported."""

    def on_config(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a change by a leader. The commits of the same step may follow in the trace."""
        self._wrong.discard(node.name)
        is_new = node.role == "leader" and node.configs and line["index"] > node.configs[-1][0]
        if is_new and line["index"] <= node.log.last:
            did = f"gave a new configuration the index {line['index']}"
            self.report(Rule.CONFIG_INDEX, f"{did}, but already had entry {node.log.last}.")
        elif node.role == "leader" and node.configs and line["index"] > node.log.last:
            self._changes[node.name] = node.configs[-1], (line["index"], tuple(line["voters"]))

    def on_durable(self, _t: int, node: Node, _line: Fields) -> None:
        """Checks a leader's change when its entry is saved."""
        change = self._changes.pop(node.name, None)
        leader = self.cluster.leaders.get(node.term)
        if change is None or leader is None or leader.node != node.name:
            return
        previous, new = change
        previous_index, previous_voters = previous
        _, new_voters = new
        changed = {*previous_voters} ^ {*new_voters}
        inherited = leader.log.last
        is_previous_uncommitted = previous_index > max(node.commit, inherited)
        did = f"appended {_words(new)} after {_words(previous)}, with commit index {node.commit}."
        if is_previous_uncommitted or len(changed) > 1:
            self.report(Rule.ONE_CHANGE, did)
        elif node.commit <= inherited and changed:
            self.report(Rule.CHANGE_OWN_TERM, f"{did} Its term began with entry {inherited + 1}.")

    def on_boot(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the configuration that a server has read from its disk."""
        self._changes.pop(node.name, None)
        if "config" in line and node.name not in self._wrong:
            log = log_at_boot(line)
            used = line["config"][0], tuple(line["config"][1])
            self._compare(node, used, log, log.last)

    def on_role(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the configuration of a new leader, whose whole log is on disk."""
        if line["role"] == "leader" and node.configs:
            self._compare(node, node.configs[-1], node.log, node.log.last)

    def on_apply(self, _t: int, node: Node, line: Fields) -> None:
        """Checks the configuration of a node that has applied its entry."""
        index = line["index"]
        if node.configs and node.configs[-1][0] <= index <= self.cluster.top:
            self._compare(node, node.configs[-1], None, index)

    def _expected(self, log: DurableLog | None, last: int) -> Config | None:
        """The configuration that a node must use. None if it is unknown.

        It is the last one in ``log``, or else in the log's snapshot. If ``log`` is None, it is the
        last committed one up to the index ``last``.
        """
        cluster = self.cluster
        if log is not None:
            in_log = [
                (index, term)
                for index, term in cluster.configs
                if index > log.snapshot and log.term(index) == term
            ]
            if in_log:
                index, term = max(in_log)
                voters, _ = cluster.configs[index, term]
                return index, voters
            last = log.snapshot
        place = bisect_right(cluster.committed_configs, last, key=lambda it: it[0])
        return cluster.committed_configs[place - 1] if place and last <= cluster.top else None

    def _compare(self, node: Node, used: Config, log: DurableLog | None, last: int) -> None:
        """Reports a node that has ``used`` another configuration than :meth:`_expected`."""
        expected = self._expected(log, last)
        if expected is None or node.name in self._wrong:
            return
        expected_index, expected_voters = expected
        used_index, used_voters = used
        if expected_index == used_index and {*expected_voters} == {*used_voters}:
            return
        is_known = any(index == used_index for index, _ in self.cluster.configs)
        is_newer = used_index > expected_index
        if is_newer and not is_known:
            return  # The trace of its leader does not show this configuration.
        self._wrong.add(node.name)
        did = f"used {_words(used)}. Up to its entry {last}, the last one is {_words(expected)}."
        # A node applies more than it has committed only when it installs a snapshot.
        covered = last if log is None and last > node.commit else (log or node.log).snapshot
        is_in_snapshot = expected_index <= covered
        hints = hint("snapshot", is_in_snapshot, f"Its snapshot ended at entry {covered}.")
        hints += hint("removed", is_newer, "The one that it used is not in its log.")
        self.report(Rule.LAST_CONFIG, did, hints, lambda: self._expected(log, last) != expected)


def _words(config: Config) -> str:
    index, voters = config
    name = f"the configuration of entry {index}" if index else "the first configuration"
    return f"{name} (voters {names(voters)})"
