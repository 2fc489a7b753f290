"""A rebuilding coordinator uses bounded resources and recovers the true state, whatever the nodes send it."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.evil import EvilCoordinator, admit
from worlds.losing import asks, codes, lose
from worlds.outside import Outsiderly
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import ScriptedJudge, World

from cluster.coordinator.signing.held_requests import MAX_RESTORE_MESSAGES
from cluster.coordinator.signing.job import Job, Session
from cluster.coordinator.signing.sessions import MAX_HELD_SESSIONS, Sessions
from cluster.devices.client import REQUEST_LIFE_MS
from cluster.devices.client_views import SigningView
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import MessageSigner, encode, header_of, open_message, seal_message
from cluster.protocol.messages.hello import RELEASE_ID, RESTART_EVERY_MS
from cluster.protocol.messages.kinds import (
    NO_ID,
    PROTOCOL_VERSION,
    Body,
    Decision,
    HeldAsk,
    HeldFinal,
    HeldList,
    HeldParts,
    HeldRequest,
    HeldWallet,
    HeldWalletId,
    Hello,
    KeygenRequest,
    Kind,
    SignedMessage,
    SignerPart,
)
from cluster.protocol.requests.subject import check_parts
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.charter import Charter, CharterMember
from cluster.protocol.wallets.musig2 import main_key
from cluster.protocol.wallets.outputs import public_wallet
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from cluster.signer.node.owner_commands import AddressesUsed, Answer
from cluster.signer.node.recovery.rebuilding import OFFER_EVERY_MS, RESEND_EVERY_MS
from curve import SecretScalar, schnorr_sign, tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


def far(wallet: Wallet, index: int) -> bytes:
    """A PSBT that spends a coin at this receive address."""
    coin = Coin(OutPoint(tagged_hash("test/coin", bytes([index % 251])), 0), 100_000, WalletPath(0, index))
    pays = Payment(wallet.public.script(WalletPath(0, 1)), 40_000)
    return build_psbt(wallet.public, coins=[coin], payments=[pays], fee_sats=500, change=WalletPath(1, 0))


def tell(
    world: World,
    message_signer: MessageSigner,
    name: str,
    kind: Kind,
    body: Body,
    view: SigningView,
    *,
    session_id: bytes = NO_ID,
) -> None:
    """Send the coordinator what a node claims to hold of a request."""
    signed = message_signer.send(
        kind,
        world.seats["coord"].identity.public,
        body,
        wallet_id=view.subject.wallet.wallet_id,
        request_id=view.subject.request_id,
        session_id=session_id,
        expires_at_ms=world.now.wall_ms + 1_000,
    )
    world.deliver(Envelope(name, "coord", signed.letter, signed.signature))


def test_what_was_half_signed_and_has_expired_is_not_offered_for_ever() -> None:
    """Nodes never close such a request, and a coordinator that lost it accepts no expired request."""
    world = World()
    wallet = world.make_wallet()
    heard: list[Kind] = []

    def hook(envelope: Envelope) -> list[Envelope]:
        kind = header_of(envelope.letter).kind
        heard.append(kind)
        return [] if kind is Kind.PARTIAL_SIGNATURES else [envelope]

    world.hook = hook
    view = world.request(wallet, payment(wallet))
    request_id = view.subject.request_id
    tickets = [world.node(name).signing.tickets for name in world.node_names]
    assert world.run(lambda: any(t.whole[request_id].state == "may-be-signed" for t in tickets if t.whole))
    world.stop("client")
    world.stop("coord")
    world.advance(REQUEST_LIFE_MS + 1)
    lose(world)
    world.run(ms=12_000)
    heard.clear()
    world.run(ms=10 * OFFER_EVERY_MS)
    assert Kind.HELD_REQUEST not in heard
    assert Kind.HELD_LIST not in heard


def test_a_proposal_under_a_wallets_own_id_does_not_keep_the_wallet_out() -> None:
    """A stolen client and one malicious node attack a coordinator that lost its disk. MuSig2 needs no key
    generation.
    """
    world = World()
    wallet = world.make_wallet()
    kept = next(iter(world.coordinator.keygen.makings.values()))
    evil = world.seats["node0"].identity
    message_signer = MessageSigner(evil, world.roster.cluster_id, b"evil" * 4)
    for name in world.node_names:
        world.stop(name)
    lose(world)
    admit(world.coordinator, evil.public)

    def says(kind: Kind, body: Body) -> None:
        public = world.seats["coord"].identity.public
        signed = message_signer.send(
            kind, public, body, wallet_id=wallet.wallet_id, expires_at_ms=world.now.wall_ms + 1_000
        )
        world.deliver(Envelope("node0", "coord", signed.letter, signed.signature))

    spec = next(one for one in SCHEMES if one.startswith("musig2 ")).partition(" ")[2]
    forged = replace(kept.charter, scheme="musig2", spec=spec, favourite=(0, 1))
    stolen = MessageSigner(world.seats["client"].identity, world.roster.cluster_id, b"them" * 4)
    proposal = stolen.send(
        Kind.KEYGEN_REQUEST,
        world.seats["coord"].identity.public,
        KeygenRequest(encode(forged)),
        wallet_id=wallet.wallet_id,
        request_id=digest(encode(forged)),
        expires_at_ms=world.now.wall_ms + 60_000,
    )
    descriptor = public_wallet(forged, main_key(forged), {}).descriptor().encode()
    says(Kind.HELD_LIST, HeldList((HeldWalletId(wallet.wallet_id, 0, 0),), ()))
    says(Kind.HELD_WALLET, HeldWallet(encode(forged), descriptor, (), (proposal,)))
    assert world.coordinator.keygen.wallets[wallet.wallet_id].charter == forged
    for name in ("node1", "node2"):
        world.restart(name)
    world.run(ms=15_000)
    for _ in range(2):
        held = world.coordinator.keygen.wallets[wallet.wallet_id]
        assert (held.charter, held.may_receive) == (kept.charter, True)
        assert [making.stage for making in world.coordinator.keygen.makings.values()] == [
            "failed",
            "complete",
        ]
        world.restart("coord")
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)


def test_ends_that_finish_nothing_are_looked_at_so_often_and_no_more() -> None:
    """Each is costly: in a tree with 250 inputs, the sighashes for another quorum take 25 ms."""
    world = World(judges=asks)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    world.run(ms=2_000)
    node = MessageSigner(world.seats["node1"].identity, world.roster.cluster_id, b"evil" * 4)
    false = HeldFinal(((b"\x01" * 64,),), (0, 1))
    for _ in range(MAX_RESTORE_MESSAGES + 10):
        tell(world, node, "node1", Kind.HELD_FINAL, false, view)
    counts = world.coordinator.complaints.counts
    me = world.seats["node1"].identity.public
    assert (counts[me, "final-invalid"], counts[me, "held-often"]) == (MAX_RESTORE_MESSAGES, 10)
    for name in ("node1", "node2"):
        world.answer(name, Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None), (
        "the others' end, and its own partial signature, still count"
    )


def test_no_part_of_a_session_is_waited_for_where_nobody_signs_last() -> None:
    """Otherwise a node could delay every request by eight seconds with a session that never existed."""
    world = World(judges=asks)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    world.run(ms=2_000)
    node = MessageSigner(world.seats["node1"].identity, world.roster.cluster_id, b"evil" * 4)
    subject, signers = view.subject, []
    for i in (0, 1):  # its own part is genuine, in a session that it made up
        vault = world.node(f"node{i}").vault
        asked = (wallet, subject.route.name, subject.request_id, subject.count, subject.fixed_tasks)
        signers.append(Signer(i, vault.nonces(*asked, world.entropy())))
    psigs = vault.sign(wallet, subject.request_id, signers, subject.tasks(frozenset((0, 1))))
    parts = tuple(SignerPart(one.participant, one.pubnonces, psigs) for one in signers)
    session_id = subject.session_id(signers)
    tell(world, node, "node1", Kind.HELD_PARTS, HeldParts(parts), view, session_id=session_id)
    assert codes(world) == {"held-parts"}
    assert world.coordinator.signing.jobs.whole[view.subject.request_id].holds_until_ms is None


def test_a_late_answer_that_is_repeated_is_looked_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(3, 5)
    wallet = world.make_wallet()
    looked: list[bytes] = []
    late: list[Envelope] = []
    look = Sessions._check_abandoned

    def watched(self: Sessions, job: Job, session: Session, turn: Turn) -> None:
        looked.append(session.session_id)
        look(self, job, session, turn)

    def hook(envelope: Envelope) -> list[Envelope]:
        if header_of(envelope.letter).kind is not Kind.PARTIAL_SIGNATURES:
            return [envelope]
        late.append(envelope)
        return []

    monkeypatch.setattr(Sessions, "_check_abandoned", watched)
    world.hook = hook
    world.request(wallet, payment(wallet))
    assert world.run(lambda: bool(looked))
    name, identity = late[0].sender, world.seats[late[0].sender].identity
    message = open_message(late[0].letter, late[0].signature, identity.public)
    looked.clear()
    for sequence in range(20):
        header = replace(message.header, boot_id=b"again" + bytes(11), sequence=sequence + 1)
        again = seal_message(header, message.body, identity)
        world.deliver(Envelope(name, "coord", again.letter, again.signature))
    assert looked.count(message.header.session_id) == 1


def test_what_a_coordinator_asks_for_again_and_again_it_is_given_once_in_a_while() -> None:
    world = World(judges=asks)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    world.run(ms=2_000)
    evil = EvilCoordinator(world)

    def given() -> list[Kind]:
        ask = HeldAsk((wallet.wallet_id,) * 8, (view.subject.request_id,) * 8)
        return [message.header.kind for message in evil.tell("node1", Kind.HELD_ASK, ask)]

    assert given() == [Kind.HELD_WALLET, Kind.HELD_REQUEST]
    assert [given() for _ in range(20)] == [[]] * 20
    world.advance(RESEND_EVERY_MS)
    assert given() == [Kind.HELD_WALLET, Kind.HELD_REQUEST]


def test_nobody_is_to_blame_for_addresses_that_the_new_one_does_not_know_yet() -> None:
    """The first node to reply has a request far beyond the gap limit, and one node cannot vouch for used addresses."""
    asking: list[bool] = []

    def decide(subject: object, said: bool | None) -> Decision:
        return Decision.ASK if asking and not said else Decision.APPROVE

    world = World(judges=lambda name: ScriptedJudge(name, decide))
    wallet = world.make_wallet()
    for index in (900, 1800):
        view = world.request(wallet, far(wallet, index))
        assert world.run(lambda view=view: view.final is not None)  # type: ignore[misc]
        wallet = wallet.with_used(index + 1, 1)
    asking.append(True)
    view = world.request(wallet, far(wallet, 2700))
    world.run(ms=2_000)
    world.stop("client")

    def hook(envelope: Envelope) -> list[Envelope]:
        envelope.delay_ms = 1 if "node0" in {envelope.sender, envelope.addressee} else 3_000
        return [envelope]

    world.hook = hook
    lose(world)
    assert world.run(lambda: view.subject.request_id in world.coordinator.signing.jobs.whole)
    assert codes(world) == set()


def test_a_coordinator_that_always_starts_is_not_told_everything_each_time() -> None:
    world = World(judges=asks)
    world.make_wallet()
    world.run(ms=2_000)
    coordinator = world.seats["coord"].identity
    greeting = Hello(PROTOCOL_VERSION, SCHEMES, world.roster_digest, 0, NO_ID, world.now.wall_ms, ())
    node = world.seats["node1"].identity.public

    def told(life: int) -> bool:
        message_signer = MessageSigner(coordinator, world.roster.cluster_id, bytes([life]) * 16)
        hello = message_signer.send(
            Kind.HELLO, node, greeting, session_id=RELEASE_ID, expires_at_ms=world.now.wall_ms + 1_000
        )
        said = len(world.seats["node1"].said)
        world.deliver(Envelope("coord", "node1", hello.letter, hello.signature))
        return any(header_of(one.letter).kind is Kind.HELD_LIST for one in world.seats["node1"].said[said:])

    assert [told(life) for life in range(20)].count(True) == 1
    world.advance(RESTART_EVERY_MS)
    assert told(20)


class Forger:
    """A malicious node offers a false wallet, under the real wallet's id, to a coordinator that lost its disk."""

    def __init__(self) -> None:
        self.world = World()
        self.wallet: Wallet = self.world.make_wallet()
        self.charter = next(iter(self.world.coordinator.keygen.makings.values())).charter
        for name in self.world.node_names:
            self.world.stop(name)
        lose(self.world)
        admit(self.world.coordinator, self.world.seats["node0"].identity.public)
        self.message_signer = MessageSigner(
            self.world.seats["node0"].identity, self.world.roster.cluster_id, b"evil" * 4
        )

    def offers(self, charter: Charter, acks: tuple[bytes, ...], *request: SignedMessage) -> bool:
        """Return True if the coordinator accepts the wallet."""
        descriptor = public_wallet(charter, main_key(charter), {}).descriptor().encode()
        held = HeldWallet(encode(charter), descriptor, acks, request)
        lists = HeldList((HeldWalletId(self.wallet.wallet_id, 0, 0),), ())
        for kind, body in ((Kind.HELD_LIST, lists), (Kind.HELD_WALLET, held)):
            coordinator = self.world.seats["coord"].identity.public
            until_ms = self.world.now.wall_ms + 1_000
            signed = self.message_signer.send(
                kind, coordinator, body, wallet_id=self.wallet.wallet_id, expires_at_ms=until_ms
            )
            self.world.deliver(Envelope("node0", "coord", signed.letter, signed.signature))
        return self.wallet.wallet_id in self.world.coordinator.keygen.wallets

    def proposed(self, charter: Charter, by: str) -> SignedMessage:
        """Return the proposal of this wallet."""
        message_signer = MessageSigner(
            self.world.seats[by].identity, self.world.roster.cluster_id, b"them" * 4
        )
        coordinator, body = self.world.seats["coord"].identity.public, KeygenRequest(encode(charter))
        return message_signer.send(
            Kind.KEYGEN_REQUEST, coordinator, body, expires_at_ms=self.world.now.wall_ms + 1_000
        )

    @property
    def tree(self) -> Charter:
        """Return a charter with the same members that needs no key generation."""
        spec = next(one for one in SCHEMES if one.startswith("musig2 ")).partition(" ")[2]
        return replace(self.charter, scheme="musig2", spec=spec, favourite=(0, 1))


def test_a_wallet_that_one_node_acknowledged_for_all_with_keys_of_its_own_is_none() -> None:
    """Acknowledgements prove nothing unless they are signed by the roster's keys."""
    forger = Forger()
    keys = [SecretScalar.from_bytes(tagged_hash("test/forged", bytes([i]))) for i in range(3)]
    points = [key.point().to_bytes() for key in keys]
    members = tuple(
        CharterMember(member.identity, point, point)
        for member, point in zip(forger.charter.members, points, strict=True)
    )
    charter = replace(forger.tree, members=members)
    wallet = read_wallet(charter, public_wallet(charter, main_key(charter), {}).descriptor().encode(), {})
    acks = tuple(schnorr_sign(key, wallet.acknowledgement, bytes(32)) for key in keys)
    assert wallet.acknowledged(acks), "it is whole in itself"
    assert not forger.offers(charter, acks)
    assert codes(forger.world) == {"held-wallet"}


def test_a_wallet_that_no_client_wants_just_so_is_none() -> None:
    forger = Forger()
    assert not forger.offers(forger.tree, (), forger.proposed(forger.tree, "node0"))
    assert not forger.offers(forger.tree, (), forger.proposed(replace(forger.tree, t=3), "client"))
    assert codes(forger.world) == {"held-wallet"}
    assert forger.offers(forger.tree, (), forger.proposed(forger.tree, "client"))


def test_a_request_that_has_expired_comes_back_by_no_node() -> None:
    world = World(judges=asks)
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    world.run(ms=2_000)
    for name in (*world.node_names, "client"):
        world.stop(name)
    lose(world)
    world.advance(REQUEST_LIFE_MS + 1)
    node = MessageSigner(world.seats["node1"].identity, world.roster.cluster_id, b"evil" * 4)
    lists = HeldList((HeldWalletId(wallet.wallet_id, 0, 0),), (view.subject.request_id,))
    ticket = HeldRequest(view.request)
    world.coordinator.keygen.wallets[wallet.wallet_id] = wallet.with_acks()
    tell(world, node, "node1", Kind.HELD_LIST, lists, view)
    tell(world, node, "node1", Kind.HELD_REQUEST, ticket, view)
    assert not world.coordinator.signing.jobs.whole
    assert codes(world) == set()


def test_of_all_the_sessions_that_a_node_tells_the_newest_few_are_kept(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It can make any number of them, each validly signed and up to 50,000 bytes long."""
    monkeypatch.setattr(World, "scheme", "musig2")
    core = Outsiderly("core")
    world = World(3, 2, judges=asks)
    world.outsiders = (core.entry(),)
    wallet = world.make_wallet()
    view = world.request(wallet, core.commit(wallet, payment(wallet), (0, 1, 2)))
    world.run(ms=2_000)
    node, subject = world.seats["node1"].identity, view.subject
    message_signer = MessageSigner(node, world.roster.cluster_id, b"evil" * 4)

    def nonces(i: int) -> Signer:
        asked = (wallet, subject.route.name, subject.request_id, subject.count, subject.fixed_tasks)
        return Signer(i, world.node(f"node{i}").vault.nonces(*asked, world.entropy()))

    other, told = nonces(0), []
    for _ in range(MAX_HELD_SESSIONS + 3):
        signers = (other, nonces(1), *subject.outside(frozenset((0, 1, 2))))
        psigs = world.node("node1").vault.sign(
            wallet, subject.request_id, signers, subject.tasks(frozenset((0, 1, 2)))
        )
        parts = tuple(
            SignerPart(one.participant, one.pubnonces, psigs if one.participant == 1 else ())
            for one in signers
        )
        told.append(subject.session_id(signers))
        tell(world, message_signer, "node1", Kind.HELD_PARTS, HeldParts(parts), view, session_id=told[-1])
    assert codes(world) == set()
    job = world.coordinator.signing.jobs.whole[subject.request_id]
    assert list(job.held[node.public]) == told[-MAX_HELD_SESSIONS:]


def test_a_false_part_of_a_session_is_never_put_together_with_the_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The last signer would receive partial signatures that cannot be aggregated."""
    monkeypatch.setattr(World, "scheme", "musig2")
    core = Outsiderly("core")
    world = World(3, 2)
    world.outsiders = (core.entry(),)
    wallet = world.make_wallet()
    view = world.request(wallet, core.commit(wallet, payment(wallet, coins=2), (0, 1, 2)))
    assert world.run(lambda: bool(view.parts))

    def hook(envelope: Envelope) -> list[Envelope]:
        if envelope.kind is not Kind.HELD_PARTS or envelope.sender != "node1":
            return [envelope]
        seat = world.seats["node1"]
        message = open_message(envelope.letter, envelope.signature, seat.identity.public)
        assert isinstance(message.body, HeldParts)
        false = tuple(replace(part, psigs=part.psigs[::-1]) for part in message.body.signers)
        signed = seal_message(message.header, HeldParts(false), seat.identity)
        return [Envelope("node1", envelope.addressee, signed.letter, signed.signature)]

    world.hook = hook
    for name in world.node_names:
        world.restart(name)
    lose(world)
    world.run(ms=15_000)
    assert codes(world) == {"held-parts"}
    job = world.coordinator.signing.jobs.whole[view.subject.request_id]
    assert job.state == "cosigning", "after a while they sign anew"
    check_parts(job.subject, job.parts)


@pytest.mark.parametrize("lost", [Kind.HELD_ASK, Kind.HELD_WALLET])
def test_what_nodes_give_back_is_asked_for_again_when_it_was_lost_on_the_way(lost: Kind) -> None:
    world = World()
    wallet = world.make_wallet()
    world.hook = lambda envelope: [] if envelope.kind is lost else [envelope]
    lose(world)
    world.run(ms=60_000)
    assert not world.coordinator.keygen.kept.wallets
    world.hook = lambda envelope: [envelope]
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None, ms=30_000)


def test_where_lists_were_lost_the_wallet_is_asked_for_by_its_id_and_the_lists_anew() -> None:
    """A node of release 1 does not resend its list, and the wallet must still be recovered."""
    world = World()
    wallet = world.make_wallet()
    for name in world.node_names:
        world.answer(name, AddressesUsed(wallet.wallet_id, 500, 0))
    world.hook = lambda envelope: [] if envelope.kind is Kind.HELD_LIST else [envelope]
    lose(world)
    assert world.run(lambda: wallet.wallet_id in world.coordinator.keygen.kept.wallets, ms=30_000)
    wallets = world.coordinator.keygen.kept.wallets
    assert wallets[wallet.wallet_id].next_receive == 0
    world.hook = lambda envelope: [envelope]
    assert world.run(lambda: wallets[wallet.wallet_id].next_receive == 500, ms=30_000)


def test_a_wallet_comes_back_over_a_line_that_is_slower_than_the_coordinator_waits() -> None:
    world = World()
    wallet = world.make_wallet()

    def slow(envelope: Envelope) -> list[Envelope]:
        envelope.delay_ms = 20_000 if envelope.sender in world.node_names else 5
        return [envelope]

    world.hook = slow
    lose(world)
    assert world.run(lambda: wallet.wallet_id in world.coordinator.keygen.kept.wallets, ms=60_000)
    world.run(ms=60_000)
    assert not codes(world)


def test_two_nodes_that_name_a_wallet_and_never_give_it_do_not_stand_before_the_third() -> None:
    world = World()
    wallet = world.make_wallet()
    world.hook = lambda one: [] if one.kind is Kind.HELD_WALLET and one.sender != "node2" else [one]
    lose(world)
    assert world.run(lambda: wallet.wallet_id in world.coordinator.keygen.kept.wallets, ms=60_000)


def test_a_coordinator_that_lacks_nothing_asks_for_nothing() -> None:
    world, kinds = World(), set()
    world.make_wallet()
    lose(world)
    world.run(ms=20_000)
    world.hook = lambda envelope: kinds.add(envelope.kind) or [envelope]
    world.run(ms=60_000)
    assert kinds <= {Kind.HELLO, Kind.HEARTBEAT, Kind.BEATS, Kind.STATUS_QUERY, Kind.STATUS}
