"""Runs today's commands on a client whose payments release 2 or 3 wrote (payment_rows/README.md)."""

from __future__ import annotations

import json
import re
import sqlite3
import time
from contextlib import closing
from pathlib import Path

from stored.archives import unpack
from worlds.homely import PASS
from worlds.own_rounds import answer_requests
from worlds.paper_money import PaperNode
from worlds.ports import free_port

from assent._client.session import ClientSession
from assent._client.syncing.state import open_wallet
from assent.cli.commands import run
from assent.cli.common.known_wallet import known_wallet
from assent.events import ignore
from chain.source import ChainTx
from cluster.errors import PeerError, Waiting
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.party import opened

ROWS = Path(__file__).with_name("payment_rows")
DAY_S = 86_400


class OldClient:
    """The stored client, on its stored chain, a minute after it was left. Its nodes never answer.

    `asked` lists the transactions that commands requested, each with the id of the request that it resumed, if any.
    `sent` lists the txids that the backend was given, and `said` is the last command's stderr.
    """

    def __init__(self, release, root, patch, capsys):
        folder = unpack(ROWS / f"release-{release}.tar.gz", root)
        patch.chdir(folder)
        self.release, self.capsys, self.datadir = release, capsys, DataDir(folder / "client", "regtest")
        provider = f"http://127.0.0.1:{free_port()}"
        self.facts = json.loads(re.sub(r'http:[^"]*', provider, (folder / "facts.json").read_text()))
        self.steps, self.asked, self.sent, self.said = self.facts["steps"], [], [], ""
        [self.database] = self.datadir.path.glob("coins-*.sqlite3")
        self.sql("UPDATE swap SET provider = ?", provider)
        self.node = self._stored_chain()
        real_ns = time.time_ns
        self.shift_s = self.facts["left_at_s"] + 60 - real_ns() // 10**9
        patch.setattr(time, "time_ns", lambda: real_ns() + self.shift_s * 10**9)
        patch.setattr(time, "time", lambda: time.time_ns() / 1e9)
        patch.setattr("assent._client.syncing.state.connect_backends", lambda *what: self.node)
        answer_requests(patch, self._ask)
        patch.setattr(ClientSession, "line", _no_coordinator)

    def _stored_chain(self):
        node = PaperNode(0)
        node.made = [(bytes.fromhex(block), list(map(_tx, txs))) for block, txs in self.facts["blocks"]]
        node.pool = {tx.txid: tx for tx in map(_tx, self.facts["mempool"])}
        accept = node.send

        def send(raw):
            self.sent.append(ChainTx.read(raw).txid[::-1].hex())
            accept(raw)

        node.send = send
        return node

    def _ask(self, client, subject, earlier, *args, **kwargs):
        self.asked.append((subject.spend, earlier and earlier.subject.request_id.hex()))
        raise Waiting("for an owner")

    def __call__(self, *words, fails=0):
        """Run a command, check its exit code, and return its JSON result."""
        self.capsys.readouterr()
        is_paying = words[0] in {"pay", "bump", "cancel", "consolidate"}
        code = run([*words, "--datadir", "client", "--json", *((*PASS, "--wait", "0s") if is_paying else ())])
        out, self.said = self.capsys.readouterr()
        assert code == fails, (out, self.said)
        lines = [json.loads(line) for line in out.splitlines()]
        return lines if words[0] == "watch" else lines[-1]

    def repeat(self, name, *more, fails=0):
        """Run the command of a recorded step again."""
        return self(*self.steps[name]["words"], *more, fails=fails)

    def txid(self, name):
        return self.steps[name]["txid"]

    def names(self, txids):
        """Return the names of the steps that made these transactions. Of two with the same, the later one."""
        by_txid = {step["txid"]: name for name, step in self.steps.items()}
        return {by_txid[txid] for txid in txids}

    def payments(self):
        """Return each step's payment, by the step's name. Steps without a payment are left out."""
        listed = self("payments", "--most", "1000")["payments"]
        by_txid = {attempt["txid"]: payment for payment in listed for attempt in payment["attempts"]}
        return {name: by_txid[step["txid"]] for name, step in self.steps.items() if step["txid"] in by_txid}

    def sql(self, statement, *values):
        with closing(sqlite3.connect(self.database)) as db, db:
            return db.execute(statement, values).fetchall()

    def change_row(self, name, assignments, *values):
        """Change the newest old row of a step."""
        txid = bytes.fromhex(self.txid(name))[::-1]
        query = f"UPDATE payment SET {assignments} WHERE number = (SELECT max(number) FROM payment WHERE txid = ?)"
        self.sql(query, *values, txid)

    def lose_database(self):
        for file in self.datadir.path.glob("coins-*"):
            file.unlink()

    def open(self, progress=ignore):
        """Open the wallet without a sync, which migrates it."""
        with open_wallet(progress, self.datadir, known_wallet(self.datadir, "")):
            pass

    def remove_records(self, is_removed):
        """Replace the record log by one without some records, and return these."""
        with opened(self.datadir, "client") as party:
            records = [record for record in party.records if record.kind != "snapshot"]
        self.datadir.database.unlink()
        with Store.create(self.datadir.database) as store:
            store.append([record for record in records if not is_removed(record)])
        return list(filter(is_removed, records))

    def payment_records(self):
        """Return the log's payment records."""
        with opened(self.datadir, "client") as party:
            return [record for record in party.records if record.kind.startswith("payment")]


def _no_coordinator(client):
    raise PeerError("no coordinator runs")


def _tx(stored):
    if isinstance(stored, str):
        return ChainTx.read(bytes.fromhex(stored))
    txid, outputs = bytes.fromhex(stored[0]), stored[1]
    return ChainTx(txid, txid, (), tuple((bytes.fromhex(script), sats) for script, sats in outputs), 100)
