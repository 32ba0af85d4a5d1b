"""Gives a socket to io_uring, prints its port, and waits. Exits if the kernel has no io_uring.

The arguments are ``SOCK_STREAM`` or ``SOCK_DGRAM``, and ``close`` if only the ring keeps it.
"""

import ctypes
import signal
import socket
import sys

SETUP, REGISTER, REGISTER_FILES = 425, 427, 2
PARAMETER_BYTES = 120

server = socket.socket(type=socket.SocketKind[sys.argv[1]])
server.bind(("127.0.0.1", 0))
if server.type == socket.SOCK_STREAM:
    server.listen()
port = server.getsockname()[1]

syscall = ctypes.CDLL(None).syscall
ring = syscall(SETUP, 1, ctypes.create_string_buffer(PARAMETER_BYTES))
files = (ctypes.c_int * 1)(server.fileno())
if ring < 0 or syscall(REGISTER, ring, REGISTER_FILES, files, 1) < 0:
    sys.exit()
if "close" in sys.argv:
    server.close()
print(port, flush=True)
signal.pause()
