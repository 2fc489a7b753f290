"""A node refuses each faulty message from a coordinator with its own code, and neither signs nor stores it.

Each case changes one thing in a message that is otherwise valid and validly signed.
"""

from types import SimpleNamespace

import pytest
from msgspec import structs
from worlds import world as world_module
from worlds.air_gapped import body, forged
from worlds.channel_keys import make_channel_wallet
from worlds.cosigned import CosignedWorld
from worlds.damage import altered
from worlds.evil import EvilCoordinator, signed_by
from worlds.members import DAY_MS, MemberWorld
from worlds.message_proofs import PATHS, TEXT
from worlds.policed import FRIENDS, PolicedWorld
from worlds.quorums import Quorums
from worlds.refusals import refuses
from worlds.spends import STRANGER, payment
from worlds.swaps import invoice
from worlds.world import World

from cluster.features.phone.device.vault import LentVault
from cluster.features.proofs.feature import PROOFS
from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.freezes import (
    FREEZE_LIFE_MS,
    FreezeReceipt,
    FreezeRelay,
    FreezeRequest,
)
from cluster.protocol.messages.changes.policies import PolicyQuery, PolicyQueryRelay
from cluster.protocol.messages.codec import BadMessage, MessageSigner, encode, stored_message
from cluster.protocol.messages.hello import RELEASE_ID
from cluster.protocol.messages.kinds import (
    NO_ID,
    PROTOCOL_VERSION,
    ApproverReply,
    Beats,
    Busy,
    Decision,
    Final,
    Hello,
    KeygenPropose,
    KeygenRequest,
    Kind,
    NonceRequest,
    OpenList,
    OrderEntry,
    PersonRelay,
    Propose,
    SwapsAsk,
    SwapsRelay,
)
from cluster.protocol.messages.spending.drills import MAX_ROUNDS, DrillOrder, DrillPropose, DrillRequest
from cluster.protocol.messages.spending.dry_runs import DryRunRelay
from cluster.protocol.messages.statements import read_beat, read_statement
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, NONCE_LIFE_MS, NONCE_MARGIN_MS, VERDICT_LIFE_MS
from cluster.protocol.requests.bad_request import NOT_A_MEMBER, BadRequest
from cluster.protocol.requests.drills import DRILL_LIFE_MS, copy_digest, drill_id
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.proof_requests import write_claim
from cluster.protocol.requests.request_store import max_sessions
from cluster.protocol.requests.subject import Signed
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.signer.judge.chain_report import ChainReport
from cluster.signer.node.owner_commands import Answer, Suspend
from curve import Point
from taproot import Claim

OTHER_ID = b"\x07" * 32


def staged(scheme="frost", world=None):
    """Return a wallet of two of three, a request, and the approval and nonces of every node."""
    world = world or World(people={"ann": ("treasurer",)})
    world.scheme = scheme
    wallet = world.make_wallet()
    world.run(ms=200)
    evil, view = EvilCoordinator(world), world.request(wallet, payment(wallet, script=STRANGER))
    return SimpleNamespace(
        world=world,
        evil=evil,
        wallet=wallet,
        request=view.request,
        ids={"wallet_id": wallet.wallet_id, "request_id": view.subject.request_id},
        entries=[evil.entry(name, view.request) for name in world.node_names],
    )


@pytest.fixture(scope="module")
def scene():
    return staged()


def written(scene, author, kind, content, life_ms=60_000, **ids):
    world = scene.world
    signer = MessageSigner(world.seats[author].identity, world.roster.cluster_id, world.entropy()[:16])
    addressee = world.seats["coord"].identity.public
    return signer.send(kind, addressee, content, expires_at_ms=world.now.wall_ms + life_ms, **ids)


# Orders to sign.


def order(scene, verdict=None, nonces=None):
    """Order node0 to sign with node1, whose verdict and nonces have the given changes."""
    mine, theirs = scene.entries[:2]
    changed = OrderEntry(
        forged(scene.world, theirs.verdict, **verdict or {}),
        forged(scene.world, theirs.nonces, **nonces or {}),
    )
    return scene.evil.order("node0", (mine, changed), **scene.ids)


def test_an_order_is_signed_if_nothing_is_changed():
    scene = staged()
    latest_ms = scene.world.now.wall_ms + VERDICT_LIFE_MS + 2 * CLOCK_SKEW_MS
    [reply] = order(scene, {"expires_at_ms": latest_ms}, {"expires_at_ms": scene.world.now.wall_ms})
    assert reply.header.kind is Kind.PARTIAL_SIGNATURES


@pytest.mark.parametrize("part", ["verdict", "nonces"])
@pytest.mark.parametrize(
    ("code", "change"),
    [
        ("approval-stranger", {"by": "client"}),
        ("approval-stranger", {"by": "coord"}),
        ("approval-wallet", {"header": {"wallet_id": OTHER_ID}}),
        ("approval-wallet", {"header": {"cluster_id": OTHER_ID}}),
        ("approval-request", {"header": {"request_id": OTHER_ID}}),
    ],
)
def test_an_approval_and_its_nonces_must_be_a_members_for_this_request(scene, part, code, change):
    with refuses(scene.world, "node0", code):
        assert order(scene, **{part: change}) == []


@pytest.mark.parametrize(
    ("code", "verdict", "nonces"),
    [
        ("approval-missing", {"decision": Decision.REFUSE}, {}),
        ("approval-missing", {"spend_id": OTHER_ID}, {}),
        ("order-nonces", {}, {"by": "node2"}),
        ("order-nonces", {}, {"pubnonces": ()}),
        ("order-nonces", {}, {"pubnonces": (bytes(66),) * 2}),
    ],
)
def test_a_signer_must_approve_this_spend_and_give_its_own_nonce_for_each_input(scene, code, verdict, nonces):
    with refuses(scene.world, "node0", code):
        assert order(scene, verdict, nonces) == []


def test_an_approval_that_lasts_too_long_is_refused(scene):
    too_late_ms = scene.world.now.wall_ms + VERDICT_LIFE_MS + 2 * CLOCK_SKEW_MS + 1
    with refuses(scene.world, "node0", "approval-life"):
        assert order(scene, {"expires_at_ms": too_late_ms}) == []


@pytest.mark.parametrize(
    ("code", "part", "session_id"),
    [
        ("approval-expired", "verdict", NO_ID),
        ("approval-expired", "verdict", OTHER_ID),  # as if an air-gapped signer had signed another session
        ("order-nonces-expired", "nonces", NO_ID),
    ],
)
def test_a_late_order_gets_its_code_and_no_complaint(scene, code, part, session_id):
    changes = {"verdict": {}, "nonces": {"header": {"session_id": session_id}}}
    changes[part]["expires_at_ms"] = scene.world.now.wall_ms - 1
    disk = list(scene.world.seats["node0"].disk)
    [reply] = order(scene, **changes)
    assert (reply.header.kind, reply.body.code) == (Kind.GONE, code)
    assert scene.world.seats["node0"].disk == disk


@pytest.mark.parametrize("signers", [(1, 0), (0, 0), (1, 2), (0,)], ids=str)
def test_the_signers_must_be_a_sorted_quorum_with_this_node(scene, signers):
    with refuses(scene.world, "node0", "order-signers"):
        assert scene.evil.order("node0", tuple(scene.entries[i] for i in signers), **scene.ids) == []


def test_a_node_signs_with_no_node_that_its_owner_has_suspended():
    scene = staged(world=PolicedWorld(FRIENDS))
    scene.world.answer("node0", Suspend(scene.world.seats["node1"].identity.public))
    [reply] = order(scene)
    assert (reply.header.kind, reply.body.code) == (Kind.GONE, "signer-doubted")
    assert not signed_by(scene.world, "node0")


def test_a_node_goes_by_its_own_expiry_of_its_nonces_even_if_its_identity_key_is_stolen():
    scene = staged()
    world = scene.world
    world.advance(NONCE_LIFE_MS + 1)
    renewed = tuple(
        OrderEntry(
            *(forged(world, part, expires_at_ms=world.now.wall_ms) for part in (it.verdict, it.nonces))
        )
        for it in scene.entries[:2]
    )
    [reply] = [it for it in scene.evil.order("node0", renewed, **scene.ids) if it.header.kind is Kind.GONE]
    assert reply.body.code == "nonces-expired"
    assert not signed_by(world, "node0")


def test_nonces_that_are_too_old_for_a_session_are_replaced_on_request_and_never_sign():
    scene = staged()

    def asked_for():
        [reply] = scene.evil.tell("node0", Kind.NONCE_REQUEST, NonceRequest(0), **scene.ids)
        return reply.body

    first = asked_for()
    scene.world.advance(first.expires_at_ms - NONCE_MARGIN_MS - scene.world.now.wall_ms - 1_000)
    assert asked_for() == first
    scene.world.advance(1_000)
    second = asked_for()
    assert second.pubnonces != first.pubnonces
    assert second.expires_at_ms == scene.world.now.wall_ms + NONCE_LIFE_MS
    [reply] = order(scene)
    assert reply.header.kind is Kind.GONE
    assert not signed_by(scene.world, "node0")


def assert_gives_no_nonces(scene):
    [reply] = scene.evil.tell("node0", Kind.NONCE_REQUEST, NonceRequest(0), **scene.ids)
    assert (reply.header.kind, reply.body.code) == (Kind.GONE, "nonces-closed")


def test_a_refused_request_gets_no_nonces():
    scene = staged(world=PolicedWorld(FRIENDS))
    scene.world.answer("node0", Answer(scene.ids["request_id"], False))
    assert_gives_no_nonces(scene)


def test_a_coordinator_gets_no_nonces_after_its_last_attempt():
    scene = staged()
    for _ in range(max_sessions(scene.wallet.charter)):
        mine = OrderEntry(scene.entries[0].verdict, scene.evil.fresh("node0", **scene.ids))
        [reply] = scene.evil.order("node0", (mine, scene.entries[1]), **scene.ids)
        assert reply.header.kind is Kind.PARTIAL_SIGNATURES
    assert_gives_no_nonces(scene)


def test_a_result_must_be_the_transaction_that_its_signatures_complete():
    scene = staged()
    world, entries = scene.world, tuple(scene.entries[:2])
    subject = world.node("node2").ticket(scene.ids["request_id"]).subject
    psigs = {i: scene.evil.order(f"node{i}", entries, **scene.ids)[0].body.psigs for i in (0, 1)}
    signers = tuple(Signer(i, body(entry.nonces).pubnonces) for i, entry in enumerate(entries))
    signatures = subject.route.group.aggregate(signers, psigs, subject.tasks(frozenset(psigs)))
    transaction = subject.finalise(Signed(signatures, (0, 1)))
    with refuses(world, "node2", "final-invalid"):
        scene.evil.tell("node2", Kind.FINAL, Final(signatures, (0, 1), altered(transaction, -1)), **scene.ids)
    scene.evil.tell("node2", Kind.FINAL, Final(signatures, (0, 1), transaction), **scene.ids)
    assert world.node("node2").signing.tickets.trace(subject.request_id).final is not None
    with refuses(world, "node2", "letter-wallet"):
        assert scene.evil.order("node2", entries, OTHER_ID, subject.request_id) == []


def test_a_result_must_name_a_quorum():
    scene = staged("musig2")
    final = Final(((bytes(64),),), (0,), b"")
    subject = scene.world.node("node0").ticket(scene.ids["request_id"]).subject
    with pytest.raises(BadRequest) as refused:
        subject.finalise(Signed(final.signatures, final.signers))
    assert refused.value.code == "final-signers"
    with refuses(scene.world, "node0", "final-invalid"):
        assert scene.evil.tell("node0", Kind.FINAL, final, **scene.ids) == []
    assert not signed_by(scene.world, "node0")


# Drills.


def drill_request(scene, author="client", life_ms=DRILL_LIFE_MS):
    world, wallet_id = scene.world, scene.wallet.wallet_id
    request = DrillRequest(world.entropy(), world.now.wall_ms, copy_digest(scene.wallet))
    drill = drill_id(wallet_id, world.seats[author].identity.public, request)
    return written(scene, author, Kind.DRILL_REQUEST, request, life_ms, wallet_id=wallet_id, request_id=drill)


def propose_drill(scene, request, node="node0", number=0, drill=None):
    drill = drill or stored_message(request).header.request_id
    return scene.evil.tell(node, Kind.DRILL_PROPOSE, DrillPropose(request, number), request_id=drill)


@pytest.mark.parametrize(
    ("code", "terms"),
    [
        ("drill-stranger", {"author": "coord"}),
        ("drill-stranger", {"author": "node1"}),
        ("drill-expired", {"life_ms": -1}),
        ("drill-expired", {"life_ms": DRILL_LIFE_MS + CLOCK_SKEW_MS + 1}),
    ],
)
def test_a_drill_must_be_a_clients_and_current(scene, code, terms):
    with refuses(scene.world, "node0", code):
        assert propose_drill(scene, drill_request(scene, **terms)) == []


@pytest.mark.parametrize(
    ("code", "change", "relay"),
    [
        ("letter-cluster", {"header": {"cluster_id": OTHER_ID}}, {}),
        ("drill-id", {"nonce": OTHER_ID}, {}),
        ("drill-id", {}, {"drill": OTHER_ID}),
        ("drill-id", {}, {"number": MAX_ROUNDS}),
    ],
)
def test_a_drill_must_match_its_cluster_and_id(scene, code, change, relay):
    with refuses(scene.world, "node0", code):
        assert propose_drill(scene, forged(scene.world, drill_request(scene), **change), **relay) == []


def drill_code(scene):
    """Return the code with which node0 declines a drill."""
    [reply] = propose_drill(scene, drill_request(scene))
    assert reply.body.pubnonces == ()
    return reply.body.code


def test_a_node_declines_the_drill_of_a_wallet_that_it_lacks(scene):
    stranger = SimpleNamespace(**vars(scene) | {"wallet": World(2, 2).make_wallet(1, "other")})
    assert drill_code(stranger) == "request-wallet"


def test_a_locked_phone_declines_a_drill():
    class Phones(World):
        def new_vault(self, name):
            vault = super().new_vault(name)
            return LentVault(vault.secrets, vault.sealing_key)

    scene = staged(world=Phones())
    scene.world.seats["node0"].vault.take_back()
    assert drill_code(scene) == "drill-locked"


def test_a_node_in_quarantine_declines_a_drill():
    scene = staged()
    world = scene.world
    world.perform("node0", world.node("node0").damaged("a record is altered", world.now, world.entropy()))
    assert drill_code(scene) == "rollback"


def test_nodes_that_cannot_sign_without_a_cosigner_decline_a_drill():
    cosigned = CosignedWorld("musig2")
    cosigned.evil = EvilCoordinator(cosigned.world)
    assert drill_code(cosigned) == "drill-outsiders"


def order_drill(scene, signers=(0, 1), **change):
    """Start a drill and order node0 to sign it. The last signer's nonce message has the given changes."""
    request = drill_request(scene)
    replies = [propose_drill(scene, request, name)[0].signed for name in scene.world.node_names]
    nonces = [replies[i] for i in signers]
    nonces[-1] = forged(scene.world, nonces[-1], **change)
    drill = stored_message(request).header.request_id
    return scene.evil.tell("node0", Kind.DRILL_ORDER, DrillOrder(0, tuple(nonces)), request_id=drill)


def test_a_drill_is_signed_if_nothing_is_changed():
    [reply] = order_drill(staged())
    assert len(reply.body.psigs) == 1


@pytest.mark.parametrize(
    "change",
    [
        {"by": "client"},
        {"header": {"cluster_id": OTHER_ID}},
        {"header": {"wallet_id": OTHER_ID}},
        {"header": {"request_id": OTHER_ID}},
        {"round": 1},
        {"pubnonces": ()},
        {"signers": (1, 0)},
        {"signers": (0, 0, 1)},
        {"signers": (1, 2)},
        {"signers": (0,)},
    ],
)
def test_a_drill_is_signed_only_with_a_sorted_quorums_nonces_for_this_round(scene, change):
    with refuses(scene.world, "node0", "drill-order"):
        assert order_drill(scene, **change) == []


# Freezes and policy changes.


def relay_freeze(scene, author, life_ms):
    request = FreezeRequest(OTHER_ID, 60_000)
    inner = written(scene, author, Kind.FREEZE, request, life_ms, wallet_id=scene.wallet.wallet_id)
    return scene.evil.tell("node0", Kind.FREEZE_RELAY, FreezeRelay(int(Kind.FREEZE), inner))


@pytest.mark.parametrize(
    ("code", "author", "life_ms"),
    [
        ("freeze-life", "node1", FREEZE_LIFE_MS + CLOCK_SKEW_MS + 1),
        ("freeze-stranger", "client", FREEZE_LIFE_MS),
        ("freeze-stranger", "coord", FREEZE_LIFE_MS),
        ("freeze-stranger", "node0", FREEZE_LIFE_MS),
    ],
)
def test_a_freeze_must_be_a_peers_and_last_at_most_an_hour(scene, code, author, life_ms):
    with refuses(scene.world, "node0", code):
        assert relay_freeze(scene, author, life_ms) == []


# Other relayed messages.


def key_of(scene, name):
    return scene.world.seats[name].identity.public


def relayed(scene, what):
    """Return a member's valid message, and a function that gives the kind and body with which it is relayed."""
    node0, wallet_id = key_of(scene, "node0"), scene.wallet.wallet_id
    if what == "request":
        return scene.request, lambda inner: (Kind.PROPOSE, Propose(inner))
    if what == "heartbeat":
        said = scene.evil.opened("node1", scene.world.seats["node1"].said)
        beat = next(message.signed for message in said if message.header.kind is Kind.HEARTBEAT)
        return beat, lambda inner: (Kind.BEATS, Beats((inner,)))
    author, kind, content, relay = {
        "dry run": (
            "client",
            Kind.TRIAL,
            body(scene.request),
            lambda it: (Kind.TRIAL_RELAY, DryRunRelay(it)),
        ),
        "swaps query": (
            "client",
            Kind.SWAPS_ASK,
            SwapsAsk(node0, 0),
            lambda it: (Kind.SWAPS_RELAY, SwapsRelay(it)),
        ),
        "policy query": (
            "ann",
            Kind.POLICY_QUERY,
            PolicyQuery(node0, Point.GENERATOR.to_bytes()),
            lambda it: (Kind.POLICY_QUERY_RELAY, PolicyQueryRelay(node0, it)),
        ),
        "freeze receipt": (
            "node1",
            Kind.FREEZE_RECEIPT,
            FreezeReceipt(OTHER_ID, node0, "frozen", 0),
            lambda it: (Kind.FREEZE_RELAY, FreezeRelay(int(Kind.FREEZE_RECEIPT), it)),
        ),
    }[what]
    return written(scene, author, kind, content, wallet_id=wallet_id), relay


ELSEWHERE = {"header": {"cluster_id": OTHER_ID}}


@pytest.mark.parametrize(
    ("what", "change", "code"),
    [
        ("request", {"by": "coord"}, "request-stranger"),
        ("request", {"by": "ann"}, "request-stranger"),
        ("request", ELSEWHERE, "letter-cluster"),
        ("heartbeat", {"by": "coord"}, "beat-stranger"),
        ("heartbeat", ELSEWHERE, "letter-cluster"),
        ("dry run", {"by": "coord"}, "request-stranger"),
        ("dry run", ELSEWHERE, "request-stranger"),
        ("swaps query", {"by": "coord"}, "request-stranger"),
        ("swaps query", ELSEWHERE, "request-stranger"),
        ("policy query", {"node": OTHER_ID}, "request-stranger"),
        ("policy query", ELSEWHERE, "request-stranger"),
        ("freeze receipt", {"by": "client"}, "freeze-stranger"),
        ("freeze receipt", ELSEWHERE, "letter-cluster"),
    ],
)
def test_a_relayed_message_must_be_from_the_right_member_of_this_cluster(scene, what, change, code):
    inner, relay = relayed(scene, what)
    with refuses(scene.world, "node0", code):
        assert scene.evil.tell("node0", *relay(forged(scene.world, inner, **change))) == []


@pytest.mark.parametrize("change", [{"by": "node2"}, ELSEWHERE])
def test_a_heartbeat_speaks_only_for_its_own_node_and_cluster(scene, change):
    beat, about = relayed(scene, "heartbeat")[0], (key_of(scene, "node1"), scene.world.roster.cluster_id)
    assert read_beat(beat, *about) == body(beat)
    with pytest.raises(BadMessage) as refused:
        read_beat(forged(scene.world, beat, **change), *about)
    assert refused.value.code == "beat-stranger"


def test_a_log_head_of_another_cluster_is_refused(scene):
    with pytest.raises(BadMessage) as refused:
        read_statement(scene.entries[1].verdict, OTHER_ID)
    assert refused.value.code == "letter-cluster"


def test_a_coordinator_must_speak_this_protocol_version(scene):
    hello = Hello(PROTOCOL_VERSION + 1, SCHEMES, NO_ID, 0, NO_ID, scene.world.now.wall_ms, ())
    with refuses(scene.world, "node0", "version-mismatch"):
        scene.evil.tell("node0", Kind.HELLO, hello, session_id=RELEASE_ID)


def test_a_message_that_is_meant_for_approvers_is_refused(scene):
    with refuses(scene.world, "node0", "letter-kind"):
        assert scene.evil.tell("node0", Kind.OPEN_LIST, OpenList((), ())) == []


# Messages that an honest coordinator may relay, and that are dropped without a complaint.


def replies_without_a_record(scene, kind, content, **ids):
    """Return node0's replies to a message, and assert that it stores nothing and counts no fault."""
    disk, complaints = scene.world.seats["node0"].disk, scene.world.node("node0").complaints
    before = list(disk), dict(complaints.counts), dict(complaints.dropped)
    replies = scene.evil.tell("node0", kind, content, **ids)
    assert (disk, complaints.counts, complaints.dropped) == before
    return [reply.body for reply in replies]


def query(scene, what, **header):
    inner, relay = relayed(scene, what)
    return replies_without_a_record(scene, *relay(forged(scene.world, inner, header)))


@pytest.mark.parametrize("what", ["dry run", "swaps query"])
def test_a_query_is_answered_only_while_it_is_current_and_its_client_is_not_suspended(what):
    scene = staged(world=PolicedWorld(FRIENDS))
    now_ms = scene.world.now.wall_ms
    assert len(query(scene, what, expires_at_ms=now_ms)) == 1
    assert query(scene, what, expires_at_ms=now_ms - 1) == []
    scene.world.answer("node0", Suspend(key_of(scene, "client")))
    assert query(scene, what) == []


def test_a_dry_run_for_an_unknown_wallet_is_dropped(scene):
    assert query(scene, "dry run", wallet_id=OTHER_ID) == []


def test_a_client_gets_a_limited_number_of_answers_about_swaps():
    scene = staged()
    limit = scene.world.node("node0").signing.tickets.quota.failed
    assert [len(query(scene, "swaps query")) for _ in range(limit + 1)] == [1] * limit + [0]


def test_a_suspended_clients_drill_is_dropped():
    scene = staged(world=PolicedWorld(FRIENDS))
    assert len(propose_drill(scene, drill_request(scene))) == 1
    scene.world.answer("node0", Suspend(key_of(scene, "client")))
    assert propose_drill(scene, drill_request(scene)) == []


def test_a_node_takes_no_request_dry_run_or_drill_before_its_owner_has_a_backup():
    world = PolicedWorld(FRIENDS)
    charter = world.propose(world.charter()).charter
    subject, wallets = digest(encode(charter)), world.node("node0").keygen.wallets
    assert world.run(lambda: all(world.node(name).plan(subject) for name in world.node_names))
    for name in world.node_names:
        world.answer(name, Answer(subject, True))
    assert world.run(lambda: charter.wallet_id in wallets)
    scene = SimpleNamespace(world=world, evil=EvilCoordinator(world), wallet=wallets[charter.wallet_id])
    scene.request = world.request(scene.wallet.with_acks(), payment(scene.wallet, script=STRANGER)).request
    assert replies_without_a_record(scene, Kind.PROPOSE, Propose(scene.request)) == [Busy(2_000)]
    assert query(scene, "dry run") == []
    assert drill_code(scene) == "request-wallet"


def test_a_node_without_the_code_for_proofs_stores_no_request_for_one(monkeypatch):
    monkeypatch.setattr(world_module, "NODE_FEATURES", [it for it in NODE_FEATURES if it is not PROOFS])
    cluster = Quorums(FRIENDS)
    _, request = cluster.request(write_claim(Claim(TEXT, PATHS)))
    [verdict] = replies_without_a_record(cluster, Kind.PROPOSE, Propose(request))
    assert verdict.codes == ("proof-unsupported",)


def test_an_owners_refusal_of_a_missed_request_counts_only_for_a_known_wallet():
    scene = staged(world=PolicedWorld(FRIENDS))
    world, disk = scene.world, scene.world.seats["node0"].disk
    request = world.request(scene.wallet, payment(scene.wallet, script=STRANGER, label="missed")).request
    scene.evil.propose("node1", request)
    world.answer("node1", Answer(stored_message(request).header.request_id, False))
    [refusal] = world.node("node1").board.of_kind(StatementKind.REFUSAL)

    def records_for(wallet_id):
        signer = MessageSigner(world.seats["node1"].identity, world.roster.cluster_id, bytes(16))
        signed = signer.sign_statement(structs.replace(refusal.statement, wallet_id=wallet_id))
        node, height = world.node("node0"), len(disk)
        step = node.visited(lambda turn: node.board.take([signed], turn), world.now, world.entropy())
        world.perform("node0", step)
        return [record.kind for record in disk[height:]]

    assert "refusal" not in records_for(OTHER_ID)
    assert "refusal" in records_for(scene.wallet.wallet_id)


def test_the_late_messages_of_removed_members_change_nothing_and_blame_nobody():
    class TwoClients(MemberWorld):
        clients = ("client", "other")

    world = TwoClients(FRIENDS, people={"ann": ("treasurer",)})
    world.settle()
    world.vote(world.propose_members("node1", world.edits(removed=["client", "ann"])), "node2")
    world.wait(8 * DAY_MS)
    assert all(world.node("node0").roster.standing(world.key(name)).is_gone for name in ("client", "ann"))
    scene = SimpleNamespace(world=world, evil=EvilCoordinator(world))

    proposal = written(scene, "client", Kind.KEYGEN_REQUEST, KeygenRequest(encode(world.charter())))
    [fault] = replies_without_a_record(scene, Kind.KEYGEN_PROPOSE, KeygenPropose(proposal))
    assert fault.code == NOT_A_MEMBER
    reply = written(scene, "ann", Kind.PERSON_SAYS, ApproverReply(OTHER_ID, True, world.now.wall_ms))
    assert replies_without_a_record(scene, Kind.PERSON_RELAY, PersonRelay(reply)) == []


# Orders to pay an invoice through channels.


def test_an_order_needs_a_channel_wallet_its_only_encoding_and_an_invoice_with_an_amount():
    world = PolicedWorld(FRIENDS, 3, 4)
    savings, channels = world.make_wallet(), make_channel_wallet(world)
    report = ChainReport("test", 100, tip_ms=world.now.wall_ms)
    world.perform("node0", world.node("node0").receive_chain(report, world.now, world.entropy()))
    world.run(ms=200)
    evil, request = EvilCoordinator(world), world.request(savings, payment(savings)).request
    text, without_amount = (invoice(world.now.wall_ms // 1000, sats) for sats in (100, 0))
    disk = list(world.seats["node0"].disk)
    for code, wallet, ordered, extra in [
        ("payment-order", savings, text, b""),
        ("payment-order", channels, text, b"\0"),
        ("payment-order", channels, text.upper(), b""),
        ("invoice-amount", channels, without_amount, b""),
        ("request-id", channels, text, b""),  # a valid order gets as far as the check of the request's id
    ]:
        content = write_order(PaymentOrder(ordered, 0, 0, 0)) + extra
        [verdict] = evil.propose(
            "node0", forged(world, request, {"wallet_id": wallet.wallet_id}, psbt=content)
        )
        assert (verdict.body.decision, verdict.body.codes) == (Decision.REFUSE, (code,))
    assert world.seats["node0"].disk == disk
