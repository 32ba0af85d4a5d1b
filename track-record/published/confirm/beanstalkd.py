"""beanstalkd 1.13 delivers a job of zeros, loses a job in a compaction, and omits syncs.

Promise: with ``-b``, the server recovers its jobs at the next start, and with ``-f0`` it syncs
each write (``man beanstalkd``). It ignores a record that was not written completely
(https://github.com/beanstalkd/beanstalkd/issues/546).

Run ``python3 beanstalkd.py``, with strace and libfaketime. The exit code is 0 if all bugs show.
"""

import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory


@contextmanager
def server(folder: str, *fault: str) -> Iterator[Callable[[str], bytes]]:
    """Yields a function that sends a command. The server is killed at the end."""
    command = ["beanstalkd", "-l", f"unix:{folder}/socket", "-b", folder, "-f0", "-s8192"]
    tracer = (
        ["strace", "-D", "-o", f"{folder}/trace", "-P", f"{folder}/binlog.1", *fault]
        if fault
        else []
    )
    with subprocess.Popen([*tracer, *command]) as process, socket.socket(socket.AF_UNIX) as link:

        def ask(line: str) -> bytes:
            link.sendall(f"{line}\r\n".encode())
            return link.recv(4096)

        try:
            link.settimeout(5)
            while link.connect_ex(f"{folder}/socket") and process.poll() is None:
                time.sleep(0.05)
            yield ask
        finally:
            process.kill()


def delivers_zeros() -> bool:
    """A record takes several writes to a file of zeros, and has no checksum."""
    for write in range(1, 10):
        with TemporaryDirectory() as folder:
            with (
                server(folder, f"--inject=write:signal=KILL:when={write}") as ask,
                suppress(OSError),
            ):
                ask("put 0 0 60 5\r\nhello")
            with server(folder) as ask:
                answer = ask("reserve-with-timeout 0")
        print(f"killed before write {write}: {answer!r}")
        if answer.startswith(b"RESERVED") and b"hello" not in answer:
            return True
    return False


def loses_job() -> bool:
    """A compaction removes a file before it copies the file's last job (``moveone`` in walg.c)."""
    with TemporaryDirectory() as folder:
        with server(folder, "--inject=unlink:delay_exit=10s") as ask, suppress(TimeoutError):
            assert ask("put 0 0 60 5\r\nhello") == b"INSERTED 1\r\n"
            for job in range(2, 1000):
                ask("put 0 0 60 500\r\n" + "x" * 500)
                ask(f"delete {job}")
        with server(folder) as ask:
            answer = ask("peek 1")
    print(f"killed after the removal of binlog.1: {answer!r}")
    return answer == b"NOT_FOUND\r\n"


def omits_syncs() -> bool:
    """The server does not sync while the wall clock is before its last sync (``walsync``)."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))
    with TemporaryDirectory() as folder:
        clock, syncs = Path(folder, "clock"), list[int]()
        clock.write_text("+0")
        env = f"-ELD_PRELOAD={library} -EFAKETIME_TIMESTAMP_FILE={clock} -EFAKETIME_NO_CACHE=1"
        with server(folder, *env.split()) as ask:
            for offset in "+0", "-60":
                clock.write_text(offset)
                for _ in range(10):
                    assert ask("put 0 0 60 5\r\nhello").startswith(b"INSERTED")
                syncs.append(Path(folder, "trace").read_text().count("sync(") - sum(syncs))
    print(f"syncs for ten jobs, before and after the clock went back: {syncs}")
    return syncs == [10, 0]


if __name__ == "__main__":
    sys.exit(not all([delivers_zeros(), loses_job(), omits_syncs()]))
