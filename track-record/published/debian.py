"""Unpacks a package of any Debian suite into the cache, without its dependencies."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import EnvironmentFailure
from harness.core.programs import kept
from harness.runtime import programs


def unpack(package: str) -> Path:
    """Returns the folder ``usr`` of a package such as ``trixie/etcd-server@3.5.16``."""
    suite, _, rest = package.partition("/")
    name, _, number = rest.partition("@")
    folder = kept(f"debian:{suite}-{rest}")
    if folder.is_dir():
        return folder
    folder.parent.mkdir(parents=True, exist_ok=True)
    mirrors = _output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    if not mirrors:
        raise EnvironmentFailure("apt knows no mirror of Debian. Run apt-get update.")
    with TemporaryDirectory(dir=folder.parent) as scratch:
        Path(scratch, "lists").mkdir()
        Path(scratch, "sources.list").write_text(f"deb {mirrors[0]} {suite} main\n")
        apt = ["env", "-C", scratch, "apt-get", f"-oDir::Etc::SourceList={scratch}/sources.list"]
        apt += ["-oDir::Etc::SourceParts=-", "-oAcquire::Languages=none"]
        apt += [f"-oDir::State::Lists={scratch}/lists", f"-oDir::Cache={scratch}"]
        _output(*apt, "update")
        _output(*apt, "download", f"{name}={number}*")
        _output("dpkg-deb", "--extract", str(next(Path(scratch).glob("*.deb"))), scratch)
        if not folder.is_dir():  # Another suite may have been faster.
            Path(scratch, "usr").rename(folder)
    return folder


def _output(*command: str) -> str:
    done = programs.run(command)
    if done.returncode:
        raise EnvironmentFailure(done.stderr.strip())
    return done.stdout
