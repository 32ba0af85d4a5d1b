"""Takes orders, and shows what a customer has paid."""

from uuid import uuid4

import uvicorn
from common import DEFECT, cache, pool, provider, sql
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route


def place(request):
    customer, order = request.path_params["customer"], request.path_params["order"]
    with pool.connection() as db:
        with db.transaction():
            is_new = db.execute(
                "INSERT INTO orders VALUES (%s, %s, %s) ON CONFLICT DO NOTHING",
                [order, customer, int(request.query_params["amount"])],
            ).rowcount
            if is_new and DEFECT != "commit-then-enqueue":
                enqueue(db, order)
        if is_new and DEFECT == "commit-then-enqueue":
            enqueue(db, order)
    return JSONResponse(None)


def enqueue(db, order):
    db.execute("INSERT INTO outbox VALUES (%s)", [order])


def total(request):
    customer = request.path_params["customer"]
    key = f"total:{customer}"
    if DEFECT != "stale-cache":
        # The key only points to the entry. If a worker deletes it, a late fill is never read.
        entry = f"{key}:{uuid4().hex}"
        key = cache.set(key, entry, nx=True, get=True, ex=3600) or entry
    if (paid := cache.get(key)) is None:
        rows = sql("SELECT total FROM customers WHERE id = %s", customer)
        paid = rows[0][0] if rows else 0
        cache.set(key, paid, ex=3600)
    return JSONResponse(int(paid))


def charges(request):
    return JSONResponse(provider.request("GET", "/charges", fields=request.path_params).json())


routes = [
    Route("/customers/{customer}/orders/{order:int}", place, methods=["PUT"]),
    Route("/customers/{customer}/total", total),
    Route("/customers/{customer}/charges", charges),
]
uvicorn.run(Starlette(routes=routes), host="0.0.0.0", access_log=False, timeout_keep_alive=60)
