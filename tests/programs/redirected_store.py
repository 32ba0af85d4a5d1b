"""The client of ``redirecting_server.py``."""

from __future__ import annotations

import json
from pathlib import Path
from urllib.request import urlopen

SCRIPT = Path(__file__).with_name("redirecting_server.py")


def get(where, path="name"):
    with urlopen(f"http://{where}/{path}", timeout=20) as answer:
        return json.load(answer)


class Store:
    """Follows redirects, as urllib does."""

    def __init__(self, node):
        self.node = node

    def read(self, key):
        return get(self.node.address(8000), key)

    def write(self, key, value):
        get(self.node.address(8000), f"{key}/{value}")

    def call(self, function):
        return function(self.node)
