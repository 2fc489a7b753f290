"""The rules for being paid: `accept`, what may become of an incoming HTLC, and when a preimage may be opened.

Our settle shares the entry of `accept`, and is signed while the lock is opened. So a lock that does not open closes its
channel: failing the HTLC would need a second commitment with the same number.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Sequence

from msgspec.structs import replace

from lightning.group import Group
from lightning.log import capacity
from lightning.log.commitments import check_may_continue
from lightning.log.state import (
    Accepted,
    Channel,
    Fail,
    Forwarding,
    InvoiceLock,
    Part,
    Settle,
    Stage,
    State,
    Update,
)
from lightning.log.steps import Accept
from lightning.log.tags import Tag
from lightning.log.updates import irrevocable_incoming, live_ids
from lightning.preimages import check_invoice_lock
from lightning.terms import Htlc
from lightning.values import Refusal

EXIT_BLOCKS = 36
"""Members exit this long before an accepted HTLC expires."""

REACH_BLOCKS = 12
"""The time within which members are assumed to reach each other while an HTLC is open."""


def accept(group: Group, state: State, step: Accept) -> State:
    """Return the state in which HTLCs are bound to an invoice. They are never failed, so its lock may be opened."""
    invoice = step.invoice
    if state.accepted_for(invoice.payment_hash) is not None:
        raise Refusal(Tag.HTLC_ONE_USE, "other HTLCs are already accepted for this invoice")
    check_distinct(step.htlcs)
    parts, htlcs = [], []
    for channel_id in dict.fromkeys(channel_id for channel_id, _ in step.htlcs):
        channel = active_channel(state, channel_id)
        found = acceptable(channel, [htlc_id for each, htlc_id in step.htlcs if each == channel_id])
        check_unused(state, channel, [htlc.id for htlc in found])
        capacity.check_dust(state, channel, [htlc.msat for htlc in found])
        parts += [Part(channel_id, htlc.id, htlc.msat, htlc.expiry) for htlc in found]
        htlcs += found
    check_paid(invoice, htlcs)
    check_invoice_lock(group.key, invoice)
    return replace(state, accepted=(*state.accepted, Accepted(invoice, tuple(parts))))


def check_distinct(htlcs: Sequence[tuple[bytes, int]]) -> None:
    """Raise Refusal if one HTLC would count twice. It cannot pay two invoices, since it has one hash."""
    if len(set(htlcs)) != len(htlcs):
        raise Refusal(Tag.HTLC_ONE_USE, "the invoice's payment names an HTLC twice")


def active_channel(state: State, channel_id: bytes) -> Channel:
    """Return a channel. Raise Refusal unless it is funded and takes updates."""
    channel = state.channel(channel_id)
    if channel is None or channel.stage is not Stage.FUNDED:
        raise Refusal(
            Tag.ACTIVE_UTXO, f"channel {channel_id.hex()[:16]} is not open, so its HTLCs pay nothing"
        )
    check_may_continue(channel)
    return channel


def acceptable(channel: Channel, htlc_ids: Sequence[int]) -> list[Htlc]:
    """Return incoming HTLCs by id. Raise Refusal unless every commitment that can be mined has them."""
    found = {htlc.id: htlc for htlc in irrevocable_incoming(channel)}
    for htlc_id in htlc_ids:
        if htlc_id not in found:
            raise Refusal(Tag.HTLC_ONE_USE, f"HTLC {htlc_id} is not irrevocable, or is already removed")
        # Version 1 lets a rival entry fail an HTLC and pre-sign our commitment without it, all at once.
        if htlc_id < channel.first_payable_id:
            raise Refusal(Tag.HTLC_ONE_USE, f"HTLC {htlc_id} came before the wallet could be paid")
    return [found[htlc_id] for htlc_id in htlc_ids]


def check_paid(invoice: InvoiceLock, htlcs: Sequence[Htlc]) -> None:
    """Raise Refusal unless the invoice's preimage will bring us its whole amount."""
    if any(htlc.payment_hash != invoice.payment_hash for htlc in htlcs):
        raise Refusal(Tag.PREIMAGE_PAID, "an HTLC has another payment hash than the invoice")
    if (paid_msat := sum(htlc.msat for htlc in htlcs)) < invoice.msat:
        raise Refusal(
            Tag.PREIMAGE_PAID, f"the HTLCs pay {paid_msat:,} of the invoice's {invoice.msat:,} msat"
        )


def accepted_ids(state: State, channel_id: bytes) -> set[int]:
    """Return the ids of the peer's HTLCs in a channel that are accepted."""
    return {part.id for each in state.accepted for part in each.parts if part.channel == channel_id}


def used_ids(state: State, channel: Channel) -> set[int]:
    """Return the ids of the peer's HTLCs that are accepted, or are or were forwarded."""
    return accepted_ids(state, channel.id).union(state.forwards_from(channel.id), channel.to_fail)


def check_unused(state: State, channel: Channel, htlc_ids: Iterable[int]) -> None:
    """Raise Refusal if one HTLC of the peer would pay for two things."""
    if used := used_ids(state, channel).intersection(htlc_ids):
        raise Refusal(Tag.HTLC_ONE_USE, f"HTLC {min(used)} is already accepted or forwarded")


def check_removals(state: State, channel_id: bytes, updates: Iterable[Update]) -> None:
    """Raise Refusal unless our updates settle only accepted or forwarded HTLCs, and fail only others."""
    accepted, forwards = accepted_ids(state, channel_id), state.forwards_from(channel_id)
    for update in updates:
        if isinstance(update, Fail | Settle) and update.id in forwards:
            check_forwarded_removal(forwards[update.id], update)
        elif isinstance(update, Fail) and update.id in accepted:
            raise Refusal(Tag.HTLC_FAIL, f"HTLC {update.id} is accepted, so its payer may have the preimage")
        elif isinstance(update, Settle) and update.id not in accepted:
            raise Refusal(Tag.PREIMAGE_PAID, f"HTLC {update.id} is not accepted for an invoice")


def check_forwarded_removal(held: Forwarding, update: Fail | Settle) -> None:
    """Raise Refusal unless we settle with the preimage. A forward that may be failed has left the state."""
    if isinstance(update, Settle) and held.preimage is None:
        reason = f"HTLC {update.id} is forwarded, and the log lacks its preimage"
        raise Refusal(Tag.ROUTING_DELTAS_ONLY_HTLC, reason)
    if isinstance(update, Fail):
        raise Refusal(Tag.HTLC_FAIL, f"HTLC {update.id} is forwarded, and the next peer may be paid for it")


def without_finished(state: State) -> State:
    """Forget the accepted invoices of whose HTLCs no live commitment has any."""
    if not state.accepted:
        return state
    paid = map(state.channel, {part.channel for each in state.accepted for part in each.parts})
    live = {channel.id: live_ids(channel, is_ours=False) for channel in paid if channel is not None}
    kept = (
        each for each in state.accepted if any(part.id in live.get(part.channel, ()) for part in each.parts)
    )
    return replace(state, accepted=tuple(kept))


def channels_at_stake(accepted: Iterable[Accepted]) -> set[bytes]:
    """Return the ids of the channels that must exit, with wallet coins, unless their peers settle these invoices."""
    return {part.channel for each in accepted for part in each.parts if not capacity.is_small(part.msat)}


def deadlines_of(accepted: Iterable[Accepted], past_coins: Container[bytes] = ()) -> set[tuple[bytes, int]]:
    """Return the channel and the expiry of each HTLC of these invoices that can force an exit.

    `past_coins` names the closed channels that need no wallet coins any more.
    """
    parts = (part for each in accepted for part in each.parts if part.channel not in past_coins)
    return {(part.channel, part.expiry) for part in parts if not capacity.is_small(part.msat)}


def exits_at_once(deadlines: Collection[tuple[bytes, int]], around: Iterable[tuple[bytes, int]]) -> int:
    """Return the most channels that may need wallet coins during the exit for one of the deadlines `around`."""
    counts = (
        len({channel for channel, other in deadlines if abs(other - expiry) < EXIT_BLOCKS})
        for expiry in {expiry for _, expiry in around}
    )
    return max(counts, default=0)


def blocks_needed(group: Group) -> int:
    """Return how many blocks an accepted HTLC must have left for a member to open its preimage."""
    return EXIT_BLOCKS + REACH_BLOCKS * group.t


def blocks_back(group: Group, shown: int) -> int:
    """Return by how old a chain a member judges an invoice, if it is shown the openings of so many others.

    Each of them may have opened at its last moment, and may have taken `REACH_BLOCKS` to reach the next.
    """
    return REACH_BLOCKS * min(shown, group.t)


def may_be_out(group: Group, shown: int) -> bool:
    """Return True if so many openings, with those of f hostile members, give the preimage."""
    return shown + group.f >= group.t


def check_in_time(
    group: Group,
    state: State,
    accepted: Accepted,
    tip: int,
    is_unspent: Callable[[bytes], bool],
    back: int = 0,
) -> None:
    """Raise Refusal unless we can still claim every HTLC of an invoice, by one member's view of `back` blocks ago.

    `is_unspent` tells by a channel's id whether its funding coin is confirmed, and was unspent then.
    """
    for part in accepted.parts:
        channel = state.channel(part.channel)
        if channel is None or not (back or channel.stage is Stage.FUNDED) or not is_unspent(part.channel):
            raise Refusal(Tag.HTLC_IN_TIME, f"channel {part.channel.hex()[:16]} is closed or closing")
        if part.expiry - (tip - back) < blocks_needed(group):
            reason = f"HTLC {part.id} expires at block {part.expiry}, and the chain is at {tip}"
            raise Refusal(
                Tag.HTLC_IN_TIME, f"{reason}", f"it must have {blocks_needed(group) - back} blocks left"
            )
