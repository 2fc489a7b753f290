"""Real nodes as the members of a channel wallet. The test is their host, and reaches them only by signed orders."""

from functools import cache
from types import SimpleNamespace
from unittest.mock import patch

from msgspec.structs import replace
from worlds import channel_log
from worlds.books import dealt_book
from worlds.channel_log import PEER_SCRIPT, checked
from worlds.evil import admit
from worlds.nested import fresh
from worlds.policed import FRIENDS, PolicedWorld

from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.protocol.members.orders import Orders, Refused
from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.features.channels.protocol.reports import Replies
from cluster.features.channels.signer.part import channels_of
from cluster.process.committing import anchor_updater
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import MessageSigner, open_message
from cluster.protocol.messages.hello import RELEASE_ID
from cluster.protocol.messages.kinds import PROTOCOL_VERSION, Hello, Kind
from cluster.protocol.records.log import Anchored, Head
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.signer.judge.chain_report import ChainReport
from cluster.signer.node.node import Node
from cluster.signer.peers.heads import OBJECTION_MS
from frost.nested import sum_nonces
from lightning.log import mutual, sessions
from lightning.log.state import RULES, State
from lightning.log.steps import Upgrade
from lightning.signing import combine_funding
from lightning.values import Refusal, decode, encode

HOST, OTHER, TIP = "coord", "spare", 100


class Nodes(PolicedWorld):
    """Nodes whose anchors move as in a real process, and which must prove each start."""

    vouched = False
    approvers = None

    def __init__(self, t=2, n=3, seed=1):
        self._senders = {}
        people = {"people": self.approvers} if self.approvers else {}
        super().__init__("", t, n, seed=seed, coordinators=(HOST, OTHER), **people)

    def restart(self, name):
        if not self.seats[name].boots:
            self.seats[name].anchor = Anchored(Head(), 0, "")
        super().restart(name)

    def perform(self, name, step):
        seat, node = self.seats[name], self.seats[name].machine
        super().perform(name, step)
        if isinstance(node, Node) and step.store and seat.anchor != Anchored():

            def write(head, lineage):
                seat.anchor = Anchored(head, lineage, "")

            anchor_updater(SimpleNamespace(write=write), node)(node.head)

    def charter(self, index=0, name="vault"):
        charter = super().charter(index, name)
        host = self.seats[HOST].identity.public
        return charter if name == "vault" else replace(charter, spec=spec_for_channels(charter.spec, 1, host))

    def make_channel_wallet(self, index=0, name="channels"):
        for node in self.node_names:
            self.see_chain(node)
        return self.make_wallet(index, name)

    def see_chain(self, name, wallets=None):
        report = ChainReport("test", TIP, tip_ms=self.now.wall_ms, wallets=wallets or {})
        self.perform(name, self.node(name).receive_chain(report, self.now, self.entropy()))

    def tick(self, name, after_ms=0):
        self.advance(after_ms)
        self.perform(name, self.node(name).tick(self.now, self.entropy()))

    def start(self, name):
        """Start a node, and let the time pass in which its peers could object."""
        self.restart(name)
        self.tick(name, OBJECTION_MS)

    def settle(self):
        """Do nothing, since no coordinator runs."""

    def signed(self, sender, kind, addressee, body, life_ms=60_000, **ids):
        signer = MessageSigner(self.seats[sender].identity, self.roster.cluster_id, fresh()[:16])
        signer, to = self._senders.setdefault(sender, signer), self.seats[addressee].identity.public
        return signer.send(kind, to, body, expires_at_ms=self.now.wall_ms + life_ms, **ids)

    def tell(self, name, kind, body, sender=HOST, **ids):
        """Give a node a coordinator's message, and return the step."""
        signed, key = self.signed(sender, kind, name, body, **ids), self.seats[sender].identity.public
        admit(self.node(name), key)
        step = self.node(name).receive(key, signed.letter, signed.signature, self.now, self.entropy())
        self.perform(name, step)
        return step

    def greet(self, name, sender=HOST, *, is_first=True, release_id=RELEASE_ID):
        if is_first and (channels := channels_of(self.node(name))):
            channels._boots.clear()
        hello = Hello(PROTOCOL_VERSION, SCHEMES, self.roster_digest, 0, bytes(32), self.now.wall_ms, ())
        return self.tell(name, Kind.HELLO, hello, sender, session_id=release_id)

    def replies(self, name, outgoing):
        """Return the header and the payload of each message about channels that a node sent."""
        opened = (open_message(o.letter, o.signature, self.seats[name].identity.public) for o in outgoing)
        about = (message for message in opened if message.header.kind is Kind.CHANNEL_REPLIES)
        return [(message.header, decode(message.body.payload, Replies)) for message in about]


@cache
def made(t, n, kind=Nodes):
    """Return the disks and anchors of nodes that have made a channel wallet, with the wallet and a client's book."""
    nodes = kind(t, n)
    for name in nodes.node_names:
        nodes.adopt(name, FRIENDS.replace("regtest", kind.network))
    wallet = nodes.make_channel_wallet()
    assert nodes.run(
        lambda: all(nodes.node(n).keygen.wallets[wallet.wallet_id].may_receive for n in nodes.node_names)
    )
    key, client = wallet.public.key.key.public_key, nodes.seats["client"].identity
    book = dealt_book(kind.network, key, client)[1]
    return (
        {name: (tuple(seat.disk), seat.anchor) for name, seat in nodes.seats.items()},
        nodes.now,
        wallet,
        book,
    )


class Remote:
    """A node, with the methods by which `channel_log.World` drives a member. A refusal is raised."""

    def __init__(self, world, index):
        self.world, self.index, self.name = world, index, world.nodes.node_names[index]
        self.seat = world.nodes.seats[self.name]
        self.sign = self.seat.identity.sign

    @property
    def node(self):
        return self.world.nodes.node(self.name)

    @property
    def member(self):
        return channels_of(self.node).members[self.world.wallet.wallet_id]

    def restart(self):
        self.world.nodes.start(self.name)

    def send(self, payload, sender=HOST, wallet_id=None):
        """Send any payload, and return the replies to it, or None."""
        nodes, session_id = self.world.nodes, fresh()
        ids = {"wallet_id": wallet_id or self.world.wallet.wallet_id, "session_id": session_id}
        step = nodes.tell(self.name, Kind.CHANNEL_ORDERS, ChannelPayload(payload), sender, **ids)
        sent = nodes.replies(self.name, step.send)
        return next((body.replies for header, body in sent if header.session_id == session_id), None)

    def batch(self, *asked, sender=HOST):
        replies = self.send(encode(Orders(asked)), sender)
        assert len(replies) == len(asked)
        return replies

    def ask(self, order, sender=HOST):
        [reply] = self.batch(order, sender=sender)
        self.world.after_order(self, order)
        if isinstance(reply, Refused):
            raise Refusal(reply.tag, reply.reason)
        return reply

    def refusal(self, order, sender=HOST):
        """Return the tag with which an order is refused, or None."""
        return channel_log.tag_of(self.ask, order, sender)

    def report(self):
        [(_, body)] = self.world.nodes.replies(self.name, self.world.nodes.greet(self.name).send)
        return body.report

    def acknowledge(self, entry, _state=None):
        return self.ask(orders.Propose(entry)).ack

    def catch_up(self, state, certificate):
        if self.refusal(orders.Certified(certificate)) == orders.BEHIND:
            self.ask(orders.CatchUp(state, certificate))

    def exit_nonce(self, channel):
        reply = self.ask(signing_orders.AskExitNonce(channel.id, channel.next_signers.exit_lock.number))
        return SimpleNamespace(pubnonce=reply.nonces[0])

    def presign(self, _channel, _session, before, offered, pubnonces):
        return self.ask(signing_orders.Draft(before, offered, tuple((nonce,) for nonce in pubnonces))).psigs[
            0
        ]

    def release(self, channel, ours):
        return self.ask(orders.AskSecret(channel.id, ours.number)).point

    def open_exit(self, channel, _wanted=None, shown=None):
        reply = self.ask(orders.AskExit(channel.id, self.world.close_request(force=True), shown))
        return reply.commitment, reply.point


class World(channel_log.World):
    """A channel wallet of real nodes, whose coordinators are stopped."""

    def __init__(self, t=2, n=3):
        seats, now, self.wallet, self._book = made(t, n)
        nodes = self.nodes = Nodes(t, n, seed=int.from_bytes(fresh()[:4]))
        nodes.now = now
        for name, (disk, anchor) in seats.items():
            seat = nodes.seats[name]
            seat.disk, seat.anchor, seat.boots = list(disk), anchor, 1
            (nodes.start if name in nodes.node_names else nodes.stop)(name)
        self.members = [Remote(self, index) for index in range(n)]
        self.group = self.members[0].member.membership.group
        self.state, self.certificate, self.entries = State(), None, []
        self.signers, self.everyone = tuple(range(t)), tuple(range(n))
        self.proposal = self.book = self.peer = None
        self.commit(Upgrade(RULES))

    def after_order(self, member, order):
        """Do nothing. A test may replace this."""

    def propose(self, **changes):
        with patch.object(channel_log, "book_of", lambda group, serial: self._book):
            return super().propose(**changes)

    def request(self, asks, sender="client", **ids):
        """Return a client's signed request to the host."""
        body, wallet_id = ChannelPayload(encode(Request(asks))), self.wallet.wallet_id
        return self.nodes.signed(
            sender, Kind.CHANNEL_REQUEST, HOST, body, 86_400_000, wallet_id=wallet_id, **ids
        )

    def close_request(self, *, force, fee_sats=0, sender="client"):
        return self.request(CloseChannel(self.proposal.channel, force, fee_sats), sender)

    def nonces(self, place, htlcs=0):
        order = signing_orders.AskNonces(self.proposal.channel, place, self.signers, htlcs)
        return tuple(self.members[i].ask(order).nonces for i in self.signers)

    def combine(self, session, order, tasks=()):
        """Have the signers carry out an order, and return our verified partial signature."""
        parts = [self.members[i].ask(order).psigs for i in self.signers]
        key = self.members[0].seat.vault.key_share(self.wallet.wallet_id).key
        tweaks = sessions.funding_tweaks(self.group, self.channel)
        return combine_funding(key, session, tweaks, order.nonces, parts, tasks)[0]

    def deliver(self, sign):
        channel, cosigner, expected = (
            self.channel,
            self.peer.cosigner,
            self.peer.hear_commitment(sign.updates),
        )
        nonces = self.nonces(Place.THEIR_COMMITMENT, len(expected.htlcs))
        order = signing_orders.SignCommitment(channel.id, channel.theirs[-1].number, nonces, cosigner.nonce())
        sums = sum_nonces(sent[0] for sent in nonces)
        session = sessions.their_session(
            self.group, channel, order.number, self.signers, sums, order.peer_nonce
        )
        psig = self.combine(
            session.funding, order, [(session.htlc_path, out.digest) for out in expected.htlcs]
        )
        cosigner.sign(session.funding.our_nonce, expected.digest)
        assert cosigner.accepts(psig)

    def close_order(self, *, we_pay=False, fee_sats=500, request=None):
        """Return the order to sign an offer, for which the signers hold nonces, and its session."""
        channel, cosigner = self.channel, self.peer.cosigner
        nonces = self.nonces(Place.CLOSER if we_pay else Place.CLOSEE)
        sums = sum_nonces(sent[0] for sent in nonces)
        offer = mutual.Offer(fee_sats, 0, PEER_SCRIPT, True, cosigner.nonce())
        if not we_pay:
            digest = mutual.closing_tx(self.group, channel, replace(offer, peer_psig=bytes(32))).digest()
            ahead = sessions.closee_nonce(self.group, channel, self.signers, sums)
            offer = replace(offer, peer_psig=cosigner.sign(ahead, digest))
        shape = fee_sats, 0, PEER_SCRIPT, True
        order = signing_orders.SignClose(
            channel.id, *shape, nonces, offer.peer_nonce, offer.peer_psig, request
        )
        return order, mutual.close_session(self.group, channel, offer, self.signers, sums)

    def close(self, **offer):
        order, session = self.close_order(**offer)
        psig = self.combine(session.funding, order)
        peer_psig = order.peer_psig or self.peer.cosigner.sign(session.funding.our_nonce, session.tx.digest())
        return checked(session.signed(psig, peer_psig))
