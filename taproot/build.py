"""Makes PSBTs to be signed: what a client, the demo and the tests need, with the BIP 371 fields filled in.

A node trusts none of this: it reads every PSBT through `read_spend`, no matter who built it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, cast

from msgspec import Struct

from taproot.framing import read_frame
from taproot.reading import TAPROOT_SIGNATURES, read_document, read_spend
from taproot.scripts import address_to_script
from taproot.spend import MAX_MONEY_SATS, Network, OutPoint, Swap, WalletPath
from taproot.swap_fields import with_terms
from taproot.swaps import lockup_of
from taproot.wallet import BRANCHES, PublicWallet

if TYPE_CHECKING:
    from btclib.alias import Octets
    from btclib_wallet.bip32 import BIP32KeyOrigin
    from btclib_wallet.psbt import PsbtIn, PsbtOut

DUST_SATS = 330
"""What Bitcoin Core calls dust for a Taproot output: less than this is not relayed."""

REPLACEABLE = 0xFFFFFFFD

_TAP_DERIVATION = b"\x16"
"""The type of an input's field that names keys and where they are derived (BIP 371)."""


class Coin(Struct, frozen=True):
    """A coin of the wallet that can be spent.

    `previous_tx` is the raw transaction that made it. Taproot needs it not, but with it in the PSBT a wrong amount
    is noticed before signing and not only by the network.
    """

    outpoint: OutPoint
    amount_sats: int
    path: WalletPath
    previous_tx: bytes | None = None


class Payment(Struct, frozen=True):
    """An amount to an output script."""

    script: bytes
    amount_sats: int

    @classmethod
    def to_address(cls, address: str, amount_sats: int, network: Network) -> Payment:
        """Pay an address. Raises ValueError for an address of another network."""
        return cls(address_to_script(address, network), amount_sats)


def least_sats(script: bytes) -> int:
    """What Bitcoin Core calls dust for any output: less than it costs to make and to spend it, at 3 sat/vB."""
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
    """A PSBT that spends these coins to these payments; what is left over goes to `change`, as the last output.

    Args:
        psbt_version: 0 (BIP 174) or 2 (BIP 370).
        sighash_type: None leaves the field out, which means SIGHASH_DEFAULT.

    Raises:
        ValueError: coins and payments do not add up, something is left over and there is no change path, the
            change would be dust, or a coin's previous transaction does not fit it.
    """
    from btclib_wallet.psbt import Psbt, PsbtOut

    left_sats = sum(coin.amount_sats for coin in coins) - sum(pay.amount_sats for pay in payments) - fee_sats
    _check_amounts(left_sats, change, [*(p.amount_sats for p in payments), fee_sats])
    if psbt_version not in (0, 2):
        raise ValueError("a PSBT has version 0 or 2")
    outputs = [PsbtOut(amount=pay.amount_sats, script_pub_key=pay.script) for pay in payments]
    if left_sats and change is not None:
        outputs.append(_own_output(wallet, change, left_sats))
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
    """A PSBT that takes these coins (with their amounts) out of a swap; ValueError when the fee leaves only dust."""
    from btclib.tx import TxOut
    from btclib_wallet.psbt import Psbt, PsbtIn

    script, total = lockup_of(swap, wallet).script, sum(locked.values())
    inputs = [
        PsbtIn(
            witness_utxo=TxOut(sats, script),
            previous_tx_id=point.txid[::-1],
            output_index=point.vout,
            sequence=REPLACEABLE,
        )
        for point, sats in sorted(locked.items())
    ]

    def paying(sats: int) -> bytes:
        return with_terms(
            bytes(Psbt(2, inputs, [_own_output(wallet, to, sats)], 0, {}, None, swap.timeout).serialize()),
            swap,
        )

    vsize = read_spend(paying(total), wallet, next_receive=to.index, next_change=to.index).signed_vsize
    left_sats = total - (vsize * rate_kvb + 999) // 1000
    if left_sats < DUST_SATS:
        raise ValueError(f"{total} sat are locked, and at this rate the fee would take them")
    return paying(left_sats)


def name_places(
    psbt: bytes, wallet: PublicWallet, *, next_receive: int = 0, next_change: int = 0, further: int = 0
) -> tuple[bytes, int]:
    """Write into a PSBT where the wallet derives each coin that has no such field; nodes look only so far themselves.

    Args:
        further: search so many more addresses, which takes seconds for thousands.

    Returns:
        The PSBT, unchanged where nothing is to be added; and of how many coins the place was not found.

    Raises:
        PsbtRefused: it cannot be read.
    """
    if all(any(key[:1] == _TAP_DERIVATION for key in fields) for fields in read_frame(psbt).inputs):
        return psbt, 0
    document = read_document(psbt, TAPROOT_SIGNATURES).psbt
    known = {"next_receive": next_receive, "next_change": next_change}
    silent = [one for one in document.inputs if not one.taproot_hd_key_paths]
    scripts = [bytes(one.witness_utxo.script_pub_key.script) for one in silent if one.witness_utxo]
    places = {script: wallet.find(script, **known) for script in scripts}
    lacking = [script for script, place in places.items() if place is None]
    if lacking and further:
        places |= wallet.locate(
            lacking, max(wallet.gap_end(branch, **known) for branch in BRANCHES) + further
        )
    for one, script in zip(silent, scripts, strict=True):
        place = places[script]
        if place is not None:
            one.taproot_hd_key_paths = cast(Any, _derivation(wallet, place))
    missing = sum(places[script] is None for script in scripts)
    named = len(scripts) > missing
    return bytes(document.serialize(check_validity=False)) if named else psbt, missing


def _check_amounts(left_sats: int, change: WalletPath | None, amounts: list[int]) -> None:
    if any(not 0 <= amount <= MAX_MONEY_SATS for amount in amounts):
        raise ValueError("an amount is out of range")
    if left_sats < 0:
        raise ValueError(f"the coins are {-left_sats} sat short of payments and fee")
    if left_sats and change is None:
        raise ValueError(f"{left_sats} sat are left over and there is no change address")
    if 0 < left_sats < DUST_SATS:
        raise ValueError(f"the change of {left_sats} sat would be dust: add it to the fee")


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
