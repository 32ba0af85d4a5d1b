"""Registers, sets and lists in a bare Git repository, with a tag on a JSON blob for each key."""

import fcntl
import json
from contextlib import suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import dulwich
from dulwich import porcelain
from dulwich.file import FileLocked
from dulwich.objects import Blob
from dulwich.repo import Repo

from harness import Failed, Node


def _ref(key: str) -> bytes:
    return f"refs/tags/{key}".encode()


def _blob(value: object) -> Blob:
    return Blob.from_string(json.dumps(value).encode())


def _prepare(path: Path) -> None:
    for stale_lock in [*path.rglob("*.lock")]:
        stale_lock.unlink()
    if not path.exists():
        with Repo.init_bare(mkdtemp(dir=path.parent)) as repo:
            config = repo.get_config()
            config.set("core", "fsyncObjectFiles", True)
            config.write_to_path()
            Path(repo.path).rename(path)


class Store:
    value_type = str

    def __init__(self, node: Node) -> None:
        path = Path(node.data, "test.git")
        # Git leaves a crashed process's locks to the operator. Only a sole user may remove them.
        self.users = Path(node.data, "users").open("a")  # noqa: SIM115
        with suppress(BlockingIOError):
            fcntl.flock(self.users, fcntl.LOCK_EX | fcntl.LOCK_NB)
            _prepare(path)
        fcntl.flock(self.users, fcntl.LOCK_SH)
        self.repo = Repo(path)

    def _store(self, value: object) -> bytes:
        self.repo.object_store.add_object(blob := _blob(value))
        return blob.id

    def read(self, key: str) -> Any:
        try:
            return json.loads(self.repo[_ref(key)].data)
        except KeyError:
            return None

    def write(self, key: str, value: str) -> None:
        try:
            self.repo.refs[_ref(key)] = self._store(value)
        except FileLocked as error:
            raise Failed("locked") from error

    def cas(self, key: str, old: object, new: object) -> bool:
        try:
            if old is None:
                return self.repo.refs.add_if_new(_ref(key), self._store(new))
            return self.repo.refs.set_if_equals(_ref(key), _blob(old).id, self._store(new))
        except FileLocked as error:
            raise Failed("locked") from error

    def delete(self, key: str) -> None:
        self.repo.refs.remove_if_equals(_ref(key), None)

    def append(self, key: str, element: str) -> None:
        old = self.read(key)
        if not self.cas(key, old, [*(old or ()), element]):
            raise Failed("conflict")

    add = append

    def compact(self) -> None:
        porcelain.gc(self.repo)

    def settings(self) -> dict[str, object]:
        return {"server": f"Dulwich {dulwich.__version__}", "core.fsyncObjectFiles": True}

    def close(self) -> None:
        self.repo.close()
        self.users.close()
