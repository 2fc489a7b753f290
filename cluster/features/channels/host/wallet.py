"""The host's work for one channel wallet: its members, its log, its channels and their claims."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host import requests
from cluster.features.channels.host.accepting.accepting import accept_channel
from cluster.features.channels.host.accepting.inviting import Inviter
from cluster.features.channels.host.accepting.trial import Trials
from cluster.features.channels.host.channel import ChannelWorkers
from cluster.features.channels.host.closing import rival_closes
from cluster.features.channels.host.context import Context
from cluster.features.channels.host.false_locks import FalseLocks
from cluster.features.channels.host.forwarding.forward_screening import forward_list
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.invoice_fetcher import InvoiceFetcher
from cluster.features.channels.host.jobs import Worker
from cluster.features.channels.host.log.log_leader import LogLeader
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.host.log.rounds import Rounds
from cluster.features.channels.host.log.suspended_clients import SuspendedClients
from cluster.features.channels.host.money import Money
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.onions import Onions
from cluster.features.channels.host.paying.payer import Payer
from cluster.features.channels.host.peering.addresses import AddressRelay
from cluster.features.channels.host.peering.aliases import AliasKeeper
from cluster.features.channels.host.peering.announcements import Announcements
from cluster.features.channels.host.peering.notekeeping import Notekeeper
from cluster.features.channels.host.peers import Peers, Talk
from cluster.features.channels.host.preimages import Opener, Preimages
from cluster.features.channels.host.receiving.preimage_relay import PreimageRelay
from cluster.features.channels.host.receiving.unstored import judged_sales
from cluster.features.channels.host.records import HostRecords, Note, PeerAhead
from cluster.features.channels.host.recovering import Recovery
from cluster.features.channels.host.recovery.handover import HandoverLeader
from cluster.features.channels.host.recovery.reminding import Reminders
from cluster.features.channels.host.recovery.returning import Returns
from cluster.features.channels.host.recovery.succession import Succession
from cluster.features.channels.host.shelves import Shelves
from cluster.features.channels.host.status.accounts import Accounts
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.host.visits import Visits
from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.clients.abilities import abilities_of, from_strangers
from cluster.features.channels.protocol.clients.ability import Ability
from cluster.features.channels.protocol.clients.books import CheckSpace, ReserveBook
from cluster.features.channels.protocol.clients.host_requests import HostAnswer, HostAsks
from cluster.features.channels.protocol.clients.movements import AskMovements
from cluster.features.channels.protocol.clients.payments import (
    AskForwards,
    AskReceipts,
    FetchInvoice,
    PaymentAsks,
)
from cluster.features.channels.protocol.clients.receivable import Receivable
from cluster.features.channels.protocol.clients.requests import (
    BookPiece,
    CancelChannel,
    CloseChannel,
    FundChannel,
    OpenChannel,
    Request,
    Status,
    TryChannel,
)
from cluster.features.channels.protocol.members.claims import ClaimLeader
from cluster.features.channels.protocol.reports import Replies
from cluster.protocol.messages.codec import Message
from frost.keys import ThresholdKey
from lightning.bolt3 import wire_channel_id
from lightning.group import Group
from lightning.values import Refusal
from lightning.wire import messages as wire

_MAX_PASSES = 16


class HostedWallet:
    """One channel wallet at one coordinator. A coordinator that is not its host leads only exits and claims."""

    def __init__(
        self,
        group: Group,
        key: ThresholdKey,
        context: Context,
        peers: Peers,
        leads: bool,
        successor: Group | None = None,
    ) -> None:
        records, shelves = HostRecords(), Shelves(context, group.wallet_id)
        members, preimages = Members(group, context), Preimages(context, records, shelves)
        rounds = Rounds(group, context, members, records)
        log = LogLeader(group, context, members, rounds, records, leads)
        opener = Opener(group, key, context, records, rounds, preimages)
        payments = shelves, Onions(shelves), preimages, opener
        kept = shelves.add("peers-ahead", PeerAhead), shelves.add("reserved-books", ReserveBook)
        stopped = SuspendedClients(group, context, shelves), FalseLocks(group, context, shelves)
        self.parts = WalletParts(
            group, key, context, peers, records, members, rounds, log, *payments, *kept, *stopped
        )
        log.expects_answer = self.parts.expects_answer
        self._claims, self._relay = ClaimLeader(key), PreimageRelay(self.parts)
        self.visits = Visits(self.parts)
        self._channels = self.visits.channels
        self._awake: set[int] = set()
        self._tidied: tuple[int, int] | None = None
        self._returns, self._reminders = Returns(self.parts), Reminders(self.parts)
        self.addresses = AddressRelay(group.wallet_id, context)
        self._trials = Trials(self.parts)
        self.inviter = Inviter(self.parts)
        self.payer, self.fetcher = Payer(self.parts), InvoiceFetcher(self.parts)
        self.parts.would_pay = lambda: self.payer.has_approved() or self.money.forwarder.would_add()
        self.money = Money(self.parts, self.payer)
        self.accounts = Accounts(self.parts, self._channels, self.money.hints)
        self.succession = Succession(self.parts)
        self._notes = Notekeeper(self.parts, self.succession)
        self._aliases = AliasKeeper(self.parts)
        self.announcements = Announcements(self.parts)
        self._recovery = Recovery(self.parts, self.succession, self._notes)
        self.handover = HandoverLeader(self.parts, successor)

    @property
    def is_busy(self) -> bool:
        """True while something waits for a reply or a short timer."""
        return any(worker.is_busy for worker in self._workers()) or self.money.is_busy

    @property
    def peers_mark(self) -> object:
        """A value that changes when the peers that this wallet needs may have, and at least once a second."""
        others = self.inviter.called(), self._trials.peers(), dict(self.lost_peers)
        return self.visits.rounds, self.parts.records.notes_taken, self.parts.log.is_working, others

    @property
    def is_retrying(self) -> bool:
        """True while a worker pauses after a failure."""
        return any(worker.trouble is not None for worker in self._workers())

    def peers(self) -> dict[bytes, str]:
        """Return the peers with which there may be something to say, and the newest address of each, or ""."""
        addresses = self.inviter.called()
        for workers in self._channels.values() if self.parts.log.leads else ():
            if workers.hosted.needs_peer:
                note = workers.hosted.note
                addresses[note.peer] = note.address or addresses.get(note.peer, "")
        trying = self._trials.peers().items()
        return addresses | {
            peer: at for peer, at in trying if not (peer in addresses and self.parts.peers.connection(peer))
        }

    @property
    def lost_peers(self) -> dict[bytes, str]:
        """The peers that are asked to close because the members have lost their records, with their addresses."""
        return self._recovery.peers

    def take_offer(self, talk: Talk, offer: wire.OpenChannel) -> None:
        """Start to judge a peer's `open_channel`."""
        peer = talk.connection.peer
        address = self.peers().get(peer) or self.inviter.address_of(peer)
        note = Note(self.parts.context.turn.random(), peer, offer.sats, we_fund=False, address=address)
        hosted = Hosted(self.parts, note)
        workers = self._channels[hosted.id] = ChannelWorkers(
            hosted, partial(accept_channel, hosted, talk, offer, self.inviter.declined)
        )
        self.visits.wake_all()
        workers.main.run(self.parts.context.now_ms)

    def take_greeting(self, peer: bytes, greeting: wire.ChannelReestablish) -> None:
        """Give a peer's `channel_reestablish` to the channel that it names, if that is this wallet's."""
        for hosted in self.parts.channels.values():
            note = hosted.note
            if note.peer == peer and note.funding and wire_channel_id(*note.funding) == greeting.channel_id:
                hosted.greeting = greeting

    def take_replies(self, member: int, session_id: bytes, replies: Replies) -> bool:
        """Take a member's replies or its report. Return False if nothing can follow until others have answered."""
        parts, report = self.parts, replies.report
        was_called = parts.members.hear(member)
        if report is not None:
            self.visits.take_report(parts.members.reports().get(member), report)
            parts.members.take_report(member, report)
            parts.suspended.take_report(member, report.suspended)
            parts.false_locks.take_report(member, report.suspended)
            self._claims.report(member, report.claims, parts.context.now_ms)
            if parts.log.leads:
                self.money.take_report(member, report)
            if report.height < parts.records.state.height and parts.log.is_at_rest:
                parts.rounds.catch_up(member)
        if replies.replies and not self._claims.receive(member, session_id, replies.replies):
            return (
                parts.rounds.take_replies(member, session_id, replies.replies)
                or report is not None
                or was_called
            )
        return True

    def answer(self, request: Request, message: Message) -> Status | HostAnswer | None:
        """Carry out a client's request, and return the status. Return None if the client should ask again."""
        book_bytes, refused = 0, None
        self.visits.wake_all()
        self.visits.follow()
        if isinstance(request.asks, HostAsks):
            return self._recovery.answer(request.asks, message)
        try:
            self.parts.suspended.check_request(message.header.sender, request.asks)
            if isinstance(request.asks, BookPiece | CheckSpace | ReserveBook):
                book_bytes = requests.about_books(self.parts, request.asks, message.header.sender)
            elif isinstance(request.asks, AcceptChannels):
                self.inviter.ask(request.asks, message.header.request_id)
            elif isinstance(request.asks, TryChannel):
                self._recovery.check_not_lost()
                self._trials.ask(request.asks, message)
            elif isinstance(request.asks, OpenChannel):
                self._recovery.check_not_lost()
                requests.open_channel(self.parts, request.asks, message)
            elif isinstance(request.asks, FundChannel | CancelChannel | CloseChannel):
                self._carry_out(request.asks, message)
        except Refusal as refusal:
            # Any other coordinator reads the log only now and then, and may not know yet that a channel has coins.
            is_second_hand = (
                isinstance(request.asks, CloseChannel) and request.asks.force and not self.parts.log.leads
            )
            if (refusal.tag == Trouble.UNKNOWN or is_second_hand) and self.parts.log.may_be_behind:
                return None
            refused = shown(refusal)
        self.run()
        status = self._status_for(message.header.sender)
        return replace(status, book_bytes=book_bytes, refused=refused)

    def receivable(self) -> Receivable:
        """Return what the public routes can receive now."""
        self.visits.follow()
        return self._for_sales(self.money.hints.abilities())

    def with_sales(self, status: Status) -> Status:
        """Add to a status what the public routes can receive, and what they ask for."""
        receivable = self._for_sales(abilities_of(status, self.parts.group.w))
        return replace(status, receivable=receivable, sales=judged_sales(self.money.sales(), receivable))

    def _for_sales(self, abilities: Mapping[bytes, Ability]) -> Receivable:
        return replace(from_strangers(abilities.values()), week_msat=self.money.takings.week_msat())

    def _status_for(self, client: bytes) -> Status:
        self.accounts.follow(at_once=True)
        status, addresses = self.accounts.status(), self.addresses.shown()
        status = replace(
            status,
            channels=tuple(rival_closes.shown_to(self.parts, client, it) for it in status.channels),
            acceptance=self.inviter.account(),
            settlements=self.money.settlements.shown(),
            forwards=self.money.earnings.account(),
            refused_forwards=self.money.refused_forwards(),
        )
        end = self.money.invoices.receipts.end(client)
        status = replace(status, addresses=addresses, receipts_end=end)
        if status.forwards is not None:
            status = replace(status, forward_list=forward_list(self.parts))
        if not self.parts.log.leads:
            return status
        return replace(self.with_sales(status), dates=self.accounts.dates.shown())

    def answer_payments(self, asks: PaymentAsks | FetchInvoice, message: Message) -> None:
        """Carry out a client's request about payments or invoices, and answer it."""
        self.visits.follow()
        try:
            # A former host alone knows those of its time.
            if not isinstance(asks, AskReceipts | AskForwards | AskMovements):
                requests.check_host(self.parts)
            self.parts.suspended.check_request(message.header.sender, asks)
            self.parts.false_locks.check_request(message.header.sender, asks)
            if isinstance(asks, FetchInvoice):
                self.fetcher.ask(asks.request, message)
            else:
                self.money.answer(asks, message)
        except Refusal as refusal:
            send_news(self.parts, message, replace(blank_news(self.parts), refused=shown(refusal)))

    def run(self) -> int | None:
        """Do all that is due. Return when the claims next need a turn, if they do."""
        parts, now_ms = self.parts, self.parts.context.now_ms
        awake = set(parts.members.awake())
        if awake - self._awake:
            self.payer.end_pauses()
            for worker in self._workers():
                worker.hurry()
        if awake != self._awake:
            self.visits.wake_all()
        self._awake = awake
        for _ in range(_MAX_PASSES):
            self.visits.follow()
            has_paid = parts.log.leads and self.money.run(now_ms)
            moved = [worker for worker in self._workers() if worker.run(now_ms)]
            self.visits.rest()
            if not moved and not has_paid:
                break
        self._recovery.run()
        self.accounts.follow()
        self.money.end_turn()
        if parts.log.leads:
            self.announcements.store(self.visits.rounds)
        parts.rounds.flush()
        self.handover.flush()
        self._delete_used_books()
        for batch in self._claims.tick(now_ms, parts.context.turn.random):
            parts.rounds.send((batch.member,), batch.orders, batch.session_id)
        return self._claims.due_ms(now_ms)

    def _workers(self) -> Iterator[Worker]:
        # These come first, so that a host hears of its successor before it reads the log and calls the peers.
        yield from (self.succession.reader, self.succession.taker, self._notes.worker)
        for workers in self.visits.due.values():
            yield from workers.all
        yield from (self.handover.worker, self._aliases.worker)
        yield from (self._returns.worker, self._reminders.worker, self._recovery.search.worker)
        yield from (self._trials.worker, self.inviter.worker, self.parts.log.worker)
        yield self._relay.worker

    def _carry_out(self, asked: FundChannel | CancelChannel | CloseChannel, message: Message) -> None:
        workers, note = self._channels.get(asked.channel), self.parts.records.notes.get(asked.channel)
        if note is None:
            raise Refusal(Trouble.UNKNOWN, f"the wallet has no channel {asked.channel.hex()[:16]}")
        hosted = Hosted(self.parts, note) if workers is None else workers.hosted
        if isinstance(asked, FundChannel):
            requests.fund_channel(hosted, asked)
        elif isinstance(asked, CancelChannel):
            requests.cancel_channel(hosted)
        else:
            requests.close_channel(hosted, asked, message)
        for worker in workers.all if workers is not None and hosted.note != note else ():
            worker.hurry()

    def _delete_used_books(self) -> None:
        parts = self.parts
        books, state = parts.context.books, parts.records.state
        counts = len(state.channels), len(state.used_ids)
        if books is not None and parts.log.is_current and counts != self._tidied:
            self._tidied = counts
            in_use = {channel.proposal.book.id for channel in state.channels}
            for header in list(books.headers(parts.group)):
                if header.id not in in_use and header.id in state.used_ids:
                    books.delete(parts.group, header.id)
