"""The connections that the API and the workers share."""

import os

import redis
import urllib3
from psycopg_pool import ConnectionPool

DEFECTS = ["commit-then-enqueue", "early-ack", "no-idempotency-key", "stale-cache", "no-fence"]
DEFECT = os.environ.get("DEFECT")
if DEFECT and DEFECT not in DEFECTS:
    raise SystemExit(f"DEFECT must be one of {', '.join(DEFECTS)}.")

pool = ConnectionPool(
    f"postgresql://postgres@{os.environ['DB']}/postgres?connect_timeout=2&tcp_user_timeout=3000",
    kwargs={"autocommit": True, "options": "-c idle_in_transaction_session_timeout=3s"},
    min_size=2,
    max_size=8,
    timeout=2,
    reconnect_timeout=2,
    open=True,
)
cache = redis.Redis.from_url(f"redis://{os.environ['REDIS']}", socket_timeout=5)
provider = urllib3.connection_from_url(
    f"http://{os.environ['PAYMENTS']}", maxsize=8, timeout=5, retries=False
)


def sql(statement, *parameters):
    with pool.connection() as db:
        cursor = db.execute(statement, parameters)
        return cursor.fetchall() if cursor.description else []
