"""An air-gapped signer refuses each faulty bundle for its own reason, and signs nothing.

The owner always gets the error `invalid-bundle`. The code of the check that failed is in the error's context.
"""

from types import SimpleNamespace

import pytest
from worlds.air_gapped import DAY_MS, SafeWorld, body, forged, needing
from worlds.world import Seat, TestIdentity

from cluster.errors import UsageError
from cluster.features.airgap.device import signing
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.features.airgap.protocol.bundles import read_answer
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import NO_ID, OrderEntry
from cluster.protocol.messages.spending.offline import Quorum
from cluster.signer.node.owner_commands import Freeze

OTHER_ID = b"\x07" * 32


def staged(world, *names):
    bundle = unwrap(world.export(world.asks(), *names)).bundle
    return SimpleNamespace(world=world, bundle=bundle, parts=body(bundle))


@pytest.fixture(scope="module")
def alone():
    """A bundle for node2, the only air-gapped signer of three nodes."""
    return staged(SafeWorld(policy=needing("role2")).with_wallet())


@pytest.fixture(scope="module")
def last():
    """A bundle for node2, which signs after node1. Both are air-gapped."""
    world = SafeWorld(away=2).with_wallet()
    view = world.asks()
    world.round_trip(view, "node1", "node2")
    bundle = unwrap(world.export(view, "node2", "node1")).bundle
    return SimpleNamespace(world=world, bundle=bundle, parts=body(bundle))


def assert_refused(scene, code, **changes):
    with pytest.raises(UsageError) as caught:
        scene.world.visit(wrap(BundleEnvelope(forged(scene.world, scene.bundle, **changes))))
    assert (caught.value.code, caught.value.__context__.code) == ("invalid-bundle", code)
    assert not scene.world.signed("node2")


def with_nonces(scene, index, **changes):
    """Return the online nodes' reports, with changes to the nonce message of one."""
    reports = list(scene.parts.reserved)
    entry = body(reports[index]).entry
    changed = OrderEntry(entry.verdict, forged(scene.world, entry.nonces, **changes))
    reports[index] = forged(scene.world, reports[index], entry=changed)
    return tuple(reports)


@pytest.mark.parametrize(
    ("code", "quorums"),
    [
        ("bundle-quorum", ()),
        ("order-signers", (Quorum(()),)),
        ("order-signers", (Quorum((0, 0)),)),
        ("order-signers", (Quorum((2,)),)),
    ],
)
def test_the_signers_must_be_a_quorum_with_this_device(alone, code, quorums):
    assert_refused(alone, code, quorums=quorums)


def test_this_device_must_be_among_the_air_gapped_signers(alone):
    assert_refused(alone, "order-signers", offline=(0, 1), quorums=(Quorum(()),))


def test_each_online_signers_approval_must_be_in_the_bundle(alone):
    assert_refused(alone, "approval-missing", reserved=(), quorums=(Quorum((0,)),))


def test_a_quorum_must_meet_the_conditions_of_this_devices_policy():
    scene = staged(SafeWorld(policy=needing("role2"), safe=needing("role1")).with_wallet())
    assert_refused(scene, "bundle-quorum", quorums=(Quorum((0,)),))


def test_a_bundle_must_come_from_a_member_and_be_for_this_device(alone):
    alone.world.seats["stranger"] = Seat("stranger", TestIdentity("stranger"))
    assert_refused(alone, "bundle-stranger", by="stranger", letters=())
    for name in ("client", "node0"):
        assert_refused(alone, "bundle-addressee", header={"addressee": alone.world.key(name)})
    assert_refused(alone, "letter-cluster", header={"cluster_id": OTHER_ID})


def test_only_a_coordinator_sends_a_bundle_without_a_request(alone):
    assert_refused(alone, "rescue-only", by="client", header={"request_id": NO_ID}, letters=(), reserved=())


def test_a_bundle_carries_the_one_request_that_it_names(alone):
    assert_refused(alone, "bundle-mixed", letters=())
    assert_refused(alone, "bundle-mixed", letters=alone.parts.letters[-1:] * 2)
    for_another_node = forged(alone.world, alone.parts.letters[-1], {"addressee": alone.world.key("node0")})
    assert_refused(alone, "bundle-mixed", letters=(for_another_node,))


def test_each_report_is_an_online_nodes_own_for_this_bundle(alone):
    world, (first, second) = alone.world, alone.parts.reserved
    for code, report in [
        ("reserved-stranger", forged(world, first, by="coord")),
        ("bundle-mixed", second),
        ("bundle-mixed", forged(world, first, {"request_id": OTHER_ID})),
        ("bundle-mixed", forged(world, first, node=world.key("node1"))),
        ("bundle-mixed", forged(world, first, entry=body(second).entry)),
    ]:
        assert_refused(alone, code, reserved=(report, second))


def test_an_online_nodes_nonces_must_be_unused_valid_and_unexpired(alone):
    assert_refused(alone, "bundle-mixed", reserved=with_nonces(alone, 0, header={"session_id": OTHER_ID}))
    assert_refused(alone, "order-nonces", reserved=with_nonces(alone, 0, pubnonces=(bytes(66),)))
    expired = with_nonces(alone, 0, expires_at_ms=alone.parts.made_at_ms - 1)
    assert_refused(alone, "order-nonces-expired", reserved=expired)


def test_nonces_that_cancel_each_other_get_no_signature():
    scene = staged(SafeWorld(3, 3).with_wallet())
    [nonce] = body(body(scene.parts.reserved[0]).entry.nonces).pubnonces
    negated = b"".join(bytes([point[0] ^ 1]) + point[1:] for point in (nonce[:33], nonce[33:]))
    assert_refused(scene, "order-nonces", reserved=with_nonces(scene, 1, pubnonces=(negated,)))


@pytest.mark.parametrize(
    ("code", "change"),
    [
        ("bundle-mixed", {"by": "client"}),
        ("bundle-mixed", {"by": "node0"}),
        ("bundle-mixed", {"header": {"request_id": OTHER_ID}}),
        ("order-nonces", {"pubnonces": ()}),
        ("order-nonces", {"pubnonces": (bytes(66),)}),
    ],
)
def test_a_cosigners_nonces_must_be_its_own_valid_ones_for_this_request(last, code, change):
    [nonces] = last.parts.quorums[0].nonces
    assert_refused(last, code, quorums=(Quorum((), (forged(last.world, nonces, **change),)),))


def test_a_cosigner_has_one_set_of_nonces_in_a_quorum(last):
    assert_refused(last, "bundle-mixed", quorums=(Quorum((), last.parts.quorums[0].nonces * 2),))


def test_the_policy_is_checked_again_before_each_signature(monkeypatch):
    scene = staged(SafeWorld(policy=needing("role2")).with_wallet())
    without_larger = signing._without_larger

    def freeze_first(quorums):
        scene.world.keepers["node2"].visit.apply_owner_command(Freeze(scene.world.wallet.wallet_id, DAY_MS))
        return without_larger(quorums)

    monkeypatch.setattr(signing, "_without_larger", freeze_first)
    assert_refused(scene, "policy-changed")


def test_an_answer_must_be_a_nodes_own_for_one_request():
    scene = staged(SafeWorld(policy=needing("role2")).with_wallet())
    world = scene.world
    answer = unwrap(world.visit(wrap(BundleEnvelope(scene.bundle)))).answer
    verdict = body(answer).verdict
    for code, wrong in [
        ("answer-stranger", forged(world, answer, by="client")),
        ("bundle-mixed", forged(world, answer, verdict=forged(world, verdict, {"request_id": OTHER_ID}))),
        ("bundle-mixed", forged(world, answer, verdict=forged(world, verdict, by="node0"))),
    ]:
        with pytest.raises(BadMessage) as refused:
            read_answer(wrong, world.roster)
        assert refused.value.code == code
