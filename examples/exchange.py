"""An exchange that pays withdrawals through the HTTP API, with only the standard library.

    ASSENT_TOKEN=... python exchange.py http://127.0.0.1:8733/v1/wallets/NAME DATABASE [SECONDS]

The token needs the scopes read and pay. The web site debits the customer and adds a row to `withdrawals` in one
transaction. Its state goes from `new` to `accepted`, and then to `paid` or `refunded`; `held` needs a person.
Never pay an `accepted` withdrawal by hand, even a failed one: it is refunded all the same once it is final.
"""

import json
import os
import sqlite3
import sys
import time
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

TABLES = """
CREATE TABLE IF NOT EXISTS customers (name TEXT PRIMARY KEY, sats INTEGER);
CREATE TABLE IF NOT EXISTS withdrawals
    (id TEXT PRIMARY KEY, customer TEXT, address TEXT, sats INTEGER, state TEXT DEFAULT 'new', payment TEXT);
"""


def call(url: str, body: object = None) -> Any:
    """Send a GET, or a POST if there is a body, and return the reply's `payment`."""
    headers = {"Authorization": f"Bearer {os.environ['ASSENT_TOKEN']}", "Content-Type": "application/json"}
    request = Request(url, None if body is None else json.dumps(body).encode(), headers)
    with build_opener(ProxyHandler({})).open(request, timeout=60) as reply:  # no proxy may see the token
        return json.load(reply)["payment"]


def submit(db: sqlite3.Connection, url: str, row: sqlite3.Row) -> None:
    """Ask for a payment. The id is its key, so a repeat after a crash or a lost reply does not pay again."""
    body = {"key": row["id"], "outputs": [{"address": row["address"], "sats": row["sats"]}], "batch": True}
    try:
        state, payment_id = "accepted", call(f"{url}/payments", body)["id"]
    except HTTPError as error:
        if error.code not in (400, 409, 422):
            raise
        code = json.load(error)["code"]
        print(f"{row['id']}: {code}", flush=True)
        state, payment_id = "new" if code == "insufficient-funds" else "held", None
    update = "UPDATE withdrawals SET state = ?, payment = ? WHERE id = ? AND state = 'new'"
    db.execute(update, (state, payment_id, row["id"]))


def settle(db: sqlite3.Connection, url: str, row: sqlite3.Row) -> None:
    """End a withdrawal whose payment is final. Until then, even a failed or cancelled payment can be mined."""
    payment = call(f"{url}/payments/{row['payment']}")
    if payment["final"]:
        state = "paid" if payment["status"] == "confirmed" else "refunded"
        update = "UPDATE withdrawals SET state = ? WHERE id = ? AND state = 'accepted'"
        if db.execute(update, (state, row["id"])).rowcount and state == "refunded":
            db.execute("UPDATE customers SET sats = sats + ? WHERE name = ?", (row["sats"], row["customer"]))


if __name__ == "__main__":
    url, db = sys.argv[1], sqlite3.connect(sys.argv[2], timeout=60)
    db.row_factory = sqlite3.Row
    db.executescript(TABLES)
    while True:
        for row in db.execute("SELECT * FROM withdrawals WHERE state IN ('new', 'accepted')").fetchall():
            try:
                with db:
                    (submit if row["state"] == "new" else settle)(db, url, row)
            except (OSError, HTTPException) as error:  # the result is unknown, so the next round asks again
                print(f"{row['id']}: {error}", flush=True)
                time.sleep(1)
        time.sleep(float(sys.argv[3]) if sys.argv[3:] else 10)
