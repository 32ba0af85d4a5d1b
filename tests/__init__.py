"""The tests. A bug in an explanation or a report must fail them, so the harness may not hide it."""

import os

os.environ.setdefault("HARNESS_TRACEBACK", "1")
