"""One history with stock lnd and three channels at once. The books must agree with btcd's blocks and lnd's balances."""

import random
from collections import Counter

import pytest
from worlds.channel_accounts import CHANNELS, check_books, rows_of
from worlds.channel_cluster import COIN_SATS, COINS, DEPTH, channel_cluster
from worlds.lnd import Lnd, confirm

from assent.demo.local_cluster import CLIENT
from cluster.protocol.wallets.backup import read_backup
from lightning.bolt3.commitment import funder_pays_sats
from taproot import WalletPath

pytestmark = [pytest.mark.ordered, pytest.mark.lnd]


class Books:
    def __init__(self, world, lnd):
        self.world, self.lnd, self.draw = world, lnd, random.Random(2)
        self.tally, self.channels = Counter(deposit=1000 * COINS * COIN_SATS), []
        public = read_backup((world.cluster.root / "home.channels.json").read_bytes())[1].public
        self._scripts = {public.script(WalletPath(branch, n)).hex() for branch in (0, 1) for n in range(20)}
        self._coins, self._height = {}, 460

    def run(self, *words):
        return self.world.cluster.run(CLIENT, *words, *CHANNELS).need()

    def coins_sats(self):
        btcd = self.world.btcd
        while self._height < btcd("getblockcount"):
            self._height += 1
            for txid in btcd("getblock", btcd("getblockhash", self._height), 1)["tx"][1:]:
                tx = self.world.transaction(txid)
                for coin in tx["vin"]:
                    self._coins.pop((coin["txid"], coin["vout"]), None)
                ours = (out for out in tx["vout"] if out["scriptPubKey"]["hex"] in self._scripts)
                self._coins |= {(txid, out["n"]): round(out["value"] * 1e8) for out in ours}
        return sum(self._coins.values())

    def channels_msat(self):
        """Return our side by lnd's account, which has taken the commitment's fee and anchors from the funder."""
        lnd = self.lnd
        self.world.until("lnd has no HTLC", lambda: not any(it["pending_htlcs"] for it in lnd.channels()))
        fees_sats = sum(
            funder_pays_sats(int(it["fee_per_kw"]), 0) for it in lnd.channels() if not it["initiator"]
        )
        return int(lnd("GET", "/v1/balance/channels")["remote_balance"]["msat"]) + 1000 * fees_sats

    def check(self):
        truth, file = (self.coins_sats(), self.channels_msat()), self.world.cluster.root / "books.csv"
        self.world.listing()
        self.run("export", "--out", str(file), "--force")
        check_books(file.read_text(), self.run("balance"), self.run("history"), *truth, self.tally)
        return rows_of(file.read_text())

    def pay(self):
        msat = self.draw.randrange(20_000_000, 30_000_000)
        self.lnd.catch_up()
        self.world.pay(self.lnd("POST", "/v1/invoices", value_msat=msat)["payment_request"]).need()
        self.tally["invoice"] -= msat

    def mine_spend(self, txid, vout):
        confirm(self.world.btcd, spender := self.world.spender(txid, vout))
        return spender


@pytest.fixture(scope="module")
def books(btcd, tmp_path_factory):
    new = tmp_path_factory.mktemp
    with Lnd(new("lnd"), btcd) as lnd, channel_cluster(new("cluster"), btcd) as world:
        lnd.fund(5_000_000)
        world.deal(3)
        yield Books(world, lnd)


def test_the_balance_has_a_channel_that_is_being_opened(books):
    world, lnd = books.world, books.lnd
    lnd.catch_up()
    opened = world.run(
        "open", f"{lnd.key}@127.0.0.1:{lnd.port}", "712345sat", "--fee", "2sat/vB", "--wait", "0s"
    )
    assert books.run("balance")["in_channels"]["opening_sats"] == 712_345
    books.channels.append(world._confirmed(lnd, opened.need()["funding_txid"]))
    books.check()


def test_pushes_payments_and_an_overpayment_add_up(books):
    world, lnd = books.world, books.lnd
    books.pay()
    books.channels += [world.accept_from(lnd, 500_000, 123_456), world.open_to(lnd, 400_000)]
    books.pay()
    asked = lnd.decode(invoice := world.invoice(4_000))
    target = {
        "dest": bytes.fromhex(asked["destination"]),
        "payment_hash": bytes.fromhex(asked["payment_hash"]),
    }
    terms = {"payment_addr": asked["payment_addr"], "final_cltv_delta": int(asked["cltv_expiry"])}
    lnd.send("", amt_msat=7_000_321, dest_features=[8, 14], **target, **terms)
    world.receipt(invoice)
    books.tally.update(push=123_456_000, received=4_000_000, overpaid=3_000_321)
    books.check()


def test_a_mutual_close_is_no_deposit_and_shows_its_fee(books):
    world, channel = books.world, books.channels[0]
    ours_sats = world.close(channel, "--fee", "20sat/vB")["ours_sats"]
    txid = books.mine_spend(channel["funding_txid"], channel["funding_vout"])
    world.btcd.mine(DEPTH)
    world.reaches(channel, phase="closed")
    rows = {row["kind"]: row for row in books.check() if row["channel"] == channel["id"]}
    assert rows["channel-close"]["txid"] == txid
    assert int(rows["channel-fee"]["channel_fee_msat"]) // 1000 == ours_sats - max(world.amounts_sats(txid))


def test_a_forced_close_of_the_peer_adds_up(books):
    world, channel = books.world, books.channels[1]
    ours_sats = world.show(channel)["ours_sats"]
    books.lnd.close_channel(channel["funding_txid"], force=True)
    txid = books.mine_spend(channel["funding_txid"], channel["funding_vout"])
    sweep = books.mine_spend(txid, world.amounts_sats(txid).index(ours_sats))
    world.reaches(channel, phase="closed")
    rows = {row["kind"]: row for row in books.check() if row["channel"] == channel["id"]}
    assert int(rows["channel-fee"]["channel_fee_msat"]) // 1000 == world.fees_sats(sweep)


def test_our_forced_close_with_an_anchor_child_adds_up(books):
    world, channel = books.world, books.channels[2]
    world.raise_fees()
    ours_sats = world.close(channel, "--force")["ours_sats"]
    txid = world.spender(channel["funding_txid"], channel["funding_vout"])

    def has_child():
        txs = map(world.transaction, world.btcd("getrawmempool"))
        return any(coin["txid"] == txid for tx in txs for coin in tx["vin"])

    world.until("the commitment has a child", has_child)
    confirm(world.btcd, txid, channel["exit_delay_blocks"])
    assert books.run("balance")["in_channels"]["closing_sats"] == ours_sats
    books.mine_spend(txid, len(world.amounts_sats(txid)) - 1)
    world.reaches(channel, phase="closed")
    books.lnd.catch_up()
    assert [row["kind"] for row in books.check() if row["channel"] == channel["id"]].count("channel-fee") == 2
