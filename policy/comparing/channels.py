"""Compares `channels:` sections. It is loaded only if a profile has one."""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set

from policy.profile.channels import Accept, ChannelRule, total_cap
from taproot import Network


def at_least_as_strict_on_channels(
    new: Sequence[ChannelRule], old: Sequence[ChannelRule], network: Network
) -> bool:
    """Return True if the sections `new` together allow nothing that the sections `old` together refuse.

    No sections means no new channels. That is still not stricter than a section: the channels that exist would
    lose their limits on closing and their exit coins.
    """
    if not new or not old:
        return not new and not old
    new_cap, old_cap = total_cap(new, network), total_cap(old, network)
    if old_cap is not None and (new_cap is None or new_cap > old_cap):
        return False
    return all(any(keeps(mine, theirs) for mine in new) for theirs in old for keeps in _PARTS)


def channel_change(old: ChannelRule | None, new: ChannelRule | None) -> str:
    """Return the differences between two `channels:` sections in one line."""
    if new is None:
        return "removed"
    if old is None:
        return "added, with " + "; ".join(f"{key} {text}" for key, text in new.words().items())
    before = old.words()
    return "; ".join(
        f"{key} {before[key]} -> {text}" for key, text in new.words().items() if text != before[key]
    )


def _within(new: Set[object] | None, old: Set[object] | None) -> bool:
    return old is None or (new is not None and new <= old)


def _accepts_no_more(new: Accept | None, old: Accept | None) -> bool:
    return new is None or (
        old is not None
        and _within(new.peers, old.peers)
        and new.min_sats >= old.min_sats
        and new.count <= old.count
        and new.window_ms >= old.window_ms
    )


_PARTS: tuple[Callable[[ChannelRule, ChannelRule], bool], ...] = (
    lambda new, old: all(cap <= dict(old.dealers).get(name, 0) for name, cap in new.dealers),
    lambda new, old: new.max_sats <= old.max_sats,
    lambda new, old: new.funding_sats <= old.funding_sats and new.funding_window_ms >= old.funding_window_ms,
    lambda new, old: _accepts_no_more(new.accept, old.accept),
    lambda new, old: new.peer_delay >= old.peer_delay,
    lambda new, old: new.our_delay <= old.our_delay,
    lambda new, old: new.reserve_sats <= old.reserve_sats,
    lambda new, old: new.commitment_rate <= old.commitment_rate,
    # This rate also limits the fees of claims: a lower one keeps fewer exit coins, and a higher one can waste more.
    lambda new, old: new.exit_rate == old.exit_rate,
    lambda new, old: new.close_fee_sats <= old.close_fee_sats,
    lambda new, old: _within(new.opened_by, old.opened_by),
    lambda new, old: _within(new.closed_by, old.closed_by),
    lambda new, old: (
        new.payments.fee_sats <= old.payments.fee_sats and new.payments.fee_share <= old.payments.fee_share
    ),
    lambda new, old: new.payments.blocks <= old.payments.blocks,
    lambda new, old: new.book_bits <= old.book_bits,
)
