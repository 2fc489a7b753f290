"""The rules for opening and closing a Lightning channel. Each yields its violations, and none can be a warning.

Every `channels:` section of a profile and its bases applies. Only members of a channel wallet load this module.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from msgspec import Struct

from policy.judging.lightning import channel_tags as tags
from policy.profile.channels import ChannelRule, total_cap
from policy.profile.wording import duration, rate, sats, shown

if TYPE_CHECKING:
    from policy.profile.profile import Profile

LEAST_FEERATE = 253
"""BOLT 3's lowest fee rate, in sat per 1,000 weight."""

_WITHOUT_SECTION = ChannelRule((), 0, 0, 0)


class Violation(NamedTuple):
    """A broken rule, with one line that says what failed and what to do."""

    tag: str
    text: str


Violations = Iterator[Violation]


class Counted(Struct, frozen=True):
    """A channel that counts against a limit, with its dealer's roster name and the time of this member's verdict."""

    sats: int
    dealer: str
    at_ms: int = 0


class Opening(Struct, frozen=True):
    """A proposed channel. `client` asked for it, if we fund. Fee rates are in sat per 1,000 weight.

    `dealer` is "" unless the dealer is a member of the roster who is not suspended. `peer_delay` is what the peer
    will wait, and the fields that begin with `max_` are what we would let it demand.
    """

    peer: bytes
    we_fund: bool
    sats: int
    push_msat: int
    dealer: str
    client: str
    feerate: int
    peer_delay: int
    max_delay: int
    max_reserve_sats: int
    max_feerate: int
    book_bits: int


class Standing(Struct, frozen=True):
    """The wallet at this member. `w` of its `n` members must approve a channel, and `f` of them may be hostile.

    `held` has the channels that are or may still become open. `funded` and `accepted` have those that this member
    approved for us and for peers to fund.
    """

    n: int
    w: int
    f: int
    now_ms: int
    frozen: str = ""
    held: tuple[Counted, ...] = ()
    funded: tuple[Counted, ...] = ()
    accepted: tuple[Counted, ...] = ()

    def part(self, limit: int) -> int:
        """Return this member's part of a limit, so that a host that alternates quorums cannot exceed the whole."""
        return limit * (self.w - self.f) // (self.n - self.f)


def limits_of(profile: Profile | None) -> tuple[ChannelRule, ...]:
    """Return the limits for channels that exist. Without a section the defaults apply, so that they can close."""
    return (() if profile is None else profile.channel_rules) or (_WITHOUT_SECTION,)


def opening_violations(profile: Profile | None, opening: Opening, standing: Standing) -> Violations:
    """Yield every rule that forbids a new channel."""
    if profile is None or not profile.channel_rules:
        text = (
            "this node's policy allows no channels; run `assent policy new channels`, name your dealer in that "
            "file, and apply it with `assent policy set --wallet NAME`"
        )
        yield Violation(tags.CHANNEL, text)
        return
    yield from _total(profile, opening, standing)
    if opening.we_fund:
        yield from _may_spend(profile, opening, standing)
    for rule in profile.channel_rules:
        yield from (_ours if opening.we_fund else _theirs)(rule, opening, standing)
        if opening.sats > rule.max_sats:
            text = f"a channel of {sats(opening.sats)} is above the maximum of {sats(rule.max_sats)}"
            yield Violation(tags.FUNDING_MAX, f"{text}; open a smaller one, or raise channels.max")
        if opening.book_bits > rule.book_bits:
            text = f"the book has {opening.book_bits} bits, and channels.book_bits is {rule.book_bits}"
            yield Violation(tags.BOOK_BITS, f"{text}; deal a smaller one, or raise that")
        yield from _dealer(rule, opening, standing)
        yield from _terms(rule, opening)


def closing_violations(
    profile: Profile | None, client: str, *, force: bool, fee_sats: int, frozen: str
) -> Violations:
    """Yield every rule that forbids a client to close a channel. No freeze or budget stops a forced close."""
    for rule in limits_of(profile):
        if rule.closed_by is not None and client not in rule.closed_by:
            yield Violation(
                tags.CLIENT, f"`{client}` may not close channels; use a client in channels.closed_by"
            )
        if not force and fee_sats > rule.close_fee_sats:
            text = f"the fee of {sats(fee_sats)} is above the maximum of {sats(rule.close_fee_sats)}"
            yield Violation(tags.CLOSE_FEE, f"{text}; offer less, or raise channels.close_fee")
    if frozen and not force:
        advice = "thaw it, or close by force, unless the machines were restored from a copy"
        yield Violation(tags.FROZEN, f"the wallet is frozen ({shown(frozen)}); {advice}")


def _total(profile: Profile, opening: Opening, standing: Standing) -> Violations:
    cap = total_cap(profile.channel_rules, profile.network)
    total = opening.sats + sum(channel.sats for channel in standing.held)
    if cap is None or total <= standing.part(cap):
        return
    if all(rule.total_sats is None for rule in profile.channel_rules):
        text = (
            "on mainnet, each owner must cap the sum of all channels; write the most that you could afford to lose "
            "under `channels:` in the wallet's policy, as `total: AMOUNT`, and apply it with `assent policy set FILE "
            "--wallet NAME`"
        )
    else:
        text = (
            f"all channels together would hold {sats(total)}, and this member allows {sats(standing.part(cap))}; "
            "close one, open a smaller one, or raise channels.total"
        )
    yield Violation(tags.TOTAL, text)


def _may_spend(profile: Profile, opening: Opening, standing: Standing) -> Violations:
    if standing.frozen:
        yield Violation(tags.FROZEN, f"the wallet is frozen ({shown(standing.frozen)}); thaw it first")
    layer: Profile | None = profile
    while layer is not None:
        if layer.receive_only.value:
            yield Violation(
                tags.RECEIVE_ONLY, "this node's policy is for receiving only, so it funds no channel"
            )
        layer = layer.base
    if opening.push_msat:
        yield Violation(tags.NO_PUSH, "a channel that we fund may give the peer nothing")


def _ours(rule: ChannelRule, opening: Opening, standing: Standing) -> Violations:
    if rule.opened_by is not None and opening.client not in rule.opened_by:
        text = f"`{opening.client}` may not open channels; use a client in channels.opened_by"
        yield Violation(tags.CLIENT, text)
    earlier = _recent(standing.funded, rule.funding_window_ms, standing)
    total, part = opening.sats + sum(channel.sats for channel in earlier), standing.part(rule.funding_sats)
    if total > part:
        text = (
            f"the channels funded in {duration(rule.funding_window_ms)} would total {sats(total)}, and this member "
            f"allows {sats(part)}; wait, open a smaller one, or raise channels.funding"
        )
        yield Violation(tags.VELOCITY_FUNDING, text)


def _theirs(rule: ChannelRule, opening: Opening, standing: Standing) -> Violations:
    accept = rule.accept
    if accept is None or (accept.peers is not None and opening.peer not in accept.peers):
        yield Violation(tags.ACCEPT, "this peer may not open channels to us; name it in channels.accept")
        return
    if opening.sats < accept.min_sats:
        text = f"a channel of {sats(opening.sats)} is below the minimum of {sats(accept.min_sats)}"
        yield Violation(tags.ACCEPT, f"{text}; ask for a larger one, or lower channels.accept.min")
    part = max(1, standing.part(accept.count))
    if len(_recent(standing.accepted, accept.window_ms, standing)) >= part:
        text = f"this member has accepted its {part} channels for {duration(accept.window_ms)}"
        yield Violation(tags.QUOTA, f"{text}; wait, or raise channels.accept.count")


def _recent(channels: Iterable[Counted], window_ms: int, standing: Standing) -> list[Counted]:
    return [channel for channel in channels if channel.at_ms > standing.now_ms - window_ms]


def _dealer(rule: ChannelRule, opening: Opening, standing: Standing) -> Violations:
    cap = dict(rule.dealers).get(opening.dealer)
    if cap is None:
        who = f"`{opening.dealer}`" if opening.dealer else "a device that is unknown or suspended"
        text = f"the book was dealt by {who}; deal one on a device in channels.dealers, or add it there"
        yield Violation(tags.DEALER, text)
        return
    total = opening.sats + sum(channel.sats for channel in standing.held if channel.dealer == opening.dealer)
    if total > standing.part(cap):
        text = (
            f"the channels dealt by `{opening.dealer}` would hold {sats(total)}, and this member allows "
            f"{sats(standing.part(cap))}; close one, or raise its cap in channels.dealers"
        )
        yield Violation(tags.DEALER, text)


def _terms(rule: ChannelRule, opening: Opening) -> Violations:
    if opening.peer_delay < rule.peer_delay:
        text = f"the peer would wait {opening.peer_delay:_} blocks, and channels.peer_delay is {rule.peer_delay:_}"
        yield Violation(tags.DELAY, text)
    if opening.max_delay > rule.our_delay:
        text = f"we could wait {opening.max_delay:_} blocks, and channels.our_delay is {rule.our_delay:_}"
        yield Violation(tags.DELAY, text)
    if opening.max_reserve_sats > rule.reserve_sats:
        text = f"our reserve could be {sats(opening.max_reserve_sats)}"
        yield Violation(tags.TERMS, f"{text}, and channels.reserve is {sats(rule.reserve_sats)}")
    highest = 4 * max(opening.feerate, opening.max_feerate)
    if highest > rule.commitment_rate:
        text = f"a commitment could pay {rate(highest)}, and channels.commitment_rate is {rate(rule.commitment_rate)}"
        yield Violation(tags.TERMS, text)
    if not LEAST_FEERATE <= opening.feerate <= opening.max_feerate:
        text = f"the first fee rate is {opening.feerate:_} sat/kw, outside {LEAST_FEERATE} to {opening.max_feerate:_}"
        yield Violation(tags.TERMS, text)
