"""What follows for a member from one view of the chain, its channels, and the transactions that it holds."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from cluster.node.channels.membership import Membership
from lightning.bolt3.tx import Outpoint
from lightning.claim_fees import Held, Pricing
from lightning.claims import Duty
from lightning.duties import Standing
from lightning.log.certificates import sign_verdict
from lightning.log.steps import Fact, Verdict
from lightning.sightings import Sight, watch_of
from lightning.values import MAX_CHANNELS
from lightning.views import ChannelView, Claim, ClaimKind


@dataclass(frozen=True, slots=True)
class OnChainReport:
    """The fields of a member's `Report` that come from the chain. `warnings` are lines for the node's owner."""

    tip: int = 0
    feerate: int = 0
    views: tuple[ChannelView, ...] = ()
    facts: tuple[tuple[Fact, Verdict], ...] = ()
    claims: tuple[Claim, ...] = ()
    warnings: tuple[str, ...] = ()


class Outlook:
    """Computes each result once, since a member reports after every message. Replace it when an input changes."""

    def __init__(
        self,
        membership: Membership,
        sight: Sight,
        held: Mapping[bytes, Sequence[Held]],
        points: Mapping[bytes, bytes],
        is_reserved: Callable[[Outpoint], bool],
    ) -> None:
        self.sight = sight
        self._membership, self._held, self._is_reserved = membership, held, is_reserved
        self._standings: dict[bytes, Standing] = {}
        for channel in membership.channels:
            trace = sight.traces.get(channel.id)
            # A rival entry may have given the channel another funding coin since the scan.
            if trace is not None and trace.watch == watch_of(membership.group, channel):
                published = [item.tx for item in held.get(channel.id, ()) if item.kind is None]
                point = points.get(channel.id)
                self._standings[channel.id] = Standing(membership.group, channel, sight, published, point)
        self._pricings = {key: list(map(self._pricing, it.duties())) for key, it in self._standings.items()}

    def covers(self, channel_id: bytes) -> bool:
        """Return True if the chain is scanned for this channel."""
        return channel_id in self._standings

    def view(self, channel_id: bytes) -> ChannelView | None:
        """Return the summary of a channel, or None if the chain is not scanned for it."""
        return self._standings[channel_id].view() if self.covers(channel_id) else None

    def pricings(self, channel_id: bytes) -> Sequence[Pricing]:
        """Return the channel's duties with their fees."""
        return self._pricings.get(channel_id, ())

    def report(self, *, is_fresh: bool, states_facts: bool) -> OnChainReport:
        """Return what to report. A view that is not fresh has no tip and no fee rate."""
        tip, feerate = (self.sight.tip, self.sight.feerate) if is_fresh else (0, 0)
        facts = self._facts if states_facts else ()
        return OnChainReport(tip, feerate, self._views, facts, self._claims, self._warnings)

    def _pricing(self, duty: Duty) -> Pricing:
        held = self._held.get(duty.channel, ())
        claim = next((item for item in held if item.kind is duty.kind), None)
        parents = [item.height for item in held if item.tx.txid() == duty.source.spend.txid]
        return Pricing(duty, self.sight, claim, min(parents, default=0))

    @cached_property
    def _views(self) -> tuple[ChannelView, ...]:
        return tuple(standing.view() for standing in self._standings.values())[:MAX_CHANNELS]

    @cached_property
    def _facts(self) -> tuple[tuple[Fact, Verdict], ...]:
        member = self._membership
        # A verdict never expires, so it is only about a funding coin that no rival entry can replace.
        certified = [channel.id for channel in member.state.channels if channel.terms is not None]
        facts = [
            Fact(key, kind) for key in certified if self.covers(key) for kind in self._standings[key].facts()
        ]
        return tuple((fact, sign_verdict(member.group, fact, member.index, member.sign)) for fact in facts)

    @cached_property
    def _claims(self) -> tuple[Claim, ...]:
        pricings = [pricing for listed in self._pricings.values() for pricing in listed]
        has_anchor = any(pricing.duty.kind is ClaimKind.ANCHOR for pricing in pricings)
        reserved = self._reserved() if has_anchor else set()
        # Two anchor children with a coin in common would replace each other.
        users = {spend.outpoint: p.duty.channel for p in pricings if p.held for spend in p.held.tx.inputs}
        claims = []
        for pricing in pricings:
            busy = {outpoint for outpoint, user in users.items() if user != pricing.duty.channel}
            if claim := pricing.propose(busy, reserved):
                claims.append(claim)
                users.update(dict.fromkeys(claim.fee_coins, claim.channel))
        return tuple(claims[: 3 * MAX_CHANNELS])

    def _reserved(self) -> set[Outpoint]:
        funding = {outpoint for channel in self._membership.channels for outpoint in channel.funding_inputs}
        return funding | {coin.outpoint for coin in self.sight.coins if self._is_reserved(coin.outpoint)}

    @cached_property
    def _warnings(self) -> tuple[str, ...]:
        warnings = []
        for key in self._standings:
            name = f"channel {key.hex()[:16]}"
            if self.sight.traces[key].has_gap:
                warnings.append(
                    f"{name}: the chain backend lacks blocks that may close it; use an unpruned node"
                )
            if any(pricing.lacks_coins() for pricing in self._pricings[key]):
                warnings.append(
                    f"{name}: no confirmed coin can pay for its forced close; fund the channel wallet"
                )
        return tuple(warnings)
