"""The effects of faults whose records have none, because an earlier version stored them.

Only such faults are judged by their name. A new nemesis needs no row here.
"""

from __future__ import annotations

from collections.abc import Mapping

from harness.core.effects import Effect

_KILLED = (Effect.DOWN, Effect.CONFINED)
_ROUNDS = (Effect.INTERRUPTED, Effect.RESTARTED)
_DAMAGED = (Effect.RESTARTED, Effect.DISK_DAMAGED)
_MEMBERS = (Effect.MEMBERS_CHANGED, Effect.CONFINED)

_TABLE: Mapping[str, tuple[Effect, ...]] = {
    "kill steady:leader": _KILLED,
    "power": (*_KILLED, Effect.POWER_LOST),
    "pause": (Effect.PAUSED, Effect.CONFINED),
    "restart": (Effect.RESTARTED, Effect.CONFINED),
    "restart:one restart:leader": _KILLED,
    "upgrade": (Effect.RESTARTED,),
    "partition": (Effect.CUT, Effect.CONFINED),
    "partition:clients disk:slow": (),
    "disk": (Effect.DISK_FAILING,),
    "disk:lost-sync": (Effect.DISK_FAILING, Effect.SYNC_LOST),
    "disk:flip disk:misdirect": _DAMAGED,
    "disk:truncate disk:torn": (*_DAMAGED, Effect.TAIL_LOST),
    "membership": _MEMBERS,
    "membership:remove membership:learner": (*_MEMBERS, Effect.VOTE_LOST),
    "membership:replace": (*_MEMBERS, Effect.VOTE_LOST, Effect.DISK_EMPTIED),
    "membership:wipe": (*_MEMBERS, Effect.DISK_EMPTIED),
    "transfer": (Effect.LEADER_MOVED,),
    "snapshot": (Effect.CONFINED,),
    "handover": (Effect.INTERRUPTED, Effect.CONFINED),
    "churn:cut steady unaware": (Effect.INTERRUPTED,),
    "churn crash survivors bounce laggard backlog comeback deposed stalemate shuffle": _ROUNDS,
    "crash:power crash:mixed": (*_ROUNDS, Effect.POWER_LOST),
    "rivals": (*_ROUNDS, Effect.MEMBERS_CHANGED),
    "idle": (*_ROUNDS, Effect.NO_WRITES),
}
OLD_EFFECTS = {name: kinds for names, kinds in _TABLE.items() for name in names.split()}
