"""Inputs that the tests of several readers share."""

from __future__ import annotations

import io


class Trickle(io.BytesIO):
    """A file that returns only a few bytes at a time."""

    def __init__(self, content, most):
        super().__init__(content)
        self.most = most

    def read(self, size=-1):
        return super().read(self.most)


HEADER = '{"format":"quorum-harness-history","version":1,"model":"register","nodes":["n1"]}'
