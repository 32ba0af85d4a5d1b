"""Runs the library's worker: worker.py NAME."""

import os
import sys
from importlib import import_module

if __name__ == "__main__":
    import_module(f"with_{os.environ['LIBRARY']}").work(sys.argv[1])
