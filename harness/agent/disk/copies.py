"""Copies the user's folders, so that the containers of a run never write into the originals.

The agent does this, because the files often belong to users that exist only in containers.
"""

from __future__ import annotations

import os
import re
import shutil
import stat
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from ipaddress import ip_address, ip_network
from pathlib import Path

from harness.agent.machines import remove_content
from harness.agent.tools import Refused

MAX_BYTES = 1 << 30
MAX_FILES = 100_000
"""A folder with more bytes or more files is too large for a copy."""
_MAX_TEXT_BYTES = 1 << 20
IPV4 = re.compile(r"(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?!\d|\.\d)")
_IPV6 = re.compile(r"(?<![0-9a-f])[0-9a-f]{1,4}(?::[0-9a-f]{0,4}){2,7}", re.IGNORECASE)


def with_moved_addresses(text: str, moves: Mapping[str, str]) -> str:
    """Replaces the IP addresses in a text. ``moves`` maps old subnets to new ones of that size."""

    def moved(match: re.Match[str]) -> str:
        with suppress(ValueError):
            address = ip_address(match[0])
            for old, new in moves.items():
                if address in (subnet := ip_network(old, strict=False)):
                    return str(ip_network(new)[int(address) - int(subnet.network_address)])
        return match[0]

    return _IPV6.sub(moved, IPV4.sub(moved, text)) if moves else text


def copy(source: Path | None, to: Path, moves: Mapping[str, str], *, written: bool) -> str:
    """Copies a folder or a file with its owners and permissions, and returns what it did.

    Args:
        source: the original. None if it does not exist, or was copied as a part of its folder.
        moves: old and new subnets. Their addresses are replaced in small text files.
        written: whether a container may write to it. If not, it is copied only if addresses in it
            have to be replaced, or if it has a socket, which leads to a server of the user.

    Returns:
        ``copied``, or ``missing`` if ``to`` is empty. ``kept`` if the original can be used.
        ``too large`` if neither can be used.

    Raises:
        Refused: ``to`` is behind a copied symbolic link, which might lead back to the user's files.
    """
    if source is None:
        for link in filter(Path.is_symlink, (to, *to.parents)):
            raise Refused(f"a bind mount uses the symbolic link {link.name}. Mount its target.")
        if not to.exists():
            to.mkdir(parents=True)
        return "missing"
    if source.exists() and not (source.is_dir() or source.is_file()):
        return "kept"  # A socket or a device that only the engine's host has.
    to.parent.mkdir(parents=True, exist_ok=True)
    entries, size = [], 0
    with nullcontext() if written else suppress(PermissionError):
        for path, status in walk(source):
            entries.append((path, status))
            size += status.st_size
            if size > MAX_BYTES or len(entries) > MAX_FILES:
                return "too large" if written else "kept"
    has_socket = any(stat.S_ISSOCK(status.st_mode) for _, status in entries)
    if not (written or has_socket or any(moved_text(*it, moves) for it in entries)):
        return "kept"
    for path, status in entries:
        # The user's own containers may be running, and may remove files.
        with suppress(FileNotFoundError):
            _copy_entry(path, status, to / path.relative_to(source), moves)
    return "copied"


def make_folder(path: Path, mode: int = 0o755) -> None:
    """Creates a folder that the engine will mount, unless it exists.

    Raises:
        Refused: the path has a symbolic link, which might lead to the user's own files on the host.
    """
    for part in (*reversed(path.parents), path):
        if part.is_symlink() or part.is_file():
            raise Refused(f"{part.name} is a file or a symbolic link. Name a folder with --data.")
    if not path.exists():
        path.mkdir(parents=True)
        path.chmod(mode)


def reset(folders: Sequence[tuple[Path, Path]]) -> int:
    """Replaces the content of folders, given as (original, folder). Returns the bytes removed.

    A folder that exists keeps its owner and permissions, because another service may have set them.
    """
    existing = {to: to.lstat() for _, to in folders if to.exists()}
    removed = 0
    for source, to in folders:
        make_folder(to)
        removed += remove_content(to)
        if copy(source, to, {}, written=True) != "copied":
            raise Refused(
                f"the data folder {to.name} starts with more than {MAX_BYTES >> 30} GiB or "
                f"{MAX_FILES:,} files. Name a smaller one with --data."
            )
        if to in existing:
            _copy_attributes(existing[to], to)
    return removed


def walk(path: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """A path and everything in it, each folder before its content. Links are not followed."""
    waiting = [path]
    while waiting:
        with suppress(FileNotFoundError):
            status = (path := waiting.pop()).lstat()
            yield path, status
            if stat.S_ISDIR(status.st_mode):
                waiting += path.iterdir()


def moved_text(path: Path, status: os.stat_result, moves: Mapping[str, str]) -> bytes:
    """The content of a small text file with replaced addresses. Empty if nothing changes."""
    if moves and stat.S_ISREG(status.st_mode) and status.st_size <= _MAX_TEXT_BYTES:
        with suppress(UnicodeDecodeError, FileNotFoundError):
            text = path.read_bytes().decode()
            if "\0" not in text and (changed := with_moved_addresses(text, moves)) != text:
                return changed.encode()
    return b""


def _copy_entry(path: Path, status: os.stat_result, to: Path, moves: Mapping[str, str]) -> None:
    if stat.S_ISDIR(status.st_mode):
        to.mkdir(exist_ok=True)
    elif stat.S_ISLNK(status.st_mode):
        to.symlink_to(path.readlink())
    elif not stat.S_ISREG(status.st_mode):
        return  # A socket or a pipe belongs to a running server.
    elif changed := moved_text(path, status, moves):
        to.write_bytes(changed)
    else:
        shutil.copyfile(path, to)
    _copy_attributes(status, to)


def _copy_attributes(status: os.stat_result, to: Path) -> None:
    os.chown(to, status.st_uid, status.st_gid, follow_symlinks=False)
    if not stat.S_ISLNK(status.st_mode):
        to.chmod(stat.S_IMODE(status.st_mode))
        os.utime(to, ns=(status.st_atime_ns, status.st_mtime_ns))
