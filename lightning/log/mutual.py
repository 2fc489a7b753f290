"""The rules for a mutual close by `option_simple_close`, and its signing session. A close is no entry.

Any signed offer may be mined. A peer's `shutdown` is no reason for an offer of ours, since members cannot verify it.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from frost.nested import NestedSession
from lightning.bolt3 import closing
from lightning.bolt3.tx import Tx
from lightning.group import Group
from lightning.keys import closing_script
from lightning.log.sessions import funding_session, terms_of
from lightning.log.signers import check_signer_ids
from lightning.log.state import Channel, Stage
from lightning.log.tags import Tag
from lightning.log.updates import live_balances
from lightning.terms import Balances, Terms
from lightning.values import Refusal

_OP_0, _OP_1, _OP_16, _OP_RETURN = 0x00, 0x51, 0x60, 0x6A


class Offer(Struct, frozen=True):
    """An offer to close. The peer's comes with `peer_psig`, and the peer pays its fee. We pay the fee of ours."""

    fee_sats: int
    locktime: int
    their_script: bytes
    has_their_output: bool
    peer_nonce: bytes
    peer_psig: bytes | None = None

    @property
    def is_ours(self) -> bool:
        """True if we are the closer."""
        return self.peer_psig is None


class CloseSession(Struct, frozen=True):
    """A closing transaction, and the session that signs it."""

    tx: Tx
    funding: NestedSession

    def signed(self, our_psig: bytes, peer_psig: bytes) -> Tx:
        """Return the transaction with its witness. Raise ValueError if a partial signature is invalid."""
        return self.tx.witnessed((self.funding.signature(our_psig, peer_psig),))


def close_session(
    group: Group, channel: Channel, offer: Offer, signers: Sequence[int], sums: bytes
) -> CloseSession:
    """Return the session of an offer. The fee of our own offer is for policy to judge."""
    check_signer_ids(group, signers)
    tx = closing_tx(group, channel, offer)
    terms, ahead = terms_of(channel), not offer.is_ours
    session = funding_session(terms, signers, sums, offer.peer_nonce, tx.digest(), ahead=ahead)
    if offer.peer_psig is not None and not session.verify_peer(offer.peer_psig):
        raise Refusal(Tag.MUTUAL_VALUE, "the peer did not sign a close that pays our balance to the wallet")
    return CloseSession(tx, session)


def closing_tx(group: Group, channel: Channel, offer: Offer) -> Tx:
    """Return the transaction of an offer. Our script and amount come from the state, never from a message."""
    terms, balances = terms_of(channel), final_balances(channel)
    ours, theirs = closing_script(group, channel.proposal.closing_index), offer.their_script
    if theirs == ours or not is_closing_script(theirs):
        raise Refusal(
            Tag.MUTUAL_DESTINATION, "the peer's closing script is ours, or is not allowed by BOLT 2"
        )
    _check_fee(terms, balances, offer)
    shape = {"we_pay": offer.is_ours, "has_their_output": offer.has_their_output}
    try:
        return closing.build(terms, balances, ours, theirs, offer.fee_sats, offer.locktime, **shape)
    except ValueError as fault:
        raise Refusal(Tag.MUTUAL_VALUE, str(fault)) from None


def final_balances(channel: Channel) -> Balances:
    """Return the balances that a close pays out. Raise Refusal while they can still change."""
    if channel.stage not in (Stage.FUNDING, Stage.FUNDED) or not channel.ours or not channel.theirs:
        raise Refusal(Tag.ACTIVE_UTXO, "the channel is not open, so it cannot be closed together")
    check_quiet(channel)
    return channel.ours[-1].balances


def is_quiet(channel: Channel) -> bool:
    """Return True if no update is pending and no live commitment has an HTLC."""
    pending = channel.signed or channel.acked or channel.taken or channel.returned
    return not pending and not any(balances.htlcs for balances in live_balances(channel))


def check_quiet(channel: Channel) -> None:
    """Raise Refusal unless the channel is quiet."""
    if not is_quiet(channel):
        raise Refusal(Tag.MUTUAL_NO_HTLCS, "the channel has an HTLC or an update in progress", "try again")


def is_closing_script(script: bytes) -> bool:
    """Return True for a script that BOLT 2 allows in `shutdown`: a witness program, or OP_RETURN with one push."""
    if len(script) < 4:
        return False
    first, size = script[0], len(script) - 2
    if first == _OP_RETURN and script[1] == 76:
        return script[2] == size - 1 and 76 <= script[2] <= 80
    if script[1] != size:
        return False
    if first == _OP_RETURN:
        return 6 <= size <= 75
    return size in (20, 32) if first == _OP_0 else _OP_1 <= first <= _OP_16 and size <= 40


def _check_fee(terms: Terms, balances: Balances, offer: Offer) -> None:
    our_sats, their_sats = closing.amounts_sats(balances, offer.fee_sats, we_pay=offer.is_ours)
    if min(our_sats, their_sats) < 0:
        raise Refusal(Tag.MUTUAL_FEE, f"the closer cannot pay a fee of {offer.fee_sats:,} sat")
    if our_sats < terms.ours.limits.dust_sats <= balances.ours_msat // 1000:
        raise Refusal(Tag.MUTUAL_FEE, f"a fee of {offer.fee_sats:,} sat would leave us only dust")
