"""The rules that channels add to every spend from a channel wallet. The policy judges the spend as well.

The judge asks the gate with each verdict, and again right before each signature. A rescue is no exception.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence

from cluster.features.channels.protocol.members.forwards import is_undecided
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.signer.decisions import Decisions, SignedSpend
from cluster.features.channels.signer.exit_coins import (
    ExitCoins,
    exit_coins,
    forwards_at_stake,
    new_ends,
    possible_spends,
)
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from cluster.signer.judge.judgement import Gated, Judge
from lightning.bolt3 import wire_channel_id
from lightning.bolt3.commitment import funding_output
from lightning.duties import FUNDING_WAIT_BLOCKS
from lightning.log.deltas import Selection
from lightning.log.receiving import deadlines_of, exits_at_once
from lightning.log.state import Channel, Forwarding, Stage
from lightning.values import MAX_CHANNELS, MAX_HTLCS
from lightning.views import ChannelView
from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.exit_coins import (
    EXITS_PER_COIN,
    channels_covered,
    exit_violations,
    exits_in_time,
)
from policy.judging.tags import CHAIN_FRESH
from policy.profile.wording import sats
from policy.verdict import Outcome, Reason
from taproot import OutPoint, Spend

OVERDUE_BLOCKS = FUNDING_WAIT_BLOCKS
"""After this long, a funding transaction that is not mined no longer binds the wallet's coins.

Otherwise a member that is lost while a funding is half signed would lock the wallet for good.
"""

FINAL_BLOCKS = 6

Views = Callable[[bytes], ChannelView | None]
"""Returns what this member sees on the chain of the channel with an id."""

PastCoins = Callable[[], Container[bytes]]
"""Returns the closed channels whose HTLCs need no wallet coins any more."""

_NO_VIEW = Reason(CHAIN_FRESH, 0, "this member has no fresh view of the wallet's coins", Outcome.WAIT)
_GIVEN_UP = Reason(
    tags.ABANDONED,
    0,
    "the channel was given up, so its funding is never signed; open another",
    Outcome.REFUSE,
)


class FundingGate:
    """Lets a funding transaction through only once its channel has an exit, and keeps the coins that exits need."""

    def __init__(
        self, membership: Membership, judge: Judge, decisions: Decisions, views: Views, past_coins: PastCoins
    ) -> None:
        self._membership = membership
        self._judge = judge
        self._decisions = decisions
        self._views, self._past_coins = views, past_coins
        self._coins: tuple[object, ExitCoins] | None = None
        self._searched: object = None
        self._unmined = Selection(lambda channel: channel.funding_inputs)
        self.proven: ChainReport | None = None
        """The wallet by attested blocks, while this member watches by oracles and that view is fresh."""

    # What the judge calls.

    def check(self, subject: Subject) -> Gated:
        """Return what the wallet's channels demand of a spend."""
        spend, channel = subject.spend, self._funded_by(subject.spend)
        reasons = [*self._in_other_hands(), *self._other_fundings(spend), *self._former_funding(spend)]
        if channel is not None:
            reasons += [*self._exit_is_signed(channel), *self._is_approved(channel, subject)]
            reasons += self._shape(channel, spend)
        exits = self._exits(self._forwards(), channel)
        if exits:
            reasons += self._keeps_exit_coins(exits, self._as_signed(spend))
        need_nodes = self._signers(spend) if exits else 0
        if channel is None:
            return Gated(tuple(reasons), need_nodes)
        proposal = channel.proposal
        line = f"FUNDS A LIGHTNING CHANNEL of {sats(proposal.sats)} with node:{proposal.peer.hex()}"
        return Gated(tuple(reasons), need_nodes, line, (proposal.sats, proposal.peer))

    @property
    def came_back_ms(self) -> int | None:
        """The wall time at which this member last came back, or None. It may have forgotten earlier payments."""
        back = self._membership.continuity.back
        return None if back is None else back.at_ms

    def note_signed(self, subject: Subject, turn: Turn) -> None:
        """Store that a spend is signed, in the same commit as this member's signature."""
        if subject.spend.txid not in self._decisions.signed:
            self._decisions.store(self._as_signed(subject.spend), turn)

    def _as_signed(self, spend: Spend) -> SignedSpend:
        channel = self._funded_by(spend)
        change = max(spend.change_outputs if channel else (), key=lambda out: out.amount_sats, default=None)
        return SignedSpend(
            spend.txid,
            tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs),
            tuple(output.script_pubkey for output in spend.outputs_to_others),
            None if channel is None else channel.id,
            None if change is None else (change.index, change.amount_sats),
        )

    # This member's view.

    @property
    def tip(self) -> int:
        """The height of this member's chain tip, or 0."""
        report = self.proven or self._judge.chain_report
        return 0 if report is None else report.height

    @property
    def on_chain(self) -> WalletOnChain | None:
        """The wallet's confirmed coins by this member's own chain backend or by its oracles, or None."""
        report = self.proven or self._judge.chain_report
        return None if report is None else report.wallets.get(self._membership.wallet_id)

    def is_mined(self, channel: Channel) -> bool:
        """Return True if this member sees the channel's funding coin in a block."""
        view = self._views(channel.id)
        return view is not None and view.funding_height > 0

    def needs_exit(self, channel: Channel) -> bool:
        """Return True if the channel holds coins, or soon may. The log can be blocked, so the own view counts too."""
        view = self._views(channel.id)
        is_spent = view is not None and 0 < view.closing_height <= self.tip - FINAL_BLOCKS + 1
        if channel.terms is None or channel.stage is Stage.CLOSED or is_spent:
            return False
        # Nobody could close it, so a host and a peer would bind the wallet for good with a coin of their own.
        if not self._has_exit(channel):
            return False
        if channel.stage is Stage.FUNDED or self.is_mined(channel):
            return True
        if channel.stage is Stage.ABANDONED or self._is_overdue(channel):
            return False
        # Any t members include an honest one of the w that signed our funding.
        may_have_signed = channel.terms.txid in self._decisions.signed or self._decisions.may_have_forgotten(
            channel
        )
        return not channel.terms.we_fund or may_have_signed

    def holds_coins(self, channel: Channel) -> bool:
        """Return True until all that a channel has, or soon may have, is back in the wallet."""
        view = self._views(channel.id)
        # Any peer can offer a channel that it never funds, and no owner can close that.
        is_unseen = view is not None and not self.is_mined(channel)
        if is_unseen and channel.stage is Stage.FUNDING and not channel.proposal.we_fund:
            return False
        if self.needs_exit(channel):
            return True
        if view is None:
            return self._has_exit(channel) and channel.stage is not Stage.ABANDONED
        if view.closing_height:
            return view.waiting_sats > 0
        return channel.proposal.we_fund and self._has_exit(channel) and not self._is_given_up(channel)

    def unswept_sats(self, channel: Channel) -> int:
        """Return what a channel that has ended has yet to pay the wallet. Without a view, that may be all of it."""
        view = self._views(channel.id)
        if view is None:
            return channel.proposal.sats if channel.stage is Stage.CLOSED else 0
        return view.waiting_sats if view.closing_height else 0

    def exit_coins(self) -> ExitCoins:
        """Return the coins that exits can spend. Without a view of the wallet, none is free."""
        wallet, decisions = self.on_chain or WalletOnChain(), self._decisions
        inputs = wallet, self.tip, len(decisions.signed), len(decisions.ended), list(self._unheard_fundings())
        if self._coins is None or inputs != self._coins[0]:  # a member reports after every message
            self._coins = inputs, exit_coins(wallet, self._possible(wallet))
        return self._coins[1]

    def channels_covered(self) -> int | None:
        """Return in how many channels at once the free coins can claim HTLCs, or None without a view of them."""
        if self.on_chain is None:
            return None
        profile = self._judge.profiles.profile_for(self._membership.wallet_id)
        return min(channels_covered(profile, MAX_HTLCS, self.exit_coins().free_sats), MAX_CHANNELS)

    def exits_in_time(self, coins: ExitCoins | None = None) -> int:
        """Return in how many channels the free coins, or these, can claim HTLCs that expire together."""
        profile = self._judge.profiles.profile_for(self._membership.wallet_id)
        return min(exits_in_time(profile, MAX_HTLCS, (coins or self.exit_coins()).free_sats), MAX_CHANNELS)

    def shortage_for_forwards(self) -> str:
        """Return what the coins lack for the certified state's forwards, whatever else peers pay us, or ""."""
        forwards = self._membership.state.forwards
        exits = self._exits(forwards)
        if len(exits) > self.exits_in_time():
            return (
                f"forwarding needs a large coin for every {EXITS_PER_COIN} channels; send the wallet another"
            )
        return self._shortage(exits, self.exit_coins(), forwards, is_funding=False)

    def kept_for_forwards(self, limits: list[int]) -> tuple[int, int]:
        """Return for how many incoming and outgoing HTLCs a new channel must leave coins."""
        return self._htlcs(limits, forwards, is_funding=True) if (forwards := self._forwards()) else (0, 0)

    def _forwards(self) -> list[Forwarding]:
        return forwards_at_stake(self._membership, self._decisions, self.tip)

    def _exits(self, forwards: Sequence[Forwarding], new: Channel | None = None) -> list[Channel]:
        # A forward's second levels may be due weeks after its channels have closed.
        bound = {key for held in forwards for key in held.forward.channels}
        return [it for it in self._membership.channels if it is new or it.id in bound or self.needs_exit(it)]

    def tick(self, turn: Turn) -> None:
        """Store which signed spends the chain has ended."""
        wallet = self.on_chain
        inputs = wallet, len(self._decisions.signed), len(self._decisions.ended)
        if wallet is not None and inputs != self._searched:
            self._searched = inputs
            for end in new_ends(self._decisions, wallet, self.tip):
                self._decisions.store(end, turn)

    def _possible(self, wallet: WalletOnChain) -> list[SignedSpend]:
        unheard = (spend for spend in self._unheard_fundings() if spend.inputs <= wallet.coins.keys())
        return [*possible_spends(self._decisions, wallet, self.tip), *unheard]

    def _unheard_fundings(self) -> Iterator[SignedSpend]:
        """Yield the log's fundings that may have been signed before this member joined or lost records."""
        decisions = self._decisions
        for channel in self._unmined.of(self._membership.state):
            terms = channel.terms
            if terms is None or not channel.funding_inputs or terms.txid in decisions.signed:
                continue
            would_know = channel.proposal in decisions.approved and not decisions.may_have_forgotten(channel)
            if channel.stage is Stage.FUNDING and channel.ours and not would_know:
                yield SignedSpend(terms.txid, channel.funding_inputs, (), channel.id)

    def _has_exit(self, channel: Channel) -> bool:
        certified = self._membership.state.channel(channel.id)
        return certified is not None and certified.terms == channel.terms and bool(certified.ours)

    def _is_overdue(self, channel: Channel) -> bool:
        return self.tip >= channel.proposal.birth_height + OVERDUE_BLOCKS

    def _funded_by(self, spend: Spend) -> Channel | None:
        ours = (channel for channel in self._membership.channels if channel.proposal.we_fund)
        return next((each for each in ours if each.terms is not None and each.terms.txid == spend.txid), None)

    # Rules.

    def _in_other_hands(self) -> Iterator[Reason]:
        """Wait while other members have the log. This one would not know which coins their channels need.

        A member that has lost its records must still be able to empty the wallet.
        """
        membership = self._membership
        if membership.state.epoch != membership.group.epoch and not membership.continuity.is_lost:
            text = "the wallet's channels are in the hands of other members than this one"
            yield Reason(tags.EXIT_COIN, 0, text, Outcome.WAIT)

    def _exit_is_signed(self, channel: Channel) -> Iterator[Reason]:
        """Wait for a certified, pre-signed commitment. Without it, the peer could keep the coins locked for ever."""
        if not self._has_exit(channel):
            text = "the channel has no certified commitment with which we could close it"
            yield Reason(tags.COUNTERSIGNED, 0, text, Outcome.WAIT)

    def _is_approved(self, channel: Channel, subject: Subject) -> Iterator[Reason]:
        membership, approved = self._membership, self._decisions.approved.get(channel.proposal)
        if (fault := membership.fault()) is not None:
            outcome = Outcome.WAIT if fault.tag == NOT_READY else Outcome.REFUSE
            yield Reason(tags.COUNTERSIGNED, 0, fault.reason, outcome)
        if self._decisions.may_have_forgotten(channel):
            text = "this member was restored, and cannot know whether it gave the channel up; open another"
            yield _refusal(tags.ABANDONED, text)
        if approved is None:
            yield _refusal(tags.REQUEST, "this member has no record that it approved the channel")
        elif approved.client != subject.client:
            yield _refusal(tags.REQUEST, "another client asked for the channel; fund it from that one")
        if self._judge.suspensions.fault(channel.proposal.book.dealer, membership.wallet_id):
            yield _refusal(
                tags.DEALER, "the dealer of the channel's book is suspended or removed; open another"
            )
        if self._is_given_up(channel):
            yield _GIVEN_UP

    def _is_given_up(self, channel: Channel) -> bool:
        return (
            channel.id in self._decisions.abandoned
            or channel.id in self._membership.exits_approved
            or channel.stage in {Stage.ABANDONED, Stage.CLOSED}
            or self._is_overdue(channel)
        )

    def _shape(self, channel: Channel, spend: Spend) -> Iterator[Reason]:
        assert channel.terms is not None  # `_funded_by` has compared its txid
        wanted = funding_output(channel.terms)
        paid = [(out.index, out.amount_sats, out.payee) for out in spend.outputs_to_others]
        if paid != [(channel.terms.vout, wanted.sats, wanted.script)] or len(spend.change_outputs) > 1:
            text = "a funding transaction may pay only its channel, and change in one output"
            yield _refusal(tags.FUNDING_OUTPUT, text)
        wallet = self.on_chain
        if wallet is not None and any(coin.outpoint not in wallet.coins for coin in spend.inputs):
            text = "a funding transaction needs confirmed inputs, and this member does not see them all in a block"
            yield Reason(CHAIN_FRESH, 0, text, Outcome.WAIT)

    def _other_fundings(self, spend: Spend) -> Iterator[Reason]:
        """Refuse a second version of a funding. No commitment is signed for its txid, so its coins could be lost."""
        scripts = {output.script_pubkey for output in spend.outputs_to_others}
        for channel in self._membership.channels:
            terms = channel.terms
            if terms is None or (terms.we_fund and terms.txid == spend.txid):
                continue
            if funding_output(terms).script in scripts:
                text = "it pays a channel's funding address, but is not that channel's funding transaction"
                yield _refusal(tags.FUNDING_OUTPUT, text)
            signed = self._decisions.signed.get(terms.txid)
            if (
                signed is not None
                and not signed.inputs.isdisjoint(_inputs(spend))
                and self.needs_exit(channel)
            ):
                text = "it spends a coin of a signed funding transaction, which is never replaced; use other coins"
                yield _refusal(tags.FUNDING_KEPT, text)

    def _former_funding(self, spend: Spend) -> Iterator[Reason]:
        """Refuse the funding of a channel that has left the log. It would pass for a payment, and have no exit."""
        membership = self._membership
        coin_ids = {wire_channel_id(spend.txid, output.index) for output in spend.outputs_to_others}
        if self._funded_by(spend) is None and not coin_ids.isdisjoint(membership.newest.used_ids):
            yield _GIVEN_UP

    def _keeps_exit_coins(self, exits: list[Channel], spend: SignedSpend) -> Iterator[Reason]:
        wallet, is_funding = self.on_chain, spend.channel is not None
        if wallet is None:
            yield _NO_VIEW
            return
        if is_funding and not spend.inputs <= wallet.coins.keys():
            return  # `_shape` makes it wait
        left, forwards = exit_coins(wallet, [*self._possible(wallet), spend]), self._forwards()
        if text := self._shortage(exits, left, forwards, is_funding=is_funding):
            yield _refusal(tags.EXIT_COIN, text)
            return
        deadlines = {(key, expiry) for key, expiry in self._deadlines() if expiry > self.tip}
        count = len(exits) if forwards else exits_at_once(deadlines, deadlines)
        if self.exits_in_time(left) < min(count, self.exits_in_time()):
            text = f"{count} channels are being paid or may be, and would need these coins to close by force in time"
            yield Reason(tags.EXIT_COIN, 0, text, Outcome.WAIT)

    def _deadlines(self) -> set[tuple[bytes, int]]:
        # The state keeps a closed channel's HTLCs until its outputs are swept, which can take weeks.
        return deadlines_of(self._membership.being_paid, self._past_coins())

    def _shortage(
        self, exits: list[Channel], left: ExitCoins, forwards: Sequence[Forwarding], *, is_funding: bool
    ) -> str:
        profile = self._judge.profiles.profile_for(self._membership.wallet_id)
        for channels, coins in left.cases(exits):
            limits = [each.proposal.limits.max_htlcs for each in channels]
            htlcs = self._htlcs(limits, forwards, is_funding=is_funding)
            for _, text in exit_violations(profile, limits, coins, *htlcs):
                return text
        return ""

    def _htlcs(
        self, limits: list[int], forwards: Sequence[Forwarding], *, is_funding: bool
    ) -> tuple[int, int]:
        """Return for how many incoming and outgoing HTLCs the wallet keeps coins.

        Money is accepted without asking anybody, so a payment on chain leaves enough for all that peers may add.
        A funding does so for the channels that are being paid, since members open preimages only then. They open
        them whatever forwards need, so beside a forward it leaves enough for all as well.
        """
        state = self._membership.newest
        at_stake = MAX_HTLCS * len({key for key, _ in self._deadlines()})
        incoming = at_stake if is_funding and not forwards else sum(limits)
        return incoming, sum(len(paying.parts) for paying in state.payments) + sum(
            map(is_undecided, forwards)
        )

    def _signers(self, spend: Spend) -> int:
        """Return how many members must sign, so that an honest one knows of every spend that is not yet mined.

        Two quorums of w have an honest member in common, but three need not. So a spend beside another needs all.
        """
        group, wallet = self._membership.group, self.on_chain or WalletOnChain()
        others = (it for it in self._possible(wallet) if not wallet.coins.keys().isdisjoint(it.inputs))
        return group.w if all(other.inputs <= _inputs(spend) for other in others) else group.n


def _refusal(tag: str, text: str) -> Reason:
    return Reason(tag, 0, text, Outcome.REFUSE)


def _inputs(spend: Spend) -> frozenset[OutPoint]:
    return frozenset(coin.outpoint for coin in spend.inputs)
