"""DBOS on PostgreSQL. A job is a queued workflow with one transaction."""

import os
import threading
from functools import cache

from dbos import DBOS, DBOSClient, SQLAlchemyDatasource
from sqlalchemy import text

URL = f"postgresql+psycopg://postgres@{os.environ['STORE']}/postgres?client_encoding=utf8"
source = SQLAlchemyDatasource.create(URL)
client = cache(lambda: DBOSClient(system_database_url=URL))
with source.engine.begin() as db:
    db.execute(text("CREATE TABLE IF NOT EXISTS finished (key text, job int)"))


@source.transaction
def finish(key, job):
    source.sql_session().execute(text("INSERT INTO finished VALUES (:k, :j)"), {"k": key, "j": job})


@DBOS.workflow()
def workflow(key, job):
    finish(key, job)


def submit(key, job):
    options = {"queue_name": "jobs", "workflow_name": "workflow", "workflow_id": str(job)}
    client().enqueue(options, key, job)


def finished(key):
    with source.engine.begin() as db:
        return [*db.scalars(text("SELECT job FROM finished WHERE key = :k"), {"k": key})]


def work(name):
    DBOS(config={"name": "jobs", "system_database_url": URL, "executor_id": name})
    DBOS.launch()
    DBOS.register_queue("jobs")
    threading.Event().wait()
