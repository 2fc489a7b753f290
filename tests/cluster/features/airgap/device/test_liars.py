# tier: all
"""With an honest coordinator, one malicious node or client cannot waste a round trip or exhaust a resource."""

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, SafeWorld, body, forged, needing
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from cluster.features.airgap.device.envelope import unwrap
from cluster.features.airgap.signer import MAX_RESERVED
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import header_of, seal_message
from cluster.protocol.messages.kinds import (
    NO_ID,
    Kind,
    OrderEntry,
    PartialSignatures,
    PolicyChange,
    SignedMessage,
)
from cluster.protocol.messages.spending.offline import BundleAnswer, BundleAsk, Outcome, SignedOffline
from cluster.protocol.wallets.scheme import Signer


def lies(world, name, lie, kind=Kind.RESERVED):
    """Make the node replace each message of this kind with those that `lie` returns for it."""

    def hook(one):
        if one.sender != name or one.kind is not kind:
            return [one]
        told = lie(SignedMessage(one.letter, one.signature))
        return [dataclasses.replace(one, letter=said.letter, signature=said.signature) for said in told]

    world.hook = hook


def entries(world, bundle):
    reserved = body(unwrap(bundle).bundle).reserved
    return {world.roster.name_of(header_of(one.letter).sender): body(one).entry for one in reserved}


def with_nonces(world, said, **changed):
    entry = body(said).entry
    return forged(world, said, entry=OrderEntry(entry.verdict, forged(world, entry.nonces, **changed)))


def as_if_offline(world, view, bundle, *, is_valid=True, **changed):
    """Have node1 answer a bundle as an air-gapped signer would, for its quorum with node0."""
    subject, found, seat = view.subject, entries(world, bundle), world.seats["node1"]
    others, tasks = [Signer(0, body(found["node0"].nonces).pubnonces)], subject.tasks(frozenset({0, 1}))
    pubnonces, psigs = seat.vault.sign_last(world.wallet, "", 1, others, tasks, world.entropy())
    named = {"session_id": subject.session_id((*others, Signer(1, pubnonces)))}
    nonces = forged(world, found["node1"].nonces, named, pubnonces=pubnonces, **changed)
    header = replace(header_of(nonces.letter), expires_at_ms=world.now.wall_ms + DAY_MS)
    given = PartialSignatures(psigs if is_valid else (b"\x01" * 32,), NO_ID)
    signed = seal_message(replace(header, kind=Kind.PARTIAL_SIGNATURES), given, seat.identity)
    answer = BundleAnswer((), found["node1"].verdict, (SignedOffline((0, 1), nonces, signed),))
    return seal_message(replace(header, kind=Kind.BUNDLE_ANSWER), answer, seat.identity)


@pytest.mark.parametrize("lie", ["two words", "expires at once"])
def test_a_node_spoils_no_bundle_by_what_it_reserves(lie):
    world = SafeWorld(policy=needing("role2")).with_wallet()

    def told(said):
        if lie == "two words":
            earlier = {"session_id": NO_ID, "sequence": header_of(said.letter).sequence - 1}
            return [forged(world, said, earlier), forged(world, said, entry=None)]
        return [with_nonces(world, said, expires_at_ms=world.now.wall_ms + 100)]

    view = world.asks()
    lies(world, "node1", told)
    lying = world.hook
    world.hook = lambda one: [dataclasses.replace(one, delay_ms=500)] if one.sender == "node0" else lying(one)
    bundle = world.export(view)
    assert len(bundle) < 12_000
    world.hand_in(world.visit(bundle))
    assert world.is_paid(view)


def test_nonces_that_cancel_another_s_spoil_only_their_own_quorum():
    world = SafeWorld(3, 4, policy=needing("role3")).with_wallet()
    view = world.asks()
    [nonce] = body(entries(world, world.export(view))["node1"].nonces).pubnonces
    negated = bytes(byte ^ (i % 33 == 0) for i, byte in enumerate(nonce))
    lies(world, "node0", lambda said: [with_nonces(world, said, pubnonces=(negated,))])
    answer = world.visit(world.export(view))
    world.switch_off("node0")
    assert world.hand_in(answer).outcome is Outcome.FINAL


@pytest.mark.parametrize("lie", ["false part", "expires at once", "unwanted"])
def test_a_node_that_plays_offline_uses_up_neither_nonces_nor_sessions(lie):
    world = SafeWorld(policy=needing("role2") if lie == "unwanted" else FRIENDS).with_wallet()
    lies(world, "node1", lambda said: [], Kind.NONCES)
    lying, view = world.hook, world.asks()
    bundle = world.export(view)
    world.hook = lambda one: (
        [dataclasses.replace(one, delay_ms=500)] if one.kind is Kind.ORDER else lying(one)
    )
    for _ in range(8):
        soon = {"expires_at_ms": world.now.wall_ms + 100} if lie == "expires at once" else {}
        answer = as_if_offline(world, view, bundle, is_valid=lie != "false part", **soon)
        world.errand(BundleAsk(answer=answer), "node1")
        for _ in range(5):
            world.advance(600_000)
            world.run(ms=1_000)
    job = world.coordinator.signing.jobs.whole[view.subject.request_id]
    assert lie == "expires at once" or not job.sessions
    world.later(0)
    assert world.hand_in(world.visit(bundle)).outcome is Outcome.FINAL


def test_a_flood_of_answers_pushes_out_only_its_maker_s():
    world = SafeWorld(policy=needing("role2")).with_wallet()
    view, honest = world.asks(), world.hook
    bundle = world.export(view)
    lies(world, "coord", lambda said: [], Kind.RESERVE)
    assert world.hand_in(world.visit(bundle)).outcome is Outcome.AWAITED
    for _ in range(4):
        answers = [as_if_offline(world, view, bundle) for _ in range(64)]
        flood = forged(world, answers[0], signed=tuple(body(one).signed[0] for one in answers))
        world.errand(BundleAsk(answer=flood), "node1")
    world.hook = honest
    assert world.is_paid(view)


def test_long_announcements_leave_space_for_all_else():
    world = SafeWorld().with_wallet()
    text = "#" * 255_000
    change = PolicyChange(2, NO_ID, NO_ID, 0, NO_ID, text, "", text, "", 0, in_doubt=False)

    def announce(turn):
        for _ in range(2):
            world.node("node1").board.sign(turn, StatementKind.POLICY_PROPOSAL, world.entropy(), change)

    world.perform("node1", world.node("node1").visited(announce, world.now, world.entropy()))
    world.run(ms=100)
    assert body(unwrap(world.visit(world.export(drill=world.entropy()))).answer).drilled


def test_one_client_cannot_use_up_the_nonce_slots_of_another():
    class Two(SafeWorld):
        clients = ("client", "till")

    world = Two(2, 2).with_wallet()

    def exported(at):
        psbt = payment(world.wallet, script=STRANGER, label=world.entropy().hex())
        request_id, step = world.seats[at].machine.request(world.wallet, psbt, "", world.now, world.entropy())
        world.perform(at, step)
        world.run(ms=20)
        return world.errand(BundleAsk(request=request_id.hex()), at).outcome is Outcome.READY

    assert sum(exported("till") for _ in range(MAX_RESERVED + 1)) == MAX_RESERVED
    assert exported("client")
