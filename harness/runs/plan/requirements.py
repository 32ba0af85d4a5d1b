"""What a run needs of this machine: a runtime, programs and libraries.

A pull of Docker's image fails after five minutes without progress, or if the registry does not
answer within 8 s.
"""

from __future__ import annotations

from dataclasses import dataclass
from importlib.util import find_spec

from harness.core.capabilities.remote import OnOtherMachines
from harness.core.cluster import Runtime
from harness.core.errors import EnvironmentFailure
from harness.core.platforms import needs_linux
from harness.core.programs import BringsPrograms, HasFolders, Program, programs_of
from harness.core.protocols import AcceptsExternalContainers, ExternalContainers, Target
from harness.core.simulation import OwnsEventLoop, Simulable
from harness.core.traits import TargetTraits
from harness.core.util.dry_run import skips
from harness.runs.plan import plugins
from harness.runtime import programs
from harness.runtime.unmanaged import Unmanaged

AUTO_ORDER = ("docker", "netns", "sim")
"""The runtimes that ``--runtime auto`` tries, in this order."""


@dataclass(frozen=True, slots=True)
class Picked:
    """The runtime of a run, and why it was picked.

    ``missing`` is the reason why the runtime does not work here, or empty if it works.
    """

    runtime: Runtime
    why: str
    missing: str = ""

    def require(self) -> None:
        """Makes sure that the runtime works here.

        Raises:
            EnvironmentFailure: the runtime does not work. The message describes what to do.
        """
        if self.missing:
            raise EnvironmentFailure(self.missing)


def as_asked(runtime: Runtime) -> Picked:
    """Picks a runtime that the options name."""
    name, missing = runtime.name, runtime.missing()
    return Picked(runtime, f"{name}, as asked", f"runtime {name}: {missing}" if missing else "")


def pick_runtime(name: str, target: Target | None = None) -> Picked:
    """The runtime with this name, or for ``auto`` the first one that works here.

    Raises:
        UsageError: there is no such runtime.
    """
    if name == Unmanaged.name:
        return Picked(Unmanaged(), f"{name} (the harness starts no nodes and injects no faults)")
    if name in ("auto", "docker") and (reason := _needs_linux_for_servers(target)):
        return Picked(plugins.runtime("docker"), "", reason)
    if name != "auto":
        return as_asked(plugins.runtime(name))
    reasons: list[str] = []
    # --server starts a program of this host. A network namespace can run it as it is.
    order = ("netns", "docker") if isinstance(target, HasFolders) else AUTO_ORDER
    external = isinstance(target, ExternalContainers)
    for candidate in order:
        runtime = plugins.runtime(candidate)
        if external and not isinstance(runtime, AcceptsExternalContainers):
            continue
        missing = runtime.missing()
        if missing is None:
            why = "; ".join([*reasons, f"{candidate} works here"])
            return Picked(runtime, f"{candidate} ({why})")
        reasons.append(f"{candidate}: {missing}")
    return Picked(runtime, "", "No runtime works here: " + "; ".join(reasons))


def _needs_linux_for_servers(target: Target | None) -> str | None:
    """Why the servers cannot run here, if they need a Linux host. Otherwise None.

    Outside Linux, nodes can run only images and Debian's packages.
    """
    if isinstance(target, ExternalContainers):
        return None
    if isinstance(target, HasFolders) or not all(it.package for it in programs_of(target)):
        return needs_linux("A server that is a program of this machine")
    return None


def check_programs(runtime: Runtime, target: Target, *, own_servers: bool) -> None:
    """Makes sure that the client can run here, and with ``own_servers`` also the servers.

    Raises:
        EnvironmentFailure: something is missing. The message describes what to do.
    """
    if isinstance(runtime, OwnsEventLoop) and not isinstance(target, Simulable):
        raise EnvironmentFailure(
            needs_linux(f"Target {target.name} has no simulated server, and a real one")
            or f"Target {target.name} has no simulated server. Use --runtime docker or netns, "
            "or vm for runs that repeat exactly."
        )
    needed = programs_of(target) if own_servers else ()
    for missing in (lacking_library(target), *(lacking_program(runtime, it) for it in needed)):
        if missing:
            raise EnvironmentFailure(f"target {target.name}: {missing}")


_PACKAGES = {"psycopg": "'psycopg[binary]'", "pymysql": "'pymysql[rsa]'", "nats": "nats-py"}
"""What pip must install for a driver, if this is not the name of its module."""


def lacking_library(target: object) -> str | None:
    """A message that the target's client needs a Python package that is not installed.

    It includes the command that installs the package. None if nothing is missing.
    """
    library = TargetTraits.of(target).library
    if not library or find_spec(library):
        return None
    package = TargetTraits.of(target).package or _PACKAGES.get(library, library)
    return f"the Python package {library} is missing: pip install {package}"


def lacking_program(runtime: Runtime, program: Program) -> str | None:
    """A message that the nodes lack a program, and what to do about it. None if they have it."""
    if isinstance(runtime, BringsPrograms):
        return runtime.lacks_program(program)
    return programs.missing(program)


def program_versions(runtime: Runtime, target: Target) -> dict[str, str]:
    """The versions of the programs that the nodes run.

    Programs whose version is not known before the start are left out.
    """
    if isinstance(runtime, OnOtherMachines) or skips(""):
        return {}
    found = {
        program.title: runtime.program_version(program)
        if isinstance(runtime, BringsPrograms)
        else programs.version(program)
        for program in programs_of(target)
    }
    return {name: number for name, number in found.items() if number is not None}
