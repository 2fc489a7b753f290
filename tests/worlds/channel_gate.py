"""Real nodes with a channel wallet under the built-in policy, and a host that sends them whatever a test says."""

from msgspec.structs import replace
from profiles.shipped import texts
from worlds.books import dealt_book
from worlds.channel_log import OUR_LIMITS, Peer
from worlds.evil import EvilCoordinator
from worlds.nested import fresh
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER

from cluster.features.channels.protocol.clients.requests import CloseChannel, OpenChannel, Request
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.protocol.reports import Replies
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import NO_ID, Decision, Kind, OrderEntry
from cluster.protocol.messages.kinds import Request as Spending
from cluster.protocol.records.log import Anchored
from cluster.protocol.records.table import note
from cluster.protocol.requests.subject import Signed, describe
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from cluster.protocol.wallets.scheme import Signer
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer
from curve import Point
from frost.nested import sum_nonces
from lightning.bolt3 import funding_script
from lightning.book import MIN_BITS, BookHeader, Purpose, dealer_message
from lightning.log import sessions, validator
from lightning.log.certificates import certificate_of
from lightning.log.state import Proposal, State
from lightning.log.steps import Entry, Fund, NamedSigners, Open, Sign, Take, Upgrade
from lightning.terms import Terms
from lightning.values import decode, encode
from policy.judging.facts import CoinFacts
from policy.judging.lightning.exit_coins import htlcs_cost_sats
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

SATS, TIP, FEE_SATS, DAY_MS = 1_000_000, 500, 500, 86_400_000
CLAIMS_SATS = htlcs_cost_sats(30, 0, 25_000)
EXIT_SATS = 45_718
"""What the built-in policy keeps for one channel that takes 30 HTLCs."""

PEER_ID = Point.GENERATOR.to_bytes()
_PATH = WalletPath(0, 0)


class GateWorld(PolicedWorld):
    """Every node has the policy `solo`, and has applied the built-in one to the channel wallet. `client` deals."""

    clients = ("client", "other")

    def __init__(self, t=2, n=3, coins=(50_000_000,)):
        super().__init__(texts("solo").text, t, n)
        self.coins, self.spent, self.tip, self.wallet = {}, set(), TIP, None
        self.show_chain()
        self.wallet = self.make_wallet(name="channels")
        self.id, self.group = self.wallet.wallet_id, group_of(self.wallet)
        self.run(lambda: all(self.member(name).membership.is_ready for name in self.node_names))
        self.host, self.state, self.certificate = EvilCoordinator(self), State(), None
        self.requests, self._indexes = {}, iter(range(1_000))
        self.give(*coins)
        self.commit(Upgrade(validator.RULES))

    def charter(self, index=0, name="vault"):
        charter = super().charter(index, name)
        return replace(charter, spec=spec_for_channels(charter.spec, 1, self.seats["coord"].identity.public))

    def restart(self, name):
        seat = self.seats[name]
        seat.anchor = Anchored(
            getattr(seat.machine, "head", None) if name in self.node_names else None, 0, ""
        )
        super().restart(name)

    def member(self, name):
        return channels_of(self.node(name)).members[self.id]

    def set_policy(self, old, new):
        """Edit the channel wallet's policy at every node, without the delay of a looser one."""
        for name in self.node_names:
            profiles, now_ms = self.node(name).policies.profiles, self.now.wall_ms
            text = profiles.in_force(self.id).text
            assert old in text
            record = profiles.adopt(Texts(text.replace(old, new)), self.id, at_ms=now_ms, policy_ms=now_ms)
            self.write(name, note(record, self.id))

    # The chain.

    def give(self, *amounts):
        """Confirm new coins, and return them."""
        points = [OutPoint(fresh(), 0) for _ in amounts]
        self.coins |= dict(zip(points, amounts, strict=True))
        self.show_chain()
        return points

    def show_chain(self):
        wallets = {}
        if self.wallet is not None:
            script = self.wallet.public.script(_PATH)
            wallets[self.id] = WalletOnChain(
                sum(self.coins.values()),
                dict.fromkeys(self.coins, CoinFacts(1, 0)),
                outputs={point: (script, sats) for point, sats in self.coins.items()},
                spent=frozenset(self.spent),
            )
        report = ChainReport("test", self.tip, bytes(32), self.now.wall_ms, wallets)
        for name in self.node_names:
            self.perform(name, self.node(name).receive_chain(report, self.now, self.entropy()))

    # Clients' messages.

    def signed(self, kind, body, request_id, *, client="client", life_ms=DAY_MS, wallet_id=None):
        signer = MessageSigner(self.seats[client].identity, self.roster.cluster_id, b"mean" * 4)
        return signer.send(
            kind,
            self.seats["coord"].identity.public,
            body,
            wallet_id=wallet_id or self.id,
            request_id=request_id,
            expires_at_ms=self.now.wall_ms + life_ms,
        )

    def asked(self, asks, request_id=None, **how):
        return self.signed(
            Kind.CHANNEL_REQUEST, ChannelPayload(encode(Request(asks))), request_id or fresh(), **how
        )

    def asked_to_open(self, proposal, **how):
        asks = OpenChannel(proposal.peer, "127.0.0.1:9735", proposal.sats, proposal.closing_index)
        return self.asked(asks, proposal.channel, **how)

    def asked_to_close(self, channel, *, force=False, fee_sats=FEE_SATS, **how):
        return self.asked(CloseChannel(channel, force, fee_sats), **how)

    # Orders.

    def order(self, name, order):
        body = ChannelPayload(encode(orders.Orders((order,))))
        said = self.host.tell(name, Kind.CHANNEL_ORDERS, body, wallet_id=self.id, session_id=fresh())
        reply = next(each for each in said if each.header.session_id != NO_ID)
        return decode(reply.body.payload, Replies).replies[0]

    def refusal(self, order, name="node0"):
        """Return the tag with which a member refuses an order, or None."""
        reply = self.order(name, order)
        return reply.tag if isinstance(reply, orders.Refused) else None

    def header(self, dealer="client", bits=MIN_BITS):
        """Return a signed header without a book, which is all that a verdict needs."""
        identity, book_id, root = self.seats[dealer].identity, fresh(), fresh()
        signature = identity.sign(dealer_message("regtest", self.group.key, book_id, bits, root))
        return BookHeader(book_id, bits, root, identity.public, signature)

    def proposal(self, **changes):
        """Return a proposal of a channel that we fund, with the terms that the members wish for."""
        bounds, index = self.member("node0").judging.wishes().bounds, next(self._indexes)
        terms = True, SATS, 0, 2_500, OUR_LIMITS, bounds, self.header(), index, 0, self.tip, 10_000
        return replace(Proposal(fresh(), PEER_ID, *terms), **changes)

    def ask(self, proposal, **how):
        return orders.AskVerdict(proposal, self.asked_to_open(proposal, **how) if proposal.we_fund else None)

    def commit(self, *steps):
        entry = Entry(self.state.height + 1, self.certificate, steps)
        self.state = validator.apply(self.group, self.state, entry)
        acks = [self.order(name, orders.Propose(entry)).ack for name in self.node_names]
        self.certificate = certificate_of(self.group, entry, self.state, acks)
        for name in self.node_names:
            assert self.refusal(orders.Certified(self.certificate), name) is None

    # A channel that we fund, step by step. The methods concern the one that was begun last.

    def begin(self, judges=None, dealer="client", **changes):
        """Enter a new channel into the log, and let its peer accept it."""
        self.book = dealt_book(
            "regtest", self.group.key, self.seats[dealer].identity, len(self.state.used_indexes)
        )[1]
        self.opening = proposal = self.proposal(book=self.book.header, **changes)
        verdicts = tuple(self.order(name, self.ask(proposal)).verdict for name in judges or self.node_names)
        self.commit(Open(proposal, verdicts, self._named(0)))
        self.peer = Peer(self.group, proposal)
        self.script = funding_script(self.peer.ours.keys.funding, self.peer.side.keys.funding)
        return self

    def draft(self, coins=None, more=(), **how):
        return self.psbt(coins or list(self.coins)[:1], Payment(self.script, self.opening.sats), *more, **how)

    def fund(self, psbt=None):
        """Enter the funding transaction into the log, and return its PSBT."""
        psbt, peer = psbt or self.draft(), self.peer
        spend = self.subject(psbt).spend
        vout = next(output.index for output in spend.outputs if output.script_pubkey == self.script)
        peer.terms = Terms(spend.txid, vout, self.opening.sats, True, peer.ours, peer.side)
        channel = self.opening.channel
        self.commit(
            Fund(channel, peer.side, peer.point(0), spend.txid, vout, spend.unsigned_tx), Sign(channel)
        )
        return psbt

    def presign(self):
        """Take the peer's signature of our first commitment, which gives the channel its exit."""
        channel, signers = self.state.channel(self.opening.channel), self.node_names[: self.t]
        nonces = tuple(
            self.order(name, signing_orders.AskExitNonce(channel.id, 0)).nonces for name in signers
        )
        sums = sum_nonces(sent[0] for sent in nonces)
        our_nonce = sessions.verification_nonce(self.group, channel, sums)
        offered = self.peer.commit(self.book.proven(Purpose.SECRET, 0), our_nonce, sums)
        parts = [self.order(name, signing_orders.Draft((), offered, nonces)).psigs[0] for name in signers]
        session = validator.check_offered(
            self.group, validator.begin(self.group, self.state, self.certificate), offered
        )
        presignature = session.combine(parts, sessions.funding_tweaks(self.group, channel))
        self.commit(Take(offered, presignature, self._named(1)))

    def pending(self, **changes):
        """Bring a new channel to the point at which its funding may be signed, and return that PSBT."""
        psbt = self.begin(**changes).fund()
        self.presign()
        return psbt

    def mine(self, psbt):
        """Confirm a spend, with its change."""
        spend = self.subject(psbt).spend
        for coin in spend.inputs:
            del self.coins[coin.outpoint]
            self.spent.add(coin.outpoint)
        self.coins |= {OutPoint(spend.txid, out.index): out.amount_sats for out in spend.change_outputs}
        self.tip += 1
        self.show_chain()

    def _named(self, lock):
        return NamedSigners(tuple(range(self.t)), self.book.proven(Purpose.EXIT, lock))

    # Ordinary spends.

    def psbt(self, points, *payments, fee_sats=FEE_SATS):
        coins = [Coin(point, self.coins.get(point, 5_000_000), _PATH) for point in points]
        payments = payments or [Payment(STRANGER, 10_000)]
        return build_psbt(
            self.wallet.public, coins=coins, payments=payments, fee_sats=fee_sats, change=WalletPath(1, 0)
        )

    def subject(self, psbt, client="client"):
        return describe(self.wallet, Spending(psbt, "", bytes(32)), self.seats[client].identity.public)

    def judged(self, psbt, name="node0", *, client="client", owner=False):
        """Return a node's verdict on a spend, and its nonces if it approves. With `owner`, its owner approves."""
        request_id = self.subject(psbt, client).request_id
        if (psbt, client) not in self.requests:
            body = Spending(psbt, "", bytes(32))
            self.requests[psbt, client] = self.signed(Kind.REQUEST, body, request_id, client=client)
        said = self.host.propose(name, self.requests[psbt, client])
        by_kind = {message.header.kind: message for message in said}
        if owner and by_kind[Kind.VERDICT].body.decision is Decision.ASK:
            self.answer(name, Answer(request_id, True))
            return self.judged(psbt, name, client=client)
        return by_kind[Kind.VERDICT], by_kind.get(Kind.NONCES)

    def verdict(self, psbt, name="node0", **how):
        verdict = self.judged(psbt, name, **how)[0].body
        return verdict.decision, verdict.codes

    def entries(self, psbt, names=None, **how):
        """Return the approvals of those of the nodes that give one, by name."""
        said = {name: self.judged(psbt, name, **how) for name in names or self.node_names}
        return {name: pair for name, pair in said.items() if pair[1] is not None}

    def sign(self, psbt, names=None, *, entries=None, **how):
        """Return the verified transaction, or None unless those of the nodes that approve it also sign it."""
        entries, subject = entries or self.entries(psbt, names, **how), self.subject(psbt)
        if len(entries) < self.t:
            return None
        order = tuple(OrderEntry(verdict.signed, nonces.signed) for verdict, nonces in entries.values())
        ids, psigs = {name: self.node_names.index(name) for name in entries}, {}
        for name, index in ids.items():
            said = self.host.order(name, order, self.id, subject.request_id)
            for reply in said:
                if reply.header.kind is Kind.PARTIAL_SIGNATURES:
                    psigs[index] = reply.body.psigs
        if len(psigs) < len(entries):
            return None
        signers = tuple(Signer(ids[name], nonces.body.pubnonces) for name, (_, nonces) in entries.items())
        signatures = subject.route.group.aggregate(signers, psigs, subject.tasks(frozenset(psigs)))
        return subject.finalise(Signed(signatures, tuple(psigs)))
