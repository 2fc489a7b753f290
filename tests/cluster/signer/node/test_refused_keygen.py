# tier: quick
"""Each faulty step of key generation is refused with its own code, and leaves the node without a wallet."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace
from worlds.air_gapped import forged
from worlds.damage import altered
from worlds.evil import EvilCoordinator, resigned
from worlds.refusals import refuses
from worlds.world import World

from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import (
    NO_ID,
    KeygenCertificate,
    KeygenFault,
    KeygenMessage,
    KeygenPropose,
    KeygenStart,
    Kind,
)
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.frost import FrostKeygenCoordinator
from cluster.protocol.wallets.scheme import KeygenError
from cluster.signer.node.owner_commands import Answer, NothingToAnswer
from cluster.signer.node.wallets import wallet_proposals

OTHER_ID = b"\x07" * 32
SESSION = b"\x01" * 32


class Proposal:
    """A client's proposal of a wallet, whose messages the test sends in the coordinator's place."""

    def __init__(self, name="vault", beside=None, scheme="frost"):
        self.world = beside.world if beside else World(2, 2)
        self.world.scheme = scheme
        self.evil = beside.evil if beside else EvilCoordinator(self.world)
        self.charter = self.world.charter(0, name)
        self.id = digest(encode(self.charter))
        self.request = self.world.propose(self.charter).request

    def tell(self, kind, body, node="node0", session_id=SESSION):
        ids = {"wallet_id": self.charter.wallet_id, "request_id": self.id, "session_id": session_id}
        return [reply.body for reply in self.evil.tell(node, kind, body, **ids)]

    def consents(self):
        consents = []
        for name in self.world.node_names:
            self.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(self.request), name)
            self.world.answer(name, Answer(self.id, True))
            consents.append(self.evil.tell(name, Kind.KEYGEN_PROPOSE, KeygenPropose(self.request))[0].signed)
        return tuple(consents)

    def first_messages(self):
        start = KeygenStart(self.consents())
        return [self.tell(Kind.KEYGEN_START, start, name)[0].message for name in self.world.node_names]

    def joined(self):
        """Run the first round, and return the coordinator's message for the second."""
        return KeygenMessage(FrostKeygenCoordinator(self.charter, self.first_messages()).message(0))

    def assert_fails(self, kind, body, code, stored=("keygen-failed",), session_id=SESSION):
        disk = self.world.seats["node0"].disk
        height = len(disk)
        [fault] = self.tell(kind, body, session_id=session_id)
        assert fault.code == code
        assert tuple(record.kind for record in disk[height:]) == stored
        assert not self.world.node("node0").keygen.wallets


@pytest.mark.parametrize(
    ("code", "change"),
    [
        ("keygen-stranger", {"by": "coord"}),
        ("keygen-stranger", {"by": "node1"}),
        ("letter-cluster", {"header": {"cluster_id": OTHER_ID}}),
    ],
)
def test_only_a_client_of_this_cluster_proposes_a_wallet(code, change):
    proposal = Proposal()
    request = forged(proposal.world, proposal.request, **change)
    with refuses(proposal.world, "node0", code):
        assert proposal.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(request)) == []
    assert proposal.world.node("node0").plan(proposal.id) is None


def test_a_late_proposal_gets_its_code_and_no_complaint():
    proposal = Proposal()
    late = forged(proposal.world, proposal.request, {"expires_at_ms": World.start_ms - 1})
    proposal.assert_fails(Kind.KEYGEN_PROPOSE, KeygenPropose(late), "keygen-expired", stored=())


@pytest.mark.parametrize("field", ["wallet_id", "name"])
def test_a_new_wallet_has_neither_the_id_nor_the_name_of_another(field):
    world = World(2, 2)
    first, second = world.make_wallet().charter, world.charter(1, "second")
    evil, request = EvilCoordinator(world), world.propose(second).request
    taken = encode(replace(second, **{field: getattr(first, field)}))
    with refuses(world, "node0", "keygen-charter"):
        evil.tell("node0", Kind.KEYGEN_PROPOSE, KeygenPropose(forged(world, request, charter=taken)))
    evil.tell("node0", Kind.KEYGEN_PROPOSE, KeygenPropose(request))
    assert world.node("node0").plan(digest(encode(second))).stage == "proposed"


def test_a_new_charter_must_be_in_todays_layout():
    proposal = Proposal()
    tailed = msgpack.encode([*msgpack.decode(encode(proposal.charter)), [[1, b"\x00"]]])
    request = forged(proposal.world, proposal.request, charter=tailed)
    with refuses(proposal.world, "node0", "keygen-charter"):
        proposal.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(request))


def test_an_owner_cannot_approve_a_wallet_after_rejecting_it():
    proposal = Proposal()
    proposal.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(proposal.request))
    proposal.world.answer("node0", Answer(proposal.id, False))
    with pytest.raises(NothingToAnswer, match="is declined"):
        proposal.world.answer("node0", Answer(proposal.id, True))
    assert proposal.world.node("node0").plan(proposal.id).stage == "declined"


def test_a_charter_must_be_readable_and_have_this_node_as_a_member():
    world = World(2, 3)
    evil, whole = EvilCoordinator(world), world.charter()
    request = world.propose(whole).request
    for charter in (encode(whole)[:-1], encode(replace(whole, members=whole.members[1:]))):
        with refuses(world, "node0", "keygen-charter"):
            relayed = KeygenPropose(forged(world, request, charter=charter))
            [reply] = evil.tell("node0", Kind.KEYGEN_PROPOSE, relayed)
        assert reply.body == KeygenFault("keygen-charter", ())


@pytest.mark.parametrize("limit", ["MAX_PROPOSED", "MAX_PLANS"])
def test_a_node_keeps_a_limited_number_of_proposals(limit, monkeypatch):
    monkeypatch.setattr(wallet_proposals, limit, 1)
    first = Proposal()
    assert first.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(first.request)) == []
    second = Proposal("second", beside=first)
    with refuses(first.world, "node0", "keygen-busy"):
        replies = second.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(second.request))
    assert replies == [KeygenFault("keygen-busy", ())]


@pytest.fixture(scope="module")
def agreed():
    proposal = Proposal()
    return proposal, proposal.consents()


def assert_does_not_start(proposal, consents, code, session_id=SESSION):
    with refuses(proposal.world, "node0", code):
        assert proposal.tell(Kind.KEYGEN_START, KeygenStart(consents), session_id=session_id) == []
    assert proposal.world.node("node0").plan(proposal.id).stage == "agreed"


@pytest.mark.parametrize(
    "change",
    [
        {"by": "coord"},
        {"by": "node0"},
        {"header": {"cluster_id": OTHER_ID}},
        {"header": {"wallet_id": OTHER_ID}},
        {"header": {"request_id": OTHER_ID}},
        {"charter_digest": OTHER_ID},
        {"header": {"expires_at_ms": World.start_ms - 1}},
    ],
)
def test_a_consent_must_be_the_members_own_for_this_charter_and_unexpired(agreed, change):
    proposal, (mine, theirs) = agreed
    assert_does_not_start(proposal, (mine, forged(proposal.world, theirs, **change)), "keygen-consent")


def test_every_member_must_have_signed_a_consent(agreed):
    proposal, (mine, theirs) = agreed
    assert_does_not_start(proposal, (mine,), "keygen-consent")
    unsigned = replace(theirs, signature=altered(theirs.signature, 0))
    assert_does_not_start(proposal, (mine, unsigned), "keygen-consent")


def test_key_generation_needs_a_session_id(agreed):
    assert_does_not_start(*agreed, "keygen-session", NO_ID)


@pytest.mark.parametrize("kind", [Kind.KEYGEN_COORDINATOR1, Kind.KEYGEN_INVESTIGATION])
def test_a_step_outside_the_running_session_is_refused_and_ends_nothing(kind):
    proposal = Proposal()
    proposal.tell(Kind.KEYGEN_PROPOSE, KeygenPropose(proposal.request))
    proposal.assert_fails(kind, KeygenMessage(b""), "keygen-lost", stored=(), session_id=NO_ID)
    joined = proposal.joined()
    proposal.assert_fails(kind, joined, "keygen-lost", stored=(), session_id=OTHER_ID)
    assert isinstance(proposal.tell(Kind.KEYGEN_COORDINATOR1, joined)[0], KeygenMessage)


def test_a_vault_uses_a_sessions_secrets_for_no_other_session():
    proposal = Proposal()
    message, vault = proposal.joined().message, proposal.world.seats["node0"].vault
    with pytest.raises(KeygenError) as refused:
        vault.keygen_second(proposal.charter, OTHER_ID, message, bytes(32))
    assert refused.value.code == "keygen-lost"


def test_a_vault_with_a_strangers_seed_recovers_no_wallet():
    world = World(2, 2)
    wallet = world.make_wallet()
    with pytest.raises(KeygenError) as refused:
        world.new_vault("stranger").recover(wallet.charter, wallet.recovery_data, {})
    assert refused.value.code == "recovery-data"


def test_a_node_whose_seed_is_not_the_charters_does_not_start():
    proposal = Proposal()
    world = proposal.world
    vault = world.new_vault("stranger")
    world.new_vault = lambda name: vault
    world.restart("node0")
    proposal.assert_fails(Kind.KEYGEN_START, KeygenStart(proposal.consents()), "keygen-start")


def test_one_host_key_signs_only_one_of_two_sessions_that_run_at_once():
    first = Proposal()
    second = Proposal("second", beside=first)
    messages = first.joined(), second.joined()
    assert isinstance(first.tell(Kind.KEYGEN_COORDINATOR1, messages[0])[0], KeygenMessage)
    second.assert_fails(Kind.KEYGEN_COORDINATOR1, messages[1], "keygen-index")


def test_a_truncated_message_of_the_coordinator_ends_the_session():
    proposal = Proposal()
    truncated = KeygenMessage(proposal.joined().message[:-1])
    proposal.assert_fails(Kind.KEYGEN_COORDINATOR1, truncated, "keygen-message")


def test_a_wrong_share_is_investigated_and_never_signed_for():
    proposal = Proposal()
    coordinator = FrostKeygenCoordinator(proposal.charter, proposal.first_messages())
    wrong = KeygenMessage(altered(coordinator.message(0), -33))  # the last byte of the share for node0
    proposal.assert_fails(Kind.KEYGEN_COORDINATOR1, wrong, "keygen-investigate", stored=())
    evidence = KeygenMessage(coordinator.investigation(0))
    proposal.assert_fails(Kind.KEYGEN_INVESTIGATION, evidence, "keygen-investigated")


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
def test_an_investigation_without_a_fault_ends_the_session(scheme):
    proposal = Proposal(scheme=scheme)
    proposal.first_messages()
    proposal.assert_fails(Kind.KEYGEN_INVESTIGATION, KeygenMessage(b""), "keygen-nothing-to-investigate")


def test_a_certificate_with_a_wrong_signature_makes_no_wallet():
    proposal = Proposal()
    joined = proposal.joined()
    names = proposal.world.node_names
    certificate = b"".join(proposal.tell(Kind.KEYGEN_COORDINATOR1, joined, name)[0].message for name in names)
    wrong = KeygenCertificate(altered(certificate, -1), b"")
    proposal.assert_fails(Kind.KEYGEN_CERTIFICATE, wrong, "keygen-certificate", stored=())
    proposal.tell(Kind.KEYGEN_CERTIFICATE, KeygenCertificate(certificate, b""))
    assert proposal.world.node("node0").plan(proposal.id).stage == "made"


@pytest.mark.parametrize(
    ("code", "kind"),
    [("keygen-first-message", Kind.KEYGEN_MESSAGE1), ("keygen-second-message", Kind.KEYGEN_MESSAGE2)],
)
def test_the_coordinator_refuses_a_members_invalid_message(code, kind):
    world = World(2, 2)

    def spoil(envelope):
        if (envelope.sender, envelope.kind) != ("node1", kind):
            return [envelope]
        return [resigned(world, envelope, message=bytes(64))]

    world.hook = spoil
    view = world.propose(world.charter())
    subject = digest(encode(view.charter))
    assert world.run(lambda: all(world.node(name).plan(subject) for name in world.node_names))
    for name in world.node_names:
        world.answer(name, Answer(subject, True))
    assert world.run(lambda: code in view.codes, ms=5_000), view.codes
    assert not any(world.node(name).keygen.wallets for name in world.node_names)
