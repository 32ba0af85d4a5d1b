"""Rules for changes of the members (Ongaro 2014, section 4.1, with his correction of 2015)."""

from __future__ import annotations

from bisect import bisect_right

from harness.checker.diagnosis.cluster import Cluster, Config, Fields, Node, log_at_boot
from harness.checker.diagnosis.rule import Rules, names
from harness.checker.invariants.node import DurableLog
from harness.core import causes, findings
from harness.core.run import RunRecord


class Members(Rules):
    """A node uses the last configuration in its log. A leader makes one safe change at a time."""

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._changes: dict[str, tuple[int, Config, Config]] = {}
        """Leader → when it appended a configuration, the one before, and the new one."""
        self._loaded: dict[str, tuple[int, str, Config | None]] = {}
        """Node → the index of the last snapshot that it has loaded, how it did, and the
        configuration that it had before."""
        self._before: dict[str, Config | None] = {}
        """Node → its configuration when the last piece of a snapshot arrived."""
        self._wrong: set[str] = set()
        """The nodes whose wrong configuration is reported."""

    def on_config(self, t: int, node: Node, line: Fields) -> None:
        """Notes a change by a leader. The commits of the same step may follow in the trace."""
        self._wrong.discard(node.name)
        is_new = node.role == "leader" and node.configs and line["index"] > node.configs[-1][0]
        if is_new and line["index"] <= node.log.last:
            self.report(
                causes.UNSAFE_CHANGE,
                t,
                "A leader gave a new configuration the index of an earlier entry, and not that of "
                "its own entry.",
                f"{node.name} began to use a configuration with the index {line['index']}, but its "
                f"log already had entries up to {node.log.last}.",
            )
        elif node.role == "leader" and node.configs and line["index"] > node.log.last:
            self._changes[node.name] = t, node.configs[-1], (line["index"], tuple(line["voters"]))

    def on_durable(self, _t: int, node: Node, line: Fields) -> None:
        """Checks a leader's change when its entry is saved."""
        if not line["log"] and line["from"] == node.log.snapshot + 1:
            self._install(node, node.log.snapshot)
        change, leader = self._changes.pop(node.name, None), self.cluster.leaders.get(node.term)
        if change is None or leader is None or leader.node != node.name:
            return
        t, (before, old), (index, new) = change
        did = f"{node.name} appended the configuration {index} with the voters {names(new)}"
        if node.commit < before and before > leader.log.last:
            mechanism = "A leader changed the members before the previous change was committed."
            evidence = f"{did}. The previous one is entry {before}, and its commit index was "
            evidence += f"{node.commit}."
        elif node.commit <= leader.log.last and {*old} != {*new}:
            mechanism = (
                "A new leader changed the members before it had committed an entry of its term."
            )
            evidence = f"{did}. Its term {node.term} began with entry {leader.log.last + 1}, and "
            evidence += f"its commit index was {node.commit}."
        elif len({*old} ^ {*new}) > 1:
            mechanism = "A leader changed several voters in one step."
            evidence = f"{did}. Before, the voters were {names(old)}."
        else:
            return
        self.report(causes.UNSAFE_CHANGE, t, mechanism, evidence)

    def on_boot(self, t: int, node: Node, line: Fields) -> None:
        """Checks the configuration that a server has read from its disk."""
        self._changes.pop(node.name, None)
        index = line["snapshot"][0]
        self._loaded[node.name] = index, f"restarted from its snapshot up to entry {index}", None
        if "config" in line and node.name not in self._wrong:
            log = log_at_boot(line)
            used = line["config"][0], tuple(line["config"][1])
            self._compare(t, node, used, log, log.last, restarted=True)

    def got_snapshot(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes the configuration that a snapshot has to replace."""
        self._before[node.name] = node.configs[-1] if node.configs else None

    def _install(self, node: Node, index: int) -> None:
        if self._loaded.get(node.name, (0,))[0] < index:
            how = f"installed the snapshot up to entry {index}"
            self._loaded[node.name] = index, how, self._before.get(node.name)

    def on_role(self, t: int, node: Node, line: Fields) -> None:
        """Checks the configuration of a new leader, whose whole log is on disk."""
        if line["role"] == "leader" and node.configs:
            self._compare(t, node, node.configs[-1], node.log, node.log.last)

    def on_apply(self, t: int, node: Node, line: Fields) -> None:
        """Checks the configuration of a node that has applied its entry."""
        index = line["index"]
        if node.configs and node.configs[-1][0] <= index <= self.cluster.top:
            if index > node.commit:
                self._install(node, index)
            self._compare(t, node, node.configs[-1], None, index)

    def _expected(self, log: DurableLog | None, last: int) -> Config | None:
        """The last configuration in a log. Without one, the last committed one up to ``last``."""
        cluster = self.cluster
        if log is not None:
            own = [
                it for it in cluster.configs if it[0] > log.snapshot and log.term(it[0]) == it[1]
            ]
            if own:
                return max(own)[0], cluster.configs[max(own)][0]
            last = log.snapshot
        place = bisect_right(cluster.committed_configs, last, key=lambda it: it[0])
        return cluster.committed_configs[place - 1] if place and last <= cluster.top else None

    def _compare(
        self,
        t: int,
        node: Node,
        used: Config,
        log: DurableLog | None,
        last: int,
        *,
        restarted: bool = False,
    ) -> None:
        expected = self._expected(log, last)
        if expected is None or expected == used or node.name in self._wrong:
            return
        if (expected[0], {*expected[1]}) == (used[0], {*used[1]}):
            return
        known = any(index == used[0] for index, _ in self.cluster.configs)
        if used[0] > expected[0] and not known:
            return  # The trace of its leader does not show this configuration.
        self._wrong.add(node.name)
        replaced = known and all(index != used[0] for index, _ in self.cluster.committed_configs)
        loaded, how, before = self._loaded.get(node.name, (0, "", None))
        since = ""
        if expected[0] <= loaded and (used[0] <= loaded or used[0] > (log or node.log).last):
            mechanism, since = _of_snapshot(used, expected, loaded, before), f" It had {how}."
        elif replaced and used[0] > expected[0] and not restarted:
            mechanism = "A node kept using a configuration whose entry was removed from its log."
            if expected[0] <= loaded:
                mechanism = "A node used a configuration whose entry is not in its log."
                since = f" It had {how}."
        elif used[0] == expected[0]:
            mechanism = "A node read other voters from an entry than its leader had written."
        elif restarted:
            mechanism = "After a restart, a node did not use the last configuration in its log."
        else:
            mechanism = "A node did not use the last configuration in its log."
        self.report(
            findings.DIFFERENT_VOTERS_AT_ONE_INDEX,
            t,
            mechanism,
            f"{node.name} used {_words(used)}. Up to its entry {last}, the last one is "
            f"{_words(expected)}.{since}",
            unless=lambda: self._expected(log, last) != expected,
        )


def _of_snapshot(used: Config, expected: Config, index: int, before: Config | None) -> str:
    """The mechanism for a wrong configuration after a snapshot up to ``index`` was loaded.

    ``before`` is the configuration that the node had until then.
    """
    if used == before or not used[0]:
        return "A node did not get the configuration of a snapshot that it had loaded."
    if used[0] > index:
        return "A snapshot contained a configuration from after its last entry."
    if used[0] == expected[0]:
        return "The voters of a configuration changed when it was stored in a snapshot or loaded."
    at_end = ", which is in its very last entry" * (expected[0] == index)
    return f"A snapshot contained an outdated configuration instead of the last one{at_end}."


def _words(config: Config) -> str:
    index, voters = config
    name = f"the configuration of entry {index}" if index else "the first configuration"
    return f"{name} (voters {names(voters)})"
