"""What a host needs to know of a channel in order to propose the next step, or to resume a connection."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from lightning.log import capacity, fee_rates, receiving
from lightning.log.sessions import terms_of
from lightning.log.state import Channel, Paying, Settle, Stage, State
from lightning.log.steps import End
from lightning.log.tags import Tag
from lightning.log.updates import BADONION, irrevocable_incoming
from lightning.terms import Htlc
from lightning.values import Refusal

INVALID_ONION_KEY = BADONION | 0x4000 | 6
"""The failure code (BOLT 4) for an HTLC whose onion we do not read."""


class Resend(StrEnum):
    """A message that the peer has missed."""

    REVOCATION = "revoke_and_ack"
    COMMITMENT = "commitment_signed"
    """It follows the updates in `Channel.signed`."""


def next_number(channel: Channel) -> int:
    """Return the number of our next commitment, which is `next_commitment_number` in `channel_reestablish`."""
    return channel.ours[-1].number + 1 if channel.ours else 0


def may_sign(channel: Channel) -> bool:
    """Return True if the peer's commitment may be replaced now."""
    return channel.stage is Stage.FUNDED and not channel.must_close and len(channel.theirs) == 1


def has_updates(channel: Channel) -> bool:
    """Return False if a `sign` would have nothing of the peer's to return, settle or fail."""
    return bool(channel.taken or (channel.ours and channel.ours[-1].balances.htlcs))


def is_at_rest(channel: Channel) -> bool:
    """Return True if every HTLC has ended, and at most a revocation that frees nothing has yet to count."""
    if channel.signed or channel.acked or has_updates(channel) or channel.must_close or not channel.theirs:
        return False
    return not channel.theirs[-1].balances.htlcs and all(isinstance(it, Settle) for it in channel.returned)


def is_book_low(channel: Channel) -> bool:
    """Return True if the channel should close before its book is used up."""
    return capacity.is_book_low(channel)


# Capacity for new HTLCs.


def is_usable(channel: Channel) -> bool:
    """Return True if the channel may take new HTLCs."""
    return channel.stage is Stage.FUNDED and not channel.must_close and not is_book_low(channel)


def spendable_msat(channel: Channel) -> int:
    """Return the largest HTLC that we can add, once the channel has a free slot and may be signed."""
    if not is_usable(channel) or fee_rates.is_high(channel):
        return 0
    return capacity.largest_htlc_msat(terms_of(channel), capacity.their_next_balances(channel), by_us=True)


def receivable_msat(channel: Channel) -> int:
    """Return the largest HTLC that a peer which follows BOLT 2 can add, once it has a free slot."""
    if not is_usable(channel) or fee_rates.is_full(channel):
        return 0
    return capacity.largest_htlc_msat(terms_of(channel), capacity.their_next_balances(channel), by_us=False)


def free_slots(channel: Channel) -> int:
    """Return how many more HTLCs we can add."""
    if not is_usable(channel):
        return 0
    return capacity.free_slots(terms_of(channel), capacity.their_next_balances(channel), by_us=True)


def check_room(state: State, channel: Channel, amounts_msat: Sequence[int]) -> None:
    """Raise Refusal unless the channel's next `sign` can take new HTLCs of these amounts, one at least."""
    capacity.check_adds(receiving.active_channel(state, channel.id), amounts_msat)
    capacity.check_dust(state, channel, amounts_msat)


# HTLCs and their use.


def unused_incoming(state: State, channel: Channel) -> tuple[Htlc, ...]:
    """Return the peer's HTLCs that wait to be accepted, forwarded or failed. Those of `to_fail` have had their use."""
    used = receiving.used_ids(state, channel)
    return tuple(htlc for htlc in irrevocable_incoming(channel) if htlc.id not in used)


def settles_due(state: State, channel: Channel) -> tuple[Settle, ...]:
    """Return the updates for a `sign` that settles every accepted HTLC, and every forwarded one with its preimage."""
    due = receiving.accepted_ids(state, channel.id)
    due.update(htlc_id for htlc_id, held in state.forwards_from(channel.id).items() if held.preimage)
    return tuple(Settle(htlc.id) for htlc in irrevocable_incoming(channel) if htlc.id in due)


def known_preimages(state: State) -> dict[bytes, bytes]:
    """Return the preimages of the state's payments, forwards and accepted invoices, by payment hash."""
    known = {held.payment.payment_hash: held.preimage for held in state.payments if held.preimage}
    known |= {held.forward.payment_hash: held.preimage for held in state.forwards if held.preimage}
    return known | {each.invoice.payment_hash: each.preimage for each in state.accepted if each.preimage}


def open_parts(state: State, channel_id: bytes) -> dict[int, Paying]:
    """Return the payment of each open HTLC of ours in a channel, by the HTLC's id."""
    return {part.id: held for held in state.payments for part in held.parts if part.channel == channel_id}


def end_of(held: Paying) -> End:
    """Return the step that ends a payment without open HTLCs."""
    return End(held.payment, held.sent_msat, held.preimage)


# Reconnections.


def to_resend(channel: Channel, next_commitment: int, next_revocation: int) -> tuple[Resend, ...]:
    """Return what the numbers of the peer's `channel_reestablish` show it has missed, in the original order.

    Raises:
        Refusal: the numbers show that one side has lost its state.
    """
    if not channel.ours or not channel.theirs:
        raise Refusal(Tag.LOG_STEP, "the channel's first commitments are not signed")
    lost_revocations = channel.ours[-1].number - next_revocation
    lost_commitments = channel.theirs[-1].number + 1 - next_commitment
    if lost_revocations not in (0, 1) or not 0 <= lost_commitments < len(channel.theirs):
        reason = f"the peer expects commitment {next_commitment} and revocation {next_revocation}"
        raise Refusal(Tag.COMMITMENT, f"{reason}, so one side has lost its state")
    revocation, commitment = (Resend.REVOCATION,) * lost_revocations, (Resend.COMMITMENT,) * lost_commitments
    return commitment + revocation if channel.took_last else revocation + commitment
