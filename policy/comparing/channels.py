"""Compares `channels:` sections. It is loaded only if a profile has one."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence, Set
from dataclasses import replace

from policy.comparing.layers import Layer, Layers
from policy.profile.channels import Accept, ChannelRule, forward_rules, loop_out_rules, total_cap
from policy.profile.routing import ForwardRule, LoopOutRule


def at_least_as_strict_on_channels(new_layers: Layers, old_layers: Layers) -> bool:
    """Return True if the new sections together allow nothing that the old ones together refuse.

    No sections means no new channels. That is still not stricter than a section: the channels that exist would
    lose their limits on closing and their exit coins.
    """
    new, old = ([it.channels for it in layers if it.channels] for layers in (new_layers, old_layers))
    network = old_layers[0].network
    if not new or not old:
        return not new and not old
    new_cap, old_cap = total_cap(new, network), total_cap(old, network)
    if old_cap is not None and (new_cap is None or new_cap > old_cap):
        return False
    return (
        _keeps(new, old, _PARTS)
        and _keeps(forward_rules(new), forward_rules(old), _FORWARD_PARTS)
        and _keeps(loop_out_rules(new), loop_out_rules(old), _LOOP_OUT_PARTS)
        and (not loop_out_rules(new) or all(_keeps_sums(new_layers, layer) for layer in old_layers))
    )


def _keeps_sums(new: Layers, old: Layer) -> bool:
    """Return True if a member's part of a file's `open` and `fees` does not grow. It depends on `evil_nodes` there."""
    if old.channels is None:
        return True
    rules = loop_out_rules([it.channels for it in new if it.channels and it.ground.evil >= old.ground.evil])
    return bool(rules) and _keeps(rules, loop_out_rules([old.channels]), _LOOP_OUT_SUMS)


def _keeps[R](new: Sequence[R], old: Sequence[R], parts: Sequence[Callable[[R, R], bool]]) -> bool:
    """Return True if some new rule keeps each part of each old one. No rules allow nothing."""
    if not new or not old:
        return not new
    return all(any(keeps(mine, theirs) for mine in new) for theirs in old for keeps in parts)


def channel_change(old: ChannelRule | None, new: ChannelRule | None) -> str:
    """Return the differences between two `channels:` sections in one line."""
    if new is None:
        return "removed"
    routing = (
        *_routing_changes("forward", old.forward if old else None, new.forward),
        *_routing_changes("loop_out", old.loop_out if old else None, new.loop_out),
    )
    if old is None:
        return "added, with " + "; ".join((*routing, *(f"{key} {text}" for key, text in new.words().items())))
    return "; ".join((*routing, *_changes(old.words(), new.words())))


def _changes(old: dict[str, str], new: dict[str, str]) -> Iterator[str]:
    return (f"{key} {old[key]} -> {text}" for key, text in new.items() if text != old[key])


def _routing_changes(
    name: str, old: ForwardRule | LoopOutRule | None, new: ForwardRule | LoopOutRule | None
) -> Iterator[str]:
    if isinstance(old, ForwardRule) and isinstance(new, ForwardRule):
        yield from (f"forward.channels removes {each}" for each in old.channels if each not in new.channels)
        yield from (f"forward.channels adds {each}" for each in new.channels if each not in old.channels)
        old = replace(old, channels=new.channels)
    if (
        isinstance(old, LoopOutRule)
        and isinstance(new, LoopOutRule)
        and 0 < new.forgiven_ms != old.forgiven_ms
    ):
        yield f"loop_out.forgiven lends anew, so {new.risk()}"
    if old and new:
        yield from (f"{name}.{change}" for change in _changes(old.words(), new.words()))
    elif new:
        values = ", ".join(f"{key} {text}" for key, text in new.words().items())
        yield f"{name} turned on, so {new.risk()}: {values}"
    elif old:
        yield f"{name} turned off"


def _ranges_within(new: ForwardRule, old: ForwardRule) -> bool:
    return all(
        (before := old.range_of(channel)) is not None and before.min_sats <= least and most <= before.max_sats
        for channel, least, most in new.channels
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

_FORWARD_PARTS: tuple[Callable[[ForwardRule, ForwardRule], bool], ...] = (
    _ranges_within,
    lambda new, old: new.open_sats <= old.open_sats,
    # We earn this fee, so a lower one allows more.
    lambda new, old: new.fee_sats >= old.fee_sats and new.fee_share >= old.fee_share,
)

_LOOP_OUT_SUMS: tuple[Callable[[LoopOutRule, LoopOutRule], bool], ...] = (
    lambda new, old: new.open_sats <= old.open_sats,
    lambda new, old: new.fees_sats <= old.fees_sats and new.fees_window_ms >= old.fees_window_ms,
)

_LOOP_OUT_PARTS: tuple[Callable[[LoopOutRule, LoopOutRule], bool], ...] = (
    lambda new, old: new.providers <= old.providers,
    lambda new, old: new.fee_sats <= old.fee_sats and new.fee_share <= old.fee_share,
    lambda new, old: _within(new.started_by, old.started_by),
    # An earlier time can loosen too, since one in the future forgives nothing yet.
    lambda new, old: new.forgiven_ms in {0, old.forgiven_ms},
)
