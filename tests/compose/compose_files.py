"""Writes Compose files, and inspects what their runs leave."""

from __future__ import annotations

import json
import os
import shutil
import stat
import subprocess

from harness.runtime.docker.owner import CONTEXT
from tests.programs.redirected_store import SCRIPT
from tests.support import audit


def docker(*words):
    return subprocess.run(["docker", *words], check=True, capture_output=True, text=True).stdout


def inside(container, program):
    return docker("exec", container, "python3", "-c", program).strip()


def left_over():
    """The containers, networks and volumes of the runs of this process."""
    volumes = docker("volume", "ls", "--format", "{{.Labels}}").splitlines()
    return [*audit.on_engine(os.getpid()), *(it for it in volumes if f'"pid":{os.getpid()},' in it)]


def built_images(folder):
    """The images that runs have built from a folder."""
    listed = docker("images", "--quiet", "--filter", f"label={CONTEXT}={folder}")
    return [*dict.fromkeys(listed.split())]


def remove_built_images(folder):
    if found := built_images(folder):
        docker("rmi", *found)


def write(folder, services, **more):
    """Writes a Compose file, and the server that its services mount."""
    shutil.copy(SCRIPT, folder / "server.py")
    path = folder / "docker-compose.yml"
    path.write_text(json.dumps({"services": services, **more}))
    return str(path)


def node(image, name, leader="b=b", **more):
    volumes = ["./server.py:/server.py:ro", *more.pop("volumes", ())]
    command = ["python3", "/server.py", name, leader]
    return {"image": image, "command": command, "volumes": volumes, **more}


def state_of(folder):
    """Everything about a folder that a write would change.

    Links are not followed, because /etc/mtab of an image leads to the mounts of this host.
    """
    state = {}
    for path in (folder, *folder.rglob("*")):
        status = path.lstat()
        content = stat.S_ISREG(status.st_mode) and status.st_size < 9999 and path.read_bytes()
        state[path] = content, status[:7], status.st_ctime_ns
    return state


FILL = "import os; os.mkdir('/db', 0o700); open('/db/seed', 'w').write('image'); "
FILL += "os.symlink('seed', '/db/link'); os.chown('/db', 70, 70)"
