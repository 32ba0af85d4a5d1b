"""``vm.json``: everything that decides a run in the machine, and the digests of its results."""

from __future__ import annotations

import functools
import hashlib
import json
import os
import re
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.core.errors import FormatError, UsageError
from harness.core.plan import RunSpec
from harness.core.programs import kept
from harness.core.protocols import ExternalContainers, HasLimits
from harness.core.results.stored_formats import STORED
from harness.core.util.files import replace_file
from harness.engine import PreparedRun
from harness.optional.vm import cache, kernel
from harness.optional.vm.machine import QEMU, Boot
from harness.optional.vm.messages import Order, SetUp
from harness.optional.vm.ram_disk import ram_disk
from harness.optional.vm.runtime import VmRuntime
from harness.runs.homes import KEEP
from harness.runtime.programs import run as run_program
from harness.store.codec import decode, encode, to_json
from harness.store.layout import NODES

FILE = "vm.json"
_FOR_PYTHON = ("HOME", "PYTHONPATH", "LD_LIBRARY_PATH", "XDG_CACHE_HOME")
_FOR_PROGRAMS = ("PATH", "JAVA_HOME")
_OF_THE_LOAD = (
    "time_limit_s",
    "rate",
    "burst",
    "concurrency",
    "intensity",
    "branches",
    "keep_going",
    "min_operations",
    "min_ok_during",
    "min_ok_after",
    "max_outage_s",
)
"""Options that do not matter before the load."""


@dataclass(frozen=True, slots=True)
class Recipe:
    """The inputs of a run, in the order in which the guest gets them.

    Attributes:
        start: the folder of the kernel's modules, and then the command of the harness.
        set_up, plan: JSON, as text, because later versions must send the same bytes.
        secrets: a digest of each environment variable that the user has passed.
        inputs: see :mod:`harness.optional.vm.inputs`.
        outputs: the digest of each recorded file. Empty if the guest did not finish.
    """

    qemu: str
    boot: Boot
    start: tuple[str, ...]
    set_up: str
    secrets: Mapping[str, str]
    plan: str
    orders: tuple[Order, ...] = ()
    outputs: Mapping[str, str] = field(default_factory=dict)
    inputs: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, run: PreparedRun) -> Recipe:
        """Returns the recipe of a new run.

        Its set-up leaves out all that only the load needs, so that runs can share a snapshot.
        """
        spec = replace(run.plan.spec, given=(), yes=False)
        plan = replace(run.plan, spec=spec, versions={}, notes=(), shrunk_from="")
        early_spec = replace(
            spec, **{option: getattr(RunSpec(), option) for option in _OF_THE_LOAD}
        )
        if not isinstance(run.target, HasLimits):  # The seed chooses the limits of such servers.
            early_spec = replace(early_spec, seed=0)
        without_load = replace(plan, spec=early_spec, schedule=(), script=None, adapts=False)
        set_up = SetUp(str(Path.cwd()), _environment(_FOR_PROGRAMS), without_load)
        if isinstance(run.target, ExternalContainers) and isinstance(run.runtime, VmRuntime):
            project = run.runtime.project(run.target.containers, plan.nodes)
            # The run must be the same if the user names these nodes.
            set_up = replace(set_up, project=replace(project, why_nodes=""))
        environment = _environment(_FOR_PYTHON) | {"PATH": kernel.SYSTEM_PATH, "LANG": "C.UTF-8"}
        python = sys.executable, "-uPm", "harness.optional.vm.guest"
        secrets = {*spec.vm_env, *re.findall(r"\$\{(\w+)\}", spec.sql + spec.sql_replica)}
        return cls(
            qemu_version(),
            boot_of_today(spec.vm_memory_mb),
            (str(kernel.modules()), "/usr/bin/env", *map("=".join, environment.items()), *python),
            to_json(set_up).decode(),
            {name: secret_digest(name) for name in sorted(secrets)},
            to_json(plan).decode(),
        )

    @classmethod
    def load(cls, folder: Path) -> Recipe:
        """Reads the recipe of a stored run. Raises FormatError if it is missing or damaged."""
        path = folder / FILE
        try:
            data = json.loads(path.read_bytes())
            data = STORED[FILE].convert(data, data.get("version", 1), str(path))
        except (OSError, ValueError, AttributeError, RecursionError) as error:
            raise FormatError(f"{path} cannot be read, so make a new run: {error}") from error
        return decode(cls, data, str(path))

    def save(self, folder: Path) -> None:
        """Writes the file. Only the module json can write names that are not UTF-8."""
        replace_file(folder / FILE, json.dumps(encode(self), indent=1).encode())


@dataclass(frozen=True, kw_only=True)
class Repetition(PreparedRun):
    """A stored run that is made again. It is the same until the first of its new ``orders``."""

    recipe: Recipe
    orders: tuple[Order, ...] = ()


def boot_of_today(memory_mb: int) -> Boot:
    """Puts the fetched kernel and a RAM disk with this Python into the cache."""
    modules = kernel.modules()
    assert modules is not None
    image = kept(kernel.KERNEL) / "boot" / f"vmlinuz-{modules.name}"
    return Boot(cache.keep(image.read_bytes()), cache.keep(ram_disk(modules)), memory_mb)


@functools.cache
def qemu_version() -> str:
    """The version with the distribution's build."""
    return run_program([QEMU, "--version"]).stdout.partition("\n")[0].rpartition("version ")[2]


def secret_digest(name: str) -> str:
    """A digest of an environment variable that is slow to guess."""
    if name not in os.environ:
        raise UsageError(f"The guest needs the environment variable {name}. Set it.")
    value = os.fsencode(os.environ[name])
    return hashlib.scrypt(value, salt=name.encode(), n=2**14, r=8, p=1, dklen=8).hex()


def outputs_of(folder: Path) -> dict[str, str]:
    """The digest of each file that must repeat."""
    names = *KEEP, "files.txt"
    of_nodes = (path for name in names for path in folder.glob(f"{NODES}/*/{name}"))
    found = sorted((*folder.glob("*.jsonl"), *of_nodes, *folder.glob("services/*.log")))
    return {str(path.relative_to(folder)): cache.digest_of(path.read_bytes()) for path in found}


def _environment(names: tuple[str, ...]) -> dict[str, str]:
    return {it: os.environ[it] for it in names if it in os.environ}
