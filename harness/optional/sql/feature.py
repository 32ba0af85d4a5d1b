"""The entry point of ``--sql``."""

from __future__ import annotations

from collections.abc import Collection

from harness.core.features import SqlDatabases
from harness.core.protocols import Target
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.optional.sql.adapter.url import Url, without_password
from harness.optional.sql.dialects import Dialect, dialect_of_url
from harness.optional.sql.published_bugs import UPSERT_READ, BugOfForm, published
from harness.optional.sql.variety import GROUPS


class Sql(SqlDatabases):
    """The databases for which the harness has a dialect."""

    @property
    def variety_groups(self) -> Collection[str]:
        return GROUPS.keys()

    def dialect(self, url: str) -> Dialect:
        return dialect_of_url(url)

    def parse(self, url: str) -> Url:
        return Url.parse(url)

    def without_password(self, url: str) -> str:
        return without_password(url)

    def target_class(self, *, for_application: bool) -> type[Target]:
        # The check of a stored run needs only the dialect.
        from harness.optional.sql.adapter.application import ApplicationTarget
        from harness.optional.sql.adapter.target import SqlTarget

        return ApplicationTarget if for_application else SqlTarget

    def published_cause(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        return published(record, anomaly)

    def published_bug(self, cause: Cause) -> BugOfForm | None:
        return UPSERT_READ if cause.id == UPSERT_READ.cause else None
