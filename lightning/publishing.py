"""Decides which signed transactions a member keeps, and which of them it still broadcasts."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from curve import schnorr_verify
from lightning.bolt3 import commitment
from lightning.bolt3.tx import Tx
from lightning.claim_fees import Held, claimed_outputs
from lightning.claims import ClaimTag
from lightning.duties import our_commitment
from lightning.log.state import Channel
from lightning.sightings import Trace
from lightning.terms import Terms
from lightning.values import Refusal
from lightning.views import ClaimKind

MAX_CLOSES = 4
"""The most versions of a mutual close that a member keeps. Those with the highest fees stay."""


def check_funding_spend(channel: Channel, terms: Terms, tx: Tx) -> Tx:
    """Return `tx` with the output that it spends. Raise Refusal unless it is our commitment or a close, signed."""
    tx = replace(tx, spent=(commitment.funding_output(terms),))
    if not is_signed_close(terms, tx):
        raise Refusal(ClaimTag.PUBLISHED, "the transaction has no valid signature for the funding coin")
    if commitment.number_of(terms, tx) is not None and our_commitment(channel, tx.txid()) is None:
        raise Refusal(
            ClaimTag.PUBLISHED, "the transaction is no live commitment of ours that this member knows"
        )
    return tx


def is_signed_close(terms: Terms, tx: Tx) -> bool:
    """Return True if the only input of `tx` has a valid signature for the funding coin."""
    funding, witness = commitment.funding_output(terms), tx.inputs[0].witness
    is_plain = len(tx.inputs) == len(witness) == 1 and not tx.inputs[0].script_sig
    return is_plain and schnorr_verify(funding.script[2:], replace(tx, spent=(funding,)).digest(), witness[0])


def keep(held: Sequence[Held], new: Held) -> tuple[Held, ...]:
    """Return what a member holds for a channel after `new`: its commitments, a few closes, and each newest claim."""
    if new.kind is not None:
        return (*(old for old in held if (old.kind, old.vout) != (new.kind, new.vout)), new)
    if any(old.tx.txid() == new.tx.txid() for old in held):
        return tuple(held)
    closes = [old for old in (*held, new) if old.kind is None and not commitment.is_marked(old.tx)]
    fees = [close.tx.fee_sats() for close in closes if close is not new]
    # Each version is stored for good, so a peer must not get another for each further satoshi.
    if new in closes and len(fees) >= MAX_CLOSES and 4 * new.tx.fee_sats() < 5 * min(fees):
        return tuple(held)
    dropped = sorted(closes, key=lambda close: -close.tx.fee_sats())[MAX_CLOSES:]
    return tuple(old for old in (*held, new) if old not in dropped)


def unconfirmed(held: Sequence[Held], trace: Trace | None, seen: Tx | None = None) -> list[Tx]:
    """Return a channel's held transactions that can still confirm, each parent before its child.

    An exit must not wait for a scan, so only an anchor child does: its commitment may have confirmed long ago.
    `seen` is the last signed close that a block had. If that block is gone, it may be in no mempool.
    """
    ordered = sorted(held, key=lambda item: item.kind is not None)
    if trace is None:
        return [item.tx for item in ordered if item.kind is not ClaimKind.ANCHOR]
    if trace.closing is None:
        own = [item.tx for item in ordered if item.kind in (None, ClaimKind.ANCHOR)]
        # It gives way to a commitment that the member holds, since members can pay for that one.
        if seen is None or any(commitment.is_marked(tx) or tx.txid() == seen.txid() for tx in own):
            return own
        return [seen, *own]
    # Once the commitment is in a block, its child would only cost a fee.
    sweeps = [item.tx for item in ordered if item.kind not in (None, ClaimKind.ANCHOR)]
    return [tx for tx in sweeps if all(map(trace.is_unspent, claimed_outputs(tx)))]
