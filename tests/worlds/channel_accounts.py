"""Histories of a channel wallet, and what its books must say by the chain, the peer and the test's own tally."""

import csv
import io
import random
from collections import Counter
from hashlib import sha256
from types import SimpleNamespace

from worlds.bolt_peer import SCRIPT, BoltPeer
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.channel_members import HOST
from worlds.channels import ADDRESS, COINS_SATS
from worlds.homely import PASS
from worlds.kept_books import KeptBooks
from worlds.paper_chain import PaperChain
from worlds.whole_export import entries_of

from assent._client.books.export import Period
from assent.ui.timeline import Timeline
from chain.source import ChainTx
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.bolt3.tx import Input, Output, Tx
from lightning.wire.messages import UpdateFulfillHtlc
from taproot import WalletPath

CHANNELS = ("--wallet", "channels")
CLOSES = ("we agree", "peer agrees", "we force", "peer forces")
HTLCS = ("", "times out", "is claimed", "comes in")


def rows_of(text):
    return list(csv.DictReader(io.StringIO(text.lstrip("\ufeff"))))


def check_books(text, balance, history, coins_sats, channels_msat, tally):
    """Compare the export, the dashboard, `balance` and `history` with the truth. `tally` is in msat, by kind."""
    kinds, coins, channels = Counter(), 0, 0
    for row in rows_of(text):
        sats, fee, msat, fee_msat = (
            int(row[n] or 0) for n in ("sats", "fee", "channel_msat", "channel_fee_msat")
        )
        kinds[row["kind"]] += 1000 * sats + msat
        coins, channels = coins + sats - fee, channels + msat - fee_msat
        assert (int(row["balance"]), int(row["channel_balance_msat"])) == (coins, channels)
    assert kinds == tally, text
    assert (coins, channels) == (coins_sats, channels_msat), (coins_sats, channels_msat, text)
    held = balance["in_channels"]
    assert (balance["ready_sats"] + balance["waiting_sats"], held["total_msat"]) == (coins, channels)
    assert (
        sum(held[f"{part}_sats"] for part in ("opening", "open", "in_flight", "closing")) == channels // 1000
    )
    listed = [entry for entry in history["history"] if not entry["reverted"]]
    assert 1000 * sum(entry["sats"] for entry in listed if not entry["channel_kind"]) == tally["deposit"]
    gift_msat = sum(1000 * int(row["sats"]) for row in rows_of(text) if row["kind"] == "overpaid")
    assert sum(it["overpaid_msat"] for it in history.get("lightning", ())) + gift_msat == tally["overpaid"]
    _, totals = Timeline().continued(0, reversed(entries_of(text))).matching("", "", Period())
    assert (1000 * totals.received_sats, totals.sent_sats) == (tally["deposit"] + gift_msat, 0)


class _Backend(PaperChain):
    """Shows a client the blocks of a cluster."""

    where = "paper"

    def __init__(self, cluster):
        self.cluster, self.made, self._times_s = cluster, [], {}

    def follow(self):
        chain, block_hash, self.made = self.cluster.blocks, b"", []
        for height in range(chain.tip + 1):
            txs = [ChainTx.read(mined.stripped) for at, mined in chain.mined if at == height]
            block_hash = sha256(block_hash + b"".join(tx.txid for tx in txs)).digest()
            self.made.append((block_hash, txs))
        return super().follow()

    def time_at(self, height):
        return self._times_s.setdefault(height, self.cluster.now_s)

    def height_at(self, time_s):
        return 0

    def send(self, raw):
        self.cluster.blocks.offer(Tx.parse(raw))


class Story:
    """A client and peers with a channel each, of which `peer` is online. The first has pushed 300,000 sat."""

    def __init__(self, root, patch, capsys, seed=0, books=2):
        self.cluster = cluster = lay_down(root, patch, lambda: Hosted(books=books))
        paths = (WalletPath(1, index) for index in range(20))
        cluster._paths |= {cluster.wallet.public.script(path): path for path in paths}
        self.purse, self.peer, self.draw = (
            Purse(cluster, root, patch, capsys),
            cluster.peer,
            random.Random(seed),
        )
        self.purse.node = _Backend(cluster)
        self.tally = Counter(deposit=1000 * sum(COINS_SATS), push=300_000_000)
        self.others = {}
        self.dashboard = KeptBooks()
        cluster.shown = self._shown

    def _shown(self, to=HOST):
        listed = reversed(self.cluster.status(to).channels)
        return next((each for each in listed if each.peer == self.peer.node_id), None)

    def turn_to(self, peer=None):
        """Leave the present channel as it is, and go on with one of the `others`, or with a new peer."""
        cluster = self.cluster
        cluster.cut()
        if self.peer.terms:
            self.others[self.peer] = cluster.channel_id
        self.peer = cluster.peer = peer or BoltPeer(cluster.network)
        cluster.channel_id, cluster.is_peer_up = self.others.pop(peer, None), True
        cluster.run(ms=3_000)

    def owned_msat(self):
        return sum(peer.balances.theirs_msat for peer in (self.peer, *self.others) if peer.terms)

    def channel(self, *words):
        return self.purse("channel", *words, *PASS)

    def held(self):
        """Return the parts of the balance in channels that are not 0."""
        funds = self.purse("balance", *CHANNELS)["in_channels"]
        parts = ("opening", "open", "in_flight", "closing")
        return {part: funds[f"{part}_sats"] for part in parts if funds[f"{part}_sats"]}

    def rows(self, *options):
        return rows_of(self.purse.printed("export", *CHANNELS, *options))

    def check(self, channels_msat=None, *, asks_host=True):
        if asks_host:
            self.channel("list")
        if channels_msat is None:
            channels_msat = self.owned_msat()
        shown = [self.purse(command, *CHANNELS) for command in ("balance", "history")]
        text = self.purse.printed("export", *CHANNELS)
        check_books(text, *shown, self.cluster.balance_sats(), channels_msat, self.tally)
        self.dashboard.check_client("channels")

    def mine(self, blocks=1):
        self.cluster.mine(blocks)
        self.cluster.run(ms=2_000)

    def undo(self, blocks):
        """Replace the newest blocks by one more, all empty, and return the transactions that they had."""
        chain = self.cluster.blocks
        gone = [Tx.parse(mined.stripped) for height, mined in chain.mined if height > chain.tip - blocks]
        chain.mined, chain.tip = chain.mined[: len(chain.mined) - len(gone)], chain.tip + 1
        spent = {point for _, mined in chain.mined for point in mined.spends}
        made = {(mined.txid, n): out for _, mined in chain.mined for n, out in enumerate(mined.outputs)}
        chain.unspent = {point: out for point, out in made.items() if point not in spent}
        return gone

    def fund(self, sats):
        self.channel(
            "open", f"{self.peer.node_id.hex()}@{ADDRESS}", f"{sats}sat", "--fee", "2sat/vB", "--wait", "0s"
        )

    def accept(self, sats, push_msat):
        self.cluster.accept(sats, push_msat)
        self.tally["push"] += push_msat

    def pay(self, msat):
        self.purse("pay", self.cluster.peer_invoice(msat)[0], "--yes")
        self.cluster.wait(lambda: self.peer.is_quiet)
        self.tally["invoice"] -= msat

    def be_paid(self, sats, excess_msat=0):
        invoice, msat = self.purse("invoice", "create", f"{sats}sat")["invoice"], 1000 * sats + excess_msat
        self.cluster.be_paid(SimpleNamespace(invoice=invoice), msat, total_msat=msat)
        self.purse("invoice", "status", invoice)
        self.tally.update(received=1000 * sats, overpaid=excess_msat)

    def begin_close(self, how):
        cluster = self.cluster
        self.peer.offers_close = how == "peer agrees"
        if "force" in how:
            cluster.is_peer_up = False
            cluster.cut()
        if how == "peer forces":
            cluster.blocks.offer(self.peer.commitment_tx())
        elif how == "peer agrees":
            self.peer.shut_down()
        else:
            cluster.close(force=how == "we force")
        cluster.wait(lambda: cluster.blocks.mempool)
        cluster.run(ms=2_000)

    def finish_close(self):
        cluster = self.cluster
        for _ in range(12):
            self.mine()
            if (shown := cluster.shown()).phase is ChannelPhase.CLOSED:
                break
            if not cluster.blocks.mempool:
                self.mine(max(1, shown.view.sweep_height - cluster.blocks.tip))
        self.mine(6)
        cluster.cut()
        self.peer.forget()
        self.peer.network.held.clear()
        self.peer.network.is_holding, cluster.is_peer_up = False, True

    def close(self, how, htlc=""):
        """Close the channel. With `htlc`, one is open then, and ends on chain as that says."""
        if htlc == "comes in":
            return self._close_while_paid(how)
        if htlc:
            return self._close_while_paying(how, is_claimed=htlc == "is claimed")
        self.begin_close(how)
        return self.finish_close()

    def _close_while_paid(self, how):
        cluster, invoice = self.cluster, self.purse("invoice", "create", "9000sat")["invoice"]
        self.peer.pay(invoice, cluster.blocks.tip + 147, 9_000_777, total_msat=9_000_777)
        cluster.wait(lambda: any(isinstance(sent.message, UpdateFulfillHtlc) for sent in cluster.to_peer))
        self.close(how)
        self.purse("invoice", "status", invoice)
        self.tally.update(received=9_000_000, overpaid=777)

    def _close_while_paying(self, how, *, is_claimed):
        cluster, msat = self.cluster, self.draw.randrange(8_000_000, 9_000_000)
        (invoice, preimage), before_msat = cluster.peer_invoice(msat), self.owned_msat()
        self.peer.network.is_holding = True
        self.purse("pay", invoice, "--yes", "--wait", "3s", fails=5)
        cluster.wait(lambda: self.peer.network.held)
        self.check(before_msat)
        assert self.held()["in_flight"] == msat // 1000
        self.begin_close(how)
        self.mine()
        if is_claimed:
            [coin] = (point for point, out in cluster.blocks.unspent.items() if out.sats == msat // 1000)
            taken = Tx((Input(*coin, 1, (bytes(64), preimage, b"script")),), (Output(7_000, SCRIPT),))
            cluster.blocks.offer(self.peer.success_tx(preimage) if how == "peer forces" else taken)
            self.tally["invoice"] -= msat
        self.finish_close()
        self.purse.serve(lambda wallet: not wallet.ledger.index.channels.requested())
