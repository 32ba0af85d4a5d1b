"""Submits jobs with the library, and lists those that have run."""

import os
from importlib import import_module
from xmlrpc.server import SimpleXMLRPCServer

library = import_module(f"with_{os.environ['LIBRARY']}")
SimpleXMLRPCServer.request_queue_size = 64
server = SimpleXMLRPCServer(("", 8000), logRequests=False, allow_none=True)
server.register_function(library.submit)
server.register_function(library.finished)
server.serve_forever()
