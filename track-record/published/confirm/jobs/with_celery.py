"""Celery on Redis, with late acknowledgements and short times for the redelivery."""

import results
from celery import Celery

app = Celery(broker=results.URL)
app.conf.task_acks_late = app.conf.task_reject_on_worker_lost = True
app.conf.broker_transport_options = {
    "visibility_timeout": 3,
    "unacked_restore_interval": 1,
    "unacked_restore_throttle": 1,
    "unacked_mutex_expire": 3,
    "socket_timeout": 5,
}
task, finished = app.task(results.finish), results.finished


def submit(key, job):
    task.delay(key, job)


def work(name):
    app.worker_main(["worker", "-c", "2", "-n", name, "--without-mingle", "--without-gossip"])
