"""Finds what the requests for a vote that were wrongly refused have in common."""

from __future__ import annotations

from collections import Counter, defaultdict

from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.rule import Hint, Rules, Strength, names
from harness.traces.shapes import Fields

MOST_TRAITS = 2
"""With more traits that no granted request had, the run has too few votes for a comparison."""
RARE = ("stranger", "learner", "shorter")
"""Traits that a refused request hardly has by chance."""
LEAST_GRANTS = 10
"""The other traits count only if nodes have granted this many requests."""


class Ballots(Rules):
    """Compares refused requests with the requests that nodes have granted during the run.

    A *trait* is a fact about a request and its receiver that must not matter for the vote.
    """

    def _start(self) -> None:
        self._traits: dict[tuple[str, str, bool], dict[str, str]] = {}
        """(voter, candidate, pre-vote) → the traits of the last request, with their sentences."""
        self._granted: defaultdict[bool, set[str]] = defaultdict(set)
        """Pre-vote → the traits of granted requests."""
        self._grants: Counter[bool] = Counter()
        self._state: dict[str, str] = {}
        """Node → ``started``, ``following`` or ``campaigning``."""

    def on_boot(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes that a node knows no leader."""
        self._state[node.name] = "started"

    def got_append(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes that a node has heard a leader."""
        self._state[node.name] = "following"

    def sent_vote(self, _t: int, node: Node, _line: Fields) -> None:
        """Notes that a node has given up its leader."""
        self._state[node.name] = "campaigning"

    def got_vote(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the traits of a request."""
        name = node.name
        other = line["from"]
        voters = self.cluster.voters(node)
        state = self._state.get(name)
        traits: dict[str, str] = {}
        if other not in voters:
            traits["stranger"] = f"{other} is not a voter in the configuration of {name}"
        if name not in voters:
            traits["learner"] = f"{name} is not a voter in its own configuration"
        if line["last"] < node.log.last:
            traits["shorter"] = (
                f"the log of {other} has a newer last term, but is shorter than that of {name}"
            )
        if (line["last_term"], line["last"]) == node.end:
            traits["equal"] = f"the logs of {other} and {name} end with the same entry"
        if line["term"] > node.term == node.kept_term and node.kept_vote not in (None, other):
            traits["voted"] = (
                f"{name} has voted for {node.kept_vote} in its own, earlier term {node.term}"
            )
        if line["term"] > node.term + 1:
            traits["gap"] = f"{name} is several terms behind"
        if node.role == "candidate":
            traits["candidate"] = f"{name} is a candidate itself"
        if state == "campaigning":
            traits["campaigning"] = f"{name} has asked for votes itself"
        if state == "following":
            traits["following"] = f"{name} still knows a leader that has long been silent"
        if state == "started":
            traits["started"] = f"{name} has heard no leader since its start"
        if 0 < node.log.snapshot == node.log.last:
            traits["snapshot"] = f"the whole log of {name} is in its snapshot"
        self._traits[name, other, line["pre"]] = traits

    def sent_vote_ok(self, _t: int, node: Node, line: Fields) -> None:
        """Notes the traits that do not prevent a vote."""
        traits = self._traits.get((node.name, names(line["to"]), line["pre"]), ())
        self._granted[line["pre"]].update(traits)
        self._grants[line["pre"]] += 1

    def reason(self, voters: set[str], candidate: str, *, pre: bool) -> list[Hint]:
        """Hints at the traits that the refusals of all ``voters`` have, and no granted request."""
        refusals = [self._traits.get((voter, candidate, pre), {}) for voter in sorted(voters)]
        if not refusals:
            return []
        suspect = {
            trait: words
            for trait, words in refusals[0].items()
            if trait not in self._granted[pre] and all(trait in refusal for refusal in refusals)
        }
        shown = [trait for trait in RARE if trait in suspect]
        if not shown and self._grants[pre] >= LEAST_GRANTS:
            shown = [*suspect]
        lead = "A likely reason, which was true of no granted request, is that"
        hints = [Hint(trait, Strength.USUAL, f"{lead} {suspect[trait]}.") for trait in shown]
        return hints if len(hints) <= MOST_TRAITS else []
