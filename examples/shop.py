"""A shop that takes deposits with the Python API. It needs no passphrase.

    python shop.py DATADIR DATABASE order NAME SATS    print the address at which to pay an order
    python shop.py DATADIR DATABASE run [SECONDS]      follow the chain, and ship the paid orders

To ship is to add a row to `shipments`. That is committed with the cursor, so a restart never ships twice.
"""

import csv
import io
import sqlite3
import sys

import assent

TABLES = """
CREATE TABLE IF NOT EXISTS orders (name TEXT PRIMARY KEY, sats INTEGER, address TEXT UNIQUE);
CREATE TABLE IF NOT EXISTS deposits (address TEXT, outpoint TEXT, sats, final, PRIMARY KEY (address, outpoint));
CREATE TABLE IF NOT EXISTS shipments (name TEXT PRIMARY KEY);
CREATE TABLE IF NOT EXISTS progress AS SELECT NULL AS cursor;
"""


def book(db: sqlite3.Connection, address: str, outpoint: str, sats: int, *, final: bool) -> None:
    """Store what a deposit is worth now, and ship its order once the final deposits cover the price."""
    db.execute("REPLACE INTO deposits VALUES (?, ?, ?, ?)", (address, outpoint, sats, final))
    sums = "SELECT sum(sats), sum(sats * final) FROM deposits WHERE address = ?"
    seen_sats, final_sats = db.execute(sums, (address,)).fetchone()
    for name, price_sats in db.execute("SELECT name, sats FROM orders WHERE address = ?", (address,)):
        if final_sats >= price_sats:
            db.execute("INSERT OR IGNORE INTO shipments VALUES (?)", (name,))
        print(f"{name}: {seen_sats} of {price_sats} sat received, {final_sats} final", flush=True)


def catch_up(db: sqlite3.Connection, wallet: assent.Wallet) -> None:
    """Book the final deposits from the export, because a new event log leaves them out."""
    wallet.export(books := io.StringIO(newline=""))
    books.seek(0)
    with db:
        db.execute("DELETE FROM deposits")
        for row in csv.DictReader(books):
            if row["kind"] in ("deposit", "coinbase") and int(row["confirmations"] or 0) >= 6:
                book(db, row["address"], row["id"], int(row["sats"]), final=True)


def run(db: sqlite3.Connection, wallet: assent.Wallet, every_s: float) -> None:
    """Follow the wallet's events from the stored cursor, for ever."""
    while True:
        [cursor] = db.execute("SELECT cursor FROM progress").fetchone()
        if cursor is None:
            catch_up(db, wallet)
        try:
            for event in wallet.watch(after=cursor, every_s=every_s):
                with db:
                    if coin := event.deposit:
                        sats = 0 if event.type == assent.EventType.DEPOSIT_REVERTED else coin.sats
                        is_final = event.type == assent.EventType.DEPOSIT_FINAL
                        book(db, coin.address, f"{coin.txid}:{coin.vout}", sats, final=is_final)
                    db.execute("UPDATE progress SET cursor = ?", (event.cursor,))
        except assent.StateError as error:
            if error.code != "cursor-expired":  # the wallet database was rebuilt
                raise
            with db:
                db.execute("UPDATE progress SET cursor = NULL")


if __name__ == "__main__":
    datadir, database, command, *arguments = sys.argv[1:]
    with assent.Wallet.open(datadir) as wallet, sqlite3.connect(database, timeout=60) as db:
        db.executescript(TABLES)
        if command == "order":
            name, sats = arguments[0], int(arguments[1])
            address = wallet.new_address(key=name).address  # a repeat gets the same address
            db.execute("INSERT OR IGNORE INTO orders VALUES (?, ?, ?)", (name, sats, address))
            db.commit()
            print(address)
        else:
            run(db, wallet, float(arguments[0]) if arguments else 10)
