"""No combination of options of ``run`` or ``check`` ends with an internal error.

The runs are simulated or use SQLite, so they need no network. For more of them:

    CASES=500 SEED=1 pytest tests/property/test_option_combinations.py --timeout 0
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from random import Random

import pytest
from hypothesis import Phase, given, note, seed, settings
from hypothesis import strategies as st

from harness.checker.models.registry import MODELS
from harness.checker.search.engines import ENGINES
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.verdict import ExitCode
from harness.histories.formats import FORMATS
from harness.runs.plan import plugins
from harness.runs.plan.options import FIELDS, TYPES, option_of
from harness.target.bugs import BUGS
from tests.cli.commands import harness
from tests.oracles import faulty_histories

CASES, SEED = int(os.environ.get("CASES", "8")), os.environ.get("SEED", "0")
FLAG = ("",)
EVERY_MODEL = (*MODELS, *TRANSACTION_MODELS)
NEMESES = [
    name
    for family in plugins.found("nemeses")
    for name in (family, *(f"{family}:{it}" for it in plugins.nemesis(family).variants))
]
RUN: Mapping[str, Sequence[str]] = {
    **{flag: ("0", "1", "3") for flag, it in FIELDS.items() if TYPES[it.name] is int},
    **{flag: ("0", "0.001", "1", "3") for flag, it in FIELDS.items() if TYPES[it.name] is float},
    **{flag: FLAG for flag, it in FIELDS.items() if TYPES[it.name] is bool},
    **{flag: option_of(it).choices for flag, it in FIELDS.items() if option_of(it).choices},
    "--rate": ("0.001", "1", "200"),
    "--nodes": ("1", "2", "3", "4", "9", "a,b,c", "a,a", "none"),
    "--workload": (*plugins.found("workloads"), ""),
    "--bug": [it.name for it in BUGS],
    "--option": [
        f"{name}={it}"
        for name, values in plugins.load("targets", "raft").choices.items()
        for it in values
    ],
    "--election-timeout": ("100,300", "300,100", "50,50", "100,200,300,400,500"),
    "--branch": ("0:1", "500:7", "500:7:kill"),
    "--json": FLAG,
}
SERIES = ("", "", "--swarm", "--test-count 2", "--swarm --test-count 2", "--guided --test-count 2")
CHECK: Mapping[str, Sequence[str]] = {
    "--model": (*EVERY_MODEL, *(f"{m}:{it}=any" for m in MODELS for it in MODELS[m].options)),
    "--format": FORMATS,
    "--promise": RUN["--promise"],
    "--timeout": ("0", "1us", "1h", "9" * 20),
    "--memory": ("0", "1K", "9" * 20),
    "--engine": (*ENGINES,),
    "--json": FLAG,
    "--html": ("page.html", ".", "no/page.html", "/dev/full"),
}


def some(options: Mapping[str, Sequence[str]], rng: Random, most: int) -> list[str]:
    flags = rng.sample([*options], rng.randint(1, most))
    return [it if options[it] is FLAG else f"{it}={rng.choice(options[it])}" for it in flags]


def run_arguments(rng: Random) -> list[str]:
    nemeses = rng.choice(("none", "all", *(",".join(rng.sample(NEMESES, it)) for it in (1, 1, 2))))
    simulated = f"--runtime sim --time-limit 4 --rate 20 --nemesis {nemeses}"
    system = simulated if rng.random() < 0.8 else "--sql sqlite:///t.db --time-limit 0.2"
    main = {it: RUN[it] for it in ("--workload", "--nodes", "--bug", "--json")}
    words = f"run {system} --seed {rng.randrange(1000)} {rng.choice(SERIES)}".split()
    words += rng.choice(([], [], [], ["--promise", rng.choice(RUN["--promise"])]))
    return [*words, *some(main, rng, 2), *some(RUN, rng, 3)]


def assert_no_internal_error(
    arguments: Callable[[Random], list[str]], cases: int, folder: Path
) -> None:
    @seed(SEED)
    @settings(max_examples=cases, phases=[Phase.generate])
    @given(st.integers(0, 2**64))
    def holds(case: int) -> None:
        words = arguments(Random(case))
        note(shlex.join(["harness", *words]))
        done = harness(*words, cwd=folder)
        assert done.returncode != ExitCode.INTERNAL, done.stdout + done.stderr
        # A violation in another run or file has priority in the exit code.
        assert "Traceback" not in done.stderr
        assert not [*folder.glob("runs/*/*/crash.txt")]

    holds()


def check_arguments(rng: Random, folder: Path) -> list[str]:
    faulty_histories.write(faulty_histories.faulty(rng.choice(EVERY_MODEL), rng), folder / "file")
    stored = [str(it) for it in sorted(folder.glob("runs/*-*/*"))]
    return ["check", rng.choice(["file", "file", *stored]), *some(CHECK, rng, 3)]


def store_run(folder: Path, options: str) -> None:
    words = f"run --runtime sim --nemesis none --time-limit 1 --nodes 3 --seed 1 {options}"
    harness(*words.split(), cwd=folder)


def test_options_of_run(tmp_path: Path) -> None:
    assert_no_internal_error(run_arguments, CASES, tmp_path)


@pytest.mark.soak
def test_options_of_check(tmp_path: Path) -> None:
    store_run(tmp_path, "--workload register")
    store_run(tmp_path, "--workload list-append --bug reads-unchecked")
    assert_no_internal_error(lambda rng: check_arguments(rng, tmp_path), 8 * CASES, tmp_path)
