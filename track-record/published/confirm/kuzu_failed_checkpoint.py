"""After one disk error in a checkpoint, Kuzu returns wrong values or does not open again.

    pip install kuzu==0.11.3 && python kuzu_failed_checkpoint.py test.shadow pwrite64
    pip install kuzu==0.11.3 && python kuzu_failed_checkpoint.py test.shadow ftruncate
    pip install kuzu==0.8.2 && python kuzu_failed_checkpoint.py test/catalog.kz write,sendfile

strace fails the first such call on the file. It detaches after that checkpoint, because it counts
calls per thread and would otherwise fail the next checkpoint too.
"""

import subprocess
import sys
import tempfile

PROGRAM = """
import kuzu, os, subprocess, sys
db = kuzu.Connection(kuzu.Database("test", buffer_pool_size=1 << 28, max_db_size=1 << 32))
for statement in sys.argv[1].split("; "):
    if statement == "attach":
        strace = subprocess.Popen([*sys.argv[2:], f"-p{os.getpid()}"], stderr=subprocess.PIPE)
        assert b"attached" in strace.stderr.readline()
    elif statement == "detach":
        strace.terminate()
        print("injected errors:", strace.communicate()[1].count(b"INJECTED"))
    else:
        try:
            result = db.execute(statement)
            if "RETURN" in statement:
                print([result.get_next()[0] for _ in iter(result.has_next, False)])
        except RuntimeError as error:
            print(statement, "failed:", error)
os._exit(0)
"""
READ = "MATCH (t:T) RETURN t.v ORDER BY t.k"
# The new values lie between the old ones, so the checkpoint can update their page in place.
STARTS = (
    "CREATE NODE TABLE T (k INT64 PRIMARY KEY, v INT64); "
    "CREATE (:T {k: 0, v: 0}), (:T {k: 1, v: 7}); CHECKPOINT",
    "CREATE (:T {k: 2, v: 2}); attach; CHECKPOINT; detach; "
    f"CREATE (:T {{k: 3, v: 3}}); {READ}; CHECKPOINT",
    READ,
)


def reads_correctly(file: str, option: str) -> bool:
    output = ""
    with tempfile.TemporaryDirectory() as folder:
        strace = "strace", "-f", "-P", f"{folder}/{file}", "-e", option
        for statements in STARTS:
            command = [sys.executable, "-uc", PROGRAM, statements, *strace]
            ended = subprocess.run(command, cwd=folder, check=False, capture_output=True, text=True)
            output += f"{ended.stdout}exit code {ended.returncode} {ended.stderr[-100:]}\n"
    print(f"With {option}:\n{output}")
    return output.count("[0, 7, 2, 3]") == 2


if __name__ == "__main__":
    name, call = sys.argv[1:]
    options = "trace=none", f"inject={call}:error=EIO:when=1"
    sys.exit({reads_correctly(name, option) for option in options} != {True})
