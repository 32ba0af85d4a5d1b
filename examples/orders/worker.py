"""Charges each order, and updates its customer's total."""

import logging
import time

import dramatiq
import psycopg
import redis
from common import DEFECT, cache, provider, sql
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(client=cache, middleware=[], heartbeat_timeout=2000, maintenance_chance=50000)


@dramatiq.actor(broker=broker)
def charge(order):
    rows = sql("SELECT customer, amount FROM orders JOIN outbox USING (id) WHERE id = %s", order)
    if not rows:
        return
    [(customer, amount)] = rows
    if DEFECT == "early-ack":
        acknowledge(order)
    headers = {} if DEFECT == "no-idempotency-key" else {"Idempotency-Key": f"order-{order}"}
    payment = {"customer": customer, "order": order, "amount": amount}
    answer = provider.request("POST", "/charges", json=payment, headers=headers)
    if answer.status != 200:
        raise RuntimeError(f"The provider answered {answer.status}.")
    with cache.lock(f"lock:{customer}", timeout=2, sleep=0.02):
        sql("UPDATE orders SET paid = true WHERE id = %s", order)
        update_total(customer)
        cache.delete(f"total:{customer}")
        if DEFECT != "early-ack":
            acknowledge(order)


def update_total(customer):
    # The lock may expire at any time. The fence then stops the write of its former holder.
    [(fence,)] = sql(
        "INSERT INTO customers VALUES (%s) "
        "ON CONFLICT (id) DO UPDATE SET fence = customers.fence + 1 RETURNING fence",
        customer,
    )
    [(total,)] = sql("SELECT sum(amount) FROM orders WHERE customer = %s AND paid", customer)
    if DEFECT == "no-fence":
        sql("UPDATE customers SET total = %s WHERE id = %s", total, customer)
    elif not sql(
        "UPDATE customers SET total = %s WHERE id = %s AND fence = %s RETURNING id",
        *(total, customer, fence),
    ):
        raise RuntimeError("The lock has expired.")


def acknowledge(order):
    sql("DELETE FROM outbox WHERE id = %s", order)


def relay():
    """Sends each job again until it is acknowledged, because it may fail or get lost."""
    if cache.llen("dramatiq:default") < 50:
        # In the order of their arrival, all jobs of a backlog would wait for one customer's lock.
        for (order,) in sql(
            "UPDATE outbox SET due = now() + '3 s' WHERE id IN (SELECT id FROM outbox "
            "WHERE due <= now() ORDER BY random() LIMIT 50 FOR UPDATE SKIP LOCKED) RETURNING id"
        ):
            charge.send(order)


dramatiq.Worker(broker, worker_threads=8, worker_timeout=100).start()
while True:
    try:
        relay()
    except (psycopg.Error, redis.RedisError) as error:
        logging.warning("The relay will try again: %s", error)
    time.sleep(0.2)
