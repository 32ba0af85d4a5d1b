"""The image of nodes and agents. Its name contains a hash of everything that it is made from.

If the image does not exist, it is built on :data:`SLIM`. Without a registry it is built on a
base of this host's own files (:mod:`harness.runtime.docker.hostbase`).
"""

from __future__ import annotations

import hashlib
import io
import platform
import tarfile
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from harness.core.errors import EnvironmentFailure
from harness.runtime.docker import hostbase, pulls
from harness.runtime.docker.engine import Engine, EngineFailure
from harness.runtime.docker.owner import IMAGE
from harness.runtime.sources import sources

NODE_REPOSITORY = "quorum-harness-node"
BASE_REPOSITORY = "quorum-harness-base"
SLIM = "python:3.15-slim-trixie"
"""The tag fixes the versions of Python and Debian, and still gets their security updates."""
CODE = "/opt/harness"
"""The path of the harness's packages in the image."""

# This must work with the legacy builder, so there are no mounts, heredocs or COPY --chmod. Tools
# that the base has are not installed. apt may hang where packets are dropped, hence the time-outs.
# Compiling and importing during the build makes each start of a server faster.
DOCKERFILE = f"""\
ARG BASE
FROM ${{BASE}}
LABEL {IMAGE}=node
RUN if ! (command -v nft && command -v iptables && command -v ip) \
>/dev/null; then \
timeout 60 apt-get -qq update && \
timeout 120 apt-get -qq install --no-install-recommends -y nftables iptables iproute2 && \
rm -rf /var/lib/apt/lists/*; fi
COPY code {CODE}
RUN python3 -m compileall -q {CODE} && \
cd {CODE} && python3 -c "import harness.agent.server, runpy, harness.target.server"
"""

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True, slots=True)
class Base:
    """An image on which the nodes' image can be built.

    ``kind`` identifies the content of the base, and is part of the hash in the name of the nodes'
    image.
    """

    kind: str
    reference: str
    description: str


def bases() -> list[Base]:
    """All base images that are possible on this host, the preferred one first."""
    slim = Base(SLIM, SLIM, SLIM)
    if hostbase.unavailable():
        return [slim]
    hash_ = hostbase.fingerprint()
    reference = f"{BASE_REPOSITORY}:{hash_[:12]}"
    return [slim, Base(f"host:{hash_}", reference, "a base made from this host's own files")]


def project_files() -> dict[str, bytes]:
    """The files that nodes and agents need, as path below :data:`CODE` → content.

    These are the agent and the reference target. The target's adapters are left out, because only
    the harness uses them.
    """
    files = sources("harness/__init__.py", "harness/agent/", "harness/target/")
    return {path: content for path, content in files.items() if "/adapters/" not in path}


def name(files: Mapping[str, bytes], kind: str) -> str:
    """The name of the nodes' image. It depends on the content of ``files``, not on their order."""
    return f"{NODE_REPOSITORY}:{content_tag([DOCKERFILE, kind], files)}"


def content_tag(texts: Sequence[str], files: Mapping[str, bytes]) -> str:
    """The tag of an image that is made from these parts. The order of ``files`` does not matter."""
    digest = hashlib.sha256()
    parts = [text.encode() for text in texts]
    for path, content in sorted(files.items()):
        parts += [path.encode(), content]
    for part in parts:
        # Include the length, so that different lists of parts never give the same bytes.
        digest.update(len(part).to_bytes(8, "big") + part)
    return digest.hexdigest()[:12]


def context(files: Mapping[str, bytes]) -> io.BytesIO:
    """The build context as a tar archive. Equal files give equal bytes."""
    code = {f"code/{path}": content for path, content in files.items()}
    return archive({"Dockerfile": DOCKERFILE.encode()} | code)


def archive(files: Mapping[str, bytes]) -> io.BytesIO:
    """Files as a tar archive. Equal files give equal bytes."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for path, content in sorted(files.items()):
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(content), 0o644
            tar.addfile(entry, io.BytesIO(content))
    buffer.seek(0)
    return buffer


def candidates() -> dict[str, Base]:
    """The names that the nodes' image can have with the current files, the preferred one first.

    Each name is mapped to the base on which the image with this name is built.
    """
    files = project_files()
    return {name(files, base.kind): base for base in bases()}


def existing(engine: Engine) -> str | None:
    """The name of the nodes' image that contains the current files.

    None if the engine has no such image.
    """
    return next((tag for tag in candidates() if engine.has_image(tag)), None)


def is_on_host_base(tag: str) -> bool:
    """Whether the image has the current files and was built on a base of this host's files."""
    base = candidates().get(tag)
    return base is not None and base.kind.startswith("host:")


def ensure(engine: Engine, say: Callable[[str], None], stop: threading.Event | None = None) -> str:
    """Returns the name of the nodes' image. Builds the image if it does not exist.

    ``say`` receives the progress of a pull, and a line about an image that was built.

    Raises:
        EnvironmentFailure: the image cannot be built; the message gives the reason for each base.
        pulls.Stopped: another thread has set ``stop`` during a pull.
    """
    tag = existing(engine)
    if tag is not None:
        return tag
    reasons: list[str] = []
    for tag, base in candidates().items():
        try:
            _ensure_base(engine, base, say, stop or threading.Event())
            if base.reference == SLIM:
                say("adding the firewall tools and the agent to the nodes' image")
            with _one_at_a_time():
                if not engine.has_image(tag):
                    engine.build(context(project_files()), tag, {"BASE": base.reference})
        except EngineFailure as error:
            if not _is_reachable(engine):
                raise
            reasons.append(str(error) if base.reference == SLIM else f"{base.description}: {error}")
            continue
        # The reasons concern the host's network and are long, so only the result is reported.
        because = f" ({SLIM} is not available here)" if reasons else ""
        say(f"image {tag} on {base.description}{because}")
        return tag
    advice = "" if engine.has_image(SLIM) else f". Run `docker pull {SLIM}`, and try again."
    raise EnvironmentFailure(f"cannot build an image for the nodes: {'; '.join(reasons)}{advice}")


def _ensure_base(
    engine: Engine, base: Base, say: Callable[[str], None], stop: threading.Event
) -> None:
    if engine.has_image(base.reference):
        return
    if base.reference == SLIM:
        pulls.pull(engine, SLIM, say, stop, is_optional=not hostbase.unavailable())
        return
    engines, hosts = engine.info().architecture, platform.machine()
    if ARCHITECTURES.get(engines, engines) != ARCHITECTURES.get(hosts, hosts):
        raise EngineFailure(f"the engine runs {engines} programs, this host {hosts}")
    repository, _, tag = base.reference.partition(":")
    with _one_at_a_time(), tempfile.NamedTemporaryFile(suffix=".tar") as archive:
        if engine.has_image(base.reference):
            return
        hostbase.write(archive)
        archive.flush()
        settings = [f"ENV PATH={hostbase.PATH}", f"LABEL {IMAGE}=base"]
        engine.import_image(archive.name, repository, tag, settings)


@contextmanager
def _one_at_a_time() -> Iterator[None]:
    """A second build would take the name from an image that the first run already uses."""
    import fcntl  # Windows lacks it, and every run imports this module

    with Path(__file__).open() as lock:
        with suppress(OSError):  # NFS locks only files that are open for writing.
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _is_reachable(engine: Engine) -> bool:
    try:
        engine.info()
    except EngineFailure:
        return False
    return True
