"""``--nemesis crash:copies``: proves that a write with too few copies can be lost.

All nodes return to the moment of its acknowledgement, and lose their power. A majority without the
write starts first. Only the usual checks decide, so a wrong count causes no false alarm.

The recording suggests the cause, if no node of that majority had synced the write. A repair tests
it: the same crash must do no harm when all written data is kept, or else a moment later. The repair
alone proves too little, because it also hides a wrong election, and a try can pass by chance.

If a node of that majority had synced the value, the repair syncs one kind of its later changes.

A cluster that does not start or serve is a violation too, if the same repair helps. A plain restart
comes before all returns, because only then does its failure not depend on files outside the disks.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import cast

from harness.analysis.copies import copies_on_disks
from harness.checker.service.copies import few_copies, owes_copies
from harness.core.capabilities.crash_states import KILL, UNSYNCED, CrashState, FileOperation
from harness.core.capabilities.marks import DiskMarks, MarkPeriod, SeenMarks
from harness.core.copies import DISKS, POWER_LOSS, Copies, WriteCopies
from harness.core.findings import Severity, kind_of
from harness.core.operations import Outcome
from harness.core.results import causes
from harness.core.results.crash_findings import Diagnosis
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Verdict, gravest
from harness.engine.liveness.recovery import exited_nodes
from harness.optional.crashes.cases import Case
from harness.optional.crashes.causes import guess, has_severity, has_wrong_data
from harness.optional.crashes.cluster_search import NO_RETURN
from harness.optional.crashes.description import change_words
from harness.optional.crashes.diagnoses import KILLS, POWER
from harness.optional.crashes.fault_records import CRASH
from harness.optional.crashes.lives import save_logs
from harness.optional.crashes.search import NO_CHANGES, Search
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.slow_majority import SLOW_SYNC_NS, Round, SlowMajority
from harness.optional.crashes.timeline import END, JOIN, READ, START, WRITE, Life, Moment, Timeline
from harness.runs.copies.counting import MarksRefused
from harness.runs.copies.values import MarkTable
from harness.runs.plan.prepare import SystemRun
from harness.store.copies import load_marks, save_marks

MOST_SUSPECTS = MOST_REPAIRS = 3
LEAST_START_S = 3.0
"""A bare majority may need several elections, however fast the first start was."""
NO_RESTART = (
    "No file was changed. Check that the servers store all that a restart needs, such as the "
    "addresses of their peers, and that the start command works on existing data."
)

UNSYNCED_ANSWER = Diagnosis(
    "writes are acknowledged before a majority has synced them",
    "sync at a majority before the answer",
    "A write was acknowledged before a majority had synced it. A power loss at that moment "
    "loses it, but a crash that keeps unsynced data does not. "
    f"{causes.ADVICE[causes.NOT_ON_DISK]}",
    POWER,
)
UNREPLICATED_ANSWER = Diagnosis(
    causes.TITLES[causes.UNREPLICATED],
    "write at a majority before the answer",
    "A write was acknowledged before it had reached the files of a majority. A crash at that "
    f"moment loses it, but a slightly later one does not. {causes.ADVICE[causes.UNREPLICATED]}",
    KILLS,
)


class CopySearch(Search):
    """The search on one cluster. ``folder`` is that of the run."""

    def __init__(self, servers: Servers, first: Timeline, folder: Path) -> None:
        super().__init__(servers, first, (0, 1))
        self._folder = folder
        self._run = cast(SystemRun, servers.run)
        self._seen = SeenMarks()
        self._copies = Copies(DISKS, (), {})
        self._suspects: list[Round] = []
        servers.times_s[START].append(max(LEAST_START_S, -first.steps[0][0] / SECOND))

    async def record(self, later: list[tuple[str, ...]], is_late: Callable[[], bool]) -> None:  # noqa: ARG002
        """Makes the writes, and chooses those that had the fewest copies."""
        servers = self.servers
        first = self.recording[0]
        try:
            await self._run.begin_counting(servers.cluster)
        except MarksRefused as error:
            if await exited_nodes(servers.cluster):  # Otherwise small values will do.
                self.tally.obstacle = f"{error}. Pass --copies off"
                return
        steps = SlowMajority(servers, first)
        await steps.run()
        self._seen = await self._run.counting.end()
        self._save(self._seen)
        await save_logs(servers, first)
        if first.failure:  # Nothing has crashed yet, so the usual checks judge and explain it.
            self.tally.obstacle = first.failure.result.reason
        elif not any(view.files[view.ready_position() :] for view in map(first.of, servers.nodes)):
            self.tally.obstacle = NO_CHANGES
        else:
            self._copies = copies_on_disks(self._seen, first.history().operations, first.origin_ns)
            self._suspects = suspects(steps.rounds, self._copies, servers.nodes)
            self.tally.states = len(self._suspects)

    async def explore(self, is_over: Callable[[], bool]) -> None:
        """Tries the suspects until one is lost. The time limit never prevents the first."""
        if self._suspects and not await self._survives_restart():
            self.tally.states = self.tally.tried = 1
            return
        for suspect in self._suspects:
            just_after_answer_ns = (suspect.write.end or 0) + 1
            crash = self._crash(suspect, UNSYNCED, just_after_answer_ns)
            last = await self._try(crash, patient=True)
            if last.failure and not _is_broken(last):
                self.tally.undecided.append(last.failure.result)
            else:
                self.tally.tried += 1
                if last.failure:
                    await self._explain(suspect, last)
                elif self._lacks_majority(suspect, last):
                    self.tally.few_copies = few_copies(self._copies, self._run.plan)
            if self.tally.findings or self.tally.obstacle or self.tally.few_copies or is_over():
                break
        tally = self.tally
        if not (tally.is_complete or tally.findings or tally.obstacle or tally.few_copies):
            tally.remarks.append("To try further suspected writes, raise --time-limit.")
        tally.states = tally.tried + len(tally.undecided)

    def _lacks_majority(self, suspect: Round, life: Timeline) -> bool:
        """Returns whether a write had too few copies, and was not read while nodes were away."""
        write = self._copies.writes.get(suspect.write.index)
        if not (write and write.is_short and owes_copies(self._run.plan, self._copies)):
            return False
        absences = (fault for fault in life.faults if fault.kind != CRASH)
        of_this_life = (absence for absence in absences if absence.asked_ns >= life.began_ns)
        returned_ns = min((absence.healing_ns or 0 for absence in of_this_life), default=0)
        return not any(
            read.call.key == suspect.write.call.key
            and read.outcome is Outcome.OK
            and life.began_ns <= read.start
            and (read.end or 0) < returned_ns
            for read in life.operations
        )

    async def _survives_restart(self) -> bool:
        """Returns whether the cluster comes back with all its files, and else keeps a finding."""
        case = Case(self.recording[0], (Life(CrashState(END), (JOIN,)),))
        last = await self._try(case, patient=True)
        if _is_broken(last):
            found = _guess("a kill of all nodes", last)
            await self._keep(last, replace(found, words=f"{found.words} {NO_RESTART}"))
        return not _is_broken(last)

    def _holders(self, suspect: Round) -> list[str]:
        """The nodes that start first, although they had synced the value."""
        write = self._copies.writes.get(suspect.write.index)
        return [node for node in suspect.slow if write and node in write.durable]

    def _crash(self, suspect: Round, kind: str, at_ns: int) -> Case:
        """Returns a case in which all nodes crash at ``at_ns``, and the slow ones start first.

        The report shows the files of the victim, so the victim is a node that had the value, if
        any.
        """
        victim, *peers = dict.fromkeys(
            (*self._holders(suspect), *suspect.slow, *self.servers.nodes)
        )
        view = self.recording[0].of(victim)
        state = CrashState(view.position_at(at_ns), kind)
        steps = (START, READ, WRITE, JOIN, READ)
        return Case(view, (Life(state, steps, moment=Moment(at_ns, tuple(peers))),))

    async def _explain(self, suspect: Round, last: Timeline) -> None:
        """Tests why the power loss before ``last`` did harm, and keeps the finding.

        It tries a kill at the same moment, and if that fails, a kill after the nodes have caught
        up. If both fail, the return to earlier files may do the harm, so the search gets an
        obstacle instead.
        """
        assert last.failure
        killed = await self._try(self._crash(suspect, KILL, last.cut_ns), last, patient=True)
        if killed.failure:
            killed_later = await self._try(
                self._crash(suspect, KILL, suspect.quiet_ns), last, patient=True
            )
            if killed_later.failure:
                self.tally.obstacle = NO_RETURN.replace("--nemesis crash", "--nemesis unsynced")
                return
        suggested = UNREPLICATED_ANSWER if killed.failure else UNSYNCED_ANSWER
        is_loss = _lacks_data(last) and (not killed.failure or _lacks_data(killed))
        is_confirmed = is_loss and suggested in shown_causes(suspect, self._copies)
        tested = suggested if is_confirmed else None
        if is_loss and not killed.failure and self._holders(suspect):
            tested = await self._unsynced_commit(suspect, last)
        await self._keep(last, tested or _guess("a power loss of all nodes", last))
        self._save(after_power_loss(self._seen, last.origin_ns + last.cut_ns))

    async def _unsynced_commit(self, suspect: Round, last: Timeline) -> Diagnosis | None:
        """Looks for a lost change of the victim without which its synced value does not count."""
        assert last.parent
        view = last.parent
        life = last.life
        fates = await self.servers.disk.fates(view.node, view.log, view.in_log(life.state))
        since = view.position_at(suspect.write.start)
        lost: dict[str, FileOperation] = {}
        for index, change in enumerate(view.files[since:], view.offset + since):
            if fates.get(index, "kept") != "kept":
                lost.setdefault(change.name, change)
        for name in [*lost][:MOST_REPAIRS]:
            repaired = Case(view, (replace(life, synced=frozenset({name})),))
            with_sync = await self._try(repaired, last, patient=True)
            if not with_sync.failure:
                # If an election decides about the loss, the repair may have passed by chance.
                is_repeated = _lacks_data(await self._confirm(last))
                return unsynced_commit(lost[name]) if is_repeated else None
        return None

    def use_marks_of(self, then: RunRecord) -> None:
        """Prepares the replay of a finding, whose stored files have marks."""
        counting = self._run.counting
        marks = load_marks(then.folder).marks if self._run.plan.counts_copies else {}
        if marks:
            counting.table = MarkTable(are_texts=counting.are_texts, marks=marks)
        self._save(SeenMarks(marks, refusal="a replay begins after these writes"))

    def _save(self, seen: SeenMarks) -> None:
        if self._run.plan.counts_copies:
            save_marks(self._folder, seen)


def suspects(rounds: Sequence[Round], copies: Copies, nodes: Sequence[str]) -> list[Round]:
    """The writes to try, each with the majority that knew least about it.

    If the copies are unseen, the fastest answers are suspected. If all had a majority, one write is
    still tried, because a server may not read its copy after a crash.
    """

    def counted(one: Round) -> WriteCopies | None:
        return copies.writes.get(one.write.index)

    def is_safe(one: Round) -> bool:
        write = counted(one)
        return write is not None and not write.is_short

    def with_majority(one: Round) -> Round:
        """Replaces the slow nodes of a round by as many nodes that had least of its write."""
        if not (write := counted(one)):
            return one
        least_first = sorted(
            nodes,
            key=lambda node: (node in write.durable, node in write.written, node not in one.slow),
        )
        return one._replace(slow=tuple(least_first[: len(one.slow)]))

    def rank(one: Round) -> tuple[bool, bool, bool, int]:
        """A write that a majority lacks comes first, because more syncs would not save it."""
        is_unreplicated = UNREPLICATED_ANSWER in shown_causes(with_majority(one), copies)
        return is_safe(one), not one.is_paused, not is_unreplicated, one.took_ns

    ordered = sorted(rounds, key=rank)
    unsafe = [suspect for suspect in ordered[:MOST_SUSPECTS] if not is_safe(suspect)]
    return [*map(with_majority, unsafe or ordered[:1])]


def shown_causes(suspect: Round, copies: Copies) -> tuple[Diagnosis, ...]:
    """The causes that fit what the majority ``slow`` had of a write at its acknowledgement."""
    if write := copies.writes.get(suspect.write.index):
        if write.written.isdisjoint(suspect.slow):
            return (UNREPLICATED_ANSWER,)
        return (UNSYNCED_ANSWER,) if write.durable.isdisjoint(suspect.slow) else ()
    if suspect.is_paused:
        return (UNREPLICATED_ANSWER,)
    return (UNSYNCED_ANSWER, UNREPLICATED_ANSWER) if suspect.took_ns < SLOW_SYNC_NS else ()


def after_power_loss(seen: SeenMarks, at_ns: int) -> SeenMarks:
    """What the disks would have seen if the recording had ended with a power loss."""

    def cut(one: MarkPeriod) -> MarkPeriod:
        was_removed = one.removed_ns is not None and one.removed_ns < at_ns
        if was_removed:
            return one
        was_durable = one.durable_ns is not None and one.durable_ns < at_ns
        if was_durable:
            return one._replace(removed_ns=None, removed_by="")
        return one._replace(durable_ns=None, removed_ns=at_ns, removed_by=POWER_LOSS)

    disks = {
        node: DiskMarks(
            tuple(cut(period) for period in disk.sightings if period.written_ns < at_ns),
            min(at_ns, disk.until_ns),
        )
        for node, disk in seen.disks.items()
    }
    return replace(seen, disks=disks)


def unsynced_commit(change: FileOperation) -> Diagnosis:
    """The cause if a synced value is lost unless a later change is synced too."""
    return Diagnosis(
        "writes are acknowledged before their commit record is synced",
        "sync the commit record before the answer",
        "The value of a write was synced before its acknowledgement, but the record that commits "
        f"it was not. The power loss undid “{change_words(change)}”. With such changes synced, the "
        "same crash does no harm. Sync them before the answer.",
        POWER,
    )


def _guess(crash: str, last: Timeline) -> Diagnosis:
    """An untested cause, which also names the harm."""
    assert last.failure
    worst = gravest([last.failure.result])
    harm = f"“{kind_of(worst[1].kind)}”" if worst else "a violation"
    cause = crash if has_wrong_data(last) else f"a failed recovery from {crash}"
    return replace(guess(cause), words=f"{crash.capitalize()} led to {harm}.")


def _is_broken(life: Timeline) -> bool:
    return life.failure is not None and life.failure.result.verdict is Verdict.INVALID


def _lacks_data(life: Timeline) -> bool:
    return has_severity(life, Severity.LOST, Severity.DIFFERENT, Severity.OLD)
