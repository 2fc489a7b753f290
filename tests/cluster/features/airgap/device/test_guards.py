"""The air-gapped signer's checks, each tested where no earlier check hides it."""

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, SafeWorld, body, forged, needing
from worlds.codes import has_code
from worlds.policed import FRIENDS

from cluster.errors import Refused, UsageError
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.signer.node.owner_commands import PolicyProposed


@pytest.fixture
def world():
    return SafeWorld(policy=needing("role2")).with_wallet()


def test_a_rejection_stops_what_was_signed_before(world):
    bundle = world.export(world.asks())
    world.visit(bundle)
    world.keepers["node2"].yes = False
    with pytest.raises(Refused, match="nothing more", check=has_code("offline-refused")):
        world.visit(bundle)


def test_nonces_count_only_with_their_maker_s_word_about_this_device(world):
    good = unwrap(world.export(world.asks())).bundle
    first, second = body(good).reserved
    entry = body(first).entry
    used = replace(entry, nonces=forged(world, entry.nonces, {"session_id": b"\x07" * 32}))
    for reserved in [
        (forged(world, first, entry=body(second).entry), forged(world, second, entry=entry)),
        (forged(world, first, entry=used), second),
        (forged(world, first, node=world.key("node1"), statement=None), second),
    ]:
        with pytest.raises(
            UsageError, match=r"not reserved|another bundle", check=has_code("invalid-bundle")
        ):
            world.visit(wrap(BundleEnvelope(forged(world, good, reserved=reserved))))


def test_only_a_coordinator_brings_a_bundle_without_payment(world):
    lie = forged(world, unwrap(world.export()).bundle, by="client", letters=())
    with pytest.raises(UsageError, match="a rescue", check=has_code("invalid-bundle")):
        world.visit(wrap(BundleEnvelope(lie)))


def test_one_witness_shortens_no_cooldown():
    looser = FRIENDS + "change: {cooldown: 48h}\n"
    world = SafeWorld(safe=looser.replace("sent: unlimited", "sent: 10_000sat")).with_wallet()
    world.round_trip(policy=PolicyProposed(looser))
    good = unwrap(world.export()).bundle
    first, second = body(good).reserved
    lie = forged(world, first, changes=(replace(body(first).changes[0], known_ms=9 * DAY_MS),))
    world.visit(wrap(BundleEnvelope(forged(world, good, reserved=(lie, second)))))
    assert world.keepers["node2"].visit.node.policies.own.pending
