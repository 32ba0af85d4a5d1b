"""A pack is a ZIP file with a run and all files that its guest has read."""

from __future__ import annotations

import stat
import zlib
from pathlib import Path
from zipfile import ZIP_DEFLATED, BadZipFile, ZipFile

from harness.core.errors import FormatError, UsageError
from harness.core.outputs import NEW, require_replaceable
from harness.core.util.files import PRIVATE
from harness.optional.vm import cache
from harness.optional.vm.recipe import FILE, Recipe
from harness.optional.vm.replay import needed_files

RUN, INPUTS = "run/", "inputs/"


def pack(folder: Path, file: Path) -> None:
    """Writes a private pack. Raises UsageError if the file exists or cannot be created."""
    require_replaceable(file, NEW, "pass another file to --pack")
    members = {INPUTS + path.name: path for path in needed_files(Recipe.load(folder))}
    of_run = (path for path in folder.rglob("*") if path.is_file())
    members |= {f"{RUN}{path.relative_to(folder)}": path for path in of_run}
    try:
        file.touch(PRIVATE, exist_ok=False)
        archive = ZipFile(file, "w", ZIP_DEFLATED, compresslevel=3, strict_timestamps=False)
    except OSError as error:
        raise UsageError(f"{file}: {error.strerror}. Pass another name to --pack.") from error
    try:
        with archive:
            for name, path in members.items():
                archive.write(path, name)
    except BaseException:
        file.unlink()  # It would look complete.
        raise


def unpack(file: Path, out: Path) -> Path:
    """Puts the inputs into the cache and the run into ``out``. Returns the run's folder."""
    try:
        with ZipFile(file) as archive:
            parent = out / "unpacked" / cache.digest_of(archive.read(RUN + FILE))[:12]
            for name in archive.namelist():
                if name.startswith(INPUTS):
                    cache.keep(archive.read(name))
                elif not (parent / name).exists():
                    path = Path(archive.extract(name, parent))
                    unix_mode = archive.getinfo(name).external_attr >> 16
                    if stat.S_IMODE(unix_mode) == PRIVATE:
                        path.chmod(PRIVATE)
    except (BadZipFile, KeyError, EOFError, zlib.error) as error:
        raise FormatError(f"{file} is not a complete file of `harness replay --pack`.") from error
    return parent / RUN
