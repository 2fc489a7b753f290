"""Has release 2 or 3 write a wallet database with every kind of payment row. See README.md for how to run it.

This file imports the modules of those releases, not today's.
"""

import json
import os
import tarfile
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import POLICY, Pocket, a_home
from worlds.provider import Provider
from worlds.swaps import invoice, preimage

from chain.source import ChainFault, NotTaken, Seen
from cluster.cli.commands import run
from cluster.cli.verdicts import Verdicts
from cluster.errors import Refused, Waiting
from cluster.holdings.book import Book
from cluster.holdings.payments import Payments
from cluster.storage.datadir import DataDir
from cluster.wallets.charter import LeafPlan
from taproot import WalletPath
from taproot.invoices import read_invoice

DAY_S = 86_400
COIN_SATS = 200_000
SWAPS = "limits:\n  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 30}\n"
INVOICES = "  - {name: invoices, when: {pays_only: [invoices]}, then: approve}\n"
EXITS = {"sign": 0, "wait": 5, "crash": 5, "refuse": 4}


class Killed(BaseException):
    """The process ends while it broadcasts."""


class Recorder(Pocket):
    """Runs commands, and notes each one's words and transaction under a name."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.steps, self.coins, self.answer, self.note, self.held = {}, [], "sign", "", {}
        self.accept, self.node.send = self.node.send, self._send

    def _ask(self, client, subject, earlier, timeout_s, life_s, *, offline=False):
        """Store the request, and its signature unless `answer` is to wait or to refuse."""
        world, self.txid = self.home.world, subject.spend.txid
        note, leaf = self.note or subject.note, subject.route.name
        view = world.request(self.wallet, subject.psbt, note, life_ms=life_s * 1000, leaf=leaf)
        self.request_id = view.subject.request_id
        assert world.run(lambda: view.final is not None)
        new = world.seats["client"].disk[self._laid_down :]
        self._laid_down += len(new)
        client.party.append([r for r in new if r.kind == "request" or self.answer in ("sign", "crash")])
        if self.answer != "sign":
            raise Refused("the owner said no") if self.answer == "refuse" else Waiting("for an owner")
        return view, Verdicts(client.party.need_roster())

    def _send(self, raw):
        txid = Seen.read(raw).txid
        if txid == self.txid and self.fault_of_backend is not None:
            self.held[txid] = ChainFault("paper: no answer")
            raise self.fault_of_backend
        if txid in self.held:
            raise self.held[txid]
        self.accept(raw)

    def step(self, name, *words, answer="sign", backend=None, fails=None):
        self.answer, self.fault_of_backend = answer, backend
        with suppress(Killed):
            self(*words, fails=fails or (9 if backend else EXITS[answer]))
        self.steps[name] = {"words": words, "txid": self.txid[::-1].hex(), "request": self.request_id.hex()}
        self.steps[name]["at_s"] = int(time.time())

    def add_coins(self, count):
        deposits = [self.node.tx([], [(self.own(0), COIN_SATS)]) for _ in range(count)]
        self.node.confirm(*deposits)
        self.node.confirm()
        self.coins += [f"{deposit.txid[::-1].hex()}:0" for deposit in deposits]

    def pay(self, name, *more, amount="", **how):
        """Pay an amount that no other step pays, from a coin that no other step spends."""
        amount = amount or f"{10_000 + 100 * len(self.steps)}sat"
        self.step(name, "pay", MINER, amount, "--coins", self.coins.pop(), "--fee", "2sat/vB", *more, **how)

    def replace(self, name, command, original, **how):
        self.step(name, command, self.steps[original]["txid"], "--fee", "9sat/vB", **how)

    def pay_invoice(self, name, provider, **how):
        text = invoice(int(time.time()), label=name, expiry=DAY_S // 2)
        words = ("pay", text, "--provider", provider.url, "--coins", self.coins.pop(), "--fee", "2sat/vB")
        self.step(name, *words, fails=5, **how)

    def rescue(self, name, coin, rate, **how):
        listed = f"{coin},{self.wallet.public.address(WalletPath(0, 0))},{COIN_SATS}sat"
        self.step(name, "rescue", "--coin", listed, "--to", MINER, "--fee-rate", rate, *PASS, **how)


@contextmanager
def days_ago(days):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time", lambda: time.time_ns() / 1e9 - days * DAY_S)
        yield


def before_a_lost_database(r):
    r.add_coins(2)
    r.pay("rent without a row", amount="77000sat")
    r.node.confirm()
    r.pay("restored")
    r.node.pool.clear()
    for file in Path("client/regtest").glob("coins-*"):
        file.unlink()


def mined(r, provider):
    r.add_coins(50)
    with days_ago(40):
        r.pay("confirmed")
    r.pay("unreported")
    r.pay("bumped and mined")
    r.replace("mined bump", "bump", "bumped and mined")
    r.pay("cancelled")
    r.replace("mined cancel", "cancel", "cancelled")
    r.pay_invoice("paid invoice", provider)
    lockup = r.node.pool[r.txid]
    r.pay_invoice("unpaid invoice", provider)
    r.node.confirm()
    r.node.confirm(Seen.read(provider.claim(lockup, lambda text: preimage(read_invoice(text).words))))
    r(*r.steps["confirmed"]["words"])
    r("label", r.steps["confirmed"]["txid"], "dentist")
    for _ in range(20):
        r.node.confirm()
    [locked] = [swap for swap in r("swap", "list")["swaps"] if swap["state"] == "locked"]
    r.step("refund", "swap", "refund", locked["id"], "--fee", "2sat/vB")


def waiting(r, provider):
    r.pay("asked", answer="wait")
    r.pay("asked rent", amount="77000sat", answer="wait")
    r.pay("asked without change", amount=f"{COIN_SATS - 500}sat", answer="wait")
    r.pay("asked sweep", amount="--all", answer="wait")
    r.pay("asked by a leaf", "--leaf", "allison", answer="wait")
    r.pay_invoice("asked invoice", provider, answer="wait")
    r.note = "typed on pixel"
    r.pay("asked on a phone", answer="wait")
    with Book.opened(DataDir(Path("client"), "regtest"), r.wallet) as book:
        payments, r.note = Payments(book), ""
        payments.note_typed(payments.of(r.txid), "pixel", 0)
    with days_ago(3):
        r.pay("asked air-gapped", "--offline", answer="wait")
        r.pay("asked long ago", answer="wait")
    r.pay("signed only in the log", answer="crash")


def failed(r):
    r.pay("refused", answer="refuse")
    r.step("retry", *r.steps["refused"]["words"][:-1], "3sat/vB", answer="wait")
    r.pay("refused once", answer="refuse")
    r.step("identical retry", *r.steps["refused once"]["words"])
    r.pay("rejected", backend=NotTaken("the network refuses the transaction: no reason"))


def unconfirmed(r):
    r.pay("sent")
    r.pay("sent again", "--again", amount=r.steps["sent"]["words"][2])
    for command, answer in (
        ("bump", "sign"),
        ("bump", "wait"),
        ("bump", "refuse"),
        ("cancel", "sign"),
        ("cancel", "refuse"),
    ):
        r.pay(f"before {command}, {answer}")
        r.replace(f"{command}, {answer}", command, f"before {command}, {answer}", answer=answer)
    for name, how in (("asked", {"answer": "wait"}), ("signed", {"backend": ChainFault("paper: no answer")})):
        r.pay(
            f"before {name} bump by a leaf", "--leaf", "allison"
        )  # release 2 gives the payee the change too
        r.replace(f"{name} bump by a leaf", "bump", f"before {name} bump by a leaf", **how)
    r.pay("unsent, then cancelled", backend=ChainFault("paper: no answer"))
    r.replace("cancel, wait", "cancel", "unsent, then cancelled", answer="wait")
    r.pay("unsent", backend=ChainFault("paper: no answer"))
    with days_ago(2):
        r.pay("unsent long ago", backend=ChainFault("paper: no answer"))
    r.pay("perhaps sent", backend=Killed())


def rescued(r):
    r.pay("displaced by a rescue")
    r.rescue("rescue", r.steps["displaced by a rescue"]["words"][4], "20sat/vB")
    r.rescue("asked rescue", r.coins.pop(), "5sat/vB", answer="wait")
    r.step("consolidation", "consolidate", "--most", "2", "--fee", "1sat/vB", answer="wait")


def test_record(tmp_path, monkeypatch, capsys):
    policy = POLICY.replace("[blocks]", "[allison]").replace("limits:\n", SWAPS) + INVOICES
    r = Recorder(
        a_home(tmp_path, LeafPlan("allison", "multi", (0, 1, 2), 2, older=1), policy=policy),
        monkeypatch,
        capsys,
    )
    monkeypatch.setattr("cluster.cli.rescue.ask", r._ask)
    monkeypatch.setattr("cluster.cli.rescue.reach", lambda *what: r.node)
    with Provider(lambda: r.node.follow().height) as provider:
        before_a_lost_database(r)
        mined(r, provider)
        waiting(r, provider)
        failed(r)
        rescued(r)
        unconfirmed(r)
    assert run(["watch", "--once", "--datadir", "client", "--json"]) == 0
    watched = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    r.node.away = True
    facts = {
        "watched": watched,
        "left_at_s": int(time.time()),
        "steps": r.steps,
        "said": {command: r(command) for command in ("balance", "labels")},
        "blocks": [[block.hex(), [_plain(tx) for tx in txs]] for block, txs in r.node.made],
        "mempool": [tx.raw.hex() for tx in r.node.pool.values()],
    }
    Path("facts.json").write_text(json.dumps(facts, indent=1))
    with tarfile.open(os.environ["OUT"], "w:gz") as tar:
        for name in ("client", "pass", "facts.json"):
            tar.add(name, f"rows/{name}", filter=_anonymous)


def _anonymous(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def _plain(tx):
    """Return a real transaction in hex, and a made-up deposit as its txid and outputs."""
    return tx.raw.hex() if tx.spends else [tx.txid.hex(), [[script.hex(), sats] for script, sats in tx.pays]]
