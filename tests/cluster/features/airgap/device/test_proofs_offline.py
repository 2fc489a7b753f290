# tier: all
"""An air-gapped signer shows a proof that it has read itself, and signs it only after its owner's checks."""

from types import SimpleNamespace

import pytest
from click.testing import CliRunner
from worlds.air_gapped import Keeper, SafeWorld
from worlds.message_proofs import approve_proof, signatures_of
from worlds.proof_texts import IMITATION, PLAIN, part

from assent._client.airgap.answers import _signed
from assent.cli.offline.prompts import OwnerPrompts
from cluster.admin.signing.proof_shown import proof_lines, proof_of
from cluster.errors import Refused, Waiting
from cluster.features.airgap.coordinator.statements import _earlier_coins
from cluster.protocol.messages.spending.offline import ROUND_TRIP_MS, Outcome
from cluster.protocol.requests.proof_requests import write_claim
from taproot import Claim
from taproot.messages.message_proofs import verify_message


def asked(world, text=PLAIN, size=1):
    claim = Claim(text, tuple(part(0, size)))
    view = world.request(world.wallet, write_claim(claim), life_ms=ROUND_TRIP_MS)
    world.run(ms=1_500)
    approve_proof(world, view, world.online)
    world.run(ms=1_500)
    return view


@pytest.fixture
def screen(monkeypatch):
    """Put the real prompts in place of the scripted owner, and return the lines that they print."""
    told = []

    def prompts(keeper):
        node, premises = keeper.visit.node, keeper.visit.premises
        signer = SimpleNamespace(premises=premises, party=SimpleNamespace(need_roster=lambda: node.roster))
        return OwnerPrompts(SimpleNamespace(talk=lambda text, _: told.append(text), verbose=False), signer)

    monkeypatch.setattr(Keeper, "shown", lambda keeper, *what: prompts(keeper).shown(*what))
    monkeypatch.setattr(Keeper, "confirms", lambda keeper, ticket: prompts(keeper).confirms(ticket))
    return told


def visit(world, bundle, *typed):
    with CliRunner().isolation(input="".join(f"{line}\n" for line in typed)):
        return world.visit(bundle)


@pytest.mark.parametrize("scheme", ["frost", "musig2"])
@pytest.mark.parametrize("size", [1, 250])
def test_a_proof_makes_the_round_trip(screen, scheme, size):
    world, text = SafeWorld(3, scheme=scheme).with_wallet(), IMITATION.ljust(990, "x")
    view = asked(world, text, size)
    address = world.wallet.public.address(*part(0, 1))
    reply = world.hand_in(visit(world, world.export(view), "yes", address[-6:]))
    assert "\n".join(f"  {line}" for line in proof_lines(proof_of(view.subject))) in "\n".join(screen)
    assert reply.outcome is Outcome.FINAL and _signed(view.subject, reply.transaction).txid == b""
    assert world.is_paid(view) and len(signatures := signatures_of(view)) == size
    assert all(verify_message(it, text, signatures[it]) for it in (address, [*signatures][-1]))


def test_another_address_or_a_mere_y_signs_nothing_and_no_refuses(screen):
    world = SafeWorld(3).with_wallet()
    bundle = world.export(asked(world))
    other = world.wallet.public.address(*part(1, 1))[-6:]
    for typed in (["y"] * 3, ["yes", *[other] * 3]):
        with pytest.raises(Refused) as refused:
            visit(world, bundle, *typed)
        assert refused.value.code == "payment-mismatch"
    assert world.hand_in(visit(world, bundle, "no")).outcome is Outcome.REFUSED
    assert world.signed("node2") == []


def test_an_open_or_signed_proof_leaves_other_bundles_as_they_were():
    world = SafeWorld(3).with_wallet()
    signed, _ = asked(world), asked(world, "a secret challenge")
    assert world.round_trip(signed).outcome is Outcome.FINAL
    payment = world.asks()
    for bundle in (world.export(), world.export(payment)):
        assert b"proof\xff" not in bundle and b"secret" not in bundle
    jobs = world.seats["coord"].machine.signing.jobs
    assert signed.subject.request_id in jobs.ended
    assert not any(_earlier_coins(jobs, jobs.whole[payment.subject.request_id], world.key("node2"), 0))
    assert world.round_trip(payment).outcome is Outcome.FINAL


def test_nonces_that_are_reserved_for_proofs_leave_room_for_a_payment(monkeypatch):
    monkeypatch.setattr("cluster.features.airgap.signer.MAX_RESERVED", 1)
    world = SafeWorld(3).with_wallet()
    world.export(asked(world))
    with pytest.raises(Waiting):
        world.export(asked(world, "one too many"))
    assert world.round_trip(world.asks()).outcome is Outcome.FINAL
