"""The host of a coordinator: all its channel wallets, behind one Lightning node id."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial

from cluster.features.channels.host import receiver_requests, resting
from cluster.features.channels.host.context import Context
from cluster.features.channels.host.invoice_fetcher import InvoiceFetcher
from cluster.features.channels.host.opening.negotiation import decline
from cluster.features.channels.host.opening.offers import offer_rule
from cluster.features.channels.host.peers import Connection, Peers, partners_in
from cluster.features.channels.host.ports import Books, PeerAction, PeerEvent, Received
from cluster.features.channels.host.requests import answer_briefly
from cluster.features.channels.host.status.client_states import ClientStates
from cluster.features.channels.host.troubles import Trouble, Violation, unexpected
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.protocol.clients.movements import AskMovements
from cluster.features.channels.protocol.clients.payments import (
    AskInvoices,
    AskReceipts,
    FetchInvoice,
    PaymentRequest,
    SignInvoices,
)
from cluster.features.channels.protocol.clients.requests import BookPiece, Query, Request
from cluster.features.channels.protocol.group import group_of, successor_of
from cluster.features.channels.protocol.kept import keep_shares
from cluster.features.channels.protocol.reports import Replies
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.records.channel.channels import ChannelHostRecord, ChannelItemRecord
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.frost import FrostKey
from cluster.protocol.wallets.wallet import Wallet
from lightning.gossip.graph import Graph
from lightning.group import certifying_quorum
from lightning.node_key import NodeKey
from lightning.peer_addresses import Announced
from lightning.values import Value, decode, encode
from lightning.wire.messages import OnionMessage, Pong

BUSY_POLL_MS, IDLE_POLL_MS = 250, 1_000
"""How often timers are checked. A message is acted on at once, unless its round needs more replies."""

OFFER_EVERY_MS = 1_000
"""Members judge at most one peer's offer in this time, since anybody can connect and make one."""


class Host:
    """A pure machine inside the coordinator's turns. For its process it is a `ports.PeerSide`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._peers, self._states = Peers(), ClientStates()
        self.wallets: dict[bytes, HostedWallet] = {}
        self._wanted: dict[bytes, str] = {}
        self._announced: dict[bytes, Announced] = {}
        self._partners: set[bytes] = set()
        self._due_ms = self._offer_at_ms = 0
        self._needed: set[bytes] = set()
        self._marks: list[object] = []
        """What the wallets needed of peers when the connections were last judged."""
        self._reported: set[str] = set()
        self._ran_at_ms = self._rest_at_ms = 0
        self._has_news, self.is_at_rest = True, False

    # For the coordinator.

    def add_wallet(self, wallet: Wallet) -> None:
        """Serve a channel wallet."""
        spec = channel_spec(wallet.charter)
        if spec is not None and isinstance(wallet.key, FrostKey) and wallet.wallet_id not in self.wallets:
            group = group_of(wallet, self._context.roster)
            try:
                certifying_quorum(group.t, group.n, group.f)
            except ValueError:
                return  # honest nodes make no such wallet, but one hostile node can make and offer it alone
            leads = self._context.identity.startswith(spec.host_prefix)
            key, successor = wallet.key.threshold_key, successor_of(wallet, self._context.roster)
            self.wallets[wallet.wallet_id] = HostedWallet(
                group, key, self._context, self._peers, leads, successor
            )
            self.wallets[wallet.wallet_id].succession.other_key = partial(self._key_beside, wallet.wallet_id)

    def apply(self, record: ChannelHostRecord | ChannelItemRecord, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self._has_news = True
        if (wallet := self.wallets.get(wallet_id)) is None:
            return
        if isinstance(record, ChannelHostRecord):
            wallet.parts.records.apply(record.payload)
        elif (shelf := wallet.parts.shelves.get(record.shelf)) is not None:
            shelf.apply(record)
            wallet.succession.follow()

    def needs(self, record: ChannelHostRecord | ChannelItemRecord, wallet_id: bytes) -> bool:
        """Return True if a start must replay the record."""
        if (wallet := self.wallets.get(wallet_id)) is None:
            return True
        if isinstance(record, ChannelHostRecord):
            return wallet.parts.records.needs(record.payload)
        return record.shelf not in wallet.parts.shelves or wallet.parts.shelves[record.shelf].needs(record)

    def forget_archived(self) -> None:
        """Take note of a snapshot, after which ended payments and invoices are found on disk."""
        for wallet in self.wallets.values():
            for shelf in wallet.parts.shelves.values():
                shelf.forget_archived()

    def carry(self, message: Message, turn: Turn) -> None:
        """Take a client's request or a member's replies. Raise BadMessage if the payload is malformed."""
        header, wallet = message.header, self.wallets.get(message.header.wallet_id)
        if wallet is None:
            return
        self._context.enter(turn)
        if self._context.roster.receiver(header.sender):
            self._serve_receiver(wallet, message, turn)
            return
        if header.kind is Kind.CHANNEL_ADDRESSES:
            wallet.addresses.take(message, wallet.parts.group)
            return
        due_ms, self._due_ms = self._due_ms, 0
        if header.kind is Kind.CHANNEL_REQUEST:
            request = _read(message, Request)
            with self._contained():
                if isinstance(request.asks, BookPiece) and request.asks.brief:
                    self._due_ms = due_ms
                    self._reply(message, answer_briefly(wallet.parts, request.asks, header.sender), turn)
                else:
                    self._has_news |= not isinstance(request.asks, Query)
                    self._reply(
                        message, self._states.answer(wallet.parts, wallet.answer, request, message), turn
                    )
        elif header.kind is Kind.CHANNEL_PAYMENTS:
            asks = _read(message, PaymentRequest).asks
            self._has_news |= not isinstance(asks, AskInvoices | AskReceipts | AskMovements)
            self._due_ms = due_ms if isinstance(asks, FetchInvoice) else 0
            with self._contained():
                wallet.answer_payments(asks, message)
        elif header.sender in (members := wallet.parts.group.members):
            replies = _read(message, Replies)
            with self._contained():
                is_awaited = wallet.handover.take_replies(header.sender, header.session_id, replies.replies)
                member = members.index(header.sender)
                self._has_news |= not resting.is_repeat(wallet, member, replies)
                may_follow = wallet.take_replies(member, header.session_id, replies) or is_awaited
                if not may_follow or self._skips_turn():
                    self._due_ms = due_ms
        elif wallet.parts.records.state.retiring is not None:
            wallet.handover.take_replies(header.sender, header.session_id, _read(message, Replies).replies)

    def keep_shares(self, roster_store: RosterStore, turn: Turn) -> None:
        """Keep each wallet's members in the share epoch that its log has reached."""
        for wallet_id, wallet in self.wallets.items():
            keep_shares(roster_store, wallet_id, wallet.parts.records.state, turn)

    def tick(self, turn: Turn) -> int:
        """Do all that is due, and return the time of the next turn."""
        now_ms = turn.now.monotonic_ms
        if now_ms >= self._due_ms:
            self._context.enter(turn)
            for connection in [each for each in self._peers.connections() if each.offers]:
                with self._contained():
                    self._take_offers(connection)
            with self._contained():
                self._pass_on_unfiled()
            dues = []
            for wallet in self.wallets.values():
                with self._contained():
                    if (due := wallet.run()) is not None:
                        dues.append(due)
            with self._contained():
                self._keep_connections()
            dues += self._context.take_alarms()
            self._due_ms = max(now_ms + 1, min([now_ms + self._pause_ms(now_ms), *dues]))
        due_ms = self._due_ms
        for fetcher in self._busy_fetchers(turn):
            with self._contained():
                due_ms = max(now_ms + 1, min([due_ms, *fetcher.run()]))
        return due_ms

    # For the process.

    @property
    def node_key(self) -> NodeKey | None:
        """The key to attach, which may be an earlier host's. It is None while this coordinator hosts no wallet."""
        return self._key_beside(NO_ID)

    def give_key(self, own: NodeKey) -> None:
        """Give the coordinator the node key that derives from its seed. It also seals any other."""
        self._context.own_key, self._due_ms = own, 0

    def detach(self) -> None:
        """Take note that all connections to peers are closed."""
        self._context.books, self._context.listens = None, ""
        for connection in self._peers.connections():
            connection.is_open = False

    def attach(self, key: NodeKey, fixed_listen: str, books: Books, graph: Graph) -> None:
        """Give the host its node key, `lightning_listen` (or ""), its books, and the public channels."""
        self._context.node_id, self._context.fixed_listen, self._context.books = (
            key.node_id,
            fixed_listen,
            books,
        )
        self._context.key, self._context.graph = key, graph
        self._due_ms = 0

    def listen_at(self) -> str:
        """Return the address at which a client has last asked the host to listen, or "". All wallets share it."""
        inviters = (wallet.inviter for wallet in self.wallets.values())
        return max(
            ((each.setting.listens_since_ms, bind) for each in inviters if (bind := each.bind())),
            default=(0, ""),
        )[1]

    def note_listening(self, listens: str, failure: str) -> None:
        """Take note of the address at which the process listens, or of why it cannot."""
        self._context.listens, self._context.listen_failure = listens, failure

    def partners(self) -> set[bytes]:
        """Return the peers with which we have a channel that is funded, or that we fund."""
        return self._partners

    def handle(self, event: PeerEvent, turn: Turn) -> None:
        """Take note of an event. The end of the turn acts on it."""
        if isinstance(event, Received) and isinstance(event.message, OnionMessage):
            for fetcher in self._busy_fetchers(turn):
                with self._contained():
                    fetcher.take(event.message)
            return
        self._peers.handle(event, turn.now.monotonic_ms)
        self._due_ms, self._has_news = 0, True
        if isinstance(event, Received) and isinstance(event.message, Pong):
            for wallet in self.wallets.values():
                wallet.parts.log.wake()

    def wanted(self) -> dict[bytes, str]:
        """Return the address of each peer to which the process should connect."""
        return self._wanted

    def announced(self) -> dict[bytes, Announced]:
        """Return the further addresses that the peers have signed."""
        return self._announced

    def take_actions(self) -> list[PeerAction]:
        """Return the queued actions, in order. Call it only when the records of all steps so far are committed."""
        actions = list(self._peers.actions)
        self._peers.actions.clear()
        return actions

    # Internals.

    def _serve_receiver(self, wallet: HostedWallet, message: Message, turn: Turn) -> None:
        header = message.header
        if not self._context.roster.standing(header.sender, header.wallet_id).may_act:
            return
        if header.kind is Kind.CHANNEL_REQUEST:
            request = _read(message, Request)
            with self._contained():
                self._reply(message, receiver_requests.answer_request(wallet, request, header.sender), turn)
        elif header.kind is Kind.CHANNEL_PAYMENTS:
            payment_request = _read(message, PaymentRequest)
            if isinstance(payment_request.asks, SignInvoices):
                self._due_ms, self._has_news = 0, True
            with self._contained():
                receiver_requests.answer_payments(wallet, payment_request, message)

    def _reply(self, message: Message, answer: Value | None, turn: Turn) -> None:
        if answer is not None:
            with suppress(ValueError):  # too large; the client reports that the host is silent
                turn.reply(message, Kind.CHANNEL_STATUS, ChannelPayload(encode(answer)))

    def _busy_fetchers(self, turn: Turn) -> list[InvoiceFetcher]:
        """Return the fetchers that await a reply. They work without a visit of the channels."""
        if busy := [wallet.fetcher for wallet in self.wallets.values() if wallet.fetcher.fetches]:
            self._context.enter(turn)
        return busy

    def _pause_ms(self, now_ms: int) -> int:
        """Note the end of a turn, and return how soon the timers must be checked."""
        is_busy = any(wallet.is_busy for wallet in self.wallets.values())
        if is_busy or self._has_news:
            self._rest_at_ms = now_ms + resting.REST_AFTER_MS
        self._ran_at_ms, self._has_news, self.is_at_rest = now_ms, False, False
        if now_ms >= self._rest_at_ms and self._context.is_settled:
            with self._contained():
                self.is_at_rest = resting.may_rest(self.wallets.values())
        return BUSY_POLL_MS if is_busy else resting.LONGEST_REST_MS if self.is_at_rest else IDLE_POLL_MS

    def _skips_turn(self) -> bool:
        has_just_run = self._context.now_ms < self._ran_at_ms + resting.SHORTEST_REST_MS
        return self.is_at_rest and has_just_run and not self._has_news

    def _key_beside(self, wallet_id: bytes) -> NodeKey | None:
        """Return the one node key of the wallets that this coordinator hosts besides this one, or None."""
        led = [each for key, each in self.wallets.items() if key != wallet_id and each.parts.log.leads]
        adopted = (each.succession.adopted_key() for each in led)
        return next(filter(None, adopted), self._context.own_key) if led else None

    @contextmanager
    def _contained(self) -> Iterator[None]:
        """Report an unexpected error once and go on, since the coordinator also serves the other wallets."""
        try:
            yield
        except Exception as fault:
            if (reason := unexpected(fault).reason) not in self._reported:
                self._reported.add(reason)
                self._context.turn.notify(Notice(NO_ID, "", reason, Trouble.FAULT.value))

    def _pass_on_unfiled(self) -> None:
        """Show every wallet the peers' preimages, forwarding terms, addresses and `channel_reestablish`."""
        peers = self._peers
        preimages, updates, peers.preimages, peers.channel_updates = (
            peers.preimages,
            peers.channel_updates,
            [],
            [],
        )
        greetings, peers.greetings = peers.greetings, []
        announcements, peers.announcements = peers.announcements, []
        heard, peers.heard = peers.heard, set()
        if announcements or not heard <= self._needed:
            self._marks = []
        for wallet in self.wallets.values():
            wallet.visits.hear(heard)
        for wallet in self.wallets.values():
            for peer, announcement in announcements if wallet.parts.log.leads else ():
                wallet.announcements.take(peer, announcement)
            for peer, greeting in greetings:
                wallet.take_greeting(peer, greeting)
            for preimage in preimages if wallet.parts.log.leads else ():
                wallet.parts.preimages.learn(preimage)
            for peer, update in updates if wallet.parts.log.leads else ():
                wallet.money.hints.take_update(peer, update)

    def _take_offers(self, connection: Connection) -> None:
        context = self._context
        while connection.offers:
            led = [wallet for wallet in self.wallets.values() if wallet.parts.log.leads]
            led.sort(key=lambda wallet: -wallet.inviter.setting.invited_at_ms)
            obstacles = {wallet: why for wallet in led if (why := wallet.inviter.obstacle()) is not None}
            taker = next((wallet for wallet in led if wallet not in obstacles), None)
            is_starting = not context.is_settled and not all(wallet.parts.log.is_working for wallet in led)
            if is_starting if taker is None else context.now_ms < self._offer_at_ms:
                return
            offer = connection.offers.popleft()
            talk = connection.talk(offer.channel_id)
            if taker is None:
                decline(talk, Violation("this node takes no channel now", Trouble.NO_OFFERS, "ask its owner"))
                for wallet, why in obstacles.items():
                    wallet.inviter.declined.note(connection.peer, offer, why)
            elif talk.trouble is None and not talk.has_greeted:
                self._offer_at_ms = context.now_ms + OFFER_EVERY_MS
                taker.take_offer(talk, offer)

    def _named_peers(self) -> set[bytes]:
        rules = (offer_rule(wallet.parts) for wallet in self.wallets.values())
        return {peer for rule in rules if rule is not None for peer in rule.peers or ()}

    def _keep_connections(self) -> None:
        """Hang up unless w members answer, so that no peer waits for a revocation that cannot come.

        A peer that calls again stays, with no channel resumed. It would else pause longer after each call.
        """
        before, self._marks = self._marks, [wallet.peers_mark for wallet in self.wallets.values()]
        if before and before == self._marks:
            return
        served: dict[bytes, str] = {}
        stalled: dict[bytes, str] = {}
        for wallet in self.wallets.values():
            peers = served if wallet.parts.log.is_working else stalled
            for peer, address in wallet.peers().items():
                peers[peer] = address or peers.get(peer, "")
            served |= {peer: address or served.get(peer, "") for peer, address in wallet.lost_peers.items()}
        for connection in self._peers.connections() if self._context.is_settled else ():
            if connection.peer in stalled and connection.peer not in served and connection.has_sent:
                connection.hang_up()
        needed = self._needed = served.keys() | stalled.keys()
        self._peers.prune(needed, self._named_peers, self._context.now_ms)
        self._partners = needed & partners_in(wallet.parts.records.state for wallet in self.wallets.values())
        self._wanted = {peer: address for peer, address in served.items() if address}
        signed = (each for wallet in self.wallets.values() for each in wallet.announcements.stored.items())
        self._announced = {peer: announced for peer, announced in signed if peer in served}


def _read[T](message: Message, kind: type[T]) -> T:
    assert isinstance(message.body, ChannelPayload)
    try:
        return decode(message.body.payload, kind)
    except ValueError:
        raise BadMessage("letter-form", f"the message is no valid {kind.__name__} about channels") from None
