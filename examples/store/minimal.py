"""The smallest client for the example store. client.py also names the leader."""

import json
from urllib.request import Request, urlopen


class Store:
    def __init__(self, node):
        self.url = f"http://{node.address(8000)}/"

    def read(self, key):
        return json.load(urlopen(self.url + key, timeout=4))["value"]

    def write(self, key, value):
        body = json.dumps({"value": value}).encode()
        urlopen(Request(self.url + key, body, method="PUT"), timeout=4).read()
