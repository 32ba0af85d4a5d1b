"""Gives the images that a Compose file builds tags of the harness, so that the user's tags stay.

A tag depends on the user's name for the image and on the folder of its build. So each build
replaces the one before it, and two checkouts never test each other's code.
"""

from __future__ import annotations

import hashlib
import re
from typing import Any

from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_nodes import is_active

REPOSITORY = "quorum-harness-compose"


def users_image(file: File, service: str) -> str:
    """The user's name for a service's image. Compose chooses it if the file does not."""
    return str(file["services"][service].get("image") or f"{file['name']}-{service}")


def image_of(file: File, service: str) -> str:
    """The image from which a run starts a service."""
    if "build" in file["services"][service]:
        return _own_tag(file, service)
    return image_for(file, users_image(file, service))


def image_for(file: File, image: str) -> str:
    """The image that a run uses where the user names ``image``."""
    builder = builder_of(file, image)
    return _own_tag(file, builder) if builder else image


def builders(file: File) -> list[str]:
    """The services whose images a run builds."""
    services = file["services"]
    return [name for name in services if "build" in services[name] and is_active(services[name])]


def builder_of(file: File, image: str) -> str:
    """The service that builds an image. Empty if there is none."""
    wanted = _normal_form(image)
    found = (name for name in builders(file) if _normal_form(users_image(file, name)) == wanted)
    return next(found, "")


def build_of(file: File, service: str) -> dict[str, Any]:
    """A copy of a service's ``build``, in the long syntax."""
    build = file["services"][service]["build"]
    return {"context": build} if isinstance(build, str) else {"context": ".", **build}


def _own_tag(file: File, service: str) -> str:
    image = _normal_form(users_image(file, service))
    origin = f"{image} {build_of(file, service)['context']}"
    digest = hashlib.sha256(origin.encode(errors="replace")).hexdigest()[:12]
    readable = "-".join(re.findall(r"[A-Za-z0-9]+", image))[:100]
    return f"{REPOSITORY}:{readable}-{digest}"


def _normal_form(image: str) -> str:
    """A name without the parts that Docker adds to it."""
    return re.sub(r"^((index\.)?docker\.io/)?(library/)?|:latest$", "", image)
