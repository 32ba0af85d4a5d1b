"""A Compose file whose images are unpacked."""

from __future__ import annotations

from dataclasses import dataclass

from harness.agent.servers.containers import Owner, Service


@dataclass(frozen=True, slots=True)
class Project:
    """Everything that a run needs to know about a Compose file. Equal input gives an equal project.

    A source is a path of the host, or a path that stands for a volume.

    Attributes:
        why_nodes: why these services are the nodes. Empty if the user chose them.
        lacks_data: why disk faults are not possible. None if they are.
        about_data: a line that names the data folders.
        binds: the mounted files and folders of the host, each with the owners in it.
        volumes: (service, target, source, permissions). An empty source gets the content that the
            service's image has at the target, if there is a target.
        data: node → its data folders, as (source of the initial content, source on its disk).
        preparers: the services that complete this initial content.
        observers: the services that stay with the majority in a partition.
        ports: (published port, service, its port).
    """

    nodes: tuple[str, ...]
    why_nodes: str
    lacks_data: str | None
    about_data: str
    services: dict[str, Service]
    binds: dict[str, tuple[Owner, ...]]
    volumes: tuple[tuple[str, str, str, int], ...]
    data: dict[str, tuple[tuple[str, str], ...]]
    preparers: tuple[str, ...]
    observers: tuple[str, ...]
    ports: tuple[tuple[int, str, int], ...]
