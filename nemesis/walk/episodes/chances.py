"""All chances and decks of a walk. Only the :class:`~.dealer.Dealer` draws from them.

The cards of a deck are dealt in a random order, so that a short walk gets each one.
``track-record/count_finds.py`` measures what the walk loses without an ingredient.
"""

from __future__ import annotations

from typing import Literal, NamedTuple, get_args

from harness.nemesis.walk import ways

OFTEN, HALF, SOMETIMES, RARELY, HARDLY = 0.7, 0.5, 0.4, 0.15, 0.06
MOSTLY = 1 - RARELY
SLOW_FAILOVER_S = 2.5
"""With a slower failover, most episodes spare the servers their time-outs. They reset connections,
let each election end, and have no stars. Tails are short, because calls pile up in an election."""


class Chance(NamedTuple):
    """A probability. ``if_slow`` replaces it for a system with a slow failover.

    What ``is_hard`` always happens in a suite's first episode for a row, which may be its only one.
    """

    usual: float
    if_slow: float | None = None
    is_hard: bool = False


# -- the ingredients of a triple ---------------------------------------------------------------

RESETS = Chance(HARDLY, if_slow=MOSTLY)
ONE_PORT = Chance(RARELY)
RESTARTS = Chance(MOSTLY)
CUT_SHORT = Chance(OFTEN, if_slow=RARELY)
LAGGARD = Chance(OFTEN)
STARS = Chance(MOSTLY, if_slow=0)
LATE_MESSAGES = Chance(SOMETIMES)
PAUSED_LEADER = Chance(RARELY, if_slow=0)
FLOODS = Chance(RARELY)
OVERWRITES = Chance(HALF)
ACTIONS = Chance(SOMETIMES)

STOPS = ways.STOP, ways.KILL, ways.KILL, *[ways.POWER] * 5
"""A power loss shows most of what the others show."""
CRASHES = ways.KILL, ways.POWER

EndsAfter = Literal["", "opening", "election", "write", "serving", "crash"]
ENDINGS: tuple[EndsAfter, ...] = "opening", "write", *("election",) * 4, *("serving",) * 3
ENDINGS_WITH_RESTARTS: tuple[EndsAfter, ...] = "election", "write", "write", "crash"

# -- hops --------------------------------------------------------------------------------------

TRIPLES = 1, 1, 2, 3
"""The numbers of triples in an episode."""
USE = Chance(OFTEN)
"""That a hop uses an ingredient of its triple."""
EXCEPTION = Chance(RARELY)
"""That a hop does what it usually avoids, such as sharing more nodes than necessary."""
RETURNS = Chance(SOMETIMES)
"""That the last hop of a triple returns to the first majority."""
SHORT_TAILS, LONG_TAILS = (0, 0, 1, 1, 3), (3, 6, 6, 6, 10, 20)
"""Only a triple's first hop gets a long one. Otherwise all logs grow alike, and are compacted."""
OUTLASTING_TAIL = Chance(SOMETIMES, if_slow=OFTEN, is_hard=True)
"""That the tail to repair reaches beyond the successor's snapshot."""
HOP_WRITES = 0, 1, 1, 1, 5
FEW_ROUNDS, MORE_ROUNDS = (0, 0, 1, 2), (2, 4, 4, 4, 6)
"""How long a hop continues after its election. A request and its answer are two rounds."""
ELECTION_ROUNDS = 2, 2, 3, 4
"""Guesses for the length of an election that the walk cannot see."""
ANSWER_ROUNDS = 1, 1, 1, 2
LATE_DELIVERIES = 1, 2, 3
"""How many old messages of a link arrive, if the rest is lost."""
MOST_POINTS = 4, 8, 16
"""A crash that cannot aim comes within this number of points. A vote has few, a snapshot many."""

# -- returns of one node -----------------------------------------------------------------------

AT_LEADER = Chance(SOMETIMES)
"""That a crash in writes, a removal or a fault of a storm hits the leader."""
LEADER_FALLS_BEHIND = Chance(RARELY)
LEAVES_BY_STOP = Chance(HALF)
FAR_BEHIND = Chance(HALF, is_hard=True)
COMPACTION = Chance(SOMETIMES)
MISSED_WRITES = 1, 3, 8, 16
MISSED_OVERWRITES = Chance(OFTEN)
WRITERS = 0, 0, 0, 1, 8
"""The clients that write without pauses while a node catches up."""
INTERRUPTIONS = 1, 2, 4, 6
"""A node crashes at most this often in one return. It ends earlier if its work is done."""
CRASH_IN_START = Chance(SOMETIMES)
CUTS = 1, 2, 3
CUT_AFTER = 0, 1, 1, 2, 2, 3, 3, 4, 5, 6, 7, 8, 10, 12
"""The numbers of messages after which a catch-up is cut."""
LOAD_MS = 30, 100, 300
"""How long a heavy load lasts before its crash is armed."""
MADE_LEADER = Chance(0.1)

# -- errors and waits --------------------------------------------------------------------------

Work = Literal["writes", "action", "short catch-up", "long catch-up", "start", "election"]
Event = Literal["election", "truncation", "members", "transfer", "snapshot"]
_SNAPSHOT: Work = "long catch-up"
FAILING_WORK: tuple[Work, ...] = (*get_args(Work), "writes", *(_SNAPSHOT,) * 3)
"""A snapshot has the most operations, so its installation gets the most errors."""
OVERLAPS: tuple[tuple[Work, Event], ...] = (
    *(("writes", event) for event in 2 * get_args(Event)),
    *(("action", event) for event in get_args(Event)),
    *(("long catch-up", event) for event in get_args(Event) if event != "truncation"),
    ("short catch-up", "election"),
    ("short catch-up", "transfer"),
    ("start", "election"),
    ("election", "election"),
)
"""The work in which an operation waits, and what happens meanwhile. Only a leader has a tail to
truncate, and only a whole cluster changes its members."""
ERROR_LENGTHS = 0, 0, 0.5
"""In failovers. A server that repeats an operation gets several errors in a row."""
EARLY_RESTART = Chance(SOMETIMES)
"""That a node restarts as soon as it has had its error in writes, which may then be lost."""
FIRST_POINTS = 0, 1, 2, 3
"""The usual work on the log is never rare, so some traps take one of the next points instead."""
CRASH_IN_WAIT = Chance(RARELY)
NEW_LEADER_ROUNDS = 1, 1, 1, 2, 4

# -- clocks ------------------------------------------------------------------------------------

AHEAD, BEHIND = (0.3, 1.0), (8.0, 30.0)
"""Offsets in failovers. The heal waits as long as a clock was ahead. A clock that is behind must
prolong a lease until the next leader has served."""

# -- members and storms ------------------------------------------------------------------------

CHANGE_ROUNDS = 0, 1, 2, 3, 4, 6, 8
"""The rounds of messages after which a change of the members loses its leader."""
ADDITIONS = 1, 1, 3
INTERRUPTED = Chance(OFTEN, is_hard=True)
"""That a removal or an addition loses its leader."""
LEADER_RETURNS = Chance(SOMETIMES)
"""That this leader returns before another one has served."""
ACTOR = Chance(OFTEN, is_hard=True)
"""That an actor takes part in a storm."""
STORM_LENGTH = 5
PAUSES, LENGTHS, LINK_LENGTHS = (0.01, 1.0), (0.03, 2.5), (0.2, 2.5)
"""The times of a storm count in failovers. An actor draws them from these ranges."""
DIRECTIONS: tuple[Literal["both", "in", "out"], ...] = "both", "both", "both", "in", "out"
COIN = Chance(HALF)
