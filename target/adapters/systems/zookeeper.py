"""ZooKeeper. Clients use the library kazoo."""

from __future__ import annotations

import re
import socket
import threading
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from harness.core.cluster import Place
from harness.core.errors import Failed
from harness.core.programs import Program
from harness.core.promises import MAJORITY, ON, SERVES
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.target import CustomTarget

LIMIT_S = 4
WAIT_S = 0.05
"""How long a call waits for a notification."""
READER = "/reader"
"""The node that clients write before a read, without the run's ending."""
LIST = b"list"
"""The data of a node whose sequential children are the elements of a list."""
SHORT = re.compile(r"[a-z0-9-]{1,256}")
"""Matches the elements that fit into the name of a node."""
JARS = "/usr/share/java"
SETTINGS = """\
dataDir=data
clientPort=2181
initLimit=10
syncLimit=5
maxClientCnxns=0
admin.enableServer=false
"""


class Plain:
    """A session at one server. The server answers reads from its own copy, which can be old."""

    reads = "from the server's own copy"
    value_type = str
    position: int | None = None
    """The id (zxid) of the transaction that wrote the value which the last call read or wrote."""

    def __init__(self, node: Node) -> None:
        from kazoo.client import KazooClient

        self.address = node.address(2181)
        self._reader = READER + node.mark
        often = {"max_tries": -1, "delay": 0.05, "max_delay": 0.3}
        self.zookeeper = KazooClient(str(self.address), connection_retry=often)
        self._has_session = False
        self._watched: str | None = None
        self._changed = threading.Event()
        # kazoo forgets its watches when it loses the connection.
        self.zookeeper.add_listener(lambda _: self._changed.set())

    def read(self, key: str) -> bytes | list[bytes] | None:
        """The value or the list of a key. None if there is none."""
        held, _ = self._found(key)
        return self._elements(key) if held == LIST else held

    def write(self, key: str, value: int) -> None:
        """Writes a key, and creates it if it does not exist."""
        from kazoo.exceptions import NodeExistsError, NoNodeError

        try:
            self._set(key, value)
        except NoNodeError:
            try:
                self._create(key, value)
            except NodeExistsError:
                self.write(key, value)

    def append(self, key: str, element: str) -> None:
        """Creates a sequential child of the key, and the key if it does not exist.

        A short element is also in the child's name, so that a read needs no request for its data.
        """
        from kazoo.exceptions import NodeExistsError, NoNodeError

        child = f"{key}/{element if SHORT.fullmatch(element) else ''}_"
        try:
            self._create(child, element, sequence=True)
        except NoNodeError:
            with suppress(NodeExistsError):
                self._connected().create(f"/{key}", LIST)
            self._create(child, element, sequence=True)

    def _elements(self, key: str) -> list[bytes]:
        """Children never change, so their names decide the state of the list."""
        session = self._connected()
        children, about = session.get_children(f"/{key}", include_data=True)
        children.sort(key=lambda name: name.partition("_")[2])
        asked = {name: session.get_async(f"/{key}/{name}") for name in children if name[0] == "_"}
        self.position = about.pzxid
        return [
            name.partition("_")[0].encode() or asked[name].get(timeout=LIMIT_S)[0] or b""
            for name in children
        ]

    def delete(self, key: str) -> None:
        """Deletes a key, if it exists."""
        from kazoo.exceptions import NoNodeError

        with suppress(NoNodeError):
            self._connected().delete(f"/{key}")

    def listen(self, key: str) -> list[bytes | None]:
        """Reads a key if its watch has fired, and sets the watch again."""
        from kazoo.exceptions import NoNodeError

        if key == self._watched and not self._changed.wait(WAIT_S):
            return []
        self._watched, value = None, None
        self._changed = changed = threading.Event()
        # Unlike get, exists also watches a key that has no value.
        if self._connected().exists(f"/{key}", watch=lambda _: changed.set()):
            with suppress(NoNodeError):
                value, _ = self._connected().get(f"/{key}")
        self._watched = key
        return [value]

    def cas(self, key: str, old: int | None, new: int) -> bool:
        """Writes a key if it has the expected value. Returns whether it did.

        Reads the key first, and then writes only if the version is still the same.
        """
        from kazoo.exceptions import BadVersionError, NodeExistsError

        try:
            held, version = self._found(key)
        except Exception as error:
            raise Failed(f"read failed: {str(error) or type(error).__name__}") from error
        if held != (None if old is None else str(old).encode()):
            return False
        try:
            if held is None:
                self._create(key, new)
            else:
                self._set(key, new, version)
        except NodeExistsError:
            return False
        except BadVersionError:
            # This is not a mismatch, because the other write may have set the same value.
            raise Failed("another write came first") from None
        return True

    def _set(self, key: str, value: int, version: int = -1) -> None:
        self.position = self._connected().set(f"/{key}", str(value).encode(), version).mzxid

    def _create(self, key: str, value: int | str, *, sequence: bool = False) -> None:
        data = str(value).encode()
        _, about = self._connected().create(f"/{key}", data, sequence=sequence, include_data=True)
        self.position = about.mzxid

    def _connected(self) -> Any:
        """The session, if it is connected. Otherwise the library would send a request later.

        The first call opens it. Each session is a transaction, and ``leader`` needs none.

        Raises:
            Failed: the session is not connected. The library is trying to connect again.
        """
        if not self._has_session:
            try:
                self._open_session()
            except Exception as error:
                raise Failed(f"no session: {str(error) or type(error).__name__}") from error
            self._has_session = True
        if not self.zookeeper.connected:
            raise Failed("no connection")
        return self.zookeeper

    def _open_session(self) -> None:
        self.zookeeper.start(LIMIT_S)

    def _found(self, key: str) -> tuple[bytes | None, int]:
        """The value and the version of a key."""
        from kazoo.exceptions import NoNodeError

        # Both requests are sent at once. The requests of a session are done in order, so the first
        # one has an answer if the second one has.
        before, found = self.prepare_read(), self._connected().get_async(f"/{key}")
        found.wait(LIMIT_S)
        if before is not None:
            before.get_nowait()
        try:
            held, about = found.get_nowait()
        except NoNodeError:
            return None, 0
        self.position = about.mzxid
        return held, about.version

    def prepare_read(self) -> Any:
        """Sends a request before each read, and returns it. Only subclasses need such a request."""

    def leader(self) -> bool:
        """Whether this server says that it leads, or that it is the only one."""
        return bool(re.search("Mode: (leader|standalone)", self._about_server()))

    def settings(self) -> Mapping[str, object]:
        """What this client asks for, and the versions."""
        from kazoo.version import __version__

        number = re.search(r"version: ([\d.]+)", self._about_server())
        return {
            "reads": self.reads,
            "retries": "none",
            "server": f"ZooKeeper {number[1] if number else ''}",
            "driver": f"kazoo {__version__}",
        }

    def _about_server(self) -> str:
        with socket.create_connection(self.address, LIMIT_S) as connection:
            connection.sendall(b"srvr")
            return connection.makefile("rb").read().decode(errors="replace")

    def close(self) -> None:
        """Ends the session."""
        self.zookeeper.stop()
        self.zookeeper.close()


class Sync(Plain):
    """A client that lets the server catch up with the leader before each read."""

    reads = "after sync"

    def prepare_read(self) -> Any:
        return self._connected().sync_async("/")


class Quorum(Plain):
    """A client that writes something before each read, so that the read is up to date.

    The write needs a majority, and the server has applied it when it answers.
    """

    reads = "after a write, which needs a majority"

    def _open_session(self) -> None:
        super()._open_session()
        self.zookeeper.ensure_path(self._reader)

    def prepare_read(self) -> Any:
        return self._connected().set_async(self._reader, b"")


class ZooKeeper(CustomTarget):
    """ZooKeeper 3.8, which orders writes by its own protocol, Zab."""

    name = "zookeeper"
    promise = "linearizable writes, and linearizable reads if a write precedes each read"
    failover = MAJORITY
    copies = ON
    after_disk_error = SERVES
    choices: Mapping[str, tuple[str, ...]] = {
        "reads": ("quorum", "sync", "plain"),
        "tick": ("500", "2000"),
    }
    programs = (
        Program("java", "default-jre-headless"),
        Program(f"{JARS}/zookeeper.jar", "libzookeeper-java", version=()),
        Program(f"{JARS}/slf4j-simple.jar", "libslf4j-java", version=()),
    )
    library = "kazoo"
    command = (
        "java -Xmx160m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn "
        # A follower logs here whether it gets a snapshot or only the missing writes.
        "-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.quorum.Learner=info "
        "-Dorg.slf4j.simpleLogger.showDateTime=true "
        "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSSZ "
        f"-cp {JARS}/zookeeper.jar:{JARS}/slf4j-simple.jar "
        "org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg"
    )

    def __init__(self, options: TargetOptions) -> None:
        self.caller = {"plain": Plain, "sync": Sync}.get(options.choices["reads"], Quorum)
        self._settings = f"{SETTINGS}tickTime={options.choices['tick']}"
        super().__init__(options)

    def _with_flags(self, argv: tuple[str, ...], flags: tuple[str, ...]) -> tuple[str, ...]:
        """Java gets them. With an argument after its file, ZooKeeper would run alone."""
        *java, main_class, file = argv
        return (*java, *flags, main_class, file)

    def settings(self) -> Mapping[str, object]:
        """The unit of the servers' time-outs."""
        return self._of_own_servers({"tickTime": f"{self._options.choices['tick']} ms"})

    def files(self, place: Place) -> Mapping[str, str]:
        numbered = list(enumerate(place.addresses.items(), start=1))
        servers = [f"server.{number}={address}:2888:3888" for number, (_, address) in numbered]
        number = next(number for number, (node, _) in numbered if node == place.node)
        return {"data/myid": str(number), "zoo.cfg": "\n".join([self._settings, *servers])}
