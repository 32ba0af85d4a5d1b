"""The causes that a search can test, each with its key, its title and its advice.

Users commit the ids that come from the keys, so a key must never change. It has only a kind of
repair and patterns of paths, which are the same for all seeds. Each key has one title.

One sync saves all entries of a folder, so all missing syncs of a folder have one key.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import PurePosixPath
from typing import NamedTuple

from harness.agent.disk.points import left_over, pattern_of, sync_of_file, sync_of_folder
from harness.core.capabilities.crash_states import FileOperation
from harness.core.effects import Undone
from harness.core.results.causes import NEVER_SYNCS, RACE
from harness.core.results.crash_findings import Diagnosis
from harness.optional.crashes.causes import UNFINISHED, file_words, folder_words, phase_of
from harness.optional.crashes.risks import OF_FOLDERS
from harness.optional.crashes.timeline import Timeline
from harness.reports.words import joined

POWER = ("crash", "disk", "power")
"""The faults that can lose unsynced data."""
KILLS = (*POWER, "kill", "restart")
WITHOUT_SYNCS = Diagnosis(
    NEVER_SYNCS,
    "sync everything",
    "The system never syncs its writes. Flush and sync them before the answer.",
    POWER,
)
_NOUNS = {"create": "creation", "remove": "removal", "truncate": "truncation"}
_NOUNS |= {"allocate": "allocation"}
_DESTRUCTIVE = ("rename", "remove", "truncate", "link")


class Site(NamedTuple):
    """A file operation of a life."""

    life: Timeline
    position: int

    @property
    def change(self) -> FileOperation:
        return self.life.files[self.position]

    @property
    def phase(self) -> str:
        return phase_of(self.life, self.position)

    @property
    def synced_path(self) -> str:
        """The file or folder whose sync makes the operation durable."""
        change = self.change
        if change.verb not in OF_FOLDERS:
            return change.path
        path = change.new_path if change.verb == "rename" else change.path
        return str(PurePosixPath(path).parent)

    @property
    def kind(self) -> Undone:
        """The verb of the operation, with the patterns of its file and, for a name, of its folder.

        The patterns may have a ``?`` for each random letter.
        """
        change = self.change
        path = self.synced_path
        file = change.name.partition(" ")[2]
        if change.verb not in OF_FOLDERS:
            return Undone(change.verb, file)
        is_same_folder = path == str(PurePosixPath(change.path).parent)
        folder = str(PurePosixPath(file).parent) if is_same_folder else pattern_of(path)
        return Undone(change.verb, file, folder)

    @property
    def synced_pattern(self) -> str:
        return _general(self.kind.folder or self.kind.file)

    def synced_words(self, *, as_pattern: bool = False) -> str:
        path = self.synced_pattern if as_pattern else self.synced_path
        return folder_words(path) if self.change.verb in OF_FOLDERS else file_words(path)


def _general(template: str) -> str:
    return re.sub(r"\?+", "*", template)


def noun(change: FileOperation, *, as_pattern: bool = False) -> str:
    """Such as ``the removal of current``."""
    return _noun(change.verb, change.pattern if as_pattern else change.path)


def _noun(verb: str, path: str) -> str:
    return f"the {_NOUNS.get(verb, verb)} {'to' if verb == 'write' else 'of'} {file_words(path)}"


def added_sync(kind: Undone) -> str:
    """The name of the sync that saves these operations in a live run."""
    return sync_of_folder(kind.folder) if kind.folder else sync_of_file(kind.verb, kind.file)


def unsynced(kind: Undone) -> Diagnosis:
    """Returns the cause for a failure that a sync after each operation of this kind removes."""
    file = _general(kind.file)
    folder = _general(kind.folder)
    sync = added_sync(kind)
    target = folder_words(folder) if folder else file_words(file)
    operation = _noun(kind.verb, file)
    title = f"a missing sync of {target}"
    if not folder and kind.verb != "write":
        title += f" after {operation}"
    return Diagnosis(
        title,
        _general(sync),
        f"A power loss undid {operation}. Sync {target} right after this "
        f"{_NOUNS.get(kind.verb, kind.verb)}.",
        POWER,
        repair=f"{kind.verb} {kind.file}",
        added_syncs=(sync,),
        former_key=f"sync {folder} after {kind.verb} {file}" if folder else "",
    )


def missing_sync(site: Site, crash_position: int) -> Diagnosis:
    """Returns the cause for a failure that a sync after each operation like ``site`` removes.

    Its advice names the event before which the sync was due.
    """
    change = site.change
    target = site.synced_words()
    deadline = _deadline(site, crash_position)
    if change.is_mapped:
        words = (
            f"Calls were answered before their changes to the mapped pages of {target} were "
            "synced. Sync all changed pages before the answer, and check the range of msync."
        )
    elif deadline and deadline.verb == "rename" and deadline.path == site.synced_path:
        words = (
            f"{target} was renamed before it was synced, during {site.phase}. "
            "Flush and sync it before the rename."
        )
    else:
        before = "the call was answered"
        if deadline:
            before = noun(deadline)
        elif not site.life.answers_between(site.position + 1, crash_position):
            following = site.life.files[site.position + 1 : crash_position]
            before = f"the next {following[0].verb}" if following else "the server continued"
        words = (
            f"During {site.phase}, {noun(change)} was not synced before {before}{_near_miss(site)}."
            f" Sync {target} right after this {_NOUNS.get(change.verb, change.verb)}."
        )
    return replace(unsynced(site.kind), words=words)


def _deadline(site: Site, crash_position: int) -> FileOperation | None:
    """Returns the first operation between ``site`` and the crash that gives up other data.

    Returns None if there is none, or if a call has ended before it.
    """
    life = site.life
    for position in range(site.position + 1, crash_position):
        if life.files[position].verb in _DESTRUCTIVE:
            is_first = not life.answers_between(site.position + 1, position)
            return life.files[position] if is_first else None
    return None


def _near_miss(site: Site) -> str:
    """Returns a clause about an adjacent sync that was probably meant for this operation, or ""."""
    life, position = site
    path = site.synced_path
    if position + 1 < len(life.files):
        after = life.files[position + 1]
        if (after.verb, after.pattern) == ("sync", site.synced_pattern) and after.path != path:
            return f", because the sync went to {after.path}"
    if 0 < position <= len(life.files):
        before = life.files[position - 1]
        is_same_call = not life.answers_between(position, position)
        if (before.verb, before.path) == ("sync", path) and is_same_call:
            return ", because the sync came too early"
    return ""


def missing_sync_in_recovery(site: Site) -> Diagnosis:
    """Returns the cause for a start that relies on an operation which a kill has left unsynced."""
    target = site.synced_words()
    return Diagnosis(
        f"a missing sync of {site.synced_words(as_pattern=True)} in the recovery",
        f"sync {site.synced_pattern} at the start",
        f"A kill left {noun(site.change)} unsynced. The next start relied on it, and a power loss "
        f"then undid it. Sync {target} at each start, before the first answer.",
        POWER,
        repair=left_over(site.change.name),
    )


def never_syncs(sites: Sequence[Site]) -> Diagnosis:
    """The load had no sync at all, and needs those of ``sites``."""
    syncs = (f"{site.synced_words()} right after {noun(site.change)}" for site in sites)
    words = f"The system never syncs its writes. Flush and sync {joined((*syncs,), 'and')}."
    return replace(WITHOUT_SYNCS, words=words)


def incomplete_write(site: Site, *, shows_later: bool) -> Diagnosis:
    """Returns the cause for a write that is harmless if it is complete or absent, but not in part.

    ``shows_later`` is whether the harm showed only after a further restart.
    """
    path = site.change.path
    pattern = site.change.pattern
    advice = "Let the recovery detect and undo this, or write a copy and rename it."
    if shows_later:
        advice = (
            "The server started, but the harm showed after the next restart. Let the recovery "
            "remove the incomplete data before it writes again."
        )
    return Diagnosis(
        f"an incomplete write to {file_words(pattern)}",
        f"repair incomplete {pattern}",
        f"A crash during {site.phase} left a write to {path} incomplete. {advice}",
        KILLS,
    )


def not_atomic(first: Site, last: FileOperation | None) -> Diagnosis:
    """Returns the cause for a kill that does harm only after the operation ``first``.

    ``last`` is the operation after which a kill is harmless again, if that is known.
    """
    change = first.change
    pattern = first.change.pattern
    span = f"between {noun(change)} and {noun(last)}" if last else f"after {noun(change)}"
    words = (
        f"A kill {span}, during {first.phase}, leaves files that the recovery does not handle. "
        "Prepare the new state under another name, and switch to it with one rename."
    )
    if change.verb in ("create", "truncate", "allocate"):  # Only a file's age decides among these.
        title = f"a crash leaves {file_words(pattern)} unfinished"
        return Diagnosis(title, f"replace {pattern} atomically", words, KILLS)
    title = f"a crash after {noun(change, as_pattern=True)}"
    return Diagnosis(title, f"make {change.verb} {pattern} atomic", words, KILLS)


def early_answer(following: FileOperation | None) -> Diagnosis:
    """Returns the cause for a kill whose files fit the history only without its last answers."""
    hint = f" The next file operation was {noun(following)}." if following else ""
    return Diagnosis(
        "calls are answered before their data is written",
        "write before the answer",
        "A call was answered while its data was only in memory, so a kill loses it. Write, flush "
        f"and sync the data before the answer.{hint}",
        KILLS,
    )


def mishandled_error(site: Site, how: str) -> Diagnosis:
    """Returns the cause for a disk error that does harm only through the server's reaction."""
    change = site.change
    pattern = site.change.pattern
    target = folder_words(pattern) if pattern == "." else file_words(pattern)
    if how == "short":
        title = f"a short write to {target} is not completed"
        key = f"complete writes to {pattern}"
        words = (
            f"During {site.phase}, {noun(change)} wrote only a part, and the server did not write "
            "the rest. Check the number of written bytes."
        )
    elif change.verb == "read":
        title = f"a read error of {target} is mishandled"
        key = f"stop at read errors of {pattern}"
        words = (
            f"During {site.phase}, {noun(change)} failed, and the server continued without this "
            "data. Fail the call, or exit."
        )
    else:
        title = f"a disk error of {target} is mishandled"
        key = f"stop at errors of {pattern}"
        words = (
            f"During {site.phase}, {noun(change)} failed, and the server's reaction did the harm. "
            "After this error, acknowledge no more writes until the files are recovered, or exit."
        )
    return Diagnosis(title, key, words, ("disk",))


def race(action: str) -> Diagnosis:
    """Returns the cause for calls that pass one at a time.

    ``action`` is the one that ran beside the writes. It is empty if only calls were concurrent.
    """
    words = "It needs no fault, and the same calls pass one at a time. Check the locks."
    if not action:
        return Diagnosis(RACE, RACE, f"Concurrent calls interfere with each other. {words}")
    return Diagnosis(
        f"a race between {action} and writes",
        f"lock {action}",
        f"{action} interferes with concurrent writes. {words}",
        ("action", "snapshot"),
    )


def harmful_action(action: str) -> Diagnosis:
    """The same calls pass without this action."""
    words = f"{action} loses or changes data. It needs no crash, and the calls pass without it."
    return Diagnosis(f"wrong data after {action}", f"omit {action}", words, ("action", "snapshot"))


def unfinished(example: Diagnosis) -> Diagnosis:
    """All crashes of a new node that no sync prevents. One atomic set-up would remove them all."""
    key = "make the first start atomic" if example.is_tested else f"guess: {UNFINISHED}"
    return replace(example, title=UNFINISHED, key=key)
