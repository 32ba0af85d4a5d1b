"""Tests that no flaw of a store hides another one, or passes because it is silent."""

from contextlib import nullcontext

import pytest

from harness.store import load_run
from tests.cli.commands import harness, need
from tests.programs import PROGRAMS
from tests.support.load import overload_ignored

pytestmark = pytest.mark.soak
STORE = PROGRAMS / "flawed_store.py"


@pytest.mark.parametrize(
    ("flaws", "nemesis", "code", "words"),
    [
        ("late,forgets", "kill:all", 1, "lost data"),
        ("late", "crash:every", 1, "returned old data"),
        ("refuses", "crash:every", 1, "still fails"),
        ("stuck", "crash:every", 4, "n3 may never have caught up"),
        ("stuck", "walk:network", 1, "were connected, but took no write"),
        ("none", "re-election", 4, "leaders that returned: 0"),
        ("outside", "power:all", 4, "wrote to journal, which is in no data folder"),
        ("none", "power:all", 3, "when only n1 had synced it"),
    ],
)
def test_the_verdict_names_the_flaw(flaws, nemesis, code, words, tmp_path):
    need("netns")
    server = f"python3 -S {STORE} {flaws} {{data}} {{address}} {{nodes:{{address}}}}"
    with overload_ignored() if flaws == "refuses" else nullcontext():  # It never serves again.
        done = harness(
            *("run", f"--server={server}", f"--client={STORE}", f"--nemesis={nemesis}"),
            *("--runtime=netns", "--nodes=3", "--seed=1"),
            *("--time-limit=12", "--recovery-timeout=5", "--rate=60", "--jobs=1"),
            cwd=tmp_path,
        )
    record = load_run(tmp_path / "runs/latest")
    assert done.returncode == code and words in record.ending.sentence, done.stdout
    assert record.faults


@pytest.mark.parametrize(
    ("flaws", "options", "code", "words"),
    [
        ("none", "--nemesis=partition:leader", 3, 'failover = "off"'),
        ("none", "--nemesis=partition:leader --recovery-timeout=5", 1, "no write within 5 s"),
        ("none", "--nemesis=kill@n1,kill@n3 --failover=off", 0, "kept every promise"),
        ("none", "--nemesis=crash:copies", 3, 'copies = "off"'),
        ("none", "--nemesis=power:all --copies=off", 0, "kept every promise"),
        ("none", "--nemesis=power:all --promise=eventual", 0, "kept every promise"),
        ("encoded", "--nemesis=power --intensity=brutal --nodes=1", 0, "kept every promise"),
    ],
)
def test_a_fixed_primary_owes_what_its_options_say(flaws, options, code, words, tmp_path):
    need("netns")
    server = f"python3 -S {STORE} {flaws} {{data}} {{address}} {{nodes:{{address}}}}"
    with overload_ignored():
        done = harness(
            *("run", f"--server={server}", f"--client={STORE}", "--runtime=netns", "--nodes=3"),
            *("--seed=1", "--time-limit=12", "--rate=60", *options.split()),
            cwd=tmp_path,
        )
    record = load_run(tmp_path / "runs/latest")
    assert done.returncode == code and words in record.ending.sentence, done.stdout
