# tier: all
"""A cluster signs a text once its people have approved it, and nothing else changes."""

import pytest
from msgspec.structs import replace
from worlds.evil import signed_by
from worlds.message_proofs import PATHS, TEXT, approve_proof, prove, request_proof, signatures_of
from worlds.misdeeds import Bad, lies
from worlds.nodes import OPEN, started
from worlds.oracles import OracleWorld
from worlds.outside import Outsiderly
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import payment

from cluster.admin.status.evidence import EvidenceHandler, WalletWithBackup
from cluster.features.airgap.device.judge import OfflineJudge
from cluster.features.oracles.signer.part import oracles_of
from cluster.features.phone.device.vault import AskingJudge
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.evidence.file import read_evidence
from cluster.protocol.evidence.proof import prove as prove_misdeed
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID, Decision, Request
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import MAX_PATHS, read_witnesses, witnesses_of, write_claim
from cluster.protocol.requests.subject import Signed, read_once
from cluster.protocol.wallets.backup import backup_of
from cluster.signer.judge.always_asking import AlwaysAskingJudge
from cluster.signer.judge.history import history_of
from cluster.signer.judge.judgement import OwnerReply, Replies
from cluster.signer.peers.heads import ROLLBACK
from policy.judging.judge import judge as policy_judge
from taproot import Claim, WalletPath
from taproot.messages.message_proofs import verify_message

TREASURERS = {"ann": ("treasurer",), "bob": ("treasurer",)}
BY_TREASURERS = FRIENDS + "proofs: {people: {treasurer: 2}}\n"
ONE_A_DAY = FRIENDS.replace("velocity: unlimited", "velocity: [{window: 24h, count: 2}]")


def assert_valid(view, text=TEXT):
    signatures = signatures_of(view)
    assert len(signatures) == view.subject.count
    for address, signature in signatures.items():
        assert signature.startswith("smp")
        assert verify_message(address, text, signature)
        assert verify_message(address, text, signature[3:])
        assert not verify_message(address, text + ".", signature)


def witness_size(view):
    return len(read_witnesses(view.final.tx)[0])


def pays(world, wallet, label="coin"):
    view = world.request(wallet, payment(wallet, label=label))
    return world.run(lambda: view.final is not None)


def complaints(world):
    machines = (seat.machine for seat in world.seats.values())
    return [
        dict(it.complaints.counts) for it in machines if hasattr(it, "complaints") and it.complaints.counts
    ]


@pytest.mark.parametrize(("scheme", "t"), [("frost", 2), ("musig2", 3), ("musig2", 2)])
def test_each_scheme_signs_a_text_by_the_key_path(scheme, t):
    world = PolicedWorld(FRIENDS, t)
    world.scheme = scheme
    view = prove(world, world.make_wallet())
    assert_valid(view)
    assert witness_size(view) == 1
    assert complaints(world) == []


def test_a_tree_signs_by_a_leaf_and_asks_again_for_a_second_proof():
    world = PolicedWorld(FRIENDS)
    world.scheme = "musig2"
    wallet = world.make_wallet()
    by_leaf = prove(world, wallet, owners=["node1", "node2"])
    assert_valid(by_leaf)
    assert witness_size(by_leaf) == 3
    again = request_proof(world, wallet)
    assert not world.run(lambda: again.final is not None, ms=5_000)
    approve_proof(world, again, ["node0", "node1"])
    assert world.run(lambda: again.final is not None)
    assert witness_size(again) == 1


def test_a_wallet_that_can_sign_without_its_external_key_proves_without_it():
    world = PolicedWorld(FRIENDS, 2, 2)
    world.scheme, world.outsiders = "musig2", (Outsiderly("core").entry(cosigns=True),)
    assert_valid(prove(world, world.make_wallet()))


def test_a_reshared_wallet_signs_with_its_new_members():
    world = started()
    world.change_nodes(
        world.node_edits("node0", world.new_node("office"), t=3), OPEN, "node0", "node1", "node2"
    )
    world.stop("node1")
    assert_valid(prove(world, world.current(world.wallet), owners=["node0", "node2", "office"]))


def test_one_request_covers_250_addresses_and_a_text_of_1000_bytes():
    world, text = PolicedWorld(FRIENDS), "ü" * 500
    wallet = world.make_wallet()
    view = prove(world, wallet, text, [WalletPath(0, 999 - i) for i in range(MAX_PATHS)])
    address, signature = signatures_of(view).popitem()
    assert verify_message(address, text, signature)


def test_a_proof_yields_no_transaction_and_every_witness_is_verified():
    world = PolicedWorld(FRIENDS)
    view = prove(world, world.make_wallet())
    final = world.coordinator.signing.jobs.trace(view.subject.request_id).final
    signed = Signed(final.signatures, final.signers)
    assert witnesses_of(view.subject, signed) == read_witnesses(view.final.tx)
    first = signed.signatures[0]
    for attempt, code in (
        (lambda: view.subject.finish(signed), "proof-no-transaction"),
        (lambda: witnesses_of(view.subject, replace(signed, signatures=(first, first))), "wrong-signature"),
        (lambda: witnesses_of(view.subject, replace(signed, signatures=(first,))), "final-count"),
    ):
        with pytest.raises(BadRequest) as bad:
            attempt()
        assert bad.value.code == code


def test_by_default_the_owner_and_the_approvers_of_a_policy_change_must_all_approve():
    policy = FRIENDS + "change: {people: {treasurer: 2}, cooldown: 1h}\n"
    world = PolicedWorld(policy, people=TREASURERS)
    view = request_proof(world, world.make_wallet())
    request_id = view.subject.request_id
    approve_proof(world, view, world.node_names)
    world.says("ann", request_id, True)
    assert not world.run(lambda: view.final is not None, ms=3_000)
    (tally,) = world.node("node0").ticket(request_id).judgement.report.tallies
    assert (tally.role, tally.have, tally.need) == ("treasurer", 1, 2)
    world.says("bob", request_id, True)
    assert world.run(lambda: view.final is not None)


def test_approvers_approve_the_same_text_anew_after_it_was_signed():
    world = PolicedWorld(BY_TREASURERS, people=TREASURERS)
    wallet = world.make_wallet()
    for _ in range(2):
        view = request_proof(world, wallet)
        for name in TREASURERS:
            assert not world.run(lambda view=view: view.final is not None, ms=2_000)
            world.says(name, view.subject.request_id, True)
        assert world.run(lambda view=view: view.final is not None)
        world.run(ms=1_000)


def test_a_proof_touches_no_budget_gap_limit_or_list_of_payments():
    world = PolicedWorld(ONE_A_DAY, 2, 2)
    wallet = world.make_wallet()
    for number in range(3):
        prove(world, wallet, f"text {number}", [WalletPath(0, 999), WalletPath(1, 999)])
    world.run(ms=1_000)
    node = world.node("node0")
    assert [record.is_proof for record in signed_by(world, "node0")] == [True] * 3
    assert node.judge.book_of(wallet.wallet_id).size == 0
    assert node.keygen.wallets[wallet.wallet_id].next_indexes == (0, 0)
    assert not list(node.signing.tickets.recently_signed.of(wallet.wallet_id))
    assert history_of(world.seats["node0"].disk, wallet, world.judge("node0")) == ()
    request_proof(world, wallet, "still open")
    activity, client = world.coordinator._activity, world.seats["client"].identity.public
    assert not activity._others_page(wallet.wallet_id, b"", b"").entries
    assert not activity._own_page(wallet.wallet_id, client, b"").entries
    assert pays(world, wallet)


def test_a_proof_needs_no_oracle():
    world = OracleWorld()
    view = request_proof(world, world.wallet)
    world.run(ms=3_000)
    assert view.subject.request_id not in oracles_of(world.node(world.asker))._judged_with
    approve_proof(world, view, world.node_names)
    assert world.run(lambda: view.final is not None)


@pytest.mark.parametrize("limit", ["open", "proofs"])
def test_open_proofs_leave_the_quota_of_payments_alone(limit):
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    stores = [world.coordinator.signing.jobs, *(world.node(n).signing.tickets for n in world.node_names)]
    for store in stores:
        store.quota = type(store.quota)(**{limit: 3})
    for number in range(3):
        request_proof(world, wallet, f"text {number}")
    extra = world.request(wallet, write_claim(Claim("one too many", PATHS)))
    assert pays(world, wallet)
    assert all(extra.subject.request_id not in store.whole for store in stores)


def test_open_proofs_leave_the_coordinators_room_for_payments(monkeypatch):
    monkeypatch.setattr("cluster.coordinator.signing.jobs.MAX_OPEN", 2)
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    for number in range(2):
        request_proof(world, wallet, f"text {number}")
    assert pays(world, wallet)


def test_a_proof_with_the_note_of_a_rescue_gets_no_priority():
    wallet = PolicedWorld(FRIENDS).make_wallet()
    for content, is_rescue in ((payment(wallet), True), (write_claim(Claim(TEXT, PATHS)), False)):
        assert read_once(wallet, Request(content, "rescue", NO_ID), NO_ID).claims_rescue is is_rescue


def test_proofs_survive_restarts_snapshots_and_a_longer_budget_window():
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    assert pays(world, wallet)
    done = prove(world, wallet, "signed before")
    world.advance(40 * 86_400_000)
    view = request_proof(world, wallet)
    approve_proof(world, view, ["node0"])
    for name in (*world.node_names, "coord"):
        world.snapshot(name)
        world.restart(name)
    assert world.coordinator.signing.jobs.trace(done.subject.request_id).final.transaction == done.final.tx
    assert world.node("node1").ticket(view.subject.request_id).judgement.decision is Decision.ASK
    approve_proof(world, view, ["node1"])
    assert world.run(lambda: view.final is not None)
    assert_valid(view)
    world.snapshot("node0")
    world.adopt("node0", FRIENDS.replace("velocity: unlimited", "velocity: [{window: 90d, count: 9}]"))
    assert world.node("node0").judge.book_of(wallet.wallet_id).size == 1


def test_a_coordinator_that_lost_its_disk_finishes_an_open_proof():
    world = PolicedWorld(FRIENDS)
    view = request_proof(world, world.make_wallet())
    world.seats["coord"].disk.clear()
    world.restart("coord")
    world.run(ms=30_000)
    approve_proof(world, view, world.node_names)
    assert world.run(lambda: view.final is not None)
    assert complaints(world) == []


def test_a_false_partial_signature_of_a_proof_is_blamed_and_the_others_finish():
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    world.hook = Bad(world, {"node0": lies})
    assert_valid(prove(world, wallet))
    making = next(iter(world.coordinator.keygen.makings.values()))
    acks = tuple(making.acks[i] for i in range(3))
    held = WalletWithBackup(wallet, backup_of(encode(world.roster), wallet, making.exact, acks))
    handler = EvidenceHandler(lambda: world.seats["coord"].disk, world.roster, lambda _: held)
    (listed,) = handler.handle({}).evidence
    evidence = read_evidence(str(handler.handle({"id": listed.id}).file).encode())
    assert prove_misdeed(evidence).name == "node0"


def test_a_node_restored_from_before_a_proof_is_noticed_and_signs_no_proof():
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    older = list(world.seats["node0"].disk)
    prove(world, wallet, owners=["node0", "node1"])
    world.run(ms=12_000)
    world.seats["node0"].disk, world.vouched = older, False
    world.watch.signed_spends.clear()
    world.restart("node0")
    world.run(ms=20_000)
    view = request_proof(world, wallet, "after the restore")
    approve_proof(world, view, ["node0", "node1"])
    assert not world.run(lambda: view.final is not None, ms=10_000)
    assert world.node("node0").ticket(view.subject.request_id).judgement.codes == (ROLLBACK,)


@pytest.mark.parametrize("judge_type", [AlwaysAskingJudge, AskingJudge, OfflineJudge])
def test_every_kind_of_judge_asks_about_a_proof_and_refuses_it_without_the_rules(judge_type):
    world = PolicedWorld(BY_TREASURERS, people=TREASURERS)
    subject = request_proof(world, world.make_wallet()).subject
    seat = world.seats["node0"]
    judge = judge_type(world.roster, seat.identity.public, profile_of_texts, seat.chain)
    for record in seat.disk:
        judge.apply(read(record), record.wallet_id)
    replies = Replies(OwnerReply(True, world.now.wall_ms))
    assert judge.judge(subject, replies, world.now).codes == ("proof-unsupported",)
    judge.use_proofs(policy_judge)
    assert judge.judge(subject, replies, world.now).codes == ("policy-ask-people",)
