"""Loses one job without the harness: .venv/bin/python confirm.py LIBRARY kill|close|none.

A proxy stands between a worker and its store. When the store hands out the job, the proxy kills the
worker, which is then started again, or closes that connection. A later job must still run.

LIBRARY is celery or dramatiq. Run it in this folder, with redis-server and requirements.txt.
"""

import os
import select
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
from contextlib import suppress
from importlib import import_module

LIBRARY, FAULT = sys.argv[1:]
FIRST, LATER, WAIT_S = 777111777, 777222777, 40
hit = threading.Event()


class Proxy(socketserver.BaseRequestHandler):
    def handle(self):
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as store:
            while data := (side := select.select([store, self.request], [], [])[0][0]).recv(65536):
                if side is store and b"%d" % FIRST in data and not hit.is_set():
                    if FAULT == "kill":
                        os.killpg(worker.pid, signal.SIGKILL)
                    hit.set()
                    if FAULT != "none":
                        return
                (self.request if side is store else store).sendall(data)


def start(*command, **options):
    return subprocess.Popen(command, start_new_session=True, stdout=sys.stderr, **options)


def start_worker():
    through = {"LIBRARY": LIBRARY, "STORE": f"127.0.0.1:{proxy.server_address[1]}"}
    return start(sys.executable, "worker.py", "worker", env=os.environ | through)


with socket.create_server(("127.0.0.1", 0)) as free:
    port = free.getsockname()[1]
proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy)
proxy.daemon_threads = True
threading.Thread(target=proxy.serve_forever, daemon=True).start()
os.environ["STORE"] = f"127.0.0.1:{port}"
server = start("redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "")
time.sleep(2)
worker = start_worker()
try:
    library = import_module(f"with_{LIBRARY}")
    library.submit("key", FIRST)
    assert hit.wait(WAIT_S), "The worker never fetched the job."
    if FAULT == "kill":
        worker = start_worker()
    library.submit("key", LATER)
    time.sleep(WAIT_S)
    finished = library.finished("key")
    print(f"The first job ran: {FIRST in finished}. The later job ran: {LATER in finished}.")
finally:
    for process in (worker, server):
        os.killpg(process.pid, signal.SIGKILL)
