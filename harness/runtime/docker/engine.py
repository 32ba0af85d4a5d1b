"""The part of the Docker engine's API that this runtime uses.

Only this file imports Docker's SDK, and only when it is needed. Every method blocks and may be
called from any thread. Errors of the engine, the connection and the SDK are raised as an
:class:`EngineFailure` with a message of one line.
"""

from __future__ import annotations

import base64
import json
import os
import socket
import time
import traceback
from collections import defaultdict
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from ipaddress import ip_network
from itertools import chain, islice, zip_longest
from pathlib import PurePath
from typing import IO, TYPE_CHECKING, Any

from harness.core.capabilities.power import OtherFile
from harness.core.errors import EnvironmentFailure
from harness.core.platforms import or_netns

if TYPE_CHECKING:
    from docker import DockerClient

SERVICE = "com.docker.compose.service"
"""The label with the name of a container's service."""

_MOST_FILES = 100
_TIMEOUT_S = 30
"""The time limit of a single call. A busy engine needs a few seconds to start a container."""

_ALREADY_DONE = ("is not running", "is not paused", "is already paused")
"""Parts of the engine's error messages for requests that would change nothing.

An example is to pause a paused container. The HTTP status does not identify these errors reliably:
it is 409, or 500 in older versions.
"""


class EngineFailure(EnvironmentFailure):
    """The engine refused a request or does not answer. ``status`` is the HTTP status, or 0."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class NotFound(EngineFailure):
    """The engine has no such object."""


@dataclass(frozen=True, slots=True)
class ContainerSpec:
    """The settings of a new container. ``mounts`` are (path on the engine's host, path in the
    container). Its standard input closes with the first connection that was attached to it."""

    name: str
    image: str
    command: tuple[str, ...]
    labels: Mapping[str, str]
    hostname: str | None = None
    user: str = ""
    mounts: tuple[tuple[str, str], ...] = ()
    network: str | None = None
    address: str | None = None
    readable: tuple[tuple[str, str], ...] = ()
    """Like ``mounts``, but the container can only read them. A volume is given by its name."""
    publish: tuple[int, ...] = ()
    capabilities: tuple[str, ...] = ()
    security: tuple[str, ...] = ()
    host_namespaces: bool = False
    """Does the container use the host's namespaces for the network, processes and cgroups?"""
    devices: tuple[str, ...] = ()
    """Devices that the container may create and use, as device cgroup rules (``c 10:229 rwm``)."""
    volumes: tuple[tuple[str, str], ...] = ()
    """(name of a volume, path in the container)."""
    shared: tuple[tuple[str, str], ...] = ()
    """Like ``mounts``, but the host also sees what the container mounts in them."""
    hosts: Mapping[str, str] = field(default_factory=dict)
    """Name → address, for the container's ``/etc/hosts``."""


@dataclass(frozen=True, slots=True)
class DockerObject:
    """An object of the engine. ``kind`` is ``container``, ``volume``, ``network`` or ``image``;
    ``state`` is set for containers (``running``, …)."""

    id: str
    name: str
    labels: Mapping[str, str] = field(default_factory=dict)
    state: str = ""
    kind: str = "container"

    def __str__(self) -> str:
        return f"{self.kind} {self.name}" + (f" ({self.state})" if self.state else "")


@dataclass(frozen=True, slots=True)
class ContainerStatus:
    """The state of a container.

    - ``state``: the engine's word (``running``, ``paused``, ``exited``).
    - ``pid``: the first process, as numbered on the engine's host; 0 if there is none.
    - ``networks``: network → the container's address and the host's address in it.
    - ``health``: empty if the container has no health check.
    - ``ports``: container port → port on the host's loopback.
    - ``ipv6``: like ``networks``, for the networks that have IPv6.
    - ``ended_at``: the engine's time of the container's latest end.
    - ``names``: network → the names by which other containers in it know the container.
    """

    id: str
    name: str
    state: str
    pid: int
    networks: Mapping[str, tuple[str, str]]
    health: str = ""
    exit_code: int = 0
    ports: Mapping[int, int] = field(default_factory=dict)
    ipv6: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    names: Mapping[str, Collection[str]] = field(default_factory=dict)
    ended_at: str = ""
    stop_signal: str = "SIGTERM"

    def addresses_in(self, network: str) -> list[tuple[str, str]]:
        """The container's and the host's address in a network, for each version of IP."""
        return [it[network] for it in (self.networks, self.ipv6) if network in it]


@dataclass(frozen=True, slots=True)
class EngineInfo:
    """The engine's description of itself.

    ``system`` is the operating system of its host, or "Docker Desktop".
    """

    system: str
    kind: str
    architecture: str
    rootless: bool


def matcher_of(patterns: list[str]) -> Callable[[PurePath], bool]:
    """Says whether a relative path fits the patterns of a ``.dockerignore``."""
    from docker.utils.build import Pattern
    from docker.utils.fnmatch import fnmatchcase

    # The SDK's own matcher ignores case, and tries only one of the parent folders.
    rules = [rule for rule in map(Pattern, patterns) if rule.dirs]

    def is_ignored(path: PurePath) -> bool:
        names = [name.as_posix() for name in (path, *path.parents[:-1])]
        for rule in reversed(rules):
            if any(fnmatchcase(name, rule.cleaned_pattern) for name in names):
                return not rule.exclusion
        return False

    return is_ignored


class Engine:
    """A connection to the engine that the environment names (``DOCKER_HOST``, contexts)."""

    def __init__(self, client: DockerClient) -> None:
        self._client = client
        # Any, because the SDK has no types, and the stubs for it are incomplete.
        self._api: Any = client.api

    @classmethod
    def connect(cls, timeout_s: int = _TIMEOUT_S) -> Engine:
        """Connects to the engine.

        Raises:
            EngineFailure: the SDK is not installed, or no engine answers. The message says what to
                do.
        """
        try:
            import docker
        except ImportError:
            raise EngineFailure(
                "the docker package for Python is not installed: pip install docker"
            ) from None
        try:
            return cls(docker.from_env(timeout=timeout_s, max_pool_size=32))
        except (docker.errors.DockerException, OSError) as error:
            _close_unconnected(error)
            raise EngineFailure(_no_engine(error)) from None

    def close(self) -> None:
        """Closes the connections."""
        self._client.close()

    @property
    def address(self) -> str:
        """The engine's address."""
        return str(self._api.base_url)

    @property
    def is_local(self) -> bool:
        """Whether the engine is on this host, according to its address.

        Only then can containers use folders of this host.
        """
        local = ("http+docker://localhost", "http+docker://localunixsocket", "unix://", "npipe:")
        loopback = ("http://127.", "http://localhost", "http://[::1]")
        return self.address.startswith((*local, *loopback))

    def has_api(self, version: str) -> bool:
        """Whether the engine speaks this version of the API, or a later one."""
        from docker.utils import version_gte

        return bool(version_gte(self._api.api_version, version))

    def info(self) -> EngineInfo:
        """The engine's description of itself."""
        with _errors_named("asking the engine for its version"):
            info: Mapping[str, Any] = self._api.info()
        options = info.get("SecurityOptions") or []
        return EngineInfo(
            system=str(info.get("OperatingSystem", "")),
            kind=str(info.get("OSType", "linux")),
            architecture=str(info.get("Architecture", "")),
            rootless=any("rootless" in option for option in options),
        )

    # -- images ----------------------------------------------------------------------------------

    def has_image(self, tag: str) -> bool:
        """Does the engine have this image?"""
        try:
            with _errors_named(f"looking for image {tag}"):
                self._api.inspect_image(tag)
        except NotFound:
            return False
        return True

    def image_volumes(self, tag: str) -> list[str]:
        """The paths that an image declares as volumes. Empty if the engine lacks the image."""
        return [*(self._image_settings(tag).get("Volumes") or ())]

    def image_command(self, tag: str) -> list[str]:
        """An image's command, without its entry point."""
        return [*(self._image_settings(tag).get("Cmd") or ())]

    def _image_settings(self, tag: str) -> Mapping[str, Any]:
        with suppress(NotFound):
            return self.inspect_image(tag).get("Config") or {}
        return {}

    def inspect_image(self, tag: str) -> Mapping[str, Any]:
        """The engine's description of an image (Docker Engine API, "Inspect an image")."""
        with _errors_named(f"inspecting image {tag}"):
            return dict(self._api.inspect_image(tag))

    def export(self, image: str, labels: Mapping[str, str]) -> Generator[bytes, None, None]:
        """Yields the files of an image as a tar archive. No program of the image runs."""
        with _errors_named(f"exporting image {image}"):
            made = self._api.create_container(image, ["-"], labels=dict(labels))["Id"]
        try:
            with _errors_named(f"exporting image {image}"):
                yield from self._api.export(made)
        finally:
            self.remove(made)

    def fill(self, image: str, folders: Mapping[str, str], labels: Mapping[str, str]) -> None:
        """Copies files of an image into those folders of the engine's host that are empty.

        ``folders`` maps paths in the image to these folders. The engine fills volumes when it
        creates a container, so no program of the image runs.
        """
        from docker.types import DriverConfig, Mount

        mounts = [
            Mount(
                path,
                None,
                labels=dict(labels),
                driver_config=DriverConfig("local", {"type": "none", "o": "bind", "device": to}),
            )
            for path, to in folders.items()
        ]
        with _errors_named(f"copying {' '.join(folders)} from image {image}"):
            host = self._api.create_host_config(mounts=mounts, network_mode="none")
            made = self._api.create_container(image, ["-"], labels=dict(labels), host_config=host)
        self.remove(made["Id"])

    def images(self, label: str) -> list[DockerObject]:
        """The images that carry ``label``.

        An image with several tags has one entry for each tag. An image without a tag has one entry,
        with its id as the name.
        """
        with _errors_named("listing images"):
            answer = self._api.images(filters={"label": label})
        return [
            DockerObject(
                image["Id"],
                tag if tag != "<none>:<none>" else image["Id"],
                image.get("Labels") or {},
                kind="image",
            )
            for image in answer
            for tag in image.get("RepoTags") or ["<none>:<none>"]
        ]

    def pull(self, image: str, timeout_s: float) -> Generator[Mapping[str, Any], None, None]:
        """Pulls ``REPOSITORY:TAG``, and yields the engine's events. Closing this cancels the pull.

        ``timeout_s`` limits the wait for each event. The SDK's call has no time-out, so this sends
        the request itself (Docker Engine API, "Create an image").

        Raises:
            EngineFailure: the image was not pulled.
        """
        action = f"pulling {image}"
        repository, _, tag = image.rpartition(":")
        with (
            _errors_named(action),
            self._api.post(
                f"{self.address}/v{self._api.api_version}/images/create",
                params={"fromImage": repository, "tag": tag},
                headers=self._login_for(repository),
                stream=True,
                timeout=timeout_s,
            ) as response,
        ):
            for line in response.iter_lines():
                event = json.loads(line)
                # While the pull works, every line reports its progress.
                if reason := _error_in(event) or event.get("message"):
                    raise EngineFailure(f"{action}: {reason}", response.status_code)
                yield event

    def _login_for(self, repository: str) -> dict[str, bytes]:
        """The header with the user's ``docker login`` at the registry of a repository, if any."""
        from docker import auth, errors

        with suppress(errors.DockerException):  # A public image needs no working keychain.
            registry, _ = auth.resolve_repository_name(repository)
            if login := auth.get_config_header(self._api, registry):
                return {"X-Registry-Auth": login}
        return {}

    def import_image(self, archive: str, repository: str, tag: str, changes: list[str]) -> None:
        """Creates an image from the tar archive at the path ``archive``."""
        with _errors_named(f"importing {repository}:{tag}"):
            self._api.import_image_from_file(archive, repository, tag, changes)

    def build(self, context: IO[bytes], tag: str, arguments: Mapping[str, str]) -> None:
        """Builds an image from a tar archive that contains the Dockerfile.

        Raises:
            EngineFailure: a step failed; the message ends with its last output.
        """
        output: list[str] = []
        with _errors_named(f"building image {tag}"):
            events = self._api.build(
                fileobj=context,
                custom_context=True,
                tag=tag,
                buildargs=dict(arguments),
                rm=True,
                forcerm=True,
                decode=True,
                timeout=300,
            )
            for event in events:
                if reason := _error_in(event):
                    last = [*output[-1:], reason]
                    raise EngineFailure(f"building image {tag}: {': '.join(last)}")
                if line := str(event.get("stream", "")).strip():
                    output.append(line)

    def remove_image(self, tag: str) -> None:
        """Removes a tag of an image. The image itself is removed with its last tag."""
        with _errors_named(f"removing image {tag}"):
            self._api.remove_image(tag)

    # -- networks --------------------------------------------------------------------------------

    def subnets(self) -> list[str]:
        """The subnets of all networks."""
        with _errors_named("listing networks"):
            networks = self._api.networks()
        return [
            pool["Subnet"]
            for network in networks
            for pool in (network.get("IPAM") or {}).get("Config") or []
            if pool.get("Subnet")
        ]

    def host_addresses(self, network: str) -> list[str]:
        """The host's addresses in an internal bridge, whose containers may name no gateway."""
        with _errors_named(f"inspecting network {network}"):
            found = self._api.inspect_network(network)
        is_isolated = "isolated" in (found.get("Options") or {}).values()
        if found.get("Driver") != "bridge" or not found.get("Internal") or is_isolated:
            return []
        return [
            pool.get("Gateway") or str(ip_network(pool["Subnet"], strict=False)[1])
            for pool in (found.get("IPAM") or {}).get("Config") or ()
            if pool.get("Gateway") or (pool.get("Subnet") and not pool.get("IPRange"))
        ]

    def bridge(self) -> str | None:
        """The interface by which the engine's host reaches its containers. Podman names none."""
        with _errors_named("inspecting the default network"):
            options = self._api.inspect_network("bridge").get("Options") or {}
        name: str | None = options.get("com.docker.network.bridge.name")
        return name

    def create_network(
        self, name: str, subnet: str, gateway: str, bridge: str, labels: Mapping[str, str]
    ) -> str:
        """Creates a bridge network and returns its id.

        Raises:
            EngineFailure: with ``status`` 403 if the subnet overlaps another network's.
        """
        from docker.types import IPAMConfig, IPAMPool

        with _errors_named(f"creating network {name}"):
            answer = self._api.create_network(
                name,
                driver="bridge",
                ipam=IPAMConfig(pool_configs=[IPAMPool(subnet=subnet, gateway=gateway)]),
                options={"com.docker.network.bridge.name": bridge},
                labels=dict(labels),
            )
        return str(answer["Id"])

    def join(self, container: str, network: str) -> None:
        """Connects a container to a further network."""
        with _errors_named(f"joining network {network}"):
            self._api.connect_container_to_network(container, network)

    def members(self, networks: Collection[str]) -> list[ContainerStatus]:
        """The running containers that are in one of these networks."""
        with _errors_named("listing containers"):
            answer = self._api.containers(filters={"network": list(networks)})
        found = []
        for item in answer:
            with suppress(NotFound):
                found.append(self.inspect(item["Id"]))
        return found

    def volume_settings(self, name: str) -> dict[str, Any]:
        """A volume's ``driver_opts`` as in a Compose file, if its driver is ``local``."""
        with _errors_named(f"inspecting volume {name}"):
            found = self._api.inspect_volume(name)
        return {"driver_opts": found.get("Options")} if found.get("Driver") == "local" else {}

    def mounts_of(self, container: str) -> list[tuple[str, str, bool]]:
        """A container's mounts, as (volume's name or host's path, path inside, writable)."""
        with _errors_named(f"inspecting container {container}"):
            mounts = self._api.inspect_container(container)["Mounts"]
        return [
            (mount.get("Name") or mount["Source"], mount["Destination"], mount["RW"])
            for mount in mounts
            if mount["Type"] in ("volume", "bind")
        ]

    def has_path(self, path: str, image: str, labels: Mapping[str, str]) -> bool:
        """Whether a path exists on the engine's host. No program of the image runs."""
        probe = ContainerSpec("", image, ("-",), labels, readable=((path, "/probe"),))
        try:
            self.remove(self.create(probe))
        except EngineFailure as error:
            if not error.status:
                raise
            return False
        return True

    def create_volume(
        self, name: str, labels: Mapping[str, str], options: Mapping[str, str] | None = None
    ) -> str:
        """Creates a volume of the driver ``local``, and returns its path on the engine's host."""
        with _errors_named(f"creating volume {name}"):
            made = self._api.create_volume(name, driver_opts=options, labels=dict(labels))
        return str(made["Mountpoint"])

    def claim(self, name: str, labels: Mapping[str, str]) -> bool:
        """Creates an empty volume. False if it exists with other labels, which it then keeps."""
        with _errors_named(f"creating volume {name}"):
            return bool(self._api.create_volume(name, labels=dict(labels))["Labels"] == labels)

    # -- containers ------------------------------------------------------------------------------

    def containers(self, label: str) -> list[DockerObject]:
        """Containers that carry ``label``, stopped ones as well."""
        with _errors_named("listing containers"):
            answer = self._api.containers(all=True, filters={"label": label})
        return [
            DockerObject(
                item["Id"],
                (item.get("Names") or [item["Id"]])[0].lstrip("/"),
                item.get("Labels") or {},
                item.get("State", ""),
            )
            for item in answer
        ]

    def objects(self, label: str) -> list[DockerObject]:
        """Containers, volumes and networks that carry ``label``, in an order in which they can be
        removed."""
        filters = {"label": label}
        with _errors_named("listing volumes and networks"):
            volumes = self._api.volumes(filters=filters)["Volumes"] or []
            networks = self._api.networks(filters=filters)
        others = [("volume", it["Name"], it) for it in volumes]
        others += [("network", it["Id"], it) for it in networks]
        return self.containers(label) + [
            DockerObject(id_, it["Name"], it["Labels"] or {}, kind=kind) for kind, id_, it in others
        ]

    def inspect(self, container: str) -> ContainerStatus:
        """The state of a container, by name or id.

        Raises:
            NotFound: there is none.
        """
        with _errors_named(f"inspecting container {container[:40]}"):
            found: Mapping[str, Any] = self._api.inspect_container(container)
        state, settings = found["State"], found["NetworkSettings"]
        networks, config = settings.get("Networks") or {}, found.get("Config") or {}
        own = str(found["Name"]).lstrip("/")
        host = ".".join(filter(None, (config.get("Hostname"), config.get("Domainname"))))
        known = own, host, config.get("Hostname"), (config.get("Labels") or {}).get(SERVICE)
        return ContainerStatus(
            found["Id"],
            own,
            "paused" if state.get("Paused") else str(state["Status"]),
            int(state.get("Pid") or 0),
            {
                name: (network["IPAddress"], network["Gateway"])
                for name, network in networks.items()
                if network.get("IPAddress")
            },
            str((state.get("Health") or {}).get("Status", "")),
            int(state.get("ExitCode") or 0),
            {
                int(inside.partition("/")[0]): int(outside[0]["HostPort"])
                for inside, outside in (settings.get("Ports") or {}).items()
                if outside
            },
            {
                name: (network["GlobalIPv6Address"], network["IPv6Gateway"])
                for name, network in networks.items()
                if network.get("GlobalIPv6Address")
            },
            {
                name: {*filter(None, known), *(it.get("Aliases") or ())}
                for name, it in networks.items()
            },
            str(state.get("FinishedAt", "")),
            config.get("StopSignal") or "SIGTERM",
        )

    def image_of(self, container: str) -> str:
        """The id of the image from which a container was made."""
        with _errors_named(f"inspecting container {container[:40]}"):
            return str(self._api.inspect_container(container)["Image"])

    def changed_files(self, container: str) -> list[OtherFile]:
        """Files that differ from those of the image. Of many files, each folder gives some."""
        with _errors_named("listing a container's changes"):
            paths = sorted(change["Path"] for change in self._api.diff(container) or ())
        folders = defaultdict[str, list[str]](list)
        for path in paths:
            folders[path.rpartition("/")[0]].append(path)
        in_turn = chain(*zip_longest(*map(reversed, folders.values())))
        files = islice((path for path in in_turn if path and path not in folders), _MOST_FILES)
        return [file for path in files if (file := self._regular_file(container, path))]

    def _regular_file(self, container: str, path: str) -> OtherFile | None:
        api = self._api
        url = f"{api.base_url}/v{api.api_version}/containers/{container}/archive"
        with _errors_named("inspecting a container's file"):
            answer = api.head(url, params={"path": path}, timeout=_TIMEOUT_S)
        if not (header := answer.headers.get("X-Docker-Container-Path-Stat")):
            return None  # It was removed.
        status = json.loads(base64.b64decode(header))
        changed = datetime.fromisoformat(status["mtime"]).timestamp()
        # Go keeps the type of a file above its permissions.
        return OtherFile(path, status["size"], changed) if status["mode"] <= 0o777 else None

    def kill(self, container: str) -> None:
        """Kills all processes of a container. Does nothing if the container has ended."""
        self._signal("killing a container", self._api.kill, container)

    def set_restart_policy(self, container: str, policy: Mapping[str, Any]) -> Mapping[str, Any]:
        """Sets when the engine restarts a container. Returns the policy that it had."""
        with _errors_named("changing a container's restart policy"):
            old = self._api.inspect_container(container)["HostConfig"]["RestartPolicy"]
            if (old["Name"] or "no") != (policy["Name"] or "no"):
                self._api.update_container(container, restart_policy=dict(policy))
        return dict(old)

    def wait(self, container: str) -> None:
        """Waits until the container has ended."""
        with _errors_named("waiting for a container's end"):
            self._api.wait(container)

    def stop(self, container: str, timeout_s: int) -> None:
        """Sends the container's stop signal, and SIGKILL after the timeout."""
        self._signal("stopping a container", self._api.stop, container, timeout=timeout_s)

    def pause(self, container: str) -> None:
        """Freezes all processes. Does nothing if the container is paused."""
        self._signal("pausing a container", self._api.pause, container)

    def unpause(self, container: str) -> None:
        """Lets all processes continue. Does nothing if the container is not paused."""
        self._signal("resuming a container", self._api.unpause, container)

    def _signal(self, action: str, call: Any, container: str, **options: object) -> None:
        try:
            with _errors_named(action):
                call(container, **options)
        except EngineFailure as error:
            if not any(text in str(error) for text in _ALREADY_DONE):
                raise

    def log(self, container: str, *, timestamps: bool = False) -> bytes:
        """Everything that the container wrote to standard output and standard error."""
        with _errors_named("reading a container's log"):
            return bytes(self._api.logs(container, stdout=True, stderr=True, timestamps=timestamps))

    def create(self, spec: ContainerSpec) -> str:
        """Creates a container and returns its id. The engine removes it when it ends."""
        from docker.types import Mount

        api = self._api
        network = None
        if spec.network is not None:
            endpoint = api.create_endpoint_config(ipv4_address=spec.address)
            network = api.create_networking_config({spec.network: endpoint})
        with _errors_named(f"creating container {spec.name}"):
            host = api.create_host_config(
                auto_remove=True,
                mounts=[
                    *(Mount(inside, outside, "bind") for outside, inside in spec.mounts),
                    *(
                        Mount(to, source, "bind", read_only=True)
                        if source.startswith("/")
                        else Mount(to, source, read_only=True, no_copy=True)
                        for source, to in spec.readable
                    ),
                    *(Mount(to, name) for name, to in spec.volumes),
                    *(Mount(to, it, "bind", propagation="rshared") for it, to in spec.shared),
                ],
                extra_hosts=dict(spec.hosts) or None,
                cap_drop=["ALL"],
                cap_add=list(spec.capabilities) or None,
                security_opt=list(spec.security) or None,
                device_cgroup_rules=list(spec.devices) or None,
                network_mode="host" if spec.host_namespaces else spec.network,
                pid_mode="host" if spec.host_namespaces else None,
                cgroupns="host" if spec.host_namespaces else None,
                # Nodes' homes belong to users of the host, so an engine that maps user ids must not
                # do so here.
                userns_mode="host",
                port_bindings=dict.fromkeys(spec.publish, ("127.0.0.1", None)) or None,
            )
            answer = api.create_container(
                spec.image,
                list(spec.command),
                name=spec.name,
                hostname=spec.hostname,
                user=spec.user,
                labels=dict(spec.labels),
                host_config=host,
                networking_config=network,
                ports=list(spec.publish) or None,
                stdin_open=True,
            )
        return str(answer["Id"])

    def start(self, container: str) -> None:
        """Starts a container that was created."""
        with _errors_named("starting a container"):
            self._api.start(container)

    def attach(self, container: str) -> socket.socket:
        """Connects to a container's standard input and output
        (:mod:`harness.runtime.docker.attached`).

        Call this before the container starts, or its first output is lost.
        """
        with _errors_named("attaching to a container"):
            params = {"stdin": 1, "stdout": 1, "stderr": 1, "stream": 1}
            raw = self._api.attach_socket(container, params=params)
            # The SDK returns a file on a socket that stays in its connection pool and is never
            # closed. Duplicate the descriptor and close the SDK's, because containers end when this
            # connection is closed.
            try:
                return socket.socket(fileno=os.dup(raw.fileno()))
            finally:
                raw._response.close()

    def execute(
        self,
        container: str,
        argv: Sequence[str],
        *,
        env: Mapping[str, str],
        user: str,
        workdir: str,
    ) -> str:
        """Starts a process in a container. Returns the ID for :meth:`exit_code_of`."""
        with _errors_named(f"starting {argv[0]} in a container"):
            created = self._api.exec_create(
                container, list(argv), environment=dict(env), user=user, workdir=workdir
            )
            self._api.exec_start(created["Id"], detach=True)
        return str(created["Id"])

    def exit_code_of(self, execution: str) -> int | None:
        """The exit code of a process of :meth:`execute`. None until the engine knows it."""
        with _errors_named("inspecting a process in a container"):
            found = self._api.exec_inspect(execution)
        return None if found["Running"] else found["ExitCode"]

    def remove(self, id_: str, kind: str = "container") -> None:
        """Removes a container (which ends it), a volume or a network by its id. Does nothing if it
        is gone.

        Returns when the engine no longer lists it.
        """
        call = getattr(self._api, f"remove_{kind}")
        options = {"v": True, "force": True} if kind == "container" else {}
        deadline = time.monotonic() + _TIMEOUT_S
        while True:
            try:
                with _errors_named(f"removing {kind} {id_[:40]}"):
                    call(id_, **options)
            except NotFound:
                return
            except EngineFailure as error:
                # 409: the container ended and is being removed. 403 or 409: the engine releases the
                # networks and volumes of a removed container a moment later.
                if error.status not in (403, 409) or time.monotonic() > deadline:
                    raise
                time.sleep(0.01)


@contextmanager
def _errors_named(action: str) -> Iterator[None]:
    """Converts errors of the SDK and its libraries to an :class:`EngineFailure`.

    The message is one line and begins with ``action``.
    """
    import requests
    from docker.errors import APIError, DockerException

    try:
        yield
    except APIError as error:
        reason = (error.explanation or str(error)).strip().replace("\n", " ")
        kind = NotFound if error.status_code == 404 else EngineFailure
        raise kind(f"{action}: {reason}", error.status_code or 0) from None
    except (DockerException, requests.RequestException, OSError) as error:
        _close_unconnected(error)
        raise EngineFailure(f"{action}: the engine does not answer ({_cause(error)})") from None


def _close_unconnected(error: BaseException | None) -> None:
    """Closes the socket that the SDK leaves open if it cannot connect.

    The garbage collector would warn of it at any later time, and so fail some test of the user.
    Only the traceback still refers to this socket.
    """
    while error is not None:
        for frame, _ in traceback.walk_tb(error.__traceback__):
            if frame.f_globals.get("__name__") == "docker.transport.unixconn":
                for value in frame.f_locals.values():
                    if isinstance(value, socket.socket):
                        value.close()
        error = error.__context__


def _error_in(event: Mapping[str, Any]) -> str:
    """The failure in an event of a pull or a build, if any. The field ``error`` is deprecated."""
    detail = event.get("errorDetail") or {}
    return str(detail.get("message") or event.get("error") or detail or "").strip()


def _no_engine(error: Exception) -> str:
    cause = _cause(error)
    if "Permission denied" in cause:
        return (
            f"this user may not open the Docker engine's socket: join the group docker{or_netns()}"
        )
    return f"no Docker engine answers ({cause}): start it{or_netns()}"


def _cause(error: BaseException) -> str:
    """The message of the innermost error in a chain of connection errors."""
    seen = set()
    innermost: BaseException = error
    queue: list[BaseException] = [error]
    while queue:
        item = queue.pop()
        if id(item) in seen:
            continue
        seen.add(id(item))
        if isinstance(item, OSError) and item.strerror:
            return item.strerror
        innermost = item
        nested = [item.__cause__, item.__context__, *item.args]
        queue += [it for it in nested if isinstance(it, BaseException)]
    return str(innermost).splitlines()[0][:200] if str(innermost) else type(innermost).__name__
