"""The part of a suite on real nodes that runs in a Dask worker. It only passes on messages.

The runs need a *host* process (``dask_host.py``), because a nanny's worker is daemonic and so may
have no ``multiprocessing`` children. The relay is no Dask task, so it needs none of the worker's
threads, in which simulated runs may wait for the machine.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from threading import Thread
from typing import TYPE_CHECKING

from harness.core.util.children import Child

if TYPE_CHECKING:
    from distributed import Worker

_PROGRAM = "from harness.series.executors.dask_host import main; main()"
"""With ``-m``, the process of each run would import the host's module again."""

_hosts: dict[str, Connection] = {}


async def exchange(key: str, order: bytes, is_first: bool, dask_worker: Worker) -> bytes:
    """Gives an order to the host with this key, and returns its report.

    Raises:
        EOFError: the host has ended.
    """
    if is_first:
        logging.getLogger("distributed.worker").addFilter(_is_not_about_exchange)
        _start_host(key, dask_worker.local_directory)
    try:
        host = _hosts[key]
        await asyncio.to_thread(host.send_bytes, order)
        return await asyncio.to_thread(host.recv_bytes)
    except (KeyError, EOFError, OSError):
        raise EOFError("The process that makes its runs has ended") from None


def _is_not_about_exchange(record: logging.LogRecord) -> bool:
    """Dask would log each call, several times a second."""
    return record.args != (exchange.__name__,)


def _start_host(key: str, folder: str) -> None:
    _hosts[key], other_end = Pipe()
    with other_end:
        number = other_end.fileno()
        argv = [sys.executable, "-P", "-c", _PROGRAM, str(number), folder]
        child = Child(argv, pass_fds=[number], stdout=None, stderr=None)
    child.detach()  # If this worker dies, the host sees the end of the pipe, and removes its nodes.
    Thread(target=_forget_at_end, args=(key, child), daemon=True).start()


def _forget_at_end(key: str, child: Child) -> None:
    with child:
        child.wait()
    del _hosts[key]
