"""A member's verdicts on new channels, and its approval of a client's request to close one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from msgspec.structs import replace

from cluster.features.channels.protocol.accepting import OfferRule
from cluster.features.channels.protocol.clients.host_requests import NameHost
from cluster.features.channels.protocol.clients.requests import CloseChannel, OpenChannel, Request, TryChannel
from cluster.features.channels.protocol.members.orders import (
    BEHIND,
    NOT_READY,
    AskAbandon,
    AskVerdict,
    Done,
    Judged,
    TryProposal,
)
from cluster.features.channels.protocol.reports import Wishes
from cluster.features.channels.signer.decisions import Abandoned, Approved, Decisions, one_for_each_book
from cluster.features.channels.signer.funding_gate import FundingGate, PastCoins, Views
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.records.log import Body
from cluster.protocol.requests.bad_request import VOID_REQUESTS
from cluster.signer.judge.judgement import Judge
from lightning.bolt3.commitment import funding_output
from lightning.log.certificates import sign_verdict
from lightning.log.opening import check_proposal
from lightning.log.returning import check_not_forgotten
from lightning.log.state import MAX_ENTRIES_AHEAD, Bounds, Channel, Proposal, Stage
from lightning.log.steps import Fact, FactKind
from lightning.log.tags import Tag
from lightning.values import MAX_CHANNELS, Refusal, decode
from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.channels import (
    Counted,
    Opening,
    Standing,
    Violation,
    closing_violations,
    limits_of,
    opening_violations,
)
from policy.judging.lightning.exit_coins import exit_rate, exit_violations
from policy.profile.channels import total_cap
from policy.profile.oracles import OracleRule
from policy.profile.profile import Profile

MAX_BIRTH_BLOCKS = 1_008
"""How far before this member's tip a channel may claim to begin."""

MAX_VERDICTS_AN_HOUR = 64
"""Each verdict is stored, so a hostile host must not get them without limit."""

_NO_CHAIN = "this member's chain backend is missing or behind", "see `chain:` in its config.yaml"


class Judging:
    """Applies this node's policy to the channels of one wallet. It also puts the wallet's `gate` before the judge."""

    def __init__(self, membership: Membership, judge: Judge, views: Views, past_coins: PastCoins) -> None:
        self._membership = membership
        self._judge = judge
        self.decisions = Decisions(membership)
        self.gate = FundingGate(membership, judge, self.decisions, views, past_coins)
        judge.channel_gates[membership.wallet_id] = self.gate

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record of this wallet."""
        self.decisions.apply(entry)

    def needs(self, entry: Body) -> bool:
        """Return False for a verdict that a snapshot can archive."""
        return self.decisions.needs(entry)

    @property
    def _profile(self) -> Profile | None:
        return self._judge.profiles.profile_for(self._membership.wallet_id)

    @property
    def exit_rate_kvb(self) -> int:
        """The policy's fee rate for exits, in sat per 1,000 vB."""
        return exit_rate(self._profile)

    @property
    def exit_feerate(self) -> int:
        """The policy's fee rate for exits, in sat per 1,000 weight."""
        return self.exit_rate_kvb // 4

    @property
    def book_bits(self) -> int:
        """The policy's cap on the size of a new channel's book."""
        return min(rule.book_bits for rule in limits_of(self._profile))

    @property
    def oracle_rule(self) -> OracleRule | None:
        """The oracles that the policy names, or None."""
        return None if self._profile is None else self._profile.oracles

    def wishes(self) -> Wishes | None:
        """Return the terms that this member would approve, or None if its policy allows no channels."""
        rules = () if self._profile is None else self._profile.channel_rules
        if not rules:
            return None
        bounds = Bounds(
            min(rule.our_delay for rule in rules),
            min(rule.reserve_sats for rule in rules),
            min(rule.commitment_rate for rule in rules) // 4,
        )
        peers_may_open = all(rule.accept is not None for rule in rules)
        return Wishes(max(rule.peer_delay for rule in rules), bounds, peers_may_open)

    def offer_rule(self) -> OfferRule | None:
        """Return which channels of peers the policy allows, or None if it allows none or names too many peers."""
        profile, group = self._profile, self._membership.group
        rules = () if profile is None else profile.channel_rules
        accepts = [rule.accept for rule in rules if rule.accept is not None]
        if profile is None or not rules or len(accepts) < len(rules):
            return None
        most_sats = min(rule.max_sats for rule in rules)
        if (cap := total_cap(rules, profile.network)) is not None:
            most_sats = min(most_sats, Standing(group.n, group.w, group.f, 0).part(cap))
        named = [accept.peers for accept in accepts if accept.peers is not None]
        peers = tuple(sorted(frozenset.intersection(*named))) if named else None
        least_sats = max(accept.min_sats for accept in accepts)
        return OfferRule(least_sats, most_sats, peers) if len(peers or ()) <= MAX_CHANNELS else None

    def dealers(self) -> tuple[bytes, ...] | None:
        """Return the identity keys of the policy's dealers, or None if it allows no channels."""
        if self._profile is None or not (rules := self._profile.channel_rules):
            return None
        names = set.intersection(*({name for name, _ in rule.dealers} for rule in rules))
        keys = (entry.identity for entry in self._membership.roster.everyone if entry.name in names)
        return tuple(
            key for key in keys if not self._judge.suspensions.fault(key, self._membership.wallet_id)
        )

    # Opening.

    def try_proposal(self, order: TryProposal, turn: Turn, check: Callable[[Proposal], None]) -> Done:
        """Raise what `ask_verdict` would raise although the wallet had the book and the coins. Nothing is stored."""
        proposal = order.proposal
        if order.request is None and not proposal.we_fund:
            self._check_policy(proposal, b"", self._judge.budget_time(turn.now))
            check(proposal)
            self._check_chain(proposal)
            return Done()
        client, asks = self.read_request(order.request, TryChannel, turn)
        if (asks.peer, asks.sats, True) != (proposal.peer, proposal.sats, proposal.we_fund):
            raise Refusal(tags.REQUEST, "the host proposes another channel than the client asked for")
        self._check_policy(proposal, client, self._judge.budget_time(turn.now))
        check(proposal)
        if self.gate.on_chain is None or self.gate.tip < asks.height:
            raise Refusal(NOT_READY, *_NO_CHAIN)
        return Done()

    def ask_verdict(self, order: AskVerdict, turn: Turn, check: Callable[[Proposal], None]) -> Judged:
        """Approve a proposal, or raise Refusal, as `check` may. A verdict is stored, and counts at once."""
        membership, proposal = self._membership, order.proposal
        membership.check_ready()
        if proposal not in self.decisions.approved:
            client = self._opener(order, turn)
            self._judge.see_clock(turn.now)
            now_ms = self._judge.budget_time(turn.now)
            self._check_place(proposal, now_ms)
            self._check_policy(proposal, client, now_ms)
            check(proposal)
            self._check_chain(proposal)
            self.decisions.store(Approved(proposal, now_ms, client), turn)
        elif membership.state.channel(proposal.channel) is None:
            if self._judge.frozen(membership.wallet_id):
                raise Refusal(tags.FROZEN, "the wallet is frozen", "thaw it first")
            if client := self.decisions.approved[proposal].client:
                self._check_not_suspended(client)
        return Judged(sign_verdict(membership.group, proposal, membership.index, membership.sign))

    def _check_policy(self, proposal: Proposal, client: bytes, now_ms: int) -> None:
        opening = self._opening(proposal, client)
        _refuse(opening_violations(self._profile, opening, self._standing(proposal, now_ms)))

    def _opener(self, order: AskVerdict, turn: Turn) -> bytes:
        """Return the identity key of the client that asked for exactly this channel. The peer's has none."""
        proposal = order.proposal
        if not proposal.we_fund:
            return b""
        message, asks = self._read(order.request, OpenChannel, turn)
        asked = (message.header.request_id, asks.peer, asks.sats, asks.closing_index)
        if asked != (proposal.channel, proposal.peer, proposal.sats, proposal.closing_index):
            raise Refusal(tags.REQUEST, "the host proposes another channel than the client asked for")
        self._check_not_suspended(message.header.sender)
        return message.header.sender

    def _check_place(self, proposal: Proposal, now_ms: int) -> None:
        """Raise Refusal unless the proposal fits this wallet and its log."""
        group, wallet = self._membership.group, self._membership.wallet
        check_proposal(group, self._membership.state, proposal)
        height = self._membership.state.height
        if proposal.last_height > height + MAX_ENTRIES_AHEAD:
            raise Refusal(
                BEHIND, f"the proposal is valid for more than {MAX_ENTRIES_AHEAD:_} further entries"
            )
        check_not_forgotten(group, self._membership.state, self._membership.index, proposal)
        if proposal.last_height < height:
            raise Refusal(Tag.LOG_VERDICTS, "the proposal has expired")
        if proposal.closing_index not in wallet.public.own_indexes:
            raise Refusal(
                tags.CHANGE_GAP, "the channel would close to an address that a recovery may not find"
            )
        recent = sum(old.at_ms > now_ms - 3_600_000 for old in self.decisions.approved.values())
        if recent >= MAX_VERDICTS_AN_HOUR:
            raise Refusal(
                tags.QUOTA, f"this member has judged {recent} channels within an hour", "try again later"
            )

    def _opening(self, proposal: Proposal, client: bytes) -> Opening:
        roster, dealer, bounds = self._membership.roster, proposal.book.dealer, proposal.bounds
        is_trusted = roster.role_of(dealer) not in {"", "receiver"} and not self._judge.suspensions.fault(
            dealer, self._membership.wallet_id
        )
        return Opening(
            peer=proposal.peer,
            we_fund=proposal.we_fund,
            sats=proposal.sats,
            push_msat=proposal.push_msat,
            dealer=roster.name_of(dealer) if is_trusted else "",
            client=roster.name_of(client) if client else "",
            feerate=proposal.feerate,
            peer_delay=proposal.limits.delay,
            max_delay=bounds.max_delay,
            max_reserve_sats=bounds.max_reserve_sats,
            max_feerate=bounds.max_feerate,
            book_bits=proposal.book.bits,
        )

    def _standing(self, proposal: Proposal, now_ms: int) -> Standing:
        """Count the log's channels, and every verdict of this member that could still add one."""
        membership, decisions = self._membership, self.decisions
        pending, entered = decisions.pending_beside(proposal), list(decisions.entered())
        live = [channel.proposal for channel in self._live_channels()]
        signed = {spend.channel for spend in decisions.signed.values()}
        funded = {channel.channel for channel in live} | signed
        ours = one_for_each_book(old for old in pending if old.proposal.we_fund)
        ours += (old for old in entered if old.proposal.we_fund and old.proposal.channel in funded)
        theirs = one_for_each_book(old for old in (*pending, *entered) if not old.proposal.we_fund)
        held = [*live, *(old.proposal for old in one_for_each_book(pending))]
        return Standing(
            membership.group.n,
            membership.group.w,
            membership.group.f,
            now_ms,
            self._judge.frozen(membership.wallet_id),
            (*map(self._counted, held), *self._unswept()),
            tuple(self._counted(old.proposal, old.at_ms) for old in ours),
            tuple(self._counted(old.proposal, old.at_ms) for old in theirs),
        )

    def _live_channels(self) -> list[Channel]:
        ended = {Stage.CLOSED, Stage.ABANDONED}
        channels = self._membership.state.channels
        return [
            channel for channel in channels if channel.stage not in ended or self.gate.needs_exit(channel)
        ]

    def _unswept(self) -> Iterator[Counted]:
        """Yield what closed channels have yet to return. A hostile dealer can still take a delayed output."""
        live = {channel.id for channel in self._live_channels()}
        for channel in self._membership.state.channels:
            if channel.id not in live and (sats := self.gate.unswept_sats(channel)):
                yield replace(self._counted(channel.proposal), sats=sats)

    def _counted(self, proposal: Proposal, at_ms: int = 0) -> Counted:
        return Counted(proposal.sats, self._membership.roster.name_of(proposal.book.dealer), at_ms)

    def _check_chain(self, proposal: Proposal) -> None:
        """Raise Refusal unless this member can watch the channel from its start, and the wallet can pay its exit."""
        wallet, tip = self.gate.on_chain, self.gate.tip
        if wallet is None or proposal.birth_height > tip + 1:
            raise Refusal(NOT_READY, *_NO_CHAIN)
        if proposal.birth_height < tip - MAX_BIRTH_BLOCKS:
            raise Refusal(
                tags.TERMS, f"the channel claims to begin at block {proposal.birth_height:_} of {tip:_}"
            )
        others = [channel.proposal for channel in self._live_channels()]
        others += (old.proposal for old in one_for_each_book(self.decisions.pending_beside(proposal)))
        held = self.gate.exit_coins()
        exits = [channel for channel in self._live_channels() if self.gate.needs_exit(channel)]
        funded = [channel.proposal for channel in exits if channel.id not in held.change_sats]
        coins = [*held.free_sats, *held.change_sats.values()]
        if proposal.we_fund:
            # The gate checks the real funding, but by then a book is used up. At best, that leaves every coin
            # which it can do without until it is mined, and then all the rest in one change.
            spare_sats = sum(held.free_sats) - proposal.sats
            self._check_exits(funded, [sats for sats in held.free_sats if sats <= spare_sats])
            coins = [max(0, sum(coins) - proposal.sats)]
        else:
            self._check_exits([*funded, proposal], held.free_sats)
        self._check_exits([*others, proposal], coins)

    def _check_exits(self, channels: Iterable[Proposal], coins_sats: Iterable[int]) -> None:
        limits = [each.limits.max_htlcs for each in channels]
        _refuse(exit_violations(self._profile, limits, coins_sats, *self.gate.kept_for_forwards(limits)))

    def ask_abandon(self, order: AskAbandon, turn: Turn) -> Judged:
        """Promise never to sign our funding of a channel. Raise Refusal if this member may have signed it."""
        membership = self._membership
        membership.check_ready()
        channel = membership.state.channel(order.channel)
        if channel is None or channel.terms is None:
            raise Refusal(BEHIND, "this member knows no funding transaction of that channel")
        if not channel.terms.we_fund or channel.stage not in {Stage.FUNDING, Stage.ABANDONED}:
            raise Refusal(
                tags.ABANDONED, "only a channel that we have yet to fund can be given up", "close it"
            )
        if self._may_be_funded(channel):
            raise Refusal(
                tags.ABANDONED,
                "the funding transaction is signed, so the channel stays until that is mined, or its cancellation has "
                "100 confirmations",
            )
        if channel.id not in self.decisions.abandoned:
            if self.decisions.may_have_forgotten(channel):
                raise Refusal(
                    tags.ABANDONED, "this member was restored, and cannot know whether it signed the funding"
                )
            self.decisions.store(Abandoned(channel.id), turn)
        fact = Fact(channel.id, FactKind.ABANDONED)
        return Judged(sign_verdict(membership.group, fact, membership.index, membership.sign))

    def _may_be_funded(self, channel: Channel) -> bool:
        assert channel.terms is not None  # the caller has checked
        return self.decisions.has_paid(funding_output(channel.terms).script) or self.gate.is_mined(channel)

    # Closing.

    def check_close(
        self, channel_id: bytes, request: SignedMessage | None, turn: Turn, *, force: bool, fee_sats: int = 0
    ) -> None:
        """Raise Refusal unless `request` is a client's request for this close, and the policy allows it.

        `fee_sats` is what our offer of a mutual close would pay. Nothing is stored.
        """
        message, asks = self._read(request, CloseChannel, turn)
        if (asks.channel, asks.force) != (channel_id, force) or fee_sats > asks.fee_sats:
            raise Refusal(tags.REQUEST, "the host wants another close than the client asked for")
        if not force:
            self._check_not_suspended(message.header.sender)
        client = self._membership.roster.name_of(message.header.sender)
        frozen = self._judge.frozen(self._membership.wallet_id)
        _refuse(closing_violations(self._profile, client, force=force, fee_sats=asks.fee_sats, frozen=frozen))

    # Clients' messages.

    def read_request[Asks: (OpenChannel, TryChannel, CloseChannel, NameHost)](
        self, request: SignedMessage | None, kind: type[Asks], turn: Turn
    ) -> tuple[bytes, Asks]:
        """Return the client of a valid request, and what it asks. Raise Refusal if that client is suspended."""
        message, asks = self._read(request, kind, turn)
        self._check_not_suspended(message.header.sender)
        return message.header.sender, asks

    def _read[Asks: (OpenChannel, TryChannel, CloseChannel, NameHost)](
        self, request: SignedMessage | None, kind: type[Asks], turn: Turn
    ) -> tuple[Message, Asks]:
        """Verify that a client of the roster signed this request for this wallet, and that it has not expired."""
        if request is None:
            raise Refusal(tags.REQUEST, "no client has asked for this")
        try:
            message = open_inner(request, Kind.CHANNEL_REQUEST)
            assert isinstance(message.body, ChannelPayload)
            asks = decode(message.body.payload, Request).asks
        except (BadMessage, ValueError):
            raise Refusal(tags.REQUEST, "the client's request is malformed, or not signed by it") from None
        header, roster, wallet_id = message.header, self._membership.roster, self._membership.wallet_id
        if not isinstance(asks, kind) or (header.cluster_id, header.wallet_id) != (
            roster.cluster_id,
            wallet_id,
        ):
            raise Refusal(tags.REQUEST, "the client's request is for something else, or for another wallet")
        if roster.client(header.sender) is None or not roster.standing(header.sender, wallet_id).may_act:
            raise Refusal(tags.CLIENT, "the request is not from a client of the cluster")
        if header.expires_at_ms < turn.now.wall_ms:
            raise Refusal(tags.REQUEST, "the client's request has expired", "run the command again")
        return message, asks

    def _check_not_suspended(self, client: bytes) -> None:
        if fault := self._judge.suspensions.fault(client, self._membership.wallet_id):
            raise Refusal(tags.CLIENT, f"{self._membership.roster.name_of(client)} {VOID_REQUESTS[fault]}")


def _refuse(violations: Iterable[Violation]) -> None:
    for tag, text in violations:
        raise Refusal(tag, text)
