"""Is the last import of the process that forks workers, so that they share more of its memory."""

import gc
import os
from importlib import import_module

# No check multiplies matrices, and a process that forks must have no threads.
os.environ["OPENBLAS_NUM_THREADS"] = "1"
import_module("numpy")
gc.freeze()  # Otherwise each worker's collector would write to all these objects, and so copy them.
