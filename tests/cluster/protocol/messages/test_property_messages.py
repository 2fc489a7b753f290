# tier: ci
"""Properties: no input makes a machine raise, sign, or do unbounded work."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from worlds.call_counts import at_most_calls
from worlds.evil import signed_by
from worlds.hostile import NASTY, decodes, mutated
from worlds.losing import lose
from worlds.outside import Outsiderly
from worlds.policed import PolicedWorld
from worlds.spends import payment
from worlds.suppliers import ACME
from worlds.tagged import TAG, ask
from worlds.wire import Envelope

from cluster.protocol.machine.step import Outgoing
from cluster.protocol.members.statements import Edits, Member
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, MessageSigner, encode, header_of, open_message
from cluster.protocol.messages.kinds import (
    KINDS,
    MAX_MESSAGE_BYTES,
    NO_ID,
    Body,
    ClockRelay,
    Cosigned,
    DrillOrder,
    DrillPropose,
    FreezeRelay,
    KeygenPropose,
    KeygenStart,
    Kind,
    Order,
    OrderEntry,
    PersonRelay,
    Propose,
    Request,
    SignedMessage,
)
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.requests.subject import read_once
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, Freeze, MembersAnswered, MembersProposed

MAX_CALLS = 500_000
RARE = {
    Kind.INSTRUCTION,
    Kind.CLOSE_REQUEST,
    Kind.CLOSE_RELAY,
    Kind.CLOSE_RECEIPT,
    *(kind for kind in Kind if kind >= Kind.ORACLE_OFFER),
    Kind.WALLET_RELAY,
    Kind.WALLET_RELAY_REPLY,
    Kind.SERVICE_OFFER,
    Kind.SERVICE_RELAY,
    Kind.SERVICE_REPLY,
    Kind.GONE,
    Kind.BUSY,
    Kind.WITHDRAW,
    Kind.INTENT,
    Kind.KEYGEN_FAULT,
    Kind.KEYGEN_INVESTIGATION,
    Kind.POLICY_CHANGE,
    Kind.POLICY_CONSENT,
    Kind.POLICY_ENDED,
}
BY_HAND = {Kind.BUNDLE, Kind.BUNDLE_ANSWER}
"""These are only sent inside bundles. tests/cluster/features/airgap/device/test_bad_bundles.py mutates them."""
OLD_PAYEES = {
    Kind.PAYEE_PROPOSAL,
    Kind.PAYEE_REMOVAL,
    Kind.AMOUNTS_PROPOSAL,
    Kind.PAYEE_REPLY,
    Kind.PAYEE_REPORT,
}
"""Only old records contain these."""
INNER = (
    Kind.REQUEST,
    Kind.KEYGEN_REQUEST,
    Kind.VERDICT,
    Kind.NONCES,
    Kind.KEYGEN_CONSENT,
    Kind.PERSON_SAYS,
    Kind.CLOCK_ASK,
    Kind.CLOCK_SAID,
    Kind.FREEZE,
    Kind.FREEZE_RECEIPT,
    Kind.DRILL_REQUEST,
    Kind.DRILL_NONCES,
)
POLICY = """\
schema: 1
name: staged
network: regtest
limits: {amount: {sent: 50_000sat}, velocity: unlimited}
tiers:
  - name: all
    when: {pays_only: anyone}
    then: approve
change: {nodes: [role1], people: {treasurer: 1}, cooldown: 48h}
"""
WAYS = [("coord", "node0"), ("node1", "coord"), ("client", "coord"), ("coord", "client"), ("node1", "node0")]
WAYS += [("ann", "coord"), ("coord", "ann")]


class Stage:
    """A world paused with every protocol in progress, and every message that was sent in it."""

    def __init__(self) -> None:
        self.world = PolicedWorld(POLICY, people={"ann": ("treasurer",)})
        self.sent: dict[Kind, list[Envelope]] = {}
        self.lost: set[str] = set()
        self.world.hook = self.keep
        wallet = self.world.make_wallet()
        self.change_members()
        self.world.hook = self.lose_first_nonces  # or nobody would have to ask for nonces
        view = self.world.request(wallet, payment(wallet))
        assert self.world.run(lambda: view.final is not None)
        self.finished = view.request
        for coin in ("paid", "paid again"):  # the nodes refuse the second, and show the first
            ask(self.world, wallet, coin, TAG)
        self.world.hook = lambda e: [] if e.kind is Kind.PARTIAL_SIGNATURES else self.keep(e)
        self.open = self.world.request(wallet, payment(wallet, label="open"))
        self.world.says("ann", self.open.subject.request_id, True)
        self.pass_a_rejection(wallet)
        self.sign_with_an_outsider()
        self.change_policies()
        self.propose_a_payee()
        self.read_policies(wallet)
        self.start_trial(wallet)
        self.export()
        self.list_and_close(wallet)
        self.drill_and_freeze(wallet)
        self.charter = encode(self.world.propose(self.world.charter(1, "other")).charter)
        self.world.run(ms=4_000)
        self.world.hook = lambda envelope: []  # from here on, only the tests send messages
        self.message_signer = MessageSigner(
            self.world.seats["coord"].identity, self.world.roster.cluster_id, b"evil" * 4
        )

    def read_policies(self, wallet: Wallet) -> None:
        world = self.world
        search, step = world.person("ann").look_at_policies(wallet, world.now, world.entropy())
        world.perform("ann", step)
        assert world.run(lambda: bool(search.answers))

    def pass_a_rejection(self, wallet: Wallet) -> None:
        """Have a rejection reach the nodes."""
        self.world.run(ms=100)
        view = self.world.request(wallet, payment(wallet, label="rejected"))
        self.world.says("ann", view.subject.request_id, False)
        self.world.run(ms=100)

    def change_members(self) -> None:
        """Spread a roster link, and a proposal that stays open."""
        world, till = self.world, Member("viewer", "till", b"\1" * 32, b"\2" * 32)
        world.answer("node0", MembersProposed(Edits((till,))))
        world.run(ms=1_000)
        world.answer(
            "node1", MembersAnswered(next(iter(world.node("node1").members.roster_store.open)), True)
        )
        world.run(ms=6_000)
        world.answer("node0", MembersProposed(Edits(removed=(till.identity,))))
        for device in ("ann", "client"):
            world.restart(device)
        world.run(ms=1_000)

    def sign_with_an_outsider(self) -> None:
        """Run two rounds with an external co-signer, which signs last."""
        world, heir = self.world, Outsiderly("heir")
        hook, world.hook = world.hook, self.keep
        t, world.t = world.t, 4
        scheme = world.scheme
        world.scheme, world.outsiders = "musig2", (heir.entry(),)
        wallet = world.make_wallet(2, "joint")
        view = world.request(wallet, heir.commit(wallet, payment(wallet), range(4)))
        assert world.run(lambda: bool(view.parts))
        self.lose_the_coordinator()
        part = heir.sign(view.subject, view.parts)
        world.perform(
            "client",
            world.client.cosign(view.subject.request_id, Cosigned((part,)), world.now, world.entropy()),
        )
        assert world.run(lambda: view.final is not None)
        world.hook, world.t, world.scheme, world.outsiders = hook, t, scheme, ()
        self.joint = wallet

    def lose_the_coordinator(self) -> None:
        """Wipe the coordinator, so that the nodes rebuild it and the client repeats finished requests."""
        world = self.world
        lose(world)
        world.run(ms=12_000)
        to = world.seats["coord"].identity.public
        world.send("client", Outgoing(to, self.finished.letter, self.finished.signature))
        world.run(ms=3_000)

    def change_policies(self) -> None:
        """Produce every policy and clock message: a change, a consent, its end and a restart."""
        world = self.world
        proposed = world.propose_policy("node0", POLICY.replace("50_000sat", "60_000sat"))
        assert any(record.kind == "change-proposed" for record in proposed.store)
        world.run(ms=1_000)
        heard = next(iter(world.node("node1").policies.heard.heard))
        world.answer("node1", Answer(heard, True))
        world.answer_change("ann", heard, True)
        world.run(ms=1_000)
        world.answer("node0", Answer(heard, False))
        world.restart("node2")
        world.run(ms=1_000)

    def propose_a_payee(self) -> None:
        """Spread a proposed payee with the nodes' reports."""
        world = self.world
        world.perform(
            "ann", world.person("ann").propose_payee([ACME], "acme", NO_ID, world.now, world.entropy())
        )
        world.run(ms=1_000)

    def start_trial(self, wallet: Wallet) -> None:
        """Ask the nodes for a trial verdict and for their stored swaps."""
        world = self.world
        body = Request(payment(wallet, label="tried"), "", NO_ID, None, "")
        read = read_once(wallet, body, world.seats["client"].identity.public)
        trial, step = world.client.start_trial(read, world.now, world.entropy())
        world.perform("client", step)
        assert world.run(lambda: bool(trial.said))
        search, step = world.client.look_for_swaps(wallet, world.now, world.entropy())
        world.perform("client", step)
        assert world.run(lambda: not search.waiting)

    def list_and_close(self, wallet: Wallet) -> None:
        """Ask for the wallet's activity, and close the finished request."""
        world, ids = self.world, [header_of(self.finished.letter).request_id]
        world.perform(
            "client", world.client.look_at_activity(wallet.wallet_id, world.now, world.entropy())[1]
        )
        world.perform(
            "client", world.client.close_requests(wallet.wallet_id, ids, world.now, world.entropy())
        )
        world.run(ms=1_000)

    def export(self) -> None:
        """Export a bundle, as if the last node were air-gapped."""
        world = self.world
        ask = BundleAsk((world.seats["node2"].identity.public,))
        world.perform("client", world.client.carry(ask, world.now, world.entropy()))
        assert world.run(lambda: world.client.courier.is_done)

    def drill_and_freeze(self, wallet: Wallet) -> None:
        """Run a drill on one wallet, and freeze the other at every node."""
        world = self.world
        drill, step = world.client.drill(wallet, copy_digest(wallet), world.now, world.entropy())
        world.perform("client", step)
        assert world.run(lambda: world.client.drills[drill].over, ms=60_000)
        world.answer("node0", Freeze(self.joint.wallet_id, everywhere_ms=3_600_000))
        world.run(ms=1_000)

    def keep(self, envelope: Envelope) -> list[Envelope]:
        self.sent.setdefault(envelope.kind, []).append(envelope)
        return [envelope]

    def lose_first_nonces(self, envelope: Envelope) -> list[Envelope]:
        first = envelope.kind is Kind.NONCES and envelope.sender not in self.lost
        self.lost |= {envelope.sender} if first else set()
        return [] if first else self.keep(envelope)

    def draw(self, data: st.DataObject, kinds: Any) -> Envelope:
        """Draw one of the later messages of these kinds."""
        kind = data.draw(st.sampled_from(sorted(kinds)))
        return data.draw(st.sampled_from(self.sent[kind][-6:]))

    def hand(self, sender: str, addressee: str, message: bytes) -> None:
        """Deliver a validly signed message, and check that the machine neither raises nor signs anything new."""
        world = self.world
        seat = world.seats[sender]
        signature = seat.identity.sign(SIGNATURE_DOMAIN + message)
        machine = world.seats[addressee].machine
        assert machine is not None
        before = len(signed_by(world, addressee))
        with at_most_calls(MAX_CALLS):
            step = machine.receive(seat.identity.public, message, signature, world.now, world.entropy())
        world.perform(addressee, step)
        assert len(signed_by(world, addressee)) == before

    def pass_on(self, node: str, kind: Kind, inner: SignedMessage) -> None:
        """Wrap a message as a malicious coordinator would, and deliver it to a node."""
        verdict = self.sent[Kind.VERDICT][-1]
        genuine = SignedMessage(verdict.letter, verdict.signature)
        wrapped: dict[Kind, tuple[Kind, Body]] = {
            Kind.REQUEST: (Kind.PROPOSE, Propose(inner)),
            Kind.KEYGEN_REQUEST: (Kind.KEYGEN_PROPOSE, KeygenPropose(inner)),
            Kind.VERDICT: (Kind.ORDER, Order((OrderEntry(inner, inner),) * 2)),
            Kind.NONCES: (Kind.ORDER, Order((OrderEntry(genuine, inner), OrderEntry(inner, inner)))),
            Kind.KEYGEN_CONSENT: (Kind.KEYGEN_START, KeygenStart((inner,) * 3)),
            Kind.PERSON_SAYS: (Kind.PERSON_RELAY, PersonRelay(inner)),
            Kind.CLOCK_ASK: (Kind.CLOCK_RELAY, ClockRelay(int(Kind.CLOCK_ASK), inner)),
            Kind.CLOCK_SAID: (Kind.CLOCK_RELAY, ClockRelay(int(Kind.CLOCK_SAID), inner)),
            Kind.FREEZE: (Kind.FREEZE_RELAY, FreezeRelay(int(Kind.FREEZE), inner)),
            Kind.FREEZE_RECEIPT: (Kind.FREEZE_RELAY, FreezeRelay(int(Kind.FREEZE_RECEIPT), inner)),
            Kind.DRILL_REQUEST: (Kind.DRILL_PROPOSE, DrillPropose(inner, 0)),
            Kind.DRILL_NONCES: (Kind.DRILL_ORDER, DrillOrder(0, (inner, inner))),
        }
        outer, body = wrapped[kind]
        keygen = kind in {Kind.KEYGEN_CONSENT, Kind.KEYGEN_REQUEST}
        signed = self.message_signer.send(
            outer,
            self.world.seats[node].identity.public,
            body,
            wallet_id=self.open.subject.wallet.wallet_id,
            request_id=digest(self.charter) if keygen else self.open.subject.request_id,
            session_id=b"\x01" * 32,
            expires_at_ms=self.world.now.wall_ms + 60_000,
        )
        self.hand("coord", node, signed.letter)


@pytest.fixture(scope="module")
def stage(scheme: str) -> Stage:
    del scheme  # the fixture sets the worlds' scheme
    return Stage()


def changed(data: st.DataObject, body: Any) -> Any:
    """Return a mutated body that is still valid MessagePack."""
    return msgspec.msgpack.decode(data.draw(mutated(msgspec.msgpack.encode(body)).filter(decodes)))


def test_every_kind_of_message_is_on_the_stage(stage: Stage) -> None:
    assert set(stage.sent) >= set(KINDS) - RARE - BY_HAND - OLD_PAYEES


@pytest.mark.parametrize("message", NASTY, ids=lambda message: message[:6].hex() or "empty")
def test_nasty_bytes_are_complaints(stage: Stage, message: bytes) -> None:
    real = stage.sent[Kind.ORDER][-1].letter
    for sender, addressee in WAYS:
        stage.hand(sender, addressee, message)
        stage.hand(sender, addressee, real[:280] + message)


def test_an_oversize_message_is_not_even_verified(stage: Stage) -> None:
    for sender, addressee in WAYS:
        stage.hand(sender, addressee, bytes(MAX_MESSAGE_BYTES + 1))


def test_signatures_and_keys_of_any_length(stage: Stage) -> None:
    world = stage.world
    message = stage.sent[Kind.PROPOSE][-1].letter
    for name in ("node0", "coord", "client"):
        machine = world.seats[name].machine
        assert machine is not None
        for size in (0, 1, 31, 32, 33, 63, 64, 65):
            for key in (bytes(size), world.seats["coord"].identity.public):
                machine.receive(key, message, bytes(size), world.now, world.entropy())


@given(data=st.data())
def test_random_bytes(stage: Stage, data: st.DataObject) -> None:
    sender, addressee = data.draw(st.sampled_from(WAYS))
    stage.hand(sender, addressee, data.draw(st.binary(max_size=600)))


@given(data=st.data())
def test_mutated_messages(stage: Stage, data: st.DataObject) -> None:
    """A real message is mutated, and signed again with its sender's key."""
    envelope = stage.draw(data, stage.sent)
    stage.hand(envelope.sender, envelope.addressee, data.draw(mutated(envelope.letter)))


@given(data=st.data())
def test_mutated_bodies_under_a_good_header(stage: Stage, data: st.DataObject) -> None:
    """The messages are fresh, in sequence and about an existing subject, so they reach the state machines."""
    envelope = stage.draw(data, stage.sent)
    header, body = msgspec.msgpack.decode(envelope.letter)
    header[8] = data.draw(st.binary(min_size=16, max_size=16))
    header[10] = stage.world.now.wall_ms + 60_000
    if data.draw(st.booleans()):
        header[1] = int(data.draw(st.sampled_from(sorted(KINDS))))
    if data.draw(st.booleans()):
        header[4] = data.draw(
            st.sampled_from([stage.open.subject.request_id, digest(stage.charter), bytes(32)])
        )
    message = msgspec.msgpack.encode([header, changed(data, body)])
    stage.hand(envelope.sender, envelope.addressee, message)


@given(data=st.data())
def test_mutated_messages_inside_messages(stage: Stage, data: st.DataObject) -> None:
    """A malicious client or member signs the message, and a malicious coordinator relays it."""
    envelope = stage.draw(data, INNER)
    kind = envelope.kind
    header, body = msgspec.msgpack.decode(envelope.letter)
    header[8] = data.draw(st.binary(min_size=16, max_size=16))
    if kind is Kind.KEYGEN_REQUEST:
        body = [data.draw(mutated(stage.charter))]
        header[4] = digest(body[0])
    else:
        body = changed(data, body)
    if data.draw(st.booleans()):
        header[3], header[4] = stage.open.subject.wallet.wallet_id, stage.open.subject.request_id
    message = msgspec.msgpack.encode([header, body])
    stage.hand(envelope.sender, envelope.addressee, message)
    signature = stage.world.seats[envelope.sender].identity.sign(SIGNATURE_DOMAIN + message)
    for name in ("node0", "node1"):
        stage.pass_on(name, kind, SignedMessage(message, signature))


def test_afterwards_everything_still_works(stage: Stage) -> None:
    """After any input, the machines restart from their disks and finish the open requests."""
    world = stage.world
    world.hook = lambda envelope: [envelope]
    world.advance(1_000)
    for name in (*world.node_names, "coord"):
        world.restart(name)
    assert world.run(lambda: stage.open.final is not None)
    for envelopes in stage.sent.values():
        envelope = envelopes[0]
        public = world.seats[envelope.sender].identity.public
        assert open_message(envelope.letter, envelope.signature, public).header.kind is envelope.kind
