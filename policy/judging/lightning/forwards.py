"""The rules by which a profile allows a forward. Each yields its violations, and none can be a warning."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct

from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.channels import Violation, Violations
from policy.profile.channels import forward_rules
from policy.profile.routing import BalanceRange, ForwardRule
from policy.profile.wording import msats, sats, shown

if TYPE_CHECKING:
    from policy.profile.profile import Profile


class Exposure(Struct, frozen=True):
    """A forward of `msat` between two channels, with the worst outcomes of it and the other unfinished ones.

    `highest_msat` is our balance in the incoming channel, and `lowest_msat` that in the outgoing one.
    """

    incoming: bytes
    outgoing: bytes
    msat: int
    fee_msat: int
    highest_msat: int
    lowest_msat: int
    open_msat: int


def joint_rule(profile: Profile | None) -> ForwardRule | None:
    """Return the strictest of each limit in a profile and its bases, or None if one of them allows no forwarding."""
    rules = forward_rules(() if profile is None else profile.channel_rules)
    if len(rules) < 2:
        return next(iter(rules), None)
    listed = ([it for rule in rules if (it := rule.range_of(each.id))] for each in rules[0].channels)
    ranges = tuple(
        BalanceRange(each[0].id, max(it.min_sats for it in each), min(it.max_sats for it in each))
        for each in listed
        if len(each) == len(rules)
    )
    fees = max(rule.fee_sats for rule in rules), max(rule.fee_share for rule in rules)
    return ForwardRule(ranges, min(rule.open_sats for rule in rules), *fees)


def stop_violations(profile: Profile | None, frozen: str) -> Violations:
    """Yield what stops every forward, whatever `channels.forward` says."""
    if frozen:
        yield Violation(tags.NO_ROUTING, f"the wallet is frozen ({shown(frozen)}); thaw it first")
    while profile is not None:
        if profile.receive_only.value:
            yield Violation(
                tags.NO_ROUTING, "this node's policy is for receiving only, so it forwards nothing"
            )
        profile = profile.base


def forward_violations(rule: ForwardRule | None, forward: Exposure) -> Violations:
    """Yield every limit that a forward breaks. A balance outside its range may move towards it."""
    if rule is None:
        yield Violation(tags.NO_ROUTING, "this node's policy allows no forwarding; write channels.forward")
        return
    incoming, outgoing = rule.range_of(forward.incoming), rule.range_of(forward.outgoing)
    if incoming is None or outgoing is None:
        name = (forward.outgoing if incoming else forward.incoming).hex()[:16]
        yield Violation(
            tags.NO_ROUTING, f"channel {name} may not forward; list it in channels.forward.channels"
        )
        return
    if forward.fee_msat < (least_msat := rule.least_fee_msat(forward.msat)):
        text = (
            f"the forward earns {msats(forward.fee_msat)}, and channels.forward demands {msats(least_msat)}"
        )
        yield Violation(tags.NO_ROUTING, f"{text}; give the payee a new route hint")
    if forward.highest_msat > 1_000 * incoming.max_sats:
        text = f"our balance in channel {incoming.id.hex()[:16]} could rise to {msats(forward.highest_msat)}"
        yield Violation(
            tags.ROUTING_RANGE, f"{text}, and its max is {sats(incoming.max_sats)}; raise that, or loop out"
        )
    if forward.lowest_msat < 1_000 * outgoing.min_sats:
        text = f"our balance in channel {outgoing.id.hex()[:16]} could fall to {msats(max(0, forward.lowest_msat))}"
        yield Violation(
            tags.ROUTING_RANGE, f"{text}, and its min is {sats(outgoing.min_sats)}; lower that, or be paid"
        )
    if forward.open_msat > 1_000 * rule.open_sats:
        text = f"unfinished forwards would total {msats(forward.open_msat)}, above {sats(rule.open_sats)}"
        wait = "wait, or " if forward.msat <= 1_000 * rule.open_sats else ""
        yield Violation(tags.ROUTING_RANGE, f"{text}; {wait}raise channels.forward.open")
