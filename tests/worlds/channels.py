"""A cluster of real nodes and coordinators with a channel wallet under the built-in policy, a peer and a chain.

The world stands in for the host's process: it dials, carries encoded messages, and keeps the books.
"""

from contextlib import contextmanager, suppress
from functools import cache, partial
from itertools import count
from unittest.mock import patch

from msgspec.structs import replace
from worlds.bolt_peer import BoltPeer
from worlds.books import dealt_book
from worlds.channel_members import HOST, OTHER, TIP, Nodes, made
from worlds.evil import admit
from worlds.nested import fresh
from worlds.wire import Envelope
from worlds.world import TestIdentity

from assent._client.channels.fetching import StatusReader
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host import money, ports
from cluster.features.channels.host.log import log_leader
from cluster.features.channels.host.records import Proposed, Stored
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.host_requests import HostAnswer
from cluster.features.channels.protocol.clients.payments import (
    MAX_BATCH,
    AddInvoices,
    NewInvoice,
    News,
    PayInvoices,
    PaymentRequest,
)
from cluster.features.channels.protocol.clients.requests import (
    BookPiece,
    CloseChannel,
    FundChannel,
    OpenChannel,
    PieceTaken,
    Query,
    Request,
    Status,
)
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.orders import NOT_READY, Orders, Refused
from cluster.features.channels.protocol.members.pieces import Pieces
from cluster.features.channels.protocol.reports import Replies
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import open_message, seal_message
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.kinds import Request as Spending
from cluster.protocol.records.channel.channels import ChannelHostRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.requests.subject import describe
from cluster.protocol.wallets.origin import as_in
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from curve import SecretScalar, schnorr_verify
from lightning.bolt3 import funding_script
from lightning.bolt3.tx import Input, Output, Tx
from lightning.dealing import Book
from lightning.gossip.graph import Graph
from lightning.keys import basepoints
from lightning.log import upgrading
from lightning.log.certificates import check_certified, ends_in
from lightning.node_key import NodeKey
from lightning.preimages import make_invoice_lock
from lightning.publishing import unconfirmed
from lightning.sightings import Mined, Sight, Trace, WalletCoin, advance
from lightning.values import decode, encode
from lightning.wire.messages import Ping, Pong, decode_message, encode_message
from policy.judging.facts import CoinFacts
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

NODE_KEY = NodeKey(SecretScalar.from_bytes((1).to_bytes(32)))
SATS, COINS_SATS, ADDRESS, NODE_ID = 1_000_000, (5_000_000, 200_000), "127.0.0.1:9735", NODE_KEY.node_id
REDIAL_MS, DAY_MS = 1_000, 86_400_000
_ABOUT_CHANNELS = Kind.CHANNEL_ORDERS, Kind.CHANNEL_REPLIES


@cache
def book_file(key, serial, network="regtest", dealer_name="client"):
    return dealt_book(network, key, TestIdentity(dealer_name), serial)


@contextmanager
def under_rules_3():
    """Let the machines take version 3 for the current one, so that they store its states and hashes."""
    with (
        patch.object(upgrading, "RULES", 3),
        patch.object(log_leader, "RULES", 3),
        patch.object(money, "RULES", 3),
    ):
        yield


def _status_in(payload):
    for kind in (Status, HostAnswer, Pieces):
        with suppress(ValueError):
            return decode(payload, kind)
    return decode(payload, PieceTaken)


class Shelf(dict):
    """The host's books, by id."""

    def headers(self, group):
        return [book.header for book in self.values()]

    def book(self, group, book_id):
        return self.get(book_id)

    def check_space(self, group, bits, count):
        pass

    def add_piece(self, group, header, offset, data):
        self[header.id] = Book.read(data, group.network, group.key)
        return len(data)

    def delete(self, group, book_id):
        del self[book_id]


class Chain:
    """Blocks and a mempool. Of all signatures it verifies only those that spend a coin by its key."""

    def __init__(self):
        self.tip, self.mined, self.mempool, self.unspent = TIP, [], {}, {}

    def offer(self, tx):
        """Take a transaction in place of those with which it conflicts, unless a block has one of them."""
        spends = {spend.outpoint for spend in tx.inputs}
        if any(spends & set(mined.spends) for _, mined in self.mined):
            return
        coins = self.unspent | {
            (txid, n): o for txid, t in self.mempool.items() for n, o in enumerate(t.outputs)
        }
        if spends <= coins.keys():
            whole = replace(tx, spent=tuple(coins[spend.outpoint] for spend in tx.inputs))
            for i, spend in enumerate(tx.inputs):
                if len(spend.witness) == 1:
                    assert schnorr_verify(whole.spent[i].script[2:], whole.digest(i), spend.witness[0])
        rivals = [txid for txid, t in self.mempool.items() if spends & {s.outpoint for s in t.inputs}]
        if tx.txid() not in rivals:
            for txid in rivals:
                self._evict(txid)
            self.mempool[tx.txid()] = tx

    def _evict(self, txid):
        self.mempool.pop(txid, None)
        for child in [key for key, tx in self.mempool.items() if any(s.txid == txid for s in tx.inputs)]:
            self._evict(child)

    def mine(self, blocks=1):
        for txid, tx in self.mempool.items():
            spends = [spend.outpoint for spend in tx.inputs]
            stripped, witnesses = tx.to_bytes(witness=False), [spend.witness for spend in tx.inputs]
            self.mined.append((self.tip + 1, Mined(txid, spends, tx.outputs, False, stripped, witnesses)))
            self.unspent = {point: out for point, out in self.unspent.items() if point not in spends}
            self.unspent |= {(txid, n): output for n, output in enumerate(tx.outputs)}
        self.mempool, self.tip = {}, self.tip + blocks

    def trace(self, watch, second_scripts=None):
        trace = Trace(watch)
        for height, mined in self.mined:
            trace = advance(trace, height, mined)
            if second_scripts and mined.txid in second_scripts:
                is_own = (watch.terms.txid, watch.terms.vout) in mined.spends
                trace = replace(trace, second_script=second_scripts[mined.txid]) if is_own else trace
        return trace


class Cluster(Nodes):
    """`tamper(member, order, reply)` returns what a member replies instead, or None for silence.

    `on_message(sender, addressee)` is called before each message about channels arrives.
    `news` has all that the host has told the client. `payments` and `invoices` have the newest of each by id or hash,
    and `ends` each verified `End`.
    Members reach each other after `listen`. Those in `cut_off` reach no fellow, and those in `dark` no coordinator.
    An unexpected error in the host fails the test, unless `faults` is a list.
    """

    faults = None
    answers_pings = True
    has_host = True
    feerate = 1_000
    """The rate of the recent blocks that members see, in sat per 1,000 weight."""

    def __init__(self, t=2, n=3, *, books=1, spare=False, chain=None, node_key=NODE_KEY):
        self.is_built, self.books, self.node_id = False, Shelf(), node_key.node_id
        self.node_key, self.graph = node_key, Graph()
        self.listening, self.cut_off, self.dark = set(), set(), set()
        super().__init__(t, n, seed=int.from_bytes(fresh()[:4]))
        seats, self.now, self.wallet, _ = self._made(t, n)
        self.group, self.blocks, self.peer = group_of(self.wallet), chain or Chain(), BoltPeer(self.network)
        self.connection, self.is_peer_up, self.to_peer, self.channel_id = None, True, [], None
        self.tamper, self.on_message = None, lambda sender, addressee: None
        self._numbers, self._dial_at_ms, self._look_at_ms, self._attached = count(1), 0, 0, None
        self._work, self._orders, self._statuses, self._entries, self._wire = {}, {}, {}, {}, []
        self.news, self.ends, self.payments, self.invoices = [], {}, {}, {}
        self._paths = {
            self.wallet.public.script(path): path
            for path in (WalletPath(branch, index) for branch in (0, 1) for index in range(3 + books))
        }
        script = self.wallet.public.script(WalletPath(0, 0))
        self.blocks.offer(Tx((Input(fresh(), 0, 0),), tuple(Output(sats, script) for sats in COINS_SATS)))
        self.blocks.mine()
        self.is_built = True
        for name, (disk, anchor) in seats.items():
            seat = self.seats[name]
            seat.disk, seat.anchor, seat.boots = list(disk), anchor, 100
            is_off = (name == OTHER and not spare) or (name == HOST and not self.has_host)
            (self.stop if is_off else self.restart)(name)
        for serial in range(books):
            book = self.book_file(serial)[1]
            self.books[book.header.id] = book
        if self.has_host:
            self.wait(lambda: self.hosted().parts.log.is_working)
            state = self.hosted().parts.records.state
            self.wait(
                lambda: all(
                    self.member(it).membership.state.rules == state.rules for it in self._running_nodes()
                )
            )

    def _made(self, t, n):
        return made(t, n)

    def book_file(self, serial):
        return book_file(self.group.key, serial, self.network)

    # The processes.

    def hosted(self, name=HOST):
        return host_of(self.seats[name].machine).wallets[self.wallet.wallet_id]

    def member(self, name):
        return channels_of(self.node(name)).members[self.wallet.wallet_id]

    def stop(self, name):
        """Kill a machine, and lose the messages that it has not yet sent or read."""
        super().stop(name)
        if self.is_built:
            self._wire = sorted(
                item for item in self._wire if name not in {item[2].sender, item[2].addressee}
            )
            if name == HOST:
                self.connection, self.to_peer = None, []

    def restart(self, name):
        if not self.is_built:
            return super().restart(name)
        self.stop(name)
        super().restart(name)
        self._link(name)
        return self._look(name) if name in self.node_names else None

    def listen(self, *names):
        """Let these members, or all, listen for their fellows, who dial them."""
        self.listening = set(names or self.node_names)
        for name in self._running_nodes():
            self._link(name)
        return self

    def _link(self, name):
        """Make the connections of a member that has just started, in both directions."""
        pairs = [(name, other) for other in self.listening] if name in self.node_names else []
        pairs += [(other, name) for other in self._running_nodes() if name in self.listening]
        for dialler, listener in pairs:
            if dialler != listener and (channels := channels_of(self.node(dialler))) is not None:
                channels.fellows.link(self.seats[listener].identity.public)

    def _is_carried(self, envelope):
        ends = {envelope.sender, envelope.addressee}
        if ends <= set(self.node_names):
            return bool(ends & self.listening) and not ends & self.cut_off
        return not ends & self.dark

    def perform(self, name, step):
        for record in step.store if name == HOST and self.is_built else ():
            self._check_record(read(record), record.wallet_id)
        faults = [notice for notice in step.notify if notice.code == Trouble.FAULT]
        if faults:
            assert self.faults is not None, faults
            self.faults += faults
        super().perform(name, step)
        machine = self.seats[HOST].machine
        host = None if machine is None else host_of(machine)
        if name == HOST and self.is_built and host is not None and host is not self._attached:
            self._attached = host
            host.attach(self.node_key, "", self.books, self.graph)
        for action in host.take_actions() if name == HOST and host is not None else ():
            if action.connection == self.connection:
                self.to_peer.append(action)

    def _check_record(self, record, wallet_id):
        item = decode(record.payload, Stored).item if isinstance(record, ChannelHostRecord) else None
        if isinstance(item, Proposed):
            place = wallet_id, item.entry.height
            assert self._entries.setdefault(place, item.entry) == item.entry, "rival entries"

    def tell_host(self, event):
        coordinator = self.coordinator
        self.perform(
            HOST, coordinator.visited(partial(host_of(coordinator).handle, event), self.now, self.entropy())
        )

    def connect(self):
        """Connect the peer and the host, whichever dials."""
        self.connection, self.to_peer = next(self._numbers), []
        self.peer.connected()
        self.tell_host(ports.Connected(self.connection, self.peer.node_id, self.peer.features))

    def cut(self):
        if self.connection is not None:
            number, self.connection, self.to_peer = self.connection, None, []
            self.tell_host(ports.Disconnected(number, "connection reset"))

    def step(self):
        if not self._carry() and not self._dial():
            super().step()
        is_due = self.now.monotonic_ms >= self._look_at_ms
        self._look_at_ms = self.now.monotonic_ms + 30_000 if is_due else self._look_at_ms
        for name in self._running_nodes():
            if is_due or self.member(name).claiming.chain_work() is not self._work.get(name):
                self._look(name)

    def _carry(self):
        """Move one message between host and peer."""
        while self.peer.broadcast:
            self.blocks.offer(self.peer.broadcast.pop())
        if self.connection is None or not (self.to_peer or self.peer.outbox):
            return False
        number = self.connection
        self.on_message(*((HOST, "peer") if self.to_peer else ("peer", HOST)))
        if self.connection != number:
            return True
        if not self.to_peer:
            self.tell_host(ports.Received(number, decode_message(encode_message(self.peer.outbox.pop(0)))))
        elif (action := self.to_peer.pop(0)) == ports.Send(number, Ping(1)):
            if self.answers_pings:
                self.tell_host(ports.Received(number, Pong(bytes(1))))
        elif isinstance(action, ports.Send):
            self.peer.receive(decode_message(encode_message(action.message)))
        else:
            self.connection, self.to_peer = None, []
        return True

    def _dial(self):
        machine = self.seats[HOST].machine
        host = None if machine is None else host_of(machine)
        if self.connection is not None or host is None or self.now.monotonic_ms < self._dial_at_ms:
            return False
        self._dial_at_ms = self.now.monotonic_ms + REDIAL_MS
        is_wanted = self.peer.node_id in host.wanted()
        if self.is_peer_up and (is_wanted or (self.peer.terms is not None and self.peer.terms.we_fund)):
            self.connect()
        elif is_wanted:
            self.tell_host(ports.Unreachable(self.peer.node_id, "connection refused"))
        return True

    def deliver(self, envelope):
        if not self._is_carried(envelope):
            return
        if self.is_built and envelope.kind is Kind.CHANNEL_STATUS:
            message = self._open(envelope)
            self._statuses[message.header.session_id] = _status_in(message.body.payload)
            return
        if self.is_built and envelope.kind is Kind.CHANNEL_NEWS:
            self._take_news(self._open(envelope))
            return
        if self.is_built and envelope.kind in _ABOUT_CHANNELS:
            boots = [self.seats[name].boots for name in (envelope.sender, envelope.addressee)]
            self.on_message(envelope.sender, envelope.addressee)
            if boots != [self.seats[name].boots for name in (envelope.sender, envelope.addressee)]:
                return
            envelope = self._tampered(envelope) if self.tamper else envelope
        if envelope is not None:
            super().deliver(envelope)

    def _take_news(self, message):
        news = self._statuses[message.header.session_id] = decode(message.body.payload, News)
        self.news.append(news)
        self.payments |= {each.id: each for each in news.payments}
        self.invoices |= {each.payment_hash: each for each in news.invoices}
        self.ends |= {end.payment.id: end for proof in news.proofs for end in ends_in(self.group, proof)}

    def _open(self, envelope):
        return open_message(envelope.letter, envelope.signature, self.seats[envelope.sender].identity.public)

    def _tampered(self, envelope):
        """Let `tamper` change a reply, or a report, for which the order is None."""
        message = self._open(envelope)
        header = message.header
        if header.kind is Kind.CHANNEL_ORDERS:
            self._orders[header.session_id] = decode(message.body.payload, Orders).orders
            return envelope
        sent, is_report = decode(message.body.payload, Replies), header.session_id == NO_ID
        honest = (sent.report,) if is_report else sent.replies
        orders = self._orders.get(header.session_id) or [None] * len(honest)
        member = self.node_names.index(envelope.sender)
        told = tuple(self.tamper(member, *pair) for pair in zip(orders, honest, strict=True))
        if told == honest or not any(told):
            return envelope if any(told) else None
        # The host asks again after this reply, as it does after silence.
        told = tuple(reply or Refused(NOT_READY, "silent") for reply in told)
        body = ChannelPayload(encode(Replies(report=told[0]) if is_report else Replies(told)))
        signed = seal_message(header, body, self.seats[envelope.sender].identity)
        return Envelope(envelope.sender, envelope.addressee, signed.letter, signed.signature)

    # The chain.

    def _running_nodes(self):
        return [name for name in self.node_names if self.seats[name].machine is not None]

    def coins(self):
        """Return the wallet's confirmed coins."""
        ours = ((point, out, self._paths.get(out.script)) for point, out in self.blocks.unspent.items())
        return [Coin(OutPoint(*point), out.sats, path) for point, out, path in ours if path is not None]

    def balance_sats(self):
        return sum(coin.amount_sats for coin in self.coins())

    def _look(self, name):
        """Do what a node's chain threads do."""
        claiming, coins, chain = self.member(name).claiming, self.coins(), self.blocks
        work = self._work[name] = claiming.chain_work()
        traces = {watch.channel: chain.trace(watch, work.second_scripts) for watch in work.watches}
        for channel_id, held in work.held.items():
            for tx in unconfirmed(held, traces.get(channel_id)):
                chain.offer(tx)
        seen = [
            WalletCoin(c.outpoint.txid, c.outpoint.vout, c.amount_sats, c.path.branch, c.path.index)
            for c in coins
        ]
        claiming.see(Sight(chain.tip, self.feerate, traces, seen, checks_witnesses=True), self.now)
        on_chain = WalletOnChain(
            self.balance_sats(),
            {coin.outpoint: CoinFacts(1, 0) for coin in coins},
            outputs={c.outpoint: (self.wallet.public.script(c.path), c.amount_sats) for c in coins},
            spent=frozenset(OutPoint(*point) for _, mined in chain.mined for point in mined.spends),
        )
        report = ChainReport(
            "test", chain.tip, bytes(32), self.now.wall_ms, {self.wallet.wallet_id: on_chain}
        )
        self.perform(name, self.node(name).receive_chain(report, self.now, self.entropy()))

    def mine(self, blocks=1):
        self.blocks.mine(blocks)
        for name in self._running_nodes():
            self._look(name)

    # The client.

    def wait(self, until, ms=120_000):
        assert self.run(until, ms=ms), self.status().channels

    def ask(self, asks, request_id=None, to=HOST):
        """Send a request until it is answered, and return the status."""
        status = self._ask(Kind.CHANNEL_REQUEST, Request(asks), request_id, to)
        if status.in_pieces:
            asked = self.hosted() if to == HOST else self.hosted(to)
            reader, wallet = StatusReader(), as_in(asked.parts.context.roster, self.wallet)
            status = reader.begin(wallet, encode(status))
            while isinstance(status, Request):
                status = reader.add(wallet, encode(self._ask(Kind.CHANNEL_REQUEST, status, None, to)))
        check_certified(self.group, status.state, status.certificate)
        return status

    def ask_news(self, asks, to=HOST):
        """Send a request about payments or invoices until it is answered, and return the first news."""
        return self._ask(Kind.CHANNEL_PAYMENTS, PaymentRequest(asks), None, to)

    def _ask(self, kind, asks, request_id, to):
        session_id, key = fresh(), self.seats["client"].identity.public
        ids = {
            "wallet_id": self.wallet.wallet_id,
            "request_id": request_id or fresh(),
            "session_id": session_id,
        }
        body = ChannelPayload(encode(asks))
        for _ in range(30):
            signed = self.signed("client", kind, to, body, DAY_MS, **ids)
            if (machine := self.seats[to].machine) is not None:
                admit(machine, key)
                self.perform(
                    to, machine.receive(key, signed.letter, signed.signature, self.now, self.entropy())
                )
            if self.run(lambda: session_id in self._statuses, ms=2_000):
                return self._statuses.pop(session_id)
        raise AssertionError(f"no answer to {asks}")

    def status(self, to=HOST):
        return self.ask(Query(), to=to)

    def shown(self, to=HOST):
        """Return the host's account of the newest channel, or None."""
        return next(reversed(self.status(to).channels), None)

    def wait_for(self, is_done, to=HOST, ms=120_000):
        """Poll as a client does, until the channel is in a phase or satisfies a predicate."""
        test = is_done if callable(is_done) else lambda shown: shown.phase is is_done
        end_ms = self.now.monotonic_ms + ms
        while (shown := self.shown(to)) is None or not test(shown):
            assert self.now.monotonic_ms < end_ms, shown
            self.run(ms=250)
        return shown

    @property
    def channel(self):
        """The newest channel in the host's certified state."""
        return self.hosted().parts.records.state.channels[-1]

    def upload(self, serial):
        data, book = self.book_file(serial)
        return self.ask(BookPiece(book.header, 0, data))

    def request_open(self, sats=SATS):
        self.channel_id = fresh()
        return self.ask(OpenChannel(self.peer.node_id, ADDRESS, sats, 1), self.channel_id)

    def draft(self, shown):
        """Return the PSBT and the unsigned transaction that fund a channel."""
        index = self.status().state.channel(shown.channel).proposal.index
        script = funding_script(basepoints(self.group, index).funding, shown.their_keys.funding)
        coin = max(self.coins(), key=lambda coin: coin.amount_sats)
        payments = [Payment(script, shown.sats)]
        psbt = build_psbt(
            self.wallet.public, coins=[coin], payments=payments, fee_sats=500, change=WalletPath(1, 0)
        )
        return psbt, describe(self.wallet, Spending(psbt, "", bytes(32)), bytes(32)).spend.unsigned_tx

    def begin(self, sats=SATS):
        """Ask for a channel and draft its funding. Return that PSBT, or None if the channel has failed."""
        assert self.request_open(sats).refused is None
        shown = self.wait_for(lambda shown: shown.phase is not ChannelPhase.NEGOTIATING)
        if shown.phase is ChannelPhase.FAILED or self.status().state.channel(shown.channel) is None:
            return None
        psbt, unsigned_tx = self.draft(shown)
        self.ask(FundChannel(self.channel_id, unsigned_tx))
        shown = self.wait_for(lambda shown: shown.phase in {ChannelPhase.PENDING, ChannelPhase.FAILED})
        return psbt if shown.phase is ChannelPhase.PENDING else None

    def pay(self, psbt):
        view = self.request(self.wallet, psbt)
        self.wait(lambda: view.final)
        self.blocks.offer(Tx.parse(view.final.tx))

    def confirm(self):
        self.mine(6)
        self.peer.confirm()
        self.channel_id = self.wait_for(ChannelPhase.OPEN).channel
        self.wait(lambda: self.peer.is_ready)
        return self

    def open(self, sats=SATS):
        """Open a channel that we fund."""
        psbt = self.begin(sats)
        assert psbt, self.shown()
        self.pay(psbt)
        return self.confirm()

    def accept(self, sats=SATS, push_msat=300_000_000):
        """Let the peer open a channel."""
        self.connect()
        self.peer.open(sats, push_msat)
        self.wait(lambda: self.blocks.mempool)
        return self.confirm()

    def close(self, *, force=False, fee_sats=400, request_id=None, to=HOST):
        return self.ask(CloseChannel(self.channel_id, force, 0 if force else fee_sats), request_id, to)

    def exchange(self, *amounts_msat):
        """Let the peer add HTLCs, and wait until they are failed."""
        self.peer.add(*amounts_msat or (5_000_000,))
        self.wait(lambda: self.peer.is_quiet)

    # Payments.

    @property
    def now_s(self):
        return self.now.wall_ms // 1_000

    def new_invoice(self, msat, life_s=3_600, note=""):
        return NewInvoice(make_invoice_lock(self.group.key, msat, fresh()), self.now_s, life_s, note)

    def invoice(self, msat, **terms):
        """Have the host sign an invoice, and return its news."""
        news = self.ask_news(AddInvoices((self.new_invoice(msat, **terms),)))
        assert news.refused is None and news.invoices[0].refused is None, news
        return news.invoices[0]

    def be_paid(self, invoice, *parts_msat, blocks=147, **changes):
        """Let the peer pay an invoice of the host, and return each HTLC's preimage or failure code."""
        ids = self.peer.pay(invoice.invoice, self.blocks.tip + blocks, *parts_msat, **changes)
        self.wait(lambda: self.peer.is_quiet)
        return [self.peer.results[htlc_id] for htlc_id in ids]

    def peer_invoice(self, msat, payee=None, **terms):
        """Return an invoice of the peer or of a node in its network, and the preimage."""
        return self.peer.network.invoice(msat, self.now_s, payee, **terms)

    def order(self, invoice, max_fee_msat=5_000, blocks=1_000, entries=128, life_ms=DAY_MS, **more):
        """Return the id and the client's signed request for a payment."""
        height = self.hosted().parts.records.state.height
        order = PaymentOrder(invoice, max_fee_msat, self.blocks.tip + blocks, height + entries, **more)
        body = Spending(write_order(order), "", fresh())
        subject = describe(self.wallet, body, self.seats["client"].identity.public)
        ids = {"wallet_id": self.wallet.wallet_id, "request_id": subject.request_id}
        return subject.request_id, self.signed("client", Kind.REQUEST, HOST, body, life_ms, **ids)

    def settle_orders(self, *orders, ms=120_000):
        """Send orders as a client does, until each has ended, and return each `End`."""
        end_ms = self.now.monotonic_ms + ms
        while waiting := [request for payment_id, request in orders if payment_id not in self.ends]:
            assert self.now.monotonic_ms < end_ms, (self.news[-1], self.shown())
            self.ask_news(PayInvoices(tuple(waiting[:MAX_BATCH])))
            self.run(lambda: all(payment_id in self.ends for payment_id, _ in orders), ms=3_000)
        return [self.ends[payment_id] for payment_id, _ in orders]

    def pay_invoice(self, invoice, **terms):
        """Pay an invoice, and return its `End` once the channel is quiet."""
        [end] = self.settle_orders(self.order(invoice, **terms))
        self.wait(lambda: self.peer.is_quiet)
        return end

    # The end.

    def finish(self, to=HOST):
        """Mine until the channel's money is back in the wallet, and return the host's account of it."""
        self.wait(lambda: self.blocks.mempool)
        for _ in range(4):
            self.run(ms=1_000)
            self.mine()
            self.run(ms=1_000)
            shown = self.shown(to)
            if shown.phase is ChannelPhase.CLOSED:
                return shown
            self.mine(max(0, shown.view.sweep_height - self.blocks.tip))
        return self.wait_for(ChannelPhase.CLOSED, to)
