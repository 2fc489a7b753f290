"""A channel with lnd that has open HTLCs both ways, and a count of its money that relies on btcd and lnd alone."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from worlds.channel_cluster import DEPTH, ChannelCluster
from worlds.lnd import Lnd

from assent.demo.local_cluster import CLIENT, Done

SETTLED_SATS, UNSETTLED_SATS, INCOMING_SATS = 21_000, 22_000, 23_000
"""Two HTLCs of ours, which lnd holds, and one of lnd's, whose preimage the members have opened.

lnd leaves an HTLC on chain unless half of it pays for a second-level transaction at 25 sat/vB.
"""

ANCHOR_SATS = 330
NUDGES = 12
"""The most blocks that lnd's sweeper gets, which acts only at a new block."""

Coin = tuple[str, int]


class Contested:
    """One channel, from when it is open. `preimage` settles the invoice `settled`."""

    def __init__(
        self, world: ChannelCluster, lnd: Lnd, channel: Mapping[str, Any], settled_blocks: int = 0
    ) -> None:
        self.world, self.lnd, self.channel, self.btcd = world, lnd, channel, world.btcd
        self.funding: Coin = channel["funding_txid"], channel["funding_vout"]
        self._before_sats, self._height = world.balance_sats(), self.btcd("getblockcount")
        self._mined: dict[str, list[Coin]] = {}
        self.preimage = os.urandom(32)
        self.settled = lnd.hold_invoice(SETTLED_SATS, self.preimage, settled_blocks)
        self.unsettled = lnd.hold_invoice(UNSETTLED_SATS, os.urandom(32))
        self.incoming = world.invoice(INCOMING_SATS)

    @contextmanager
    def stuck(self) -> Iterator[None]:
        """Keep the peers apart for this block, while both commitments have all three HTLCs."""
        world, lnd, cuts = self.world, self.lnd, self.world.cluster.count("cut")
        for invoice in (self.settled, self.unsettled):
            command = world.cluster.begin(CLIENT, "pay", invoice, "--yes", "--key", invoice[-20:])
            try:
                world.until("lnd holds it", lambda i=invoice: lnd.lookup(i)["state"] == "ACCEPTED", 0.3)
            finally:
                command.kill()
                world.cluster.finish(command)
        with world.cluster.cutting("send", "UpdateFulfillHtlc", lasting=True):
            lnd.begin_payment(self.incoming)
            world.until("the connection is cut", lambda: world.cluster.count("cut") > cuts)
            yield

    def outcome(self, invoice: str) -> Done:
        """Repeat `assent pay`, which then only follows the payment to its end."""
        return self.world.pay(invoice, "--key", invoice[-20:])

    def expiry(self, sats: int) -> int:
        """Return the expiry of the open HTLC with this amount, by lnd's account."""
        htlcs = (htlc for channel in self.lnd.channels() for htlc in channel["pending_htlcs"])
        return next(htlc["expiration_height"] for htlc in htlcs if int(htlc["amount"]) == sats)

    # The chain.

    def output(self, txid: str, sats: int) -> Coin:
        return txid, self.world.amounts_sats(txid).index(sats)

    def mine_to(self, height: int) -> None:
        self.btcd.mine(height - self.btcd("getblockcount"))

    def spend(self, coin: Coin, *, by_lnd: bool = False) -> str:
        """Wait for a transaction that spends the coin, mine it, and return its txid."""
        for _ in range(NUDGES if by_lnd else 0):
            self.lnd.catch_up()
            time.sleep(0.5)
            self.btcd.mine(1)
            if txid := self._spender(coin):
                return txid
        while not (txid := self._spender(coin)):
            self.world.spender(*coin)
            self.btcd.mine(1)
        return txid

    def _spender(self, coin: Coin) -> str | None:
        tip = self.btcd("getblockcount")
        for txid in self.btcd.txids_after(self._height, tip):
            self._mined[txid] = [(vin["txid"], vin["vout"]) for vin in self.world.transaction(txid)["vin"]]
        self._height = tip
        return next((txid for txid, coins in self._mined.items() if coin in coins), None)

    def ends_with(self, ending: str, *amounts_sats: int) -> None:
        """Check that the wallet has gained outputs of these amounts less its fees, and lnd the rest."""
        self.btcd.mine(DEPTH)
        self.world.reaches(self.channel, phase="closed", ending=ending)
        commitment = self._spender(self.funding)
        self.lnd.catch_up()
        lnds = {tx["tx_hash"] for tx in self.lnd("GET", "/v1/transactions")["transactions"]}
        theirs = {commitment} | (lnds & self._mined.keys())
        ours = self._mined.keys() - theirs
        coins = [coin for txid in ours for coin in self._mined[txid] if coin[0] in theirs]
        taken = [self.world.amounts_sats(txid)[vout] for txid, vout in coins]
        assert sorted(sats for sats in taken if sats != ANCHOR_SATS) == sorted(amounts_sats)
        assert self.world.balance_sats() == self._before_sats + sum(taken) - self.world.fees_sats(*ours)
