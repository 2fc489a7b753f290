"""A node as the member of one channel wallet: who may order what, and which part carries it out."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from heapq import nlargest
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.features.channels.protocol.fair_shares import fair_share
from cluster.features.channels.protocol.kept_orders import AskKeptOrder
from cluster.features.channels.protocol.members import hosts, orders, payment_orders, signing_orders
from cluster.features.channels.protocol.members.addresses import Standing
from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.handover import HandoverOrder, ShowPastHtlcs
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.members.orders import Done, Order, Reply
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.reports import Report
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.chain.outlook import AT_RISK
from cluster.features.channels.signer.closing.exits import Exits
from cluster.features.channels.signer.closing.missed_expiries import MissedExpiries
from cluster.features.channels.signer.closing.own_closes import OwnCloses
from cluster.features.channels.signer.closing.stakes import Stakes
from cluster.features.channels.signer.following import Follower
from cluster.features.channels.signer.judging import Judging
from cluster.features.channels.signer.loans import Loans
from cluster.features.channels.signer.mainnet import MainnetRules
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.paying.forwards import Forwards
from cluster.features.channels.signer.paying.loop_orders import LoopOrders
from cluster.features.channels.signer.paying.payments import Payments
from cluster.features.channels.signer.paying.preimages import PreimageOpener
from cluster.features.channels.signer.recovery.coming_back import ComingBack
from cluster.features.channels.signer.recovery.hosts import Hosts
from cluster.features.channels.signer.recovery.retiring import Retiring
from cluster.features.channels.signer.revocations import OUTDATED, keep_proof, outdating
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.features.channels.signer.signing import ChannelSigner
from cluster.features.channels.signer.unstored import UnstoredState
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import Concern, SignedMessage
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.chain import ChainHandler
from cluster.signer.node.signing.signing import SigningHandler
from lightning.bolt3.tx import Outpoint
from lightning.log.certificates import sign_verdict
from lightning.log.state import Stage
from lightning.log.steps import Entry, Fact, FactKind, Verdict
from lightning.values import MAX_CHANNELS, Refusal
from policy.judging.lightning.exit_coins import FEE_COINS

if TYPE_CHECKING:
    from cluster.features.channels.signer.chain.shared_chain import SharedChain

NOT_THE_HOST = "channel-not-the-host"

_MAX_REQUEST_BYTES = 1_024
"""The largest request for a forced close that is passed on to fellows. Only padding makes one larger."""

_SUSPENDED = "this node's owner has suspended the host, so channels can only be closed by force"

_OfAnyCoordinator = (
    orders.AskLog
    | orders.CatchUp
    | AskPieces
    | Pieces
    | orders.AskExit
    | payment_orders.AskPreimage
    | signing_orders.AskClaimNonces
    | signing_orders.SignClaim
    | orders.Publish
    | payment_orders.ShowPreimage
    | orders.ShowRevocation
)
"""What gets the wallet's coins back when the host is gone. `CatchUp` only passes on what is certified."""

_NeedingRoom = (
    orders.AskVerdict
    | orders.TryProposal
    | orders.AskAbandon
    | payment_orders.AskPayment
    | payment_orders.AskLapsed
    | AskForward
    | hosts.KeepNotes
    | hosts.KeepAliases
    | ShowPastHtlcs
    | ShowReturn
)
"""What makes a member store or promise something new, besides an entry."""

_ForSigner = (
    signing_orders.AskExitNonce
    | signing_orders.Draft
    | orders.AskSecret
    | signing_orders.AskNonces
    | signing_orders.SignCommitment
    | signing_orders.SignClose
)


class Member:
    """Carries out the orders about one wallet's channels."""

    def __init__(
        self,
        membership: Membership,
        secrets: ChannelSecrets,
        judge: Judge,
        chain: ChainHandler,
        records: RecordLog,
        signing: SigningHandler,
        standing: Callable[[], Standing],
    ) -> None:
        self.membership = membership
        self._judge = judge
        self.signer = ChannelSigner(membership, secrets)
        self.claiming = Claiming(
            membership, secrets, self._used_coins, lambda: bool(chain.fault), records.find
        )
        self._unstored = UnstoredState(membership, self.claiming)
        self.retiring = Retiring(membership, self.claiming.past)
        self.follower = Follower(membership, secrets, self._check_entry)
        self.closes = OwnCloses(membership, judge, self.claiming)
        self.coming_back = ComingBack(membership, secrets, judge)
        self.follower.listeners.append(self.coming_back.certified)
        self.judging = Judging(membership, judge, self.claiming.view, self.claiming.past_coins)
        self.expiries = MissedExpiries(membership, self.claiming, self.judging)
        self.follower.on_acknowledged = self.expiries.note_acknowledged
        self.exits = Exits(membership, secrets, self.expiries.forces_exit, self.closes)
        self.stakes = Stakes(membership, self.claiming, self.judging.gate)
        self.hosts = Hosts(membership, secrets, judge, self.judging)
        self._mainnet = MainnetRules(membership, standing, lambda: self.chain.claimed() if self.chain else {})
        self.preimages = PreimageOpener(membership, secrets, self.claiming, self.judging.gate)
        self.loans = Loans(membership, judge, self.judging.decisions, self.judging.gate)
        self._loop_orders = LoopOrders(self.judging.decisions, self.judging.gate)
        self.payments = Payments(
            membership,
            judge,
            signing,
            self.claiming.has_preimage,
            self.judging.gate,
            self.loans,
            self._loop_orders,
        )
        self.follower.listeners.append(self.payments.ends.certified)
        self.forwards = Forwards(
            membership, judge, self.judging, self.claiming, self.exits.is_wanted, standing
        )
        self.chain: SharedChain | None = None
        """The exchange with its fellows about the chain, once the node's process has started it."""
        self._known_terms: tuple[object, Report] | None = None
        self.warnings: tuple[Concern, ...] = ()
        self.exit_requests: dict[bytes, SignedMessage] = {}
        """By channel, the client's request on which this member has approved an exit in this run."""

    def _check_entry(self, entry: Entry) -> None:
        self.membership.disk.check_room()
        self.retiring.check(entry)

    def _used_coins(self) -> frozenset[Outpoint]:
        return self.judging.gate.exit_coins().used

    def apply(self, entry: Body) -> None:
        """Pass a new or replayed record of this wallet to every part."""
        self.membership.apply(entry)
        self.hosts.apply(entry)
        self.judging.apply(entry)
        self.claiming.apply(entry)
        self.closes.apply(entry)
        self.stakes.apply(entry)

    def needs(self, entry: Body) -> bool:
        """Return False for a record that a snapshot may archive."""
        return (
            self.membership.needs(entry)
            and self.hosts.needs(entry)
            and self.judging.needs(entry)
            and self.claiming.needs(entry)
            and self.stakes.needs(entry)
        )

    # Reports.

    def _tick(self, turn: Turn) -> None:
        self._unstored.tick(turn)
        self.hosts.follow(turn)
        self.judging.gate.tick(turn)
        self.claiming.remember(turn)
        self.expiries.tick(turn)
        self.closes.tick(turn)
        self.stakes.tick(turn)
        self.loans.tick(turn)

    def report(self, turn: Turn) -> Report:
        """Return what the coordinators must know of this member, and tell its owner of new warnings."""
        self._tick(turn)
        membership, on_chain = self.membership, self.claiming.report(turn.now)
        warnings = (*on_chain.warnings, *self.claiming.broadcasts.warnings, *self._outdated_warnings())
        warnings += self.forwards.warnings() + self.expiries.warnings()
        for concern in (concern for concern in warnings if concern not in self.warnings):
            turn.notify(Notice(membership.wallet_id, membership.wallet.charter.name, str(concern), AT_RISK))
        self.warnings = warnings
        due = sorted({*membership.exits_approved, *self.claiming.overdue(), *self.closes.forced})
        approved = (key for key in due if membership.state.channel(key) and self.exits.is_wanted(key))
        facts = tuple(dict.fromkeys((*on_chain.facts, *self._given_up())))
        return replace(
            self._terms(),
            height=membership.state.height,
            tip=on_chain.tip,
            feerate=on_chain.feerate,
            change_index=membership.wallet.next_change,
            views=on_chain.views,
            facts=fair_share(facts, 2 * MAX_CHANNELS, lambda stated: stated[0].channel),
            claims=on_chain.claims,
            missed_forwards=on_chain.missed_forwards,
            past_coins=on_chain.past_coins,
            exiting=tuple(
                channel_id for channel_id in approved if not self.claiming.has_commitment(channel_id)
            ),
            unsettled=self.payments.ends.unsettled(),
            trouble=self._trouble(),
            has_lost_records=membership.admits_loss,
            is_disk_full=membership.disk.is_full and membership.is_ready and not self._is_host_suspended(),
            is_low_on_disk=membership.disk.is_low,
            preimages=self.claiming.preimages_for_log(),
            hosting=self.hosts.account()[1],
            back=self.coming_back.request(),
            relays=self.claiming.broadcasts.relays,
            dealers=self.judging.dealers(),
            forward_terms=self.forwards.terms(turn.now),
        )

    def _terms(self) -> Report:
        """Return the part of a report that follows from the policy and the coins alone."""
        judging, gate, membership = self.judging, self.judging.gate, self.membership
        profile, free_sats = (
            self._judge.profiles.profile_for(membership.wallet_id),
            gate.exit_coins().free_sats,
        )
        inputs = profile, membership.group, free_sats, gate.on_chain is None
        if self._known_terms is None or self._known_terms[0] != inputs:
            terms = Report(
                height=0,
                wishes=judging.wishes(),
                channels_covered=gate.channels_covered(),
                exit_rate=judging.exit_rate_kvb,
                exit_coins=tuple(nlargest(FEE_COINS, free_sats)),
                exits_in_time=gate.exits_in_time(),
                book_bits=judging.book_bits,
                offer_rule=judging.offer_rule(),
            )
            self._known_terms = inputs, terms
        return self._known_terms[1]

    def _trouble(self) -> str:
        if (fault := self.membership.fault()) is not None:
            return fault.reason
        return _SUSPENDED if self._is_host_suspended() else self.membership.disk.trouble

    def _outdated_warnings(self) -> Iterator[Concern]:
        why, advice = OUTDATED
        for proof in outdating(self.membership):
            view = self.claiming.view(proof.channel)
            if view is None or not view.closing_height:
                yield Concern(f"channel {proof.channel.hex()[:16]}: {why}", advice)

    def _given_up(self) -> Iterator[tuple[Fact, Verdict]]:
        """Repeat the verdicts of `AskAbandon`, until the log has them or the funding coin is mined after all."""
        membership, judging = self.membership, self.judging
        given_up = map(membership.state.channel, sorted(judging.decisions.abandoned))
        for channel in filter(None, given_up) if membership.is_ready else ():
            if channel.stage is Stage.FUNDING and not judging.gate.is_mined(channel):
                fact = Fact(channel.id, FactKind.ABANDONED)
                yield fact, sign_verdict(membership.group, fact, membership.index, membership.sign)

    # Orders.

    def obey(self, coordinator: bytes, turn: Turn, order: Order) -> Reply:
        """Carry out a coordinator's order, or raise Refusal or NoncesGone."""
        if isinstance(order, _OfAnyCoordinator):
            return self._obey_anybody(coordinator, order, turn)
        if isinstance(order, hosts.ShowHost):
            return self.hosts.show(order, coordinator, turn)
        self._check_host(coordinator)
        if isinstance(order, _NeedingRoom):
            self.membership.disk.check_room()
            self.membership.store_state(turn)
        if isinstance(order, hosts.KeepNotes | hosts.KeepAliases | hosts.AskIdentity):
            return self.hosts.obey(order, turn)
        if isinstance(order, orders.Certified):
            return self.follower.certified(order, turn)
        if isinstance(order, orders.Propose):
            return self.follower.propose(order, turn)
        if isinstance(order, HandoverOrder):
            return self.retiring.obey(order, turn)
        self.membership.check_ready()
        return self._obey_host(coordinator, order, turn)

    def _obey_host(self, host: bytes, order: Order, turn: Turn) -> Reply:
        match order:
            case orders.AskVerdict() | orders.TryProposal():
                check = partial(self._mainnet.check, host=host, oracles=self.judging.oracle_rule)
                if isinstance(order, orders.TryProposal):
                    return self.judging.try_proposal(order, turn, check)
                return self.judging.ask_verdict(order, turn, check)
            case orders.AskAbandon():
                return self.judging.ask_abandon(order, turn)
            case payment_orders.AskPayment():
                return self.payments.ask_payment(order, turn)
            case AskForward():
                return self.forwards.ask(order, turn)
            case payment_orders.AskLapsed():
                return self.payments.ask_lapsed(order)
            case payment_orders.ShowEnded():
                return self.payments.ends.show(order, turn)
            case ShowReturn() | AskKeptOrder():
                return self._obey_about_loop_out(order, turn)
            case orders.AskClose():
                self.judging.check_close(order.channel, order.request, turn, force=False)
                return Done()
            case _ if isinstance(order, _ForSigner):
                return self._sign(order, turn)
            case _:
                raise Refusal(NOT_THE_HOST, "this member makes no payments")

    def _obey_about_loop_out(self, order: ShowReturn | AskKeptOrder, turn: Turn) -> Reply:
        if isinstance(order, AskKeptOrder):
            return self._loop_orders.next_for(order)
        receipt = self.loans.show(order, turn)
        self._loop_orders.note_return(order, turn)
        return receipt

    def _sign(self, order: _ForSigner, turn: Turn) -> Reply:
        match order:
            case signing_orders.AskExitNonce():
                return self.signer.exit_nonce(order)
            case signing_orders.Draft():
                self.forwards.check_may_sign(order.offered.channel)
                return self.signer.draft(order)
            case orders.AskSecret():
                return self.signer.secret(order)
            case signing_orders.AskNonces():
                return self.signer.nonces(order, turn)
            case signing_orders.SignCommitment():
                self.forwards.check_may_sign(order.channel)
                return self.signer.commitment(order)
            case signing_orders.SignClose():
                return self._sign_close(order, turn)

    def _obey_anybody(self, coordinator: bytes, order: _OfAnyCoordinator, turn: Turn) -> Reply:
        match order:
            case orders.AskLog() | orders.CatchUp() | AskPieces() | Pieces():
                return self.follower.pass_state(coordinator, order, turn)
            case orders.AskExit():
                return self._exit(order, turn)
            case payment_orders.AskPreimage():
                return self.preimages.open(order, turn)
            case signing_orders.AskClaimNonces():
                return self.claiming.ask_nonces(order, coordinator, turn)
            case signing_orders.SignClaim():
                return self.claiming.sign(order, coordinator)
            case orders.Publish():
                return self.claiming.publish(order, turn)
            case payment_orders.ShowPreimage():
                return self.claiming.show_preimage(order, turn)
            case orders.ShowRevocation():
                keep_proof(self.membership, order.proof, turn)
                return Done()

    def _check_host(self, coordinator: bytes) -> None:
        if not self.hosts.is_host(coordinator):
            raise Refusal(
                NOT_THE_HOST, "only the coordinator that the wallet names as its host may ask for this"
            )
        if self._is_host_suspended():
            raise Refusal(NOT_THE_HOST, _SUSPENDED)

    def _is_host_suspended(self) -> bool:
        return any(map(self.hosts.is_host, self._judge.suspensions.keys))

    def _sign_close(self, order: signing_orders.SignClose, turn: Turn) -> Reply:
        if order.peer_psig is None and order.request is None:
            self.closes.check_offer(order.channel, order.fee_sats)
        elif order.peer_psig is None:  # the offer is ours, and so is its fee
            self.judging.check_close(order.channel, order.request, turn, force=False, fee_sats=order.fee_sats)
        return self.signer.close(order, turn)

    def _exit(self, order: orders.AskExit, turn: Turn) -> Reply:
        if order.request is not None:
            self.approve_exit(order.channel, order.request, turn)
        return self.exits.open(order, turn)

    def approve_exit(self, channel_id: bytes, request: SignedMessage, turn: Turn) -> None:
        """Approve a client's request for a forced close, whoever has brought it, or raise Refusal."""
        self.exits.check_possible(channel_id)
        if not self.exits.is_wanted(channel_id):
            self.judging.check_close(channel_id, request, turn, force=True)
            self.exits.approve(channel_id, turn)
            if len(request.letter) <= _MAX_REQUEST_BYTES:
                self.exit_requests[channel_id] = request
