"""The example with an API, workers, PostgreSQL and Redis."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from harness.core.findings import BROKEN_RULE
from harness.core.verdict import ExitCode
from harness.runtime.host_python import libraries
from harness.store import load_run
from tests.cli.commands import ROOT, SLOW_START, harness_process, need
from tests.support.packages import need_file
from tests.support.rates import conclusive

pytestmark = [pytest.mark.systems, pytest.mark.soak]

ORDERS = ROOT / "examples" / "orders"
DEFECTS = {
    "": "calls",
    "commit-then-enqueue": "calls:lose@api",
    "early-ack": "calls:lose@worker",
    "no-idempotency-key": "calls:lose@worker",
    "stale-cache": "calls:hold@api",
    "no-fence": "calls:hold@worker",
}
"""Each defect with a fault that shows it."""
SHORT = ("--nemesis", "kill@worker", "--time-limit", "6", "--rate", "30", "--seed", "1")


@pytest.fixture(autouse=True)
def postgresql(monkeypatch) -> Path:
    need_file("pg_createcluster", "postgresql")
    need_file("redis-server", "redis-server")
    folder = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{folder}", prepend=os.pathsep)
    return folder.parent


def run(out, *options):
    return harness_process("run", *options, "--out", str(out), cwd=ORDERS, timeout_s=900)


def run_with_defect(out, *options):
    """A rule that a defect has broken never holds again, however busy the machine is."""
    words = ("overload_ignored", "run", *options, "--out", str(out))
    harness = partial(harness_process, cwd=ORDERS, timeout_s=900, module="tests.support.load")
    done = harness(*words)
    if done.returncode == ExitCode.UNKNOWN:  # The workers had not finished the other orders.
        return harness(*words, "--recovery-timeout=120")
    return done


def test_the_workload_is_short() -> None:
    assert len((ORDERS / "orders.py").read_text().splitlines()) < 50


@pytest.mark.parametrize("defect", DEFECTS)
def test_faults_at_calls_find_each_defect(tmp_path, monkeypatch, defect) -> None:
    need("netns")
    monkeypatch.setenv("DEFECT", defect)
    options = ("--nemesis", DEFECTS[defect], "--intensity", "brutal", "--time-limit", "45")
    options += ("--rate", "40", "--seed", "1")
    done = (run_with_defect if defect else run)(tmp_path, *options)
    assert done.returncode == bool(defect), done.stdout + done.stderr
    results = load_run(tmp_path / "latest").results
    assert {found.kind for result in results for found in result.anomalies} <= {BROKEN_RULE}


@pytest.fixture
def _images(tmp_path, monkeypatch, image, postgresql):
    """Replaces the registry's images by ones with this machine's programs."""
    root, redis = tmp_path / "image" / "root", Path(shutil.which("redis-server") or "")
    programs = [redis, Path("/usr/bin/id"), Path("/usr/bin/dirname"), Path("/usr/bin/locale")]
    programs += [postgresql / "bin" / name for name in ("initdb", "postgres")]
    programs += [postgresql / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")]
    for name in ("pthread.so.0", "dl.so.2", "rt.so.1"):  # Wheels link to them.
        programs += Path("/lib").glob(f"*/lib{name}")
    for file in (*programs, *libraries(programs)):
        (copy := root / file.relative_to("/")).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    for folder in (f"usr/share/postgresql/{postgresql.name}", "usr/share/zoneinfo/Etc"):
        shutil.copytree(f"/{folder}", root / folder)
    (root / "docker-entrypoint-initdb.d").mkdir()
    shutil.copy(ORDERS / "postgresql.sh", root / "docker-entrypoint-initdb.d")
    pip = [sys.executable, "-m", "pip", "install", "--target", str(root / "packages"), "pip"]
    subprocess.run([*pip, "-r", ORDERS / "requirements.txt"], check=True)
    endings = {
        "BASE": "ENV PYTHONPATH=/packages PIP_BREAK_SYSTEM_PACKAGES=1",
        "REDIS_IMAGE": f"ENV PATH={redis.parent}:/usr/bin:/bin",
        "POSTGRES_IMAGE": f"USER nobody\nENV PATH={postgresql}/bin:/usr/bin:/bin\n"
        "COPY --chown=65534:65534 Dockerfile /data/\n"
        'CMD ["sh", "/docker-entrypoint-initdb.d/postgresql.sh", "/data"]',
    }
    for name, ending in endings.items():
        # Another process may run the other test with these images.
        monkeypatch.setenv(name, f"quorum-test-orders-{os.getpid()}:{name}")
        (root.parent / "Dockerfile").write_text(f"FROM {image}\nCOPY root /\n{ending}\n")
        subprocess.run(["docker", "build", "-t", os.environ[name], root.parent], check=True)
    yield
    subprocess.run(["docker", "rmi", *(os.environ[name] for name in endings)], check=True)


@pytest.mark.docker
@pytest.mark.usefixtures("_images")
def test_each_order_is_charged_once_although_workers_are_killed(tmp_path) -> None:
    system = ("--compose", "docker-compose.yml", "--workload", "orders.py", SLOW_START)
    harness = partial(harness_process, timeout_s=900)
    done = conclusive(harness, "run", *system, *SHORT, f"--out={tmp_path}/runs", cwd=ORDERS)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.docker
@pytest.mark.usefixtures("_images")
def test_calls_are_caught_in_restarted_containers(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("DEFECT", "no-idempotency-key")
    system = ("--compose", "docker-compose.yml", "--workload", "orders.py")
    done = run_with_defect(tmp_path / "runs", *system, "--nemesis", "calls", "--rate", "25")
    assert done.returncode == 1, done.stdout + done.stderr
    assert all(fault.proven for fault in load_run(tmp_path / "runs" / "latest").faults)
