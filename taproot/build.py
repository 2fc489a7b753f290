"""Builds unsigned PSBTs with their BIP 371 fields, for clients, the demo and the tests.

A node does not trust this code: it validates every PSBT with `read_spend`, regardless of who built it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Literal, cast

from msgspec import Struct

from taproot.framing import read_frame
from taproot.lightning.swap_fields import with_terms
from taproot.lightning.swaps import lockup_of
from taproot.reading import TAPROOT_SIGNATURES, read_document, read_spend
from taproot.scripts import address_to_script
from taproot.spend import MAX_MONEY_SATS, Network, OutPoint, Swap, WalletPath
from taproot.wallet import BRANCHES, PublicWallet

if TYPE_CHECKING:
    from btclib.alias import Octets
    from btclib_wallet.bip32 import BIP32KeyOrigin
    from btclib_wallet.psbt import PsbtIn, PsbtOut

DUST_SATS = 330
"""Bitcoin Core's dust threshold for a Taproot output. Smaller outputs are not relayed."""

REPLACEABLE = 0xFFFFFFFD

_TAP_DERIVATION = b"\x16"
"""The PSBT field type PSBT_IN_TAP_BIP32_DERIVATION (BIP 371)."""


class Coin(Struct, frozen=True):
    """A spendable UTXO of the wallet.

    `previous_tx` is the raw transaction that created it. Taproot does not need it, but including it in the PSBT
    exposes a wrong amount before signing rather than at broadcast.
    """

    outpoint: OutPoint
    amount_sats: int
    path: WalletPath
    previous_tx: bytes | None = None


class Payment(Struct, frozen=True):
    """An output to create: a scriptPubKey and an amount."""

    script: bytes
    amount_sats: int

    @classmethod
    def to_address(cls, address: str, amount_sats: int, network: Network) -> Payment:
        """Return a payment to `address`. Raise ValueError if the address is invalid or for another network."""
        return cls(address_to_script(address, network), amount_sats)


def by_amount(coins: Iterable[Coin]) -> list[Coin]:
    """Return the coins from the smallest to the largest, and equal ones by outpoint."""
    return sorted(coins, key=attrgetter("amount_sats", "outpoint.txid", "outpoint.vout"))


def least_sats(script: bytes) -> int:
    """Return Bitcoin Core's dust threshold for `script`: the cost of creating and spending the output at 3 sat/vB."""
    is_witness = (
        len(script) >= 4 and (script[0] == 0 or 0x51 <= script[0] <= 0x60) and script[1] == len(script) - 2
    )
    return 3 * (8 + 1 + len(script) + (67 if is_witness else 148))


def build_psbt(
    wallet: PublicWallet,
    *,
    coins: Sequence[Coin],
    payments: Sequence[Payment],
    fee_sats: int,
    change: WalletPath | None = None,
    psbt_version: int = 0,
    locktime: int = 0,
    sequence: int = REPLACEABLE,
    tx_version: int = 2,
    sighash_type: Literal[0, 1] | None = None,
) -> bytes:
    """Return a PSBT that spends `coins` to `payments`, with any remainder sent to `change` as the last output.

    Args:
        psbt_version: 0 (BIP 174) or 2 (BIP 370).
        sighash_type: None omits the field, which means SIGHASH_DEFAULT.

    Raises:
        ValueError: the coins do not cover the payments and fee, there is a remainder but no change path, the
        change would be dust, or a coin does not match its previous transaction.
    """
    from btclib_wallet.psbt import Psbt, PsbtOut

    change_sats = (
        sum(coin.amount_sats for coin in coins) - sum(pay.amount_sats for pay in payments) - fee_sats
    )
    _check_amounts(change_sats, change, [*(p.amount_sats for p in payments), fee_sats])
    if psbt_version not in (0, 2):
        raise ValueError("the PSBT version must be 0 or 2")
    outputs = [PsbtOut(amount=pay.amount_sats, script_pub_key=pay.script) for pay in payments]
    if change_sats and change is not None:
        outputs.append(_own_output(wallet, change, change_sats))
    psbt = Psbt(
        tx_version,
        [_own_input(wallet, coin, sequence, sighash_type) for coin in coins],
        outputs,
        psbt_version,
        {},
        None,
        locktime,
    )
    return bytes(psbt.serialize())


def build_refund(
    wallet: PublicWallet, swap: Swap, locked: Mapping[OutPoint, int], to: WalletPath, rate_kvb: int
) -> bytes:
    """Return a PSBT that refunds a swap's `locked` UTXOs (outpoint to amount) to the wallet's address at `to`.

    Raises:
        ValueError: only dust would remain after the fee.
    """
    from btclib.tx import TxOut
    from btclib_wallet.psbt import Psbt, PsbtIn

    script, total = lockup_of(swap, wallet).script, sum(locked.values())
    inputs = [
        PsbtIn(
            witness_utxo=TxOut(sats, script),
            previous_tx_id=outpoint.txid[::-1],
            output_index=outpoint.vout,
            sequence=REPLACEABLE,
        )
        for outpoint, sats in sorted(locked.items())
    ]

    def paying(sats: int) -> bytes:
        return with_terms(
            bytes(Psbt(2, inputs, [_own_output(wallet, to, sats)], 0, {}, None, swap.timeout).serialize()),
            swap,
        )

    vsize = read_spend(paying(total), wallet).signed_vsize
    refund_sats = total - (vsize * rate_kvb + 999) // 1000
    if refund_sats < DUST_SATS:
        raise ValueError(f"the {total} sat locked in the swap do not cover the refund's fee at this fee rate")
    return paying(refund_sats)


def name_places(
    psbt: bytes, wallet: PublicWallet, *, next_receive: int = 0, next_change: int = 0, further: int = 0
) -> tuple[bytes, int]:
    """Add derivation paths to the PSBT inputs that lack one, so that nodes can recognise them as the wallet's.

    Return the PSBT and the number of inputs whose path was not found. `further` is how many addresses to search
    beyond the gap limit; thousands take seconds. Raise PsbtRefused if the PSBT cannot be parsed.
    """
    if all(any(key[:1] == _TAP_DERIVATION for key in fields) for fields in read_frame(psbt).inputs):
        return psbt, 0
    document = read_document(psbt, TAPROOT_SIGNATURES).psbt
    next_indexes = {"next_receive": next_receive, "next_change": next_change}
    unlabelled = [psbt_in for psbt_in in document.inputs if not psbt_in.taproot_hd_key_paths]
    scripts = [
        bytes(psbt_in.witness_utxo.script_pub_key.script) for psbt_in in unlabelled if psbt_in.witness_utxo
    ]
    paths = {script: wallet.find(script, **next_indexes) for script in scripts}
    unknown = [script for script, path in paths.items() if path is None]
    if unknown and further:
        paths |= wallet.locate(
            unknown, max(wallet.gap_end(branch, **next_indexes) for branch in BRANCHES) + further
        )
    for psbt_in, script in zip(unlabelled, scripts, strict=True):
        path = paths[script]
        if path is not None:
            psbt_in.taproot_hd_key_paths = cast(Any, _derivation(wallet, path))
    missing = sum(paths[script] is None for script in scripts)
    is_changed = len(scripts) > missing
    return bytes(document.serialize(check_validity=False)) if is_changed else psbt, missing


def _check_amounts(change_sats: int, change: WalletPath | None, amounts: list[int]) -> None:
    if any(not 0 <= amount <= MAX_MONEY_SATS for amount in amounts):
        raise ValueError("an amount is out of range")
    if change_sats < 0:
        raise ValueError(f"the coins are {-change_sats} sat short of payments and fee")
    if change_sats and change is None:
        raise ValueError(f"{change_sats} sat are left over and there is no change address")
    if 0 < change_sats < DUST_SATS:
        raise ValueError(f"the change of {change_sats} sat would be dust: add it to the fee")


def _own_input(wallet: PublicWallet, coin: Coin, sequence: int, sighash_type: Literal[0, 1] | None) -> PsbtIn:
    from btclib.tx import Tx, TxOut
    from btclib_wallet.psbt import PsbtIn

    return PsbtIn(
        non_witness_utxo=None if coin.previous_tx is None else Tx.parse(coin.previous_tx),
        witness_utxo=TxOut(coin.amount_sats, wallet.script(coin.path)),
        sig_hash_type=sighash_type,
        taproot_hd_key_paths=_derivation(wallet, coin.path),
        taproot_internal_key=wallet.internal_key(coin.path),
        previous_tx_id=coin.outpoint.txid[::-1],
        output_index=coin.outpoint.vout,
        sequence=sequence,
    )


def _own_output(wallet: PublicWallet, path: WalletPath, amount_sats: int) -> PsbtOut:
    from btclib_wallet.psbt import PsbtOut

    return PsbtOut(
        amount=amount_sats,
        script_pub_key=wallet.script(path),
        taproot_hd_key_paths=_derivation(wallet, path),
        taproot_internal_key=wallet.internal_key(path),
    )


def _derivation(wallet: PublicWallet, path: WalletPath) -> dict[Octets, tuple[list[Any], BIP32KeyOrigin]]:
    from btclib_wallet.bip32 import BIP32KeyOrigin

    origin = BIP32KeyOrigin(wallet.fingerprint, [path.branch, path.index])
    return {wallet.internal_key(path): ([], origin)}
