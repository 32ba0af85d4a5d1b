"""The work of a job on Redis. It never raises, so only the library can lose it."""

import os
import time

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

URL = f"redis://{os.environ['STORE']}"
store = redis.Redis.from_url(URL, socket_timeout=5, retry=Retry(ConstantBackoff(0.1), -1))


def finish(key, job):
    time.sleep(0.05)
    store.rpush(f"finished:{key}", job)


def finished(key):
    return [int(job) for job in store.lrange(f"finished:{key}", 0, -1)]
