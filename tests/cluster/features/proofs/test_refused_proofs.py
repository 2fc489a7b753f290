"""What a node refuses about proofs, whatever its client and its coordinator send."""

import sys

import msgspec
import pytest
from btclib_wallet import bip322
from worlds import world as world_module
from worlds.channel_keys import make_channel_wallet
from worlds.cosigned import CosignedWorld
from worlds.evil import EvilCoordinator
from worlds.message_proofs import PATHS, TEXT
from worlds.policed import FRIENDS, PolicedWorld
from worlds.quorums import DAY_MS, Quorums
from worlds.rescuing import RescueWorld, said_by
from worlds.spends import RESCUE

from cluster.errors import PeerError
from cluster.features.proofs.feature import PROOFS
from cluster.main.node_features import NODE_FEATURES
from cluster.protocol.messages.codec import MessageSigner, stored_message
from cluster.protocol.messages.kinds import NO_ID, Decision, Kind, Propose, Request
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import MAGIC, write_claim
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.requests.subject import describe, read_once
from cluster.signer.node.owner_commands import Answer, Freeze, NothingToAnswer, Thaw
from cluster.signer.node.requests.ticket import State
from taproot import Claim

CLAIM = write_claim(Claim(TEXT, PATHS))
PAIR = ("node0", "node1")
ANYTHING = FRIENDS.replace("[friends, own]", "anyone")


def raw(*fields):
    return MAGIC + msgspec.msgpack.encode(fields)


def verdict_on(cluster, body):
    return cluster.propose("node0", cluster.said(body, b"\x01" * 32))[0].body


def asked(cluster, content=CLAIM, approving=PAIR):
    subject, request = cluster.request(content)
    for node in PAIR:
        cluster.propose(node, request)
    for node in approving:
        cluster.world.answer(node, Answer(subject.request_id, True))
    return subject, request


@pytest.fixture(scope="module")
def cluster():
    return Quorums(ANYTHING)


BAD_CLAIMS = {
    "control": (raw("a\x1b[2Kb", [(0, 0)]), "proof-text"),
    "direction": (raw("a\u202eb", [(0, 0)]), "proof-text"),
    "long": (raw("a" * 1_001, [(0, 0)]), "proof-text"),
    "empty": (raw("", [(0, 0)]), "proof-text"),
    "no path": (raw(TEXT, []), "proof-paths"),
    "251 paths": (raw(TEXT, [(0, i) for i in range(251)]), "proof-paths"),
    "refund branch": (raw(TEXT, [(2, 0)]), "proof-paths"),
    "hardened": (raw(TEXT, [(0, 2**31)]), "proof-malformed"),
    "twice": (raw(TEXT, [(0, 1), (0, 1)]), "proof-malformed"),
    "unsorted": (raw(TEXT, [(0, 2), (0, 1)]), "proof-malformed"),
    "with a hash": (raw(TEXT, [(0, 0)], bytes(32)), "proof-malformed"),
    "not utf-8": (MAGIC + b"\x92\xa1\xff\x91\x92\x00\x00", "proof-malformed"),
    "trailing": (CLAIM + b"\x00", "proof-malformed"),
    "huge": (raw("a" * 100_000, [(0, 0)]), "proof-malformed"),
}


@pytest.mark.parametrize("name", BAD_CLAIMS)
def test_a_node_refuses_an_invalid_claim(cluster, name):
    content, code = BAD_CLAIMS[name]
    verdict = verdict_on(cluster, Request(content, "", NO_ID))
    assert (verdict.decision, verdict.codes) == (Decision.REFUSE, (code,))


def test_a_proof_takes_no_leaf_and_no_intent(cluster):
    assert verdict_on(cluster, Request(CLAIM, "", NO_ID, None, "heir")).codes == ("proof-leaf",)
    assert verdict_on(cluster, Request(CLAIM, "", NO_ID, cluster.intent(1_000, 1))).codes == ("proof-intent",)


def test_a_bip_322_psbt_in_an_ordinary_request_is_refused_even_if_the_owners_approve(cluster):
    public = cluster.wallet.public
    psbt = bip322.to_sign_psbt(TEXT.encode(), public.address(PATHS[0]))
    psbt.inputs[0].witness_utxo = psbt.inputs[0].non_witness_utxo.vout[0]
    subject, request = cluster.request(bytes(psbt.serialize()))
    assert "policy-prevouts" in cluster.propose("node0", request)[0].body.codes
    with pytest.raises(NothingToAnswer, match="refused"):
        cluster.world.answer("node0", Answer(subject.request_id, True))


def test_neither_a_channel_wallet_nor_one_that_needs_a_cosigner_signs_a_proof():
    wallets = {
        "proof-channel-wallet": make_channel_wallet(PolicedWorld(FRIENDS, 3, 4)),
        "proof-cosigner": CosignedWorld("musig2").wallet,
    }
    for code, wallet in wallets.items():
        with pytest.raises(BadRequest) as bad:
            describe(wallet, Request(CLAIM, "", NO_ID), NO_ID)
        assert bad.value.code == code


def test_a_proof_is_no_draft_and_has_no_dry_run():
    world = PolicedWorld(ANYTHING)
    wallet = world.make_wallet()
    with pytest.raises(PeerError):
        read_draft(wallet, CLAIM, NO_ID)
    subject = read_once(wallet, Request(CLAIM, "", NO_ID), world.seats["client"].identity.public)
    replies, step = world.client.start_trial(subject, world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=2_000)
    assert {reply.codes for reply in replies.said.values()} == {("proof-dry-run",)}


def test_no_tier_or_unlocked_terminal_approves_a_proof():
    cluster = Quorums(ANYTHING.replace("then: approve", "then: ask\n    unlocked: true"))
    subject, request = asked(cluster, approving=())
    for node in PAIR:
        cluster.world.answer(node, Answer(subject.request_id, True, unlocked=True))
        assert cluster.propose(node, request)[0].body.decision is Decision.ASK
    assert Quorums(ANYTHING).codes("node0", CLAIM) == ("policy-ask",)


def test_an_approval_covers_only_its_text_and_its_addresses():
    cluster = Quorums(ANYTHING)
    subject, request = asked(cluster)
    entries = tuple(cluster.evil.entry(node, request) for node in PAIR)
    for other in (Claim(TEXT + ".", PATHS), Claim(TEXT, PATHS[:1])):
        unapproved, _ = asked(cluster, write_claim(other), approving=())
        assert cluster.codes("node0", write_claim(other)) == ("policy-ask",)
        assert cluster.ordered(PAIR, unapproved, entries) == {}
    assert len(cluster.ordered(PAIR, subject, entries)) == 2


def test_an_approval_covers_only_one_request_of_one_client_in_one_wallet(monkeypatch):
    monkeypatch.setattr(PolicedWorld, "clients", ("client", "web"))
    cluster = Quorums(ANYTHING)
    subject, request = asked(cluster)
    assert len(cluster.order(PAIR, subject, request)) == 2
    assert cluster.codes("node0", CLAIM) == ("policy-ask",)
    cluster.count = 0  # the nonce of the approved request
    cluster.client = cluster.world.seats["web"].identity
    cluster.message_signer = MessageSigner(cluster.client, cluster.world.roster.cluster_id, b"webb" * 4)
    assert cluster.codes("node0", CLAIM) == ("policy-ask",)
    second_wallet = PolicedWorld(ANYTHING).make_wallet(1, "second")
    other = describe(second_wallet, stored_message(request).body, subject.client)
    assert other.spend_id != subject.spend_id and other.rejection_id != subject.rejection_id


def test_a_freeze_stops_an_approved_proof_and_voids_its_approval():
    cluster = Quorums(ANYTHING)
    subject, request = asked(cluster)
    entries = tuple(cluster.evil.entry(node, request) for node in PAIR)
    cluster.world.answer("node0", Freeze(cluster.wallet.wallet_id))
    assert "node0" not in cluster.ordered(PAIR, subject, entries)
    assert cluster.codes("node0", CLAIM) == ("policy-frozen",)
    cluster.world.answer("node0", Thaw(cluster.wallet.wallet_id))
    assert cluster.codes("node0", CLAIM) == ("policy-ask",)


def test_a_suspension_or_a_quarantine_stops_an_approved_proof():
    cluster = Quorums(ANYTHING)
    world = cluster.world
    subject, request = asked(cluster)
    entries = tuple(cluster.evil.entry(node, request) for node in PAIR)
    world.node("node0").judge.suspensions.keys.add(cluster.client.public)
    world.perform("node1", world.node("node1").damaged("a record", world.now, world.entropy()))
    assert cluster.ordered(PAIR, subject, entries) == {}
    assert cluster.codes("node0", CLAIM) == ("request-suspended",)


def test_signers_that_may_never_pay_together_do_not_prove_together():
    cluster = Quorums(ANYTHING + "    quorum: {nodes: 3}\n")
    assert cluster.order(PAIR, *asked(cluster)) == {}
    subject, request = asked(cluster)
    cluster.propose("node2", request)
    cluster.world.answer("node2", Answer(subject.request_id, True))
    assert len(cluster.order((*PAIR, "node2"), subject, request)) == 3


def test_a_partly_signed_proof_ends_with_its_request():
    cluster = Quorums(ANYTHING)
    world = cluster.world
    subject, request = asked(cluster)
    assert len(cluster.order(PAIR, subject, request)) == 2
    world.stop("coord")
    ticket = world.node("node0").ticket(subject.request_id)
    assert ticket.state is State.MAY_BE_SIGNED
    assert ticket.verdict_ends_at(ticket.expires_at_ms - 1) == ticket.expires_at_ms
    world.advance(DAY_MS + 1)
    world.restart("node1")
    world.run(ms=6_000)
    for node in PAIR:
        assert cluster.propose(node, request)[0].body.codes == ("request-expired",)
    assert cluster.codes("node0", CLAIM) == ("policy-ask",)


def test_a_node_may_not_ask_for_a_proof_and_a_rescue_coordinator_may_not_relay_one():
    world = RescueWorld(ANYTHING + f'rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n')
    wallet = world.make_wallet()
    world.open("node2", "node0")

    def request_by(name):
        identity, body = world.seats[name].identity, Request(CLAIM, "rescue", NO_ID)
        about = {
            "wallet_id": wallet.wallet_id,
            "request_id": describe(wallet, body, identity.public).request_id,
        }
        signer = MessageSigner(identity, world.roster.cluster_id, b"boot" * 4)
        until_ms = world.now.wall_ms + DAY_MS
        return signer.send(Kind.REQUEST, identity.public, body, expires_at_ms=until_ms, **about), about

    request, about = request_by("client")
    said_by(world, "node2", "node0", Kind.PROPOSE, Propose(request), **about)
    assert world.node("node0").ticket(about["request_id"]) is None
    assert "rescue-only" in str(world.node("node0").complaints.counts)
    replies = EvilCoordinator(world).propose("node0", request_by("node1")[0])
    assert replies[0].body.codes == ("request-stranger",)


@pytest.mark.parametrize("cause", ["absent", "broken"])
def test_a_node_without_the_feature_refuses_proofs_and_goes_on_paying(monkeypatch, cause):
    if cause == "absent":
        monkeypatch.setattr(world_module, "NODE_FEATURES", [it for it in NODE_FEATURES if it is not PROOFS])
    else:
        monkeypatch.setitem(sys.modules, "cluster.features.proofs.signer.part", None)
    cluster = Quorums(ANYTHING)
    assert cluster.codes("node0", CLAIM) == ("proof-unsupported",)
    assert cluster.pays(PAIR, cluster.psbt(1_000, 1))


def test_an_approved_proof_is_refused_by_a_node_that_restarts_without_the_feature(monkeypatch):
    cluster = Quorums(ANYTHING)
    _, request = asked(cluster)
    monkeypatch.setitem(sys.modules, "cluster.features.proofs.signer.part", None)
    cluster.world.restart("node0")
    assert cluster.propose("node0", request)[0].body.codes == ("proof-unsupported",)
