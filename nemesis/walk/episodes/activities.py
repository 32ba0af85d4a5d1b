"""Each function lets the victim of a move do one activity, until the move's trigger."""

from __future__ import annotations

from collections.abc import Iterator

from harness.nemesis.walk import ways
from harness.nemesis.walk.episodes.dealer import MOST_MESSAGES, MOST_WRITES
from harness.nemesis.walk.episodes.episode import CRASHES, Episode
from harness.nemesis.walk.episodes.moves import Activity, Harm, Move, Role, Trigger
from harness.nemesis.walk.steps import (
    Act,
    Compact,
    CrashInAction,
    CrashInStart,
    CrashInWrites,
    CutCatchUp,
    Ending,
    FailedTransfer,
    Flood,
    Miss,
    Return,
    Step,
    Stop,
    Transfer,
)
from harness.nemesis.walk.steps.crashes import HEAVY
from harness.nemesis.walk.traps import IN_SYNC

LONGEST_TAIL = 200
"""Each write of a tail needs a client of its own."""
LONGEST_LOAD_MS = 300
"""How long clients write at most before a trap is armed."""


def writes(episode: Episode, move: Move) -> Iterator[Step]:
    """The victim is in a majority that serves."""
    dealer, walker = episode.dealer, episode.walker
    needs_all = move.role is Role.ALL or move.harm in (Harm.SKEW, Harm.LOST_VOLUME)
    if not (needs_all and walker.is_healed):
        yield from episode.serving()
    if move.trigger is Trigger.FILE:
        yield _harm_in_writes(episode, move)
    elif move.trigger is Trigger.MESSAGE:
        yield dealer.hop(walker.majority).but(ending=Ending("serving", 1 + dealer.size(2)))


def _harm_in_writes(episode: Episode, move: Move) -> Step:
    """The usual work on the log is never rare, so half of the traps take one of the next points."""
    dealer = episode.dealer
    step = episode.at_file(CrashInWrites(nodes=episode.place, writers=1), move)
    if move.harm is Harm.CRASH and dealer.coin():
        return step.but(writers=HEAVY, after_ms=1 + dealer.size(LONGEST_LOAD_MS))
    if move.harm is Harm.CRASH and ways.WAIT in dealer.allowed and dealer.coin():
        return step.but(point=IN_SYNC)
    if step.point is not None:
        return step
    if dealer.coin():
        return step.but(point=dealer.size(3))
    return step.but(after_ms=1 + dealer.size(LONGEST_LOAD_MS))


def catch_up(episode: Episode, move: Move) -> Iterator[Step]:
    """A return without a harm heals the cluster, so a hop replaces it while other harms last."""
    dealer, walker = episode.dealer, episode.walker
    yield from _fall_behind(episode, is_far=move.activity is Activity.LONG_CATCH_UP)
    step = Return(nodes=episode.place, writers=dealer.size(HEAVY) if dealer.rarely() else 0)
    if move.trigger is Trigger.FILE:
        yield episode.at_file(step, move)
    elif move.trigger is Trigger.MESSAGE:
        yield CutCatchUp(nodes=episode.place, messages=dealer.size(MOST_MESSAGES))
    elif walker.harmed or walker.skewed or dealer.coin():
        yield from episode.until(dealer.varied_hop(episode.with_leader()), move)
    else:
        yield step


def _fall_behind(episode: Episode, *, is_far: bool) -> Iterator[Step]:
    """A node that is only cut off keeps its memory, which a snapshot must then replace.

    The tail of a leader that falls far behind can reach beyond its successor's snapshot.
    """
    dealer, walker, victim = episode.dealer, episode.walker, episode.victim
    if victim == walker.leader or walker.stopped.keys() - {victim}:
        hop = dealer.varied_hop(walker.others(victim))
        if is_far and victim == walker.leader:
            longest = min(LONGEST_TAIL, 2 * walker.snapshots.flood_writes)
            tail = longest if dealer.coin() else dealer.size(longest)
            hop = hop.but(tail=tail, writes=1 + tail // 2)
        yield from episode.whole(hop)
    if victim not in walker.harmed and dealer.coin():
        yield from episode.crash()
    miss = Miss(nodes=episode.place, way=walker.usual_way, overwrites=dealer.coin())
    yield miss.but(writes=1 + dealer.size(MOST_WRITES))
    if not is_far or victim in walker.far_behind:
        return
    if dealer.usable([ways.COMPACT]) and dealer.coin():
        yield Compact(nodes=dealer.at(walker.writer))
        yield miss
        return
    yield Flood(writes=walker.snapshots.flood_writes)
    # Many servers keep old entries for slow followers, but only in their memory.
    if walker.snapshots.is_flood_in_vain and dealer.usable([ways.KILL]):
        yield Stop(nodes=walker.places_of(walker.others(victim)), way=ways.KILL)
        yield from episode.whole(dealer.hop(walker.others(victim)))


def start(episode: Episode, move: Move) -> Iterator[Step]:
    """A leader that is paused meanwhile does not notice the restart, so there is no election."""
    dealer, walker, victim = episode.dealer, episode.walker, episode.victim
    if walker.stopped.keys() - {victim}:
        yield from episode.whole(dealer.hop(walker.others(victim)))
    yield from episode.crash()
    if move.trigger is Trigger.FILE:
        yield episode.at_file(CrashInStart(nodes=episode.place), move)
        return
    if walker.leader and dealer.usable([ways.PAUSE]) and dealer.coin():
        yield Stop(nodes=dealer.at(walker.leader), way=ways.PAUSE)
    yield from episode.whole(dealer.hop(episode.with_leader()).but(writes=0))


def election(episode: Episode, move: Move) -> Iterator[Step]:
    """The leader is cut off, or it crashes in a write and takes part after its restart."""
    dealer, walker = episode.dealer, episode.walker
    if walker.is_healed and dealer.coin():
        yield from episode.whole(dealer.hop(episode.with_leader()))
    having = [episode.victim] if move.role is Role.SAME else []
    nodes = dealer.majority(having, lacking=[walker.leader])
    way = dealer.way(CRASHES)
    if way and walker.serves_with(walker.leader) and (walker.leader in nodes or dealer.rarely()):
        point = 0 if ways.STALL in dealer.allowed else ""
        yield CrashInWrites(nodes=dealer.at(walker.leader), way=way, point=point, writers=1)
        nodes = [*walker.order] if dealer.coin() else nodes
    if move.role is not Role.SAME:  # Only a node that has the last write should win.
        is_winner = move.role is Role.LEADER
        episode.victim = max(nodes, key=lambda node: (node in walker.majority) == is_winner)
    hop = dealer.varied_hop(nodes)
    ports = [port for port in dealer.ports if dealer.works(f"{ways.PORT} {port}")]
    if ports and dealer.rarely():
        hop = hop.but(way=ways.PORT, port=dealer.rng.choice(ports))
    yield from episode.until(hop, move)
    if move.trigger is not Trigger.FILE and walker.leader:
        episode.aim_at(move.role)


def action(episode: Episode, move: Move) -> Iterator[Step]:
    """The victim compacts its log, or does one of the client's own actions."""
    dealer, place = episode.dealer, episode.place
    yield from episode.serving()
    name = dealer.rng.choice(dealer.all_actions)
    if move.trigger is Trigger.FILE:
        step = CrashInAction(nodes=place, action=name, writers=int(dealer.coin()))
        yield episode.at_file(step, move)
    elif name in dealer.actions:
        yield Act(nodes=place, action=name)
    else:
        yield Compact(nodes=place)


def transfer(episode: Episode, move: Move) -> Iterator[Step]:
    """The victim hands over, or takes over. For a cut, it may already be away at the request."""
    dealer, walker = episode.dealer, episode.walker
    is_follower = episode.victim != walker.leader
    if move.harm is Harm.CUT and is_follower and walker.is_healed and walker.usual_way:
        yield FailedTransfer(nodes=episode.place, way=walker.usual_way)
    yield from episode.serving()
    heir = episode.victim if episode.victim != walker.leader else dealer.follower()
    yield Transfer(nodes=dealer.at(heir))
