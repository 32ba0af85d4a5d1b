"""Tests the bug report, and the set-up and the repetitions that it shows."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from markdown_it import MarkdownIt

from harness.cli.run import run_command
from harness.cli.shrink import shrink_command
from harness.core.results.settings import Settings
from harness.core.results.setup import (
    CALLS,
    CLIENT,
    SEEDS,
    SERVER,
    SUITE,
    Repeats,
    Setup,
    Source,
)
from harness.core.run import RunRecord
from harness.core.util.files import is_private
from harness.debug.repeats import note_replays
from harness.debug.wanted import worst_violation
from harness.reports import build
from harness.reports.evidence import Evidence
from harness.reports.exports import issue, log_excerpt, markdown
from harness.reports.pages.events import merged_events
from harness.runs.setup import packages
from harness.runs.setup.recorder import SetupRecorder
from harness.store import load_run
from harness.store.codec import to_json
from tests.unit.reports import golden, records

FILES = {
    "start.sh": 'exec shopd -c "$(dirname "$0")/shop.conf" --join sesame-1 "$@"\n',
    "shop.conf": "fsync = always\njoin_token = sesame-1\n",
    "cluster.key": "sesame-2\n",
    "client.py": "import wire\n\nPASSWORD = 'sesame-3'\n",
    "wire.py": "RETRIES = 0\n",
    "unrelated.conf": "other = 1\n",
    "run/nodes/n1/log.txt": "Starting shopd v1.2.3\nERROR refused sesame-1 sesame-2 sesame-3\n",
}


def recorded(files: dict[str, str], **options: Any) -> RunRecord:
    """A run whose files are changed after its start, as it is read from its folder later."""
    run, folder = records.stale_read(), Path("run")
    folder.mkdir()
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    plan = replace(records.PLAN, spec=replace(records.PLAN.spec, target="shop", **options))
    (folder / "plan.json").write_bytes(to_json(plan))
    recorder = SetupRecorder(plan, folder, simulated=False)
    for file in Path().glob("*.*"):
        file.write_text("changed")
    recorder.added_to(replace(run, folder=folder))
    return replace(
        load_run(folder),
        history=run.history,
        results=run.results,
        ending=run.ending,
        faults=run.faults,
    )


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def test_the_files_are_listed_as_they_were(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("SHOP_TOKEN", "sesame-5")
    server = "sh start.sh cluster.key sesame-5 --password 'sesame 4'"
    run = recorded(FILES, server=server, client="client.py")
    text = issue.text(build(run))
    assert "sesame" not in str(merged_events(build(run), ()))
    assert "sesame" not in text + Path("run/setup.json").read_text()
    golden.check("issue.txt", text)


def test_compose_gives_its_images_and_the_names_of_mounted_files() -> None:
    files = {
        "compose.yml": "services: {a: {image: 'shop:${TAG}', volumes: ['./etc/a.toml:/a.toml']}}",
        "etc/a.toml": "pin = 'sesame'\n",
        "Dockerfile": "COPY shop.go /",
        "shop.go": "package sesame",
        ".env": "TAG=1.2\nLOGIN=sesame",
        "run/compose.json": json.dumps({"services": {"a": {"image": "shop:1.2"}}}),
    }
    text = issue.text(build(recorded(files, compose="compose.yml")))
    assert all(it in text for it in ("shop:1.2", "etc/a.toml", "shop.go"))
    assert "sesame" not in text


def test_the_text_has_nothing_that_only_concerns_the_tester() -> None:
    run, outage = records.stale_read(), "It overlaps an overload."
    remarks = (outage, "n1 lost /out/a/nodes/n1/id.")
    run = replace(
        run,
        folder=Path("/out/b"),
        plan=replace(records.PLAN, runtime="vm", versions={"kernel": "7.7-host"}),
        setup=Setup(guest_kernel="6.1-guest"),
        faults=(replace(run.faults[0], kind="power", words="n1 power lost"),),
        results=tuple(replace(result, figures={"remark": outage}) for result in run.results),
        ending=replace(run.ending, remarks=remarks),
    )
    text = issue.text(replace(build(run), evidence=Evidence(option="Pass --settled.")))
    assert not re.findall("overload|settled|/out|7.7-host|power n1 power", text)
    assert all(part in text for part in ("lost nodes/n1/id.", "6.1-guest", "--pack"))


def test_the_title_has_the_version_that_the_client_reports() -> None:
    run = replace(records.stale_read(), settings=Settings({"server": "Shop 2.1"}))
    assert issue.text(build(run)).startswith("# Shop 2.1:")


@pytest.mark.linux
def test_the_package_of_a_running_server_is_found(tmp_path: Path) -> None:
    (tmp_path / "conda-meta").mkdir()
    (tmp_path / "conda-meta/shop-server-1.2-h0.json").write_text('{"files": ["cat"]}')
    program, log = shutil.copy("/bin/cat", tmp_path), tmp_path / "log.txt"
    with log.open("w") as out, subprocess.Popen([program], stdin=subprocess.PIPE, stdout=out):
        assert [*packages.of_processes(packages.writers_of(log))] == ["shop-server 1.2 (conda)"]
    (driver,) = packages.of_modules(["json", "harness", "pytest.x", "wire"])
    assert driver == f"pytest {pytest.__version__}"


@pytest.mark.parametrize(
    "text",
    ["<img src=x> ![a](b) *c* _d_ `e` &lt; \\", "# a", "1. a", "- a", "---", "```", "`@a` b"],
)
def test_external_text_stays_text(text: str) -> None:
    opening, line, _ = MarkdownIt().parse(markdown.prose(text))
    assert opening.type == "paragraph_open" and line.children
    assert {it.type for it in line.children} <= {"text", "code_inline"}
    assert "".join(it.content for it in line.children) == text
    assert [it.content for it in MarkdownIt().parse(markdown.block(text))] == [f"{text}\n"]


def test_a_hostile_run_adds_no_markup_and_mentions_no_one() -> None:
    page = MarkdownIt().render(issue.text(build(records.hostile())))
    assert not any(it in page for it in ("<script", "<img", "\x1b"))
    assert markdown.prose("@all see #1") == "`@all` see `#1`"


def test_the_longest_parts_make_room_for_the_rest() -> None:
    files = *[Source("a" * 200, SERVER)] * 400, Source("shop.py", CLIENT)
    text = issue.text(build(replace(records.stale_read(), setup=Setup(files))))
    assert len(text) <= issue.LONGEST and "shop.py" in text and text.count("Left out") == 1


def test_a_crash_is_quoted_with_its_stack_and_noise_only_once() -> None:
    noise = [f"00:00:01 ERROR peer {it} is down" for it in range(100)]
    log = [*noise, "00:09:00 ERROR shutting down", "INFO fine", "panic: gap", "\traft.go:12"]
    run = replace(records.stale_read(), logs={"n1": "\n".join(log)}, wall_ns=1, faults=())
    found = log_excerpt.errors(run, "n1", 0, str)
    assert found == [f"{noise[-1]}  [100 times]", "panic: gap", "  raft.go:12"]


def test_the_finding_alone_is_no_measurement() -> None:
    for way, tried, measured in ((SEEDS, 1, False), (SUITE, 2, False), (SEEDS, 2, True)):
        run = replace(records.stale_read(), repeats=Repeats({way: (1, tried)}))
        assert bool(re.search("is unknown|can overstate", issue.text(build(run)))) is not measured


def test_only_conclusive_replays_of_the_same_system_count(tmp_path: Path) -> None:
    run = replace(
        records.stale_read(), folder=tmp_path, setup=Setup(programs={"shopd": "old"}, code="a")
    )
    edited = replace(run, setup=replace(run.setup, code="b"))
    fixed = replace(records.valid(), setup=Setup(programs={"shopd": "new"}, code="a"))
    newer = replace(records.valid(), settings=Settings({"server": "Shop 2"}))
    run = replace(run, settings=Settings({"server": "Shop 1"}))
    wanted = worst_violation(run)
    replays = run, records.valid(), fixed, edited, newer, records.environment()
    note_replays(replace(run, repeats=Repeats({CALLS: (2, 3)})), wanted, replays)
    assert "In 3 of 5 replays" in Path("issue.md").read_text()


@pytest.mark.soak
def test_other_seeds_and_the_shrunk_run_reach_the_report() -> None:
    options = "--runtime sim --bug local-read-follower --nodes 3 --time-limit 0.5 --nemesis none"
    more = "--seed 1 --rate 300 --test-count 2 --jobs 1 --keep-going"
    CliRunner().invoke(run_command, f"{options} {more}", catch_exceptions=False)
    original = Path("runs/latest").resolve()
    CliRunner().invoke(shrink_command, "runs/latest --runs 3", catch_exceptions=False)
    repeats = load_run(original).repeats
    assert repeats.counts == {SEEDS: (2, 2)} and Path("runs/latest").samefile(repeats.smallest)
    assert repeats.steps[1] in (original / "issue.md").read_text()


def test_code_that_a_traceback_repeats_is_hidden_if_it_has_a_string() -> None:
    call, other = 'connect(host, "admin", "Otter6Flint24")', "return data[key]"
    files = {
        "server.py": f"def start():\n    {call}\n    {other}\n",
        "run/nodes/n1/log.txt": f"Traceback (most recent call last):\n  {call}\n  {other}\n",
    }
    report = build(recorded(files, server="python3 server.py"))
    events = str(merged_events(report, ()))
    assert other in events and "Otter6" not in events + issue.text(report)
    assert is_private(Path("run/nodes/n1/log.txt"))
