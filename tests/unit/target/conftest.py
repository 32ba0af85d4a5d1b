import tempfile
from pathlib import Path

import pytest


@pytest.fixture
def tmp_path():
    """A folder in memory. On a disk that other tests keep busy, a sync can outlast a time-out."""
    memory = "/dev/shm" if Path("/dev/shm").is_dir() else None  # macOS lacks it.
    with tempfile.TemporaryDirectory(dir=memory) as folder:
        yield Path(folder)
