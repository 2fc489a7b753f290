"""Parses a list of a wallet's UTXOs and builds a sweep of them to one address, without a chain backend.

The list is Bitcoin Core's JSON output (see `scan_command`), or is typed coin by coin from a block explorer. A
wrong list cannot lose funds: signatures commit to each amount and script, so a false entry only makes the
transaction invalid, and omitted coins stay in the wallet.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from decimal import Decimal

from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.wallets.wallet import Wallet
from taproot import (
    DUST_SATS,
    Coin,
    OutPoint,
    Payment,
    address_to_script,
    build_psbt,
    most_input_weight,
    read_spend,
)
from taproot.spend import MAX_MONEY_SATS, Network

MAX_INDEX = 50_000
"""How many addresses past the last known used one are searched, on both the receive and the change branch.

The range is wide because, after all disks are lost, nobody knows how many addresses were issued, and an owner
can skip up to 20,000 at a time.
"""

MAX_COINS = 100_000
"""The maximum number of UTXOs accepted in a list."""

_COIN = re.compile(r"([0-9a-f]{64}):([0-9]{1,10})")


MATURITY = 100
"""The number of blocks after which a coinbase output can be spent."""

MAX_RANGE = 999_999
"""The highest address index that Bitcoin Core scans in a range that starts at 0."""


@dataclass(frozen=True, slots=True)
class Listed:
    """A UTXO from a list, checked only for syntax.

    `ripe_at` is the first height at which an immature coinbase output can be spent, or 0 if it is spendable
    now.
    """

    outpoint: OutPoint
    script: bytes
    amount_sats: int
    ripe_at: int = 0


@dataclass(frozen=True, slots=True)
class Scan:
    """The UTXOs that `scantxoutset` found, and the height that it scanned to (None if not reported)."""

    coins: tuple[Listed, ...]
    height: int | None


def scan_command(wallet: Wallet) -> str:
    """Return the `bitcoin-cli` command that lists the wallet's UTXOs over the address range that is searched here."""
    last = min(max(wallet.next_indexes) + MAX_INDEX, MAX_RANGE)
    both = [{"desc": wallet.public.descriptor(branch=branch), "range": last} for branch in (0, 1)]
    return f"bitcoin-cli scantxoutset start '{json.dumps(both, separators=(',', ':'))}'"


def read_scan(data: bytes) -> Scan:
    """Parse the JSON output of `scantxoutset`. Raise UsageError if it is malformed or incomplete."""
    fault = "expected a JSON object with `unspents`"
    try:
        result = json.loads(data, parse_float=Decimal)
        unspents, height = result["unspents"], result.get("height")
        if not isinstance(unspents, list) or len(unspents) > MAX_COINS:
            raise ValueError
        if result.get("success") is False:
            raise UsageError(
                "the scan was aborted, so coins may be missing; run `scantxoutset` again", code="scan-aborted"
            )
        coins = []
        for number, unspent in enumerate(unspents, 1):
            fault = (
                f"coin {number} needs `txid` and `scriptPubKey` in hex, an integer `vout`, a numeric `amount`"
            )
            coins.append(_unspent(unspent, height))
        return Scan(tuple(coins), height)
    except (ValueError, KeyError, TypeError, RecursionError) as wrong:
        if isinstance(wrong, json.JSONDecodeError):
            fault = f"line {wrong.lineno} is not JSON: {wrong.msg}" if data.strip() else "the input is empty"
        raise UsageError(
            f"the list of coins is not valid output of Bitcoin Core's `scantxoutset` ({fault})",
            code="invalid-scan",
        ) from None


def _unspent(unspent: dict[str, object], height: int | None) -> Listed:
    txid, vout, script = unspent["txid"], unspent["vout"], unspent["scriptPubKey"]
    if not isinstance(txid, str) or not isinstance(vout, int) or not isinstance(script, str):
        raise TypeError
    if isinstance(vout, bool) or not 0 <= vout < 2**32 or len(txid) != 64:
        raise ValueError
    ripe_at, mined_at = 0, unspent.get("height")
    if unspent.get("coinbase") is True and isinstance(mined_at, int) and height is not None:
        ripe_at = mined_at + MATURITY if mined_at + MATURITY > height + 1 else 0
    coin = OutPoint(bytes.fromhex(txid)[::-1], vout)
    return Listed(coin, bytes.fromhex(script), _sats(unspent["amount"]), ripe_at)


def _sats(amount: object) -> int:
    """Convert a BTC amount from Bitcoin Core to satoshis, without using floats."""
    if isinstance(amount, bool) or not isinstance(amount, int | Decimal):
        raise TypeError
    bitcoin = Decimal(amount)
    if not bitcoin.is_finite() or not 0 < bitcoin <= MAX_MONEY_SATS // 100_000_000:
        raise ValueError
    sats = bitcoin * 100_000_000
    if sats != int(sats):
        raise ValueError
    return int(sats)


def read_coin(text: str, network: Network) -> Listed:
    """Parse a UTXO typed as `TXID:INDEX,ADDRESS,AMOUNT`. Raise UsageError if it is malformed."""
    parts = text.split(",", 2)
    outpoint = _COIN.fullmatch(parts[0])
    try:
        if outpoint is None or int(outpoint[2]) >= 2**32:
            raise ValueError
        _, address, amount = parts
        sats = amount_sats(amount, "--coin")
        script = address_to_script(address, network)
    except ValueError:
        raise UsageError(
            f"--coin {text[:80]}: write TXID:INDEX,ADDRESS,AMOUNT such as ab...:0,bcrt1p...,50_000sat"
        ) from None
    return Listed(OutPoint(bytes.fromhex(outpoint[1])[::-1], int(outpoint[2])), script, sats)


def own_coins(wallet: Wallet, listed: Iterable[Listed]) -> tuple[tuple[Coin, ...], tuple[Listed, ...]]:
    """Return the `listed` UTXOs as two groups, without duplicates: those that the wallet owns, and all others."""
    wanted = {utxo.outpoint: utxo for utxo in listed}
    scripts = {utxo.script for utxo in wanted.values()}
    paths = wallet.public.locate(scripts, max(wallet.next_indexes) + MAX_INDEX)
    coins = tuple(
        Coin(utxo.outpoint, utxo.amount_sats, paths[utxo.script])
        for utxo in sorted(wanted.values(), key=lambda utxo: (-utxo.amount_sats, utxo.outpoint.txid))
        if utxo.script in paths
    )
    return coins, tuple(utxo for utxo in wanted.values() if utxo.script not in paths)


def cost_sats(wallet: Wallet, rate: int) -> int:
    """Return the fee for one more input, at a fee rate in sat per 1,000 vB."""
    return -(-most_input_weight(wallet.public) * rate // 4_000)


def sweep_vsize(wallet: Wallet, coins: Sequence[Coin], script: bytes) -> int:
    """Return the largest size in vB of a signed transaction that sends all `coins` to `script`."""
    draft = _psbt(wallet, coins, script, sum(coin.amount_sats for coin in coins), 0)
    return read_spend(draft, wallet.public).most_vsize


def sweep(
    wallet: Wallet,
    coins: Sequence[Coin],
    script: bytes,
    rate: int,
    least_sats: Callable[[int], int] = lambda _: 0,
) -> bytes:
    """Build a PSBT that sends all `coins` to `script`, at a fee rate in sat per 1,000 vB.

    `least_sats` returns the lowest fee for a size in vB, as an unconfirmed parent or a replacement needs it.
    Raise UsageError if there are no coins, or if the fee would leave only dust.
    """
    total_sats = sum(coin.amount_sats for coin in coins)
    if not coins:
        raise UsageError("this wallet has no coins to move", code="no-coins")
    vsize = sweep_vsize(wallet, coins, script)
    fee_sats = max(-(-vsize * rate // 1_000), least_sats(vsize))
    if total_sats - fee_sats < DUST_SATS:
        raise UsageError(
            f"the fee of {fee_sats} sat is more than the coins are worth ({total_sats} sat)",
            code="fee-exceeds-value",
        )
    return _psbt(wallet, coins, script, total_sats - fee_sats, fee_sats)


def _psbt(wallet: Wallet, coins: Sequence[Coin], script: bytes, amount_sats: int, fee_sats: int) -> bytes:
    return build_psbt(wallet.public, coins=coins, payments=[Payment(script, amount_sats)], fee_sats=fee_sats)
