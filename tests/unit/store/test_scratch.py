"""Tests the temporary folders of trials."""

from pathlib import Path

from harness.store import list_runs
from harness.store.scratch import PREFIX, scratch_in
from harness.store.sharing import is_shared
from tests.unit.store.folders import run_folder


def test_a_trial_is_below_the_folder_of_runs_but_is_none_of_them(tmp_path: Path) -> None:
    (out := tmp_path / "runs").mkdir()
    with scratch_in(out) as scratch:
        assert scratch.parent == out
        trial = run_folder(scratch).rename(scratch / "smallest")
        assert not [*list_runs(out)]
        assert not is_shared(trial / "verdict.json", out)
    assert not [*out.iterdir()]


def test_the_trials_of_a_killed_harness_are_removed_but_no_live_ones(tmp_path: Path) -> None:
    (leftover := tmp_path / f"{PREFIX}killed/run").mkdir(parents=True)
    with scratch_in(tmp_path) as first, scratch_in(tmp_path) as second:
        assert not leftover.parent.exists()
        assert first.is_dir() and second.is_dir()


def test_a_new_folder_of_runs_stays_only_if_it_has_a_result(tmp_path: Path) -> None:
    out = tmp_path / "new/runs"
    with scratch_in(out) as scratch:
        assert scratch.parent == out
    assert not [*tmp_path.iterdir()]
    with scratch_in(out):
        (out / "result").touch()
    assert [*out.iterdir()] == [out / "result"]


def test_trials_need_no_writable_folder(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with scratch_in(tmp_path / "file/runs") as scratch:
        assert scratch.is_dir()
    assert not scratch.exists()
