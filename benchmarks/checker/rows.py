"""Measures all checkers on each history."""

from __future__ import annotations

import multiprocessing
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

from benchmarks.checker import measure
from benchmarks.checker.families import Sample
from benchmarks.checker.files import SUFFIXES, WRITERS
from benchmarks.checker.measure import PEERS, TRANSACTIONS, Measured
from benchmarks.checker.recordings import Recording, recording, write_for_peers
from harness.core.verdict import Verdict

T = TypeVar("T")

SIZES = (10_000, 100_000)
_VARIANTS = {Verdict.VALID: "passing", Verdict.INVALID: "failing"}


@dataclass(frozen=True, slots=True)
class Setup:
    """How to measure.

    Attributes:
        folder: where the histories are written.
        programs: the command of each peer that takes part.
        limit_s: the time for one check.
        format: the format that the harness reads.
        command: whether to measure ``harness check`` too.
    """

    folder: Path
    programs: Mapping[str, str]
    limit_s: float
    format: str = "edn"
    command: bool = True

    def path(self, sample: Sample, expected: Verdict, format: str) -> Path:
        stem = f"{sample.name}-{sample.seed}-{sample.size}-{_VARIANTS[expected]}"
        return self.folder / f"{stem}{SUFFIXES[format]}"


@dataclass(frozen=True, slots=True)
class Row:
    """The results for one history.

    ``verdict`` is the API with its defaults, and ``explained`` includes the explanation. They are
    the same measurement if the history passes, and for transactions. For a recording, the verdict
    of the API is the ``expected`` one. ``decoding_s`` is the time of ``json`` for the same file.
    """

    sample: Sample | Recording
    expected: Verdict
    verdict: Measured
    explained: Measured
    command: Measured | None
    peers: Mapping[str, Measured]
    decoding_s: float | None = None

    @property
    def name(self) -> str:
        sample = self.sample
        if isinstance(sample, Recording):
            return f"{sample.path} · {_VARIANTS.get(self.expected, 'undecided')}"
        return f"{sample.name} · seed {sample.seed} · {sample.size:,} · {_VARIANTS[self.expected]}"

    def errors(self) -> list[str]:
        """A sentence for each checker that crashed or has a wrong verdict."""
        ours = {"the API": self.verdict, "the explaining API": self.explained}
        results = {**ours, "the command": self.command, **self.peers}
        return [
            f"{self.name}: {checker} has {'a wrong verdict' if result.verdict else 'no result'}"
            for checker, result in results.items()
            if result and self._is_wrong(result.verdict)
        ]

    def _is_wrong(self, verdict: Verdict | None) -> bool:
        return verdict is None or {verdict, self.expected} == {Verdict.VALID, Verdict.INVALID}


def measure_rows(samples: Iterable[Sample], setup: Setup) -> Iterator[Row]:
    """Yields the rows of the passing and of the failing history of each sample."""
    for sample in samples:
        model = sample.family.model
        peers = {name: PEERS[name] for name in setup.programs if model in PEERS[name].models}
        formats = {setup.format, *(peer.format for peer in peers.values())}
        _in_new_process(partial(_write, sample, formats, setup))
        for expected in _VARIANTS:
            path_for = partial(setup.path, sample, expected)
            ours = _measure_ours(path_for(setup.format), model, setup)
            theirs = {
                name: peer.measure(
                    setup.programs[name], path_for(peer.format), model, setup.limit_s
                )
                for name, peer in peers.items()
            }
            is_json = setup.command and setup.format != "edn"
            decoding_s = measure.decoding(path_for(setup.format)) if is_json else None
            yield Row(sample, expected, *ours, theirs, decoding_s)


def measure_recordings(paths: Iterable[Path], model: str | None, setup: Setup) -> Iterator[Row]:
    """Yields the row of each recorded history. ``model`` replaces those that the files name."""
    for path in paths:
        source = _in_new_process(partial(recording, path, model))
        converted = setup.folder / "recording.jsonl"
        _in_new_process(partial(write_for_peers, source, converted))
        verdict, explained, command = _measure_ours(path, source.model, setup)
        theirs = {
            name: PEERS[name].measure(program, converted, source.peer_model, setup.limit_s)
            for name, program in setup.programs.items()
            if source.peer_model in PEERS[name].models
        }
        yield Row(source, verdict.verdict or Verdict.UNKNOWN, verdict, explained, command, theirs)


def _measure_ours(
    path: Path, model: str, setup: Setup
) -> tuple[Measured, Measured, Measured | None]:
    """The measurements of the verdict, the explanation and the command."""
    verdict = explained = _api(path, model, setup.limit_s, explain=False)
    if verdict.verdict is Verdict.INVALID and model not in TRANSACTIONS:
        explained = _api(path, model, setup.limit_s, explain=True)
    command = measure.command(path, model, setup.limit_s) if setup.command else None
    return verdict, explained, command


def _write(sample: Sample, formats: Iterable[str], setup: Setup) -> None:
    for expected, history in zip(_VARIANTS, sample.histories(), strict=True):
        for format in formats:
            WRITERS[format](history, setup.path(sample, expected, format))


def _api(path: Path, model: str, limit_s: float, *, explain: bool) -> Measured:
    try:
        return _in_new_process(partial(measure.api, path, model, limit_s, explain=explain))
    except Exception:  # The row reports the crash, and the other rows are still measured.
        traceback.print_exc()
        return Measured(None, 0)


def _in_new_process(function: Callable[[], T]) -> T:
    """This process must stay small, because its memory counts for the programs that it starts."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(function).result()
