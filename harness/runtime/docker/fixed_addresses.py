"""Finds addresses that would keep their old value if a run moved a Compose file's subnets.

Only one run at a time can have the subnets that the file sets. Further runs get others, and their
addresses are replaced in the file and in small mounted texts. That is true to the file only if
nothing else has these addresses. A script may append the last part of an address itself, so the
search is for the beginning. It also finds the ranges around a subnet, as in rules for access.

The search cannot see into compressed files. If a run then fails to start, it is repeated alone.
"""

from __future__ import annotations

import json
import stat
import tarfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import closing
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_network
from itertools import chain
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryFile
from typing import IO, TypeAlias

from harness.agent.disk import copies
from harness.runtime.docker import bind_mounts, compose, images, subnets
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import image_for, users_image
from harness.runtime.docker.compose_nodes import has_container, is_active
from harness.runtime.docker.engine import Engine, EngineFailure
from harness.runtime.docker.owner import Owner, labels
from harness.runtime.docker.user_volumes import user_volume

_CHUNK_BYTES = 1 << 20
_NEW_RANGE = b"10.0.0.0"
"""The private range of the subnets that replace those of the user."""
_Part: TypeAlias = tuple[str, Iterable[bytes] | None]
"""A name and its content. None stands for unknown data."""


def holder(
    file: File, folder: Path, code: Collection[Path], texts: Mapping[str, str], upgrade: str
) -> str:
    """Names the first thing that has such an address, or that cannot be read. Empty if none does.

    Args:
        folder: that of the Compose file.
        code: further files, which no run changes.
        texts: further texts, by their names.
        upgrade: a further image, if any.
    """
    moves = subnets.moves("", fixed := compose.fixed_subnets(file), fixed)
    wanted = beginnings(fixed, json.dumps(file))
    with closing(Engine.connect()) as engine:
        parts = chain(
            ((name, [text.encode(errors="replace")]) for name, text in texts.items()),
            ((str(path), _content(path)) for path in sorted(code)),
            _parts_of(file, folder, upgrade, moves, engine),
        )
        for name, chunks in parts:
            try:
                if chunks is None or contains(chunks, wanted):
                    return name
            except OSError:
                return name
    return ""


def beginnings(fixed: Iterable[str], text: str) -> set[bytes]:
    """How a text's addresses in these subnets begin, and the ranges around them, in lower case."""
    found = set()
    for subnet in (ip_network(one, strict=False) for one in fixed):
        found |= _ranges_around(subnet)
        if subnet.version == 4:
            inside = (
                address
                for address in copies.IPV4.findall(text)
                if subnets.is_in(address, [str(subnet)])
            )
            found |= {address.rpartition(".")[0] + "." for address in inside}
        else:
            groups = str(subnet.network_address).partition("::")[0].split(":")
            for width in (1, 4):  # Leading zeros are optional.
                found.add("".join(f"{group.zfill(width)}:" for group in groups))
    return {beginning.encode() for beginning in found}


def _ranges_around(subnet: IPv4Network | IPv6Network) -> set[str]:
    """The first address of each range that a moved subnet would leave, and its wildcards."""
    found = set()
    for length in range(8, subnet.prefixlen + 1):
        around = subnet.supernet(new_prefix=length)
        if subnets.has_spare_pool(around):
            continue
        first = str(around.network_address)
        found.add(first if subnet.version == 4 else str(around))
        if subnet.version == 4 and length % 8 == 0:
            stem = ".".join(first.split(".")[: length // 8])
            found |= {f"{stem}.%", f"{stem}.*"}
    return found


def contains(chunks: Iterable[bytes], wanted: Collection[bytes]) -> bool:
    """Whether a stream has one of these texts, even across two chunks.

    Ranges do not count beside the range of the new subnets. Many libraries list all private ones.
    """
    sought = {*wanted, _NEW_RANGE}
    found, tail, longest = set[bytes](), b"", max(map(len, sought))
    for chunk in chunks:
        data = tail + chunk.lower()
        found |= {text for text in sought if text in data}
        tail = data[-longest:]
    if _NEW_RANGE in found:
        return any(not text.endswith(b".0") for text in found)
    return bool(found)


def _parts_of(
    file: File, folder: Path, upgrade: str, moves: Mapping[str, str], engine: Engine
) -> Iterator[_Part]:
    """What the containers of a moved run get, the cheapest first."""
    services = {name: one for name, one in file["services"].items() if is_active(one)}
    marks = labels(f"probe-{token_hex(4)}", Owner.here(), "probe")
    yield "the Compose file", [json.dumps(compose.with_moved_subnets(file, moves)).encode()]
    for name, service in services.items():  # All runs share one image.
        yield f"the build of {name}", [json.dumps(service.get("build")).encode()]
    for name, volume in (file.get("volumes") or {}).items():
        if user_volume(name, volume or {}):
            yield f"the volume {name}", None
    for kind in ("configs", "secrets"):
        for name, entry in (file.get(kind) or {}).items():
            if path := (entry or {}).get("file"):
                yield f"{name} in {kind}", _content(folder / path)

    def engine_has(path: Path) -> bool:
        image = images.existing(engine)
        return not image or engine.has_path(str(path), image, marks)

    for source in bind_mounts.sources(file, folder, engine_has):
        if source.exists:
            yield from _mounted(source.path, moves)
    used = (users_image(file, name) for name, one in services.items() if has_container(one))
    for image in filter(None, dict.fromkeys((*used, upgrade))):
        yield from _image(engine, file, image, marks)


def _content(path: Path) -> Iterator[bytes]:
    with path.open("rb") as opened:
        yield from _chunks(opened)


def _chunks(opened: IO[bytes]) -> Iterator[bytes]:
    return iter(partial(opened.read, _CHUNK_BYTES), b"")


def _mounted(top: Path, moves: Mapping[str, str]) -> Iterator[_Part]:
    """The files of a mount in a moved run. They are unknown if a run cannot copy them."""
    try:
        top.stat()  # Only the engine may see it.
        size = 0
        for count, (path, status) in enumerate(copies.walk(top), start=1):
            size += status.st_size
            if size > copies.MAX_BYTES or count > copies.MAX_FILES:
                raise OSError(f"{top} is too large")
            if stat.S_ISREG(status.st_mode):
                moved = copies.moved_text(path, status, moves)
                yield str(path), [moved] if moved else _content(path)
    except OSError:
        yield str(top), None


def _image(engine: Engine, file: File, name: str, marks: Mapping[str, str]) -> Iterator[_Part]:
    """The settings and the files of the image that the user calls ``name``."""
    image, whole = image_for(file, name), f"the image {name}"
    advice = "" if image == name else ". If no server reads this file, add it to .dockerignore"
    try:
        yield whole, [json.dumps(engine.inspect_image(image).get("Config")).encode()]
        with TemporaryFile() as exported:
            exported.writelines(engine.export(image, marks))
            exported.seek(0)
            with tarfile.open(fileobj=exported) as archive:
                for entry in filter(tarfile.TarInfo.isfile, archive):
                    content = archive.extractfile(entry)
                    yield f"/{entry.name} of {whole}{advice}", content and _chunks(content)
    except (OSError, EngineFailure, tarfile.TarError):
        yield whole, None
