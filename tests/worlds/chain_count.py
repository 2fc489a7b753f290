"""Counts a wallet's money from btcd's blocks alone, without asking any process of the cluster."""

from __future__ import annotations

from functools import cache
from typing import NamedTuple

from worlds.btcd import Btcd

from taproot import PublicWallet, WalletPath

ADDRESSES = 40
ANCHOR_SATS = 330


class Count(NamedTuple):
    """What the wallet has gained, the fees of its transactions and the commitment, and the anchors that it left."""

    gained_sats: int
    fees_sats: int
    anchors_sats: int


def count_since(btcd: Btcd, wallet: PublicWallet, height: int, commitment: str) -> Count:
    """Count what the blocks after `height` did to the wallet's coins."""
    paths = (WalletPath(branch, index) for branch in (0, 1) for index in range(ADDRESSES))
    scripts = {wallet.script(path).hex() for path in paths}

    @cache
    def outputs(txid: str) -> list[tuple[int, bool]]:
        found = btcd("getrawtransaction", txid, 1)["vout"]
        return [(round(each["value"] * 1e8), each["scriptPubKey"]["hex"] in scripts) for each in found]

    def inputs(txid: str) -> list[tuple[int, bool]]:
        return [outputs(each["txid"])[each["vout"]] for each in btcd("getrawtransaction", txid, 1)["vin"]]

    gained_sats = fees_sats = 0
    anchors = sum(sats == ANCHOR_SATS for sats, _ in outputs(commitment))
    for txid in btcd.txids_after(height, btcd("getblockcount")):
        spent, made = inputs(txid), outputs(txid)
        if txid == commitment or any(is_ours for _, is_ours in spent + made):
            gained_sats += sum(sats for sats, is_ours in made if is_ours)
            gained_sats -= sum(sats for sats, is_ours in spent if is_ours)
            fees_sats += sum(sats for sats, _ in spent) - sum(sats for sats, _ in made)
            anchors -= spent.count((ANCHOR_SATS, False))
    return Count(gained_sats, fees_sats, anchors * ANCHOR_SATS)
