"""--dataset large with a library that takes bytes."""

import pytest

import harness
from harness.core.results.outcome import RunOutcome
from harness.store import load_run
from tests.cli.commands import need
from tests.programs.blobs import Blobs, Cutting
from tests.support.load import load_until_written

pytestmark = pytest.mark.netns


@pytest.mark.parametrize(
    ("library", "outcome", "words"),
    [(Blobs, RunOutcome.PASSED, "kept"), (Cutting, RunOutcome.BROKEN, "with 100 bytes instead of")],
)
def test_a_cut_value_is_a_violation(library, outcome, words, tmp_path):
    need("netns")
    with load_until_written(50):
        result = harness.run(
            embedded=library,
            dataset="large",
            nemesis="none",
            concurrency=2,
            time_limit=1,
            operation_timeout=60,
            seed=1,
            out=tmp_path,
        )
    assert result.folder
    ending = load_run(result.folder).ending
    assert ending.outcome is outcome
    assert words in ending.sentence
