"""The wallet opens a channel of a real lnd and gets the rest back, as in docs/guides/hold-a-channel.md."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from worlds.btcd import MINER, Btcd
from worlds.lnd import Lnd, confirm, until

from assent._client.parsing.values import coin_of
from assent.demo.local_cluster import CLIENT, LocalCluster
from taproot import CHANGE, Coin, Payment, PublicWallet, WalletPath, build_psbt

pytestmark = pytest.mark.lnd

CAPACITY_SATS = 1_000_000
PRICE_SATS = 20_000


@pytest.fixture
def own(btcd: Btcd, shop: Lnd, tmp_path: Path) -> Iterator[Lnd]:
    """The owner's Lightning node. It has no coins and no channel, so all that it pays comes from the wallet."""
    with Lnd(tmp_path / "own", btcd) as node:
        node.connect(shop)
        yield node


def funding_psbt(cluster: LocalCluster, wallet: PublicWallet, address: str) -> bytes:
    """Build the unsigned funding transaction, as a watch-only program would."""
    path = WalletPath(0, 0)
    coins = cluster.run(CLIENT, "coins").need()["coins"]
    coin = next(one for one in coins if one["address"] == wallet.address(path))
    return build_psbt(
        wallet,
        coins=[Coin(coin_of(coin["coin"], "coin"), coin["sats"], path)],
        payments=[Payment.to_address(address, CAPACITY_SATS, wallet.network)],
        fee_sats=500,
        change=WalletPath(CHANGE, 0),
    )


def open_channel(cluster: LocalCluster, wallet: PublicWallet, own: Lnd, peer: Lnd, back: str) -> str:
    """Open a channel that closes to the address `back`, and return its channel point."""
    pending_id, file = os.urandom(32), cluster.root / "funding.psbt"
    terms = {
        "node_pubkey": bytes.fromhex(peer.key),
        "local_funding_amount": CAPACITY_SATS,
        "commitment_type": "TAPROOT",
        "private": True,
        "close_address": back,
        "funding_shim": {"psbt_shim": {"pending_chan_id": pending_id, "no_publish": True}},
    }
    with closing(own.stream("POST", "/v1/channels/stream", **terms)) as updates:
        file.write_bytes(funding_psbt(cluster, wallet, next(updates)["psbt_fund"]["funding_address"]))
        verify = {"pending_chan_id": pending_id, "funded_psbt": file.read_bytes(), "skip_finalize": True}
        own("POST", "/v1/funding/step", psbt_verify=verify)
        assert "chan_pending" in next(updates)
    [pending] = own("GET", "/v1/channels/pending")["pending_open_channels"]
    point = pending["channel"]["channel_point"]
    txid = cluster.run(CLIENT, "psbt", "show", str(file)).need()["txid"]
    assert point.startswith(f"{txid}:")

    # Sign only now that the peer has signed the commitment transaction.
    signed = cluster.run(CLIENT, "sign", str(file), "--tx", passphrase=True).need()
    assert own.btcd("sendrawtransaction", signed["transaction"]) == txid
    confirm(own.btcd, txid)
    own.await_channel(peer)
    return point


def close_channel(own: Lnd, point: str) -> None:
    """Close the channel cooperatively. Each side broadcasts its own transaction, and either may be mined."""
    with closing(own.stream("DELETE", f"/v1/channels/{point.replace(':', '/')}?sat_per_vbyte=2")) as updates:
        assert "close_pending" in next(updates)
        until("btcd has a closing transaction", lambda: own.btcd("getrawmempool"))
    own.btcd.mine(1)


def spent_by(btcd: Btcd, txid: str) -> list[str]:
    return [f"{one['txid']}:{one['vout']}" for one in btcd("getrawtransaction", txid, 1)["vin"]]


def test_a_channel_is_opened_used_closed_and_spent_again(
    cluster: LocalCluster, wallet: PublicWallet, btcd: Btcd, own: Lnd, shop: Lnd
) -> None:
    back = cluster.run(CLIENT, "receive", "--label", "channel").need()["address"]
    point = open_channel(cluster, wallet, own, shop, back)
    [channel] = own.channels()
    assert (channel["commitment_type"], channel["close_address"]) == ("TAPROOT", back)

    for number in range(10):
        invoice = shop.invoice(PRICE_SATS, f"coffee {number}")
        own.pay(invoice)
        assert shop.is_settled(invoice)
    until("no payment is open", lambda: not any(c["pending_htlcs"] for c in own.channels() + shop.channels()))

    close_channel(own, point)
    [coin] = [one for one in cluster.run(CLIENT, "coins").need()["coins"] if one["address"] == back]
    assert spent_by(btcd, coin["coin"][:64]) == [point]
    fee_sats = CAPACITY_SATS - 10 * PRICE_SATS - coin["sats"]
    assert 0 <= fee_sats < 1_000

    paying = cluster.begin(CLIENT, "pay", "--all", MINER, "--coins", coin["coin"], "--fee", "2sat/vB")
    try:
        until("the coin is spent", lambda: btcd("getrawmempool") or paying.poll() is not None)
        btcd.mine(1)
        paid = cluster.finish(paying).need()
    finally:
        paying.kill()
    assert paid["state"] == "confirmed"
    assert spent_by(btcd, paid["txid"]) == [coin["coin"]]
