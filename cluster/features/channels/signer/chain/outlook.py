"""What follows for a member from one view of the chain, its channels, and the transactions that it holds."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from cluster.features.channels.protocol.fair_shares import claims_to_report, fair_share
from cluster.features.channels.signer.chain.quiet_channels import QuietChannels
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.messages.types import Concern
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import URGENT_BLOCKS, CoinDoubts, Held, Pricing, fee_coins_of
from lightning.claims import Duty
from lightning.duties import our_commitment
from lightning.forward_duties import may_state, overdue_outgoing, passed_on
from lightning.htlc_deadlines import failure_facts, htlc_facts, overdue, without_payments
from lightning.htlc_duties import HtlcOutputs, Knowledge, forward_rank
from lightning.log.failing import paying_channels
from lightning.log.receiving import EXIT_BLOCKS, deadlines_of
from lightning.log.state import RULES, Channel, State
from lightning.log.steps import Fact, Verdict
from lightning.sightings import Sight
from lightning.standing import Standing
from lightning.values import MAX_CHANNELS
from lightning.views import ChannelView, Claim, ClaimKind

AT_RISK = "channel-at-risk"
"""The code of the alarm for what keeps this member from watching or closing a channel."""


@dataclass(frozen=True, slots=True)
class OnChainReport:
    """The fields of a member's `Report` that come from the chain. `warnings` are lines for the node's owner."""

    tip: int = 0
    feerate: int = 0
    views: tuple[ChannelView, ...] = ()
    facts: tuple[tuple[Fact, Verdict], ...] = ()
    claims: tuple[Claim, ...] = ()
    warnings: tuple[Concern, ...] = ()
    missed_forwards: tuple[bytes, ...] = ()
    past_coins: tuple[bytes, ...] = ()


class Outlook:
    """Computes each result once, since a member reports after every message. Replace it when an input changes."""

    def __init__(
        self,
        membership: Membership,
        sight: Sight,
        held: Mapping[bytes, Sequence[Held]],
        points: Mapping[bytes, bytes],
        doubts: CoinDoubts,
        knowledge_of: Callable[[bytes], Knowledge | None],
        quiet: QuietChannels,
    ) -> None:
        self.sight, self._knowledge_of = sight, knowledge_of
        self._membership, self._held, self._quiet = membership, held, quiet
        # This member may have slept while the others signed a funding.
        self._doubts = CoinDoubts(doubts.used | quiet.funding_coins, doubts.refused)
        self._standings: dict[bytes, Standing] = {}
        """Only the closing channels. The others have no duties."""
        for channel in (membership.channels[position] for position in quiet.closing):
            published = _published(membership, channel, held.get(channel.id, ()))
            knowledge = knowledge_of(channel.id) if published or sight.traces[channel.id].closing else None
            self._standings[channel.id] = Standing(
                membership.group, channel, sight, published, points.get(channel.id), knowledge
            )
        self.closing = self._standings.keys()
        self._pricings = {key: self._priced(it.duties()) for key, it in self._standings.items()}

    def covers(self, channel_id: bytes) -> bool:
        """Return True if the chain is scanned for this channel."""
        return channel_id in self._quiet.views

    def view(self, channel_id: bytes) -> ChannelView | None:
        """Return the summary of a channel, or None if the chain is not scanned for it."""
        if (standing := self._standings.get(channel_id)) is None:
            return self._quiet.views.get(channel_id)
        return standing.view(is_lost=self._membership.continuity.is_lost)

    def unplaced_sats(self, channel_id: bytes) -> int:
        """Return what may be ours on a mined commitment that the member cannot place."""
        return self._standings[channel_id].unplaced_sats() if channel_id in self.closing else 0

    def losses(self, channel_id: bytes) -> Mapping[Outpoint, int]:
        """Return the amount of each output that the peer has taken after our deadline."""
        return self._standings[channel_id].losses() if channel_id in self.closing else {}

    def pricings(self, channel_id: bytes) -> Sequence[Pricing]:
        """Return the channel's duties with their fees."""
        return self._pricings.get(channel_id, ())

    def proposal(self, pricing: Pricing) -> Claim | None:
        """Return the claim that the member wants signed now for one of its duties, or None."""
        return next((claim for priced, claim in self._proposals if priced is pricing), None)

    def coins_kept_from(self, duty: Duty) -> set[Outpoint]:
        """Return the coins of more urgent claims. A leader could else spend them on another claim in each block."""
        kept: set[Outpoint] = set()
        for pricing, claim in self._proposals if duty.kind.needs_coins else ():
            if self._urgency(pricing.duty) < self._urgency(duty):
                kept.update(claim.fee_coins if claim else ())
                kept.update(pricing.kept_coins)
        return kept

    @cached_property
    def needs_coins(self) -> bool:
        """True if a claim that is due takes wallet coins."""
        return any(pricing.duty.kind.needs_coins for listed in self._pricings.values() for pricing in listed)

    @cached_property
    def past_coins(self) -> tuple[bytes, ...]:
        """The closed channels whose HTLCs need no wallet coins any more. The log keeps those for 100 blocks or more."""
        return tuple(key for key, it in self._standings.items() if it.is_past_coins())[:MAX_CHANNELS]

    def fee_coins(self) -> set[Outpoint]:
        """Return the coins of the claims that the member proposes, and the inputs of those that it holds."""
        held = {spend.outpoint for it, _ in self._proposals if it.held for spend in it.held.tx.inputs}
        return held.union(*(claim.fee_coins for _, claim in self._proposals if claim))

    def htlcs(self, channel_id: bytes) -> HtlcOutputs | None:
        """Return the HTLC outputs of the channel's mined commitment, or None if the member cannot place one."""
        return self._standings[channel_id].htlcs if channel_id in self.closing else None

    @cached_property
    def second_scripts(self) -> dict[bytes, bytes]:
        """The script of the second level, by the txid of each mined commitment with HTLC outputs."""
        mined = map(self.htlcs, self._standings)
        return {htlcs.txid: htlcs.second_script for htlcs in mined if htlcs and htlcs.second_script}

    @cached_property
    def uncertified_secrets(self) -> list[bytes]:
        """The secrets of the peers' mined commitments that are live in the certified state. Others may lack them.

        Only a log that waits for its upgrade needs this: its last entry may be a revocation that some never got.
        """
        state = self._membership.state
        channels = state.channels if state.rules < RULES else ()
        mined = ((self.htlcs(channel.id), channel.theirs[:1]) for channel in channels)
        return [it.secret for it, live in mined if it and it.secret and live and it.point == live[0].point]

    @cached_property
    def overdue(self) -> set[bytes]:
        """The channels that an HTLC forces to exit. A view that is old has a lower tip, so it is safe to use."""
        return self._overdue_in(*self._membership.possible)

    @cached_property
    def overdue_without_payments(self) -> set[bytes]:
        """Those of them that an accepted or forwarded HTLC forces to exit."""
        return self._overdue_in(*map(without_payments, self._membership.possible))

    def _overdue_in(self, certified: State, *others: State) -> set[bytes]:
        member, tip = self._membership, self.sight.tip
        due = {it for it in overdue(certified, tip) if not member.has_ended_htlcs(it)}
        due.update(*(overdue_outgoing(state, tip) for state in (certified, *others)))
        return due.union(*(overdue(state, tip) for state in others))

    def report(self, *, is_fresh: bool, states_facts: bool) -> OnChainReport:
        """Return what to report. A view that is not fresh has no tip and no fee rate."""
        tip, feerate = (self.sight.tip, self.sight.feerate) if is_fresh else (0, 0)
        facts = self._facts if states_facts else ()
        return OnChainReport(
            tip,
            feerate,
            self._views,
            facts,
            self._claims,
            self._warnings,
            self._missed_forwards,
            self.past_coins,
        )

    def _priced(self, duties: Sequence[Duty]) -> list[Pricing]:
        own = [self._pricing(duty) for duty in duties if not duty.is_remote_anchor]
        return own + [self._pricing(duty, own[0]) for duty in duties if duty.is_remote_anchor]

    def _pricing(self, duty: Duty, local: Pricing | None = None) -> Pricing:
        held = self._held.get(duty.channel, ())
        claim = next((item for item in held if (item.kind, item.vout) == (duty.kind, duty.vout)), None)
        published = (item for item in held if item.kind is None)
        parents = [item.height for item in published if item.tx.txid() == duty.source.spend.txid]
        return Pricing(duty, self.sight, claim, min(parents, default=0), self._doubts, local)

    @cached_property
    def _views(self) -> tuple[ChannelView, ...]:
        views = self._quiet.views | {key: self.view(key) for key in self.closing}
        return tuple(filter(None, views.values()))[:MAX_CHANNELS]

    @cached_property
    def _facts(self) -> tuple[tuple[Fact, Verdict], ...]:
        member = self._membership
        # A verdict never expires, so it is only about a funding coin that no rival entry can replace.
        kinds = self._quiet.facts | {key: standing.facts() for key, standing in self._standings.items()}
        certified = (it.id for it in map(member.state.channel, kinds) if it and it.terms is not None)
        facts = [Fact(key, kind) for key in certified for kind in kinds[key]]
        for channel in paying_channels(member.state):
            if (htlcs := self.htlcs(channel.id)) is not None:
                facts += htlc_facts(member.state, channel, htlcs, self.sight)
            if self.covers(channel.id):
                facts += failure_facts(member.state, channel, htlcs, self.sight)
        if facts and member.state.forwards and (known := self._knowledge_of(facts[0].channel)):
            facts = [fact for fact in facts if may_state(member.state, fact, self.sight, known.preimages)]
        shared = fair_share(facts, 2 * MAX_CHANNELS, lambda fact: fact.channel)
        return tuple((fact, member.verdict_on(fact)) for fact in shared)

    @cached_property
    def _missed_forwards(self) -> tuple[bytes, ...]:
        """The forwards whose incoming HTLC the peer has taken although we know its preimage."""
        missed: dict[Outpoint, bytes] = {}
        for forward in (held.forward for held in self._membership.state.forwards):
            part, htlcs = forward.incoming, self.htlcs(forward.incoming.channel)
            for point, sats in self.losses(part.channel).items():
                clue = htlcs.clues.get(point[1]) if htlcs and point[0] == htlcs.txid else None
                found = clue and (clue.payment_hash, clue.expiry, sats)
                if found == (forward.payment_hash, part.expiry, part.msat // 1000) and point not in missed:
                    missed[point] = forward.id
                    break
        return tuple(missed.values())

    @cached_property
    def _claims(self) -> tuple[Claim, ...]:
        # A child for a commitment of the peer goes last, since it can stay in the report for long.
        ordered = sorted(self._proposals, key=lambda pair: pair[0].duty.is_remote_anchor)
        claims = [claim for _, claim in ordered if claim is not None]
        return claims_to_report(claims, self.sight.tip)

    @cached_property
    def _proposals(self) -> list[tuple[Pricing, Claim | None]]:
        """Each wanted duty and its claim, the most urgent first. No two that can both confirm share a coin."""
        pricings = [pricing for listed in self._pricings.values() for pricing in listed if pricing.is_wanted]
        pricings.sort(key=lambda pricing: self._urgency(pricing.duty))
        users = {coin: p.duty for p in reversed(pricings) for coin in p.kept_coins}
        spenders = {coin: p.duty for p in reversed(pricings) if p.held for coin in fee_coins_of(p.held.tx)}
        proposals = []
        for pricing in pricings:
            duty, urgency = pricing.duty, self._urgency(pricing.duty)
            busy = {outpoint: user for outpoint, user in users.items() if _can_both_confirm(user, duty)}
            claim = pricing.propose(
                {c for c, it in (spenders | users).items() if _can_both_confirm(it, duty)}
            )
            if claim is None and duty.kind.needs_coins:  # a less urgent claim does not keep the last coin
                claim = pricing.propose({c for c, user in busy.items() if self._urgency(user) <= urgency})
            users.update(dict.fromkeys(claim.fee_coins if claim else (), duty))
            proposals.append((pricing, claim))
        return proposals

    def _urgency(self, duty: Duty) -> tuple[int, ...]:
        """Return a key that sorts the main outputs first, so that HTLCs never crowd them out of a report.

        Then come HTLCs in their last blocks, forwards, near deadlines, and the rest, each by amount: a small claim
        may be unable to pay its fee, and must not hold up a large one. For that reason, a forward near its deadline
        ranks among the HTLCs in their last blocks.
        """
        if not duty.kind.is_about_htlcs and not duty.kind.needs_coins:
            return 0, 0
        # A host can show a preimage or an entry to one member only, so `urgent_sats` differs between them.
        sats = duty.secured_sats if duty.certified_sats is None else duty.certified_sats
        if sats and duty.deadline and not duty.locktime and duty.channel in self._expiring:
            return 1, -sats - sum(it.msat // 1000 for it in duty.forwards)
        if rank := forward_rank(duty, self.sight.tip):
            return 1 if rank[-1] - self.sight.tip <= URGENT_BLOCKS else 2, *rank
        if 0 < duty.deadline - self.sight.tip <= URGENT_BLOCKS:
            return 3, -(duty.urgent_sats or duty.secured_sats)
        return 4, -duty.secured_sats

    @cached_property
    def _expiring(self) -> set[bytes]:
        """The channels with an incoming HTLC in its last blocks. Only their number is limited to fit the coins.

        A duty's own deadline may be that of dust, or of a larger HTLC that is claimed first.
        """
        state, tip = self._membership.state, self.sight.tip
        # All members must use one order, or each would refuse the others' coins.
        deadlines = deadlines_of(state.accepted)
        deadlines.update((it.incoming.channel, it.incoming.expiry) for it in passed_on(state))
        return {channel for channel, expiry in deadlines if 0 < expiry - tip <= EXIT_BLOCKS}

    @cached_property
    def _warnings(self) -> tuple[Concern, ...]:
        warnings = []
        for key in dict.fromkeys((*self._quiet.gaps, *self.closing)):
            name = f"channel {key.hex()[:16]}"
            if self.sight.traces[key].has_gap:
                warnings.append(
                    Concern(
                        f"{name}: the chain backend lacks blocks that may close it", "use an unpruned node"
                    )
                )
            if any(pricing.lacks_coins() for pricing in self.pricings(key)):
                warnings.append(
                    Concern(
                        f"{name}: no confirmed, unused coin can pay for its forced close",
                        "fund the channel wallet",
                    )
                )
        return tuple(warnings)


def _can_both_confirm(one: Duty, other: Duty) -> bool:
    are_rivals = one.channel == other.channel and one.kind is other.kind is ClaimKind.ANCHOR
    return one is not other and not are_rivals


def _published(membership: Membership, channel: Channel, held: Sequence[Held]) -> list[Tx]:
    """Return the held spends of the funding coin. The commitment to pay for is the last, whichever came first.

    All members must choose the same, so it is a certified one if possible: the others may know no other.
    """
    spends, certified = [item.tx for item in held if item.kind is None], membership.state.channel(channel.id)
    commitments = sorted(filter(is_marked, spends), key=Tx.txid)
    if certified is not None and len(commitments) > 1:
        commitments.sort(key=lambda tx: our_commitment(certified, tx.txid()) is not None)
    return [tx for tx in spends if not is_marked(tx)] + commitments
