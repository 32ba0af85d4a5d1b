"""Tests that the copy of a private file is private before anything searches it again."""

from pathlib import Path

import pytest

from harness.core.util.files import is_private
from harness.debug.shrink.stored_result import copy_run
from harness.store.results import pack, unpack
from tests.unit.store.folders import PLAN, run_folder


@pytest.mark.parametrize("mode", [0o600, 0o400, 0o700])
def test_copies_of_a_run_keep_their_secrets_private(tmp_path: Path, mode: int) -> None:
    run = run_folder(tmp_path / "trials")
    (run / "nodes/n1/log.txt").chmod(mode)
    unpack(pack(run), tmp_path / "unpacked")
    for copy in (tmp_path / "unpacked", copy_run(run, PLAN, tmp_path / "runs").folder):
        assert is_private(copy / "nodes/n1/log.txt")
        assert not is_private(copy / "history.jsonl")
