"""The parts of ``count_finds.py``."""
