"""Dramatiq on Redis, with short times for the redelivery."""

import threading

import dramatiq
import results
from dramatiq.brokers.redis import RedisBroker

url = f"{results.URL}?socket_timeout=5"
broker = RedisBroker(url=url, heartbeat_timeout=10_000, maintenance_chance=1_000_000)
actor, finished = dramatiq.actor(results.finish, broker=broker), results.finished


def submit(key, job):
    actor.send(key, job)


def work(name):
    broker.emit_after("process_boot")
    dramatiq.Worker(broker, worker_threads=2).start()
    threading.Event().wait()
