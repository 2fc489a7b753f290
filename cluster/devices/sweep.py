"""The coins of a wallet, as a source of the chain lists them, and the sweep that moves them all to one place.

This program watches no chain. A list comes from Bitcoin Core (`scan_command` says how), whose JSON is read as it is,
or coin by coin from a block explorer. A wrong list cannot steal: a signature commits to each amount
and script, so a lie only makes a transaction that the network refuses; what a list leaves out stays behind.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from decimal import Decimal

from cluster.errors import UsageError
from cluster.wallets.wallet import Wallet
from policy.profile.units import SATS, NotAQuantity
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
"""How far beyond the addresses that are known to be used each branch is searched for a coin's.

After the loss of every disk nobody knows how many were handed out, and an owner's word moves that by 20,000 at once.
"""

MAX_COINS = 100_000
"""More than this many coins are not one person's list."""

_COIN = re.compile(r"([0-9a-f]{64}):([0-9]{1,10})")


MATURITY = 100
"""So many blocks later, at the earliest, what a miner earned is spent."""

MAX_RANGE = 999_999
"""The furthest address that Bitcoin Core scans from the first one on."""


@dataclass(frozen=True, slots=True)
class Listed:
    """One coin as a list has it: nothing of it is checked but its form.

    No block before `ripe_at` can spend it, which is 0 where the next one can.
    """

    outpoint: OutPoint
    script: bytes
    amount_sats: int
    ripe_at: int = 0


@dataclass(frozen=True, slots=True)
class Scan:
    """What `scantxoutset` found, up to the block of this height (None where it does not say)."""

    coins: tuple[Listed, ...]
    height: int | None


def scan_command(wallet: Wallet) -> str:
    """What lists the wallet's coins with Bitcoin Core, as far as this program would look for them."""
    last = min(max(wallet.next_indexes) + MAX_INDEX, MAX_RANGE)
    both = [{"desc": wallet.public.descriptor(branch=branch), "range": last} for branch in (0, 1)]
    return f"bitcoin-cli scantxoutset start '{json.dumps(both, separators=(',', ':'))}'"


def read_scan(data: bytes) -> Scan:
    """The coins in the JSON that `scantxoutset` prints; UsageError says what is wrong with any other."""
    fault = "a JSON object with `unspents`"
    try:
        found = json.loads(data, parse_float=Decimal)
        unspents, height = found["unspents"], found.get("height")
        if not isinstance(unspents, list) or len(unspents) > MAX_COINS:
            raise ValueError
        if found.get("success") is False:
            raise UsageError("the scan was broken off, so coins may be missing: run `scantxoutset` again")
        coins = []
        for number, one in enumerate(unspents, 1):
            fault = (
                f"coin {number} needs `txid` and `scriptPubKey` in hex, a whole `vout`, a numeric `amount`"
            )
            coins.append(_unspent(one, height))
        return Scan(tuple(coins), height)
    except (ValueError, KeyError, TypeError, RecursionError) as wrong:
        if isinstance(wrong, json.JSONDecodeError):
            fault = f"line {wrong.lineno} is not JSON: {wrong.msg}" if data.strip() else "it is empty"
        raise UsageError(
            f"the list of coins is not what Bitcoin Core's `scantxoutset` prints ({fault})"
        ) from None


def _unspent(one: dict[str, object], height: int | None) -> Listed:
    txid, vout, script = one["txid"], one["vout"], one["scriptPubKey"]
    if not isinstance(txid, str) or not isinstance(vout, int) or not isinstance(script, str):
        raise TypeError
    if isinstance(vout, bool) or not 0 <= vout < 2**32 or len(txid) != 64:
        raise ValueError
    ripe_at, mined_at = 0, one.get("height")
    if one.get("coinbase") is True and isinstance(mined_at, int) and height is not None:
        ripe_at = mined_at + MATURITY if mined_at + MATURITY > height + 1 else 0
    coin = OutPoint(bytes.fromhex(txid)[::-1], vout)
    return Listed(coin, bytes.fromhex(script), _sats(one["amount"]), ripe_at)


def _sats(amount: object) -> int:
    """An amount in bitcoin, as Bitcoin Core writes it, in satoshis; never through a float."""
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
    """`TXID:INDEX,ADDRESS,AMOUNT`: one coin from a person's hand; UsageError."""
    parts = text.split(",", 2)
    outpoint = _COIN.fullmatch(parts[0])
    try:
        if outpoint is None or int(outpoint[2]) >= 2**32:
            raise ValueError
        _, address, amount = parts
        sats = SATS.parse(amount)
        script = address_to_script(address, network)
    except NotAQuantity as wrong:
        raise UsageError(f"--coin: {wrong}; write the amount such as 50_000sat or 0.0005btc") from None
    except ValueError:
        raise UsageError(
            f"--coin {text[:80]}: write TXID:INDEX,ADDRESS,AMOUNT such as ab...:0,bcrt1p...,50_000sat"
        ) from None
    return Listed(OutPoint(bytes.fromhex(outpoint[1])[::-1], int(outpoint[2])), script, sats)


def own_coins(wallet: Wallet, listed: Iterable[Listed]) -> tuple[tuple[Coin, ...], tuple[Listed, ...]]:
    """Which of these are the wallet's, by deriving its scripts, and which are not; each outpoint once."""
    wanted = {one.outpoint: one for one in listed}
    scripts = {one.script for one in wanted.values()}
    paths = wallet.public.locate(scripts, max(wallet.next_indexes) + MAX_INDEX)
    coins = tuple(
        Coin(one.outpoint, one.amount_sats, paths[one.script])
        for one in sorted(wanted.values(), key=lambda one: (-one.amount_sats, one.outpoint.txid))
        if one.script in paths
    )
    return coins, tuple(one for one in wanted.values() if one.script not in paths)


def cost_sats(wallet: Wallet, rate: int) -> int:
    """What it costs to move one more coin, at a fee rate in sat per 1,000 vB."""
    return -(-most_input_weight(wallet.public) * rate // 4_000)


def sweep(wallet: Wallet, coins: Sequence[Coin], script: bytes, rate: int) -> bytes:
    """A PSBT that gives all of these coins to one script, at a fee rate in sat per 1,000 vB; UsageError."""
    total_sats = sum(coin.amount_sats for coin in coins)
    if not coins:
        raise UsageError("there is no coin of this wallet to move")
    draft = _psbt(wallet, coins, script, total_sats, 0)
    next_receive = 1 + max((c.path.index for c in coins if c.path.branch == 0), default=-1)
    next_change = 1 + max((c.path.index for c in coins if c.path.branch == 1), default=-1)
    spend = read_spend(draft, wallet.public, next_receive=next_receive, next_change=next_change)
    fee_sats = -(-spend.most_vsize * rate // 1_000)
    if total_sats - fee_sats < DUST_SATS:
        raise UsageError(f"the fee of {fee_sats} sat is more than the coins are worth ({total_sats} sat)")
    return _psbt(wallet, coins, script, total_sats - fee_sats, fee_sats)


def _psbt(wallet: Wallet, coins: Sequence[Coin], script: bytes, amount_sats: int, fee_sats: int) -> bytes:
    return build_psbt(wallet.public, coins=coins, payments=[Payment(script, amount_sats)], fee_sats=fee_sats)
