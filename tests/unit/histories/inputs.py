"""Inputs that the tests of several readers share."""

from __future__ import annotations

HEADER = '{"format":"quorum-harness-history","version":1,"model":"register","nodes":["n1"]}'
