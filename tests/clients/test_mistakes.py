"""A mistake in the user's code is reported as the user's, with its place."""

from types import SimpleNamespace
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest

from harness.cli import main
from harness.core.clients.user_code import Mistake, add_user_module, is_typo
from harness.core.plugins import PLUGGED
from harness.runs.execute import run_quietly
from harness.series import job
from harness.store import load_run
from harness.target.adapters.custom.client_errors import CLIENT_LOG, ClientErrors
from tests.support.load import without_live_check, without_report
from tests.support.marks import every

PLUGIN = """\
from harness.core.operations import Call
from harness.core.verdict import CheckResult, Verdict
from harness.nemesis.pause import Pause, PauseFault
class Load:
    name, model, checkers, functions = "slip", None, ("slip",), frozenset({"write"})
    def __init__(self, rng, options): self.key = "k"
    def next(self, thread): return Call("write", self.key, 1)
    def ended(self, call, completion): pass
    def final(self): return ()
class Check:
    name = "slip"
    def check(self, evidence, limits): return CheckResult("slip", Verdict.VALID, "fine")
class Stop(PauseFault):
    async def prove(self, context): return await super().prove(context)
class Stops(Pause):
    name = "slip"
    def fault(self, spec): return Stop(who="one", order=("n1",))
"""

CLIENT = """\
import harness
class Store:
    def __init__(self, node): pass
    def read(self, key): return None
    def write(self, key, value): raise harness.Failed("access denied")
    def cas(self, key, old, new): raise harness.Failed("access denied")
"""
WITH_CLIENT = ["--client", "slip.py", "--runtime", "none", "--nodes", "1"]


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for kind, classes in PLUGGED.items():
        monkeypatch.setitem(PLUGGED, kind, dict(classes))


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("class Check:", "class Check", 10),
        ('= "k"', '= open("missing")', 6),
        ("self.key, 1", "self.key, 1 / 0", 7),
        ("return Call", "return ", 7),
        ("call, completion", "call", 8),
        ('"fine"', "dict(evidence)", 12),
        ("return CheckResult", "CheckResult", 12),
        ("prove(context)", "proof(context)", 14),
        ("return await", "await", 14),
    ],
)
def test_in_a_plugin(tmp_path, capsys, old, new, line):
    (tmp_path / "slip.py").write_text(PLUGIN.replace(old, new))
    options = "--plugin slip.py --workload slip --nemesis slip --runtime sim --nodes 3 --rate 5"
    assert main(["run", *options.split(), "--time-limit", "8", "--seed", "1"]) == 2
    assert f"slip.py, line {line}" in " ".join("".join(capsys.readouterr()).split())


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("return None", "return valeu", 4),
        ("new): raise harness", "new): raise self", 6),
        ("new): raise", "new): {}[key]; raise", 6),
        ("    def cas", "    def leader(self): return naem\n    def cas", 6),
    ],
)
def test_in_a_client(tmp_path, capsys, old, new, line):
    (tmp_path / "slip.py").write_text(CLIENT.replace(old, new))
    assert main(["run", *WITH_CLIENT]) == 2
    assert f"slip.py, line {line}" in load_run(tmp_path / "runs/latest").ending.sentence
    assert f'slip.py", line {line}, in ' in capsys.readouterr().out


@pytest.mark.parametrize(
    ("method", "working", "nodes", "is_mistake"),
    [
        (lambda answer: answer["value"], set(), "ab", True),
        (lambda answer: answer["value"], {"cas"}, "ab", False),
        (lambda answer: answer["value"], set(), "b", False),
        (lambda answer: urlsplit(answer).path, set(), "ab", False),
    ],
)
def test_a_fault_a_follower_or_a_driver_is_no_mistake(tmp_path, method, working, nodes, is_mistake):
    add_user_module(__name__)
    errors, cluster = ClientErrors(), SimpleNamespace(nodes="ab", home=tmp_path.joinpath)
    errors.has_started, errors.working = True, working
    for node in nodes * 20:
        with pytest.raises((TypeError, AttributeError)) as raised:
            method(503)
        errors.add(raised.value, cluster, node, "cas")
    assert (tmp_path / "b" / CLIENT_LOG).read_text().count("Traceback") == 1
    if is_mistake:
        with pytest.raises(Mistake):
            errors.raise_mistake()
    else:
        errors.raise_mistake()


@pytest.mark.parametrize("size", [("--test-count", "50"), ("--budget", "20m")])
@pytest.mark.parametrize(
    ("read", "code", "error"), every(2, [("None", 4, "denied"), ("valeu", 2, "valeu")])
)
@without_live_check()
@without_report()
def test_a_suite_stops_if_its_client_never_succeeds(tmp_path, capsys, size, read, code, error):
    (tmp_path / "slip.py").write_text(CLIENT.replace("None", read))
    (tmp_path / "suite.toml").write_text('[run]\ntime-limit = 0.5\nworkload = "register"\n')
    with patch.object(job, "run_quietly", wraps=run_quietly) as runs:
        assert main(["suite", "suite.toml", *WITH_CLIENT, *size]) == code
    assert 1 <= runs.call_count <= 4  # A run without a write is repeated once.
    assert error in capsys.readouterr().out


POOL: object


class Disconnected:
    def connect(self):
        global POOL  # noqa: PLW0603
        self.connection = POOL = object()

    def own(self):
        return self.connection

    def shared(self):
        return POOL

    def misspelt(self):
        return self.conection  # type: ignore[attr-defined]


@pytest.mark.parametrize("method", ["own", "shared", "misspelt"])
def test_a_name_that_a_failed_connect_left_unset_is_no_typo(method):
    add_user_module(__name__)
    with pytest.raises((AttributeError, NameError)) as raised:
        getattr(Disconnected(), method)()
    in_method = raised.value.with_traceback(raised.tb.tb_next)
    assert is_typo(in_method) is (method == "misspelt")
