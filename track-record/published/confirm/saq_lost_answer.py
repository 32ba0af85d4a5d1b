"""A SAQ worker changes a complete job to failed if it loses Redis's answer to the completion.

    pip install 'saq[redis]==0.26.4' && python saq_lost_answer.py      # needs redis-server

A mock raises an error once Redis has stored "complete". The exit code is 1 if this status changes.
"""

import asyncio
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from unittest.mock import patch

from redis import exceptions
from redis.asyncio import Redis
from redis.asyncio.client import Pipeline
from saq import Worker
from saq.queue.redis import RedisQueue


async def work(_: object) -> int:
    return 1


async def changes_status(socket: str) -> bool:
    await asyncio.sleep(2)
    queue, execute, statuses = RedisQueue(Redis(unix_socket_path=socket)), Pipeline.execute, []

    async def lose_answer(pipeline: Pipeline) -> object:
        answer = await execute(pipeline)
        statuses.append((await queue.job("job")).status)
        if statuses[-1] == "complete" and statuses.count("complete") == 1:
            raise exceptions.ConnectionError("the connection broke before the answer")
        return answer

    await queue.enqueue("work", key="job")
    with patch.object(Pipeline, "execute", lose_answer):
        await Worker(queue, functions=[work]).process()
    await queue.redis.connection_pool.disconnect()
    print("The stored statuses:", *statuses)
    return "complete" in statuses and statuses[-1] != "complete"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        command = "redis-server", "--port", "0", "--unixsocket", "socket", "--logfile", "log"
        with subprocess.Popen(command, cwd=folder) as server, ExitStack() as stack:
            stack.callback(server.kill)
            sys.exit(asyncio.run(changes_status(f"{folder}/socket")))
