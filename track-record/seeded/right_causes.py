"""The right cause of each seeded bug that loses or repeats a write, for ``count_seeded.py``.

The table is model-labelled from the code of the bugs, before any run was scored. Do not change it
to fit results. A bug has two causes only if both describe its changed lines.
"""

from __future__ import annotations

from harness.core.results import causes

RIGHT_CAUSES: dict[str, tuple[str, ...]] = {
    "early-ack": (causes.UNREPLICATED,),
    "match-kept": (causes.UNREPLICATED,),
    "whole-log-confirmed": (causes.UNREPLICATED,),
    "old-answer-counted": (causes.UNREPLICATED,),
    # The follower confirms an entry that it lacks, and keeps another one.
    "conflict-kept": (causes.UNREPLICATED, causes.LOGS_DIVERGE),
    # Commits and elections use the same quorum.
    "quorum-off-by-one": (causes.UNREPLICATED, causes.LEADER_WITHOUT_WRITE),
    "log-not-fsynced": (causes.NOT_ON_DISK,),
    "sync-asked-again": (causes.NOT_ON_DISK,),
    "recovery-not-synced": (causes.NOT_ON_DISK,),
    "vote-behind-log": (causes.LEADER_WITHOUT_WRITE,),
    "longer-log-wins": (causes.LEADER_WITHOUT_WRITE,),
    "vote-not-persisted": (causes.LEADER_WITHOUT_WRITE,),
    "vote-left-behind": (causes.LEADER_WITHOUT_WRITE,),
    "no-step-down": (causes.LEADER_WITHOUT_WRITE,),
    "commit-earlier-term": (causes.LEADER_WITHOUT_WRITE,),
    "two-changes-at-once": (causes.UNSAFE_CHANGE, causes.LEADER_WITHOUT_WRITE),
    "change-before-own-term-commit": (causes.UNSAFE_CHANGE, causes.LEADER_WITHOUT_WRITE),
    "old-identity": (causes.LOST_DISK,),
    "truncates-on-stale-append": (causes.REMOVED,),
    "damage-cut-off": (causes.REMOVED,),
    "retry-applied-twice": (causes.APPLIED_TWICE,),
    "snapshot-drops-sessions": (causes.APPLIED_TWICE,),
    "snapshot-off-by-one": (causes.BAD_SNAPSHOT,),
    "stale-snapshot": (causes.NOT_RETURNED,),
    "snapshot-omits-empty": (causes.NOT_RETURNED,),
    "element-once": (causes.NOT_RETURNED,),
}
