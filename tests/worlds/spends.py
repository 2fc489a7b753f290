"""Builders for the PSBTs that simulated clusters sign."""

from __future__ import annotations

import json
from collections.abc import Iterable

from cluster.protocol.wallets.wallet import Wallet
from curve import Point, tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt
from taproot.build import REPLACEABLE

STRANGER = b"\x51\x20" + Point.GENERATOR.xonly()
RESCUE = b"\x00\x14" + b"\x2a" * 20
"""The script that receives all funds in a rescue."""


def payment(
    wallet: Wallet,
    *,
    amount_sats: int = 40_000,
    fee_sats: int = 500,
    script: bytes | None = None,
    coins: int = 1,
    label: str = "coin",
) -> bytes:
    """Return a PSBT that spends `coins` UTXOs of 100,000 sat and pays `amount_sats` to `script`.

    The default payee is the wallet itself, which nodes recognise without deriving a whole gap of addresses.
    """
    inputs = [
        Coin(OutPoint(tagged_hash("test/coin", label.encode(), bytes([i])), i), 100_000, WalletPath(0, i % 3))
        for i in range(coins)
    ]
    return build_psbt(
        wallet.public,
        coins=inputs,
        payments=[Payment(script or wallet.public.script(WalletPath(0, 1)), amount_sats)],
        fee_sats=fee_sats,
        change=WalletPath(1, 0),
    )


def sweep(
    wallet: Wallet,
    script: bytes,
    *,
    fee_sats: int = 500,
    coins: int = 2,
    label: str = "sweep",
    sequence: int = REPLACEABLE,
) -> bytes:
    """Return a PSBT that sends everything to one script, with no change."""
    inputs = [
        Coin(OutPoint(tagged_hash("test/coin", label.encode(), bytes([i])), i), 100_000, WalletPath(0, i % 3))
        for i in range(coins)
    ]
    left_sats = 100_000 * coins - fee_sats
    return build_psbt(
        wallet.public,
        coins=inputs,
        payments=[Payment(script, left_sats)],
        fee_sats=fee_sats,
        sequence=sequence,
    )


def scanned(coins: Iterable[tuple[OutPoint, bytes, int]]) -> str:
    """Return the output of Bitcoin Core's `scantxoutset` for (outpoint, script, amount) triples."""
    unspents = [
        {
            "txid": outpoint.txid[::-1].hex(), "vout": outpoint.vout, "scriptPubKey": script.hex(),
            "amount": sats / 100_000_000, "height": 100 + i, "desc": "tr(...)",
        }
        for i, (outpoint, script, sats) in enumerate(coins)
    ]  # fmt: skip
    total = sum(one["amount"] for one in unspents)
    return json.dumps({"success": True, "unspents": unspents, "total_amount": total})
