"""Unpacks images into a cache, as any user."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import tarfile
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile

from harness.agent.servers.containers import OWNERS, ROOT, Owner
from harness.core.errors import EnvironmentFailure
from harness.runtime.docker import owner
from harness.runtime.docker.engine import Engine


def provide(engine: Engine, image: str, cache: Path) -> Path:
    """Returns the folder of the image with this id. It appears only when it is complete."""
    folder = cache.resolve() / image.rpartition(":")[2]
    if folder.exists():
        return folder
    labels = owner.labels(f"export-{secrets.token_hex(4)}", owner.Owner.here(), "export")
    try:
        cache.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=cache) as new, TemporaryFile(dir=cache) as file:
            with closing(engine.export(image, labels)) as chunks:
                file.writelines(chunks)
            file.seek(0)
            with tarfile.open(fileobj=file) as archive:
                Path(new, OWNERS).write_text(json.dumps(unpack(archive, Path(new, ROOT))))
            Path(new).rename(folder)
    except (OSError, tarfile.TarError) as error:
        if not folder.exists():  # Another run may have been faster.
            raise EnvironmentFailure(f"Cannot unpack an image into {cache}: {error}") from None
    return folder


def unpack(archive: tarfile.TarFile, root: Path) -> list[Owner]:
    """Unpacks into the new folder ``root``. Leaves out devices and pipes.

    Returns the entries that do not belong to root, or that got other permissions. No file gets a
    set-id bit, and this user can read and remove all of them.

    Raises:
        OSError, tarfile.TarError: an entry would replace another one, or leads out of ``root``.
    """
    root.mkdir()
    root.chmod(0o755)
    folders = {root}
    others = set[Path]()
    times = {root: 0.0}
    owners = []
    for entry in archive:
        path = root / entry.name
        if path == root or entry.isdev():
            continue
        # Entries are created only in folders that this loop has made, so no link is followed.
        if path.parent not in folders or (entry.islnk() and root / entry.linkname not in others):
            raise tarfile.TarError(f"{entry.name!r} leads out of the image's folders")
        if entry.isdir():
            path.mkdir()
        elif entry.issym():
            path.symlink_to(entry.linkname)
        elif entry.islnk():
            os.link(root / entry.linkname, path, follow_symlinks=False)
        elif content := archive.extractfile(entry):
            with path.open("xb") as file:
                shutil.copyfileobj(content, file)
        if entry.isdir():
            folders.add(path)
        else:
            others.add(path)
        mode = wanted = entry.mode & 0o7777
        if not path.is_symlink():
            least_access = 0o755 if entry.isdir() else 0o400
            mode = (wanted & 0o777) | least_access
            path.chmod(mode)
        if entry.uid or entry.gid or mode != wanted:
            owners.append((str(path.relative_to(root)), entry.uid, entry.gid, wanted))
        times[path] = entry.mtime
    for path, time in times.items():
        os.utime(path, (time, time), follow_symlinks=False)
    return owners
