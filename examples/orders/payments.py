"""Stands for a payment provider: payments.py FOLDER. It charges once for each idempotency key."""

import sqlite3
import sys
from pathlib import Path

import uvicorn
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

Path(sys.argv[1]).mkdir(exist_ok=True)
db = sqlite3.connect(Path(sys.argv[1], "charges.db"), isolation_level=None)
db.executescript("""
    PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS charges (key UNIQUE, customer, reference, amount);
    CREATE INDEX IF NOT EXISTS by_customer ON charges (customer)""")


async def charge(request):
    payment = await request.json() | {"key": request.headers.get("Idempotency-Key")}
    db.execute("INSERT OR IGNORE INTO charges VALUES (:key, :customer, :order, :amount)", payment)
    return JSONResponse(None)


async def charges(request):
    customer = request.query_params["customer"]
    rows = db.execute("SELECT reference FROM charges WHERE customer = ?", [customer])
    return JSONResponse([order for (order,) in rows])


app = Starlette(routes=[Route("/charges", charge, methods=["POST"]), Route("/charges", charges)])
uvicorn.run(app, host="0.0.0.0", port=9000, access_log=False, timeout_keep_alive=60)
