"""The error output of client programs."""

import asyncio
import shlex
import sys
from types import SimpleNamespace

from harness.core.operations import Call, Outcome
from harness.target.adapters.custom.program_client import ProgramClient

NOISY = """
import sys
input()
sys.stderr.write("a line of the log\\n" * 1_000_000)
print('{"ok": 7}', flush=True)
input()
sys.exit("no more")
"""


def test_a_long_log_does_not_block_and_its_last_line_explains_the_exit(tmp_path) -> None:
    (file := tmp_path / "client.py").write_text(NOISY)
    cluster = SimpleNamespace(nodes=("n1",), addresses={"n1": "127.0.0.1"}, home=tmp_path.joinpath)

    async def two_reads():
        client = ProgramClient(shlex.join([sys.executable, str(file)]), cluster, "n1")
        return [await client.invoke(Call("read", "k"), 30) for _ in range(2)]

    first, second = asyncio.run(two_reads())
    assert first.outcome is Outcome.OK
    assert second.error == "the client ended: no more"
    assert (tmp_path / "n1/client-log.txt").read_text().count("\n") == 1_000_001
