"""A PySyncObj node loses committed writes in a restart if its journal once failed to grow.

    pip install pysyncobj==0.3.15 && python pysyncobj_journal_gap.py

The node keeps the failed entries in memory, commits them, and later appends to the file without
them. A limit on the size of files makes ftruncate(2) fail here. The exit code is 1 if the counter
is wrong after the restart.
"""

import subprocess
import sys
import tempfile

NODE = """
import resource, sys
from pysyncobj import SyncObj, SyncObjConf, SyncObjException
from pysyncobj.batteries import ReplCounter
counter = ReplCounter()
node = SyncObj("127.0.0.1:14321", [], SyncObjConf(journalFile="journal"), consumers=[counter])
for limit in sys.argv[1:]:
    resource.setrlimit(resource.RLIMIT_FSIZE, (int(limit), -1))
    try:
        answer = counter.inc(sync=True, timeout=3)
    except SyncObjException as error:
        answer = error.errorCode
print(answer)
"""
UNLIMITED = -1


def increment(folder: str, limits: list[int]) -> str:
    """Starts a node, increments once under each limit, and returns the last answer."""
    command = [sys.executable, "-c", NODE, *map(str, limits)]
    node = subprocess.run(command, cwd=folder, check=True, capture_output=True, text=True)
    return node.stdout.strip()


if __name__ == "__main__":
    answers = []
    for case, limit in (("no fault", UNLIMITED), ("a limit of 1 KiB", 1024)):
        with tempfile.TemporaryDirectory() as data:
            before = increment(data, [limit] * 34 + [UNLIMITED] * 6)
            answers.append(increment(data, [UNLIMITED] * 3))
        print(f"{case}: {before} before the restart, {answers[-1]} after three more increments")
    sys.exit(set(answers) != {"43"})
