"""Small servers and clients, written as users write them. Most have optional bugs."""

from pathlib import Path

PROGRAMS = Path(__file__).parent
