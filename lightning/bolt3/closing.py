"""Builds the transaction of a mutual close by `option_simple_close`."""

from __future__ import annotations

from lightning.bolt3.commitment import funding_output
from lightning.bolt3.tx import REPLACEABLE, Input, Output, Tx
from lightning.terms import Balances, Terms

_OP_RETURN = b"\x6a"


def amounts_sats(balances: Balances, fee_sats: int, *, we_pay: bool) -> tuple[int, int]:
    """Return our amount and the peer's. A commitment's fee and anchors go back to the funder."""
    our_fee_sats, their_fee_sats = (fee_sats, 0) if we_pay else (0, fee_sats)
    return balances.ours_msat // 1000 - our_fee_sats, balances.theirs_msat // 1000 - their_fee_sats


def build(
    terms: Terms,
    balances: Balances,
    our_script: bytes,
    their_script: bytes,
    fee_sats: int,
    locktime: int,
    *,
    we_pay: bool,
    has_their_output: bool,
) -> Tx:
    """Return the closing transaction. It has our output unless that is below our dust limit.

    Raises:
        ValueError: an HTLC is open, the payer lacks the fee, or no output is left.
    """
    if balances.htlcs:
        raise ValueError("a channel with an open HTLC cannot be closed together")
    our_sats, their_sats = amounts_sats(balances, fee_sats, we_pay=we_pay)
    if min(our_sats, their_sats) < 0:
        raise ValueError(f"the closing fee of {fee_sats:,} sat is more than its payer has in the channel")
    outputs = [Output(our_sats, our_script)] if our_sats >= terms.ours.limits.dust_sats else []
    if has_their_output:
        # BOLT 3 gives the amount of an OP_RETURN output to the miner.
        outputs.append(Output(0 if their_script.startswith(_OP_RETURN) else their_sats, their_script))
    if not outputs:
        raise ValueError("the closing transaction would have no output")
    spend = Input(terms.txid, terms.vout, REPLACEABLE)
    return Tx((spend,), tuple(sorted(outputs)), locktime, (funding_output(terms),))
