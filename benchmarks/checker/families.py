"""The families of histories, and the shapes that a seed draws for them."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from math import ceil, exp, log

from benchmarks.checker import clients, things, violations
from benchmarks.checker.clients import Clients, Thing
from harness.core.operations import History, Operation


@dataclass(frozen=True, slots=True)
class Shape:
    """What the clients do. A family uses only the attributes that apply to its object.

    Attributes:
        size: the number of operations.
        clients, spread, pause: see :class:`Clients`.
        time_outs: the share of the operations that time out.
        reads: the share of reads. A set is read ``100 * reads`` times, because its reads are long.
        values: the number of different values, where they repeat.
        cas: the share of compare-and-set among the updates.
        keys: the number of keys that are in use at the same time.
        skew, life: see :class:`things.Keys`.
        backlog: the usual length of a queue.
        steps: the largest number of steps in a transaction.
        place: the share of a failing history that lies before the search for a wrong answer.
    """

    size: int
    clients: int
    spread: float
    pause: float
    time_outs: float
    reads: float
    values: int
    cas: float
    keys: int
    skew: float
    life: int
    backlog: int
    steps: int
    place: float


@dataclass(frozen=True, slots=True)
class Family:
    """Histories of one kind of object.

    Attributes:
        model: the model that they are checked against.
        make: creates the object.
        shown: the attributes of the shape that matter only for some families.
        time_outs: the share of the shapes that have time-outs.
        keys: the range of the number of keys.
        violation: changes one answer, for the failing history.
    """

    model: str
    make: Callable[[Shape], Thing]
    shown: Sequence[str]
    time_outs: float = 0.5
    keys: tuple[int, int] = (3, 50)
    violation: Callable[[Sequence[Operation], int, Thing], Operation] = violations.stale_read


def _unique(shape: Shape) -> Thing:
    return things.Register(shape.reads)


def _few_values(shape: Shape) -> Thing:
    return things.Register(shape.reads, shape.values, shape.cas)


def _many_keys(shape: Shape) -> Thing:
    return things.Keyed(partial(_few_values, shape), things.Keys(shape.keys, shape.skew))


def _counter(shape: Shape) -> Thing:
    return things.Counter(shape.reads, tuple(range(1, shape.values)))


def _set(shape: Shape) -> Thing:
    return things.Members(100 * shape.reads / max(shape.size, 200))


def _lists(shape: Shape) -> Thing:
    keys = things.Keys(shape.keys, shape.skew, shape.life)
    return things.Keyed(partial(things.KeyValue, reads=shape.reads), keys)


def _database(change: str, shape: Shape) -> Thing:
    keys = things.Keys(shape.keys, shape.skew, shape.life)
    return things.Database(change, keys, shape.reads, shape.steps)


_VALUES, _LISTS = ("reads", "values", "cas"), ("reads", "keys", "skew", "life")
FAMILIES: Mapping[str, Family] = {
    "unique": Family("cas-register", _unique, ["reads"]),
    "cas": Family("cas-register", _few_values, _VALUES, time_outs=0),
    "time-outs": Family("cas-register", _few_values, _VALUES, time_outs=1),
    "keys": Family("cas-register", _many_keys, [*_VALUES, "keys", "skew"], keys=(20, 1000)),
    "counter": Family("counter", _counter, ["reads", "values"]),
    "set": Family("set", _set, ["reads"]),
    "queue": Family(
        "fifo-queue",
        lambda shape: things.Queue(shape.backlog),
        ["backlog"],
        violation=violations.second_delivery,
    ),
    "lists": Family("kv-append", _lists, _LISTS),
    "mutex": Family(
        "mutex", lambda _: things.Mutex(), [], time_outs=0, violation=violations.second_holder
    ),
    "list-append": Family("list-append", partial(_database, "append"), [*_LISTS, "steps"]),
    "rw-register": Family("rw-register", partial(_database, "w"), [*_LISTS, "steps"]),
}


@dataclass(frozen=True, slots=True)
class Sample:
    """A passing and a failing history, which differ in one answer."""

    name: str
    seed: int
    size: int

    @property
    def family(self) -> Family:
        return FAMILIES[self.name]

    @property
    def shape(self) -> Shape:
        """The shape, which is the same for all sizes."""
        rng = random.Random(f"{self.name}/{self.seed}")

        def scale(low: float, high: float) -> float:
            return exp(rng.uniform(log(low), log(high)))

        return Shape(
            size=self.size,
            clients=round(scale(3, 30)),
            spread=rng.uniform(0.2, 1.2),
            pause=scale(0.05, 2),
            time_outs=scale(0.0005, 0.02) if rng.random() < self.family.time_outs else 0,
            reads=rng.uniform(0.2, 0.8),
            values=round(scale(2, 20)),
            cas=rng.uniform(0.1, 0.7),
            keys=round(scale(*self.family.keys)),
            skew=rng.uniform(0, 1.2),
            life=round(scale(16, 128)),
            backlog=round(scale(1, 100)),
            steps=rng.randint(2, 6),
            place=rng.uniform(0.2, 0.8),
        )

    def describe(self) -> str:
        shape = self.shape
        names = ("clients", "spread", "pause", "time_outs", *self.family.shown)
        return ", ".join(f"{name} {getattr(shape, name):.3g}" for name in names)

    def histories(self) -> tuple[History, History]:
        """The passing and the failing history."""
        shape, make = self.shape, partial(self.family.make, self.shape)
        lost = ceil(shape.time_outs * shape.size)
        how = Clients(shape.size, shape.clients, lost, shape.spread, shape.pause)
        passing = clients.history(make, how, self.seed)
        operations = [*passing.operations]
        wrong = self.family.violation(operations, int(shape.place * shape.size), make())
        operations[wrong.index] = wrong
        return passing, History(tuple(operations))
