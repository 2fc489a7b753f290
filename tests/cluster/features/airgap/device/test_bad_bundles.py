# tier: all
"""Altered, old, mixed and swapped bundles are rejected with an error before the owner is asked."""

from contextlib import suppress
from itertools import permutations
from random import Random

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, SafeWorld, body, forged, needing
from worlds.codes import has_code

from cluster.errors import ClusterError, UsageError
from cluster.features.airgap.device.envelope import AnswerEnvelope, BundleEnvelope, unwrap, wrap
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, seal_message, stored_message
from cluster.protocol.messages.kinds import (
    NO_ID,
    Decision,
    Kind,
    NonceRequest,
    Order,
    OrderEntry,
    SignedMessage,
)
from cluster.protocol.messages.spending.offline import BundleAsk, Outcome, Quorum


@pytest.fixture
def world():
    return SafeWorld(policy=needing("role2")).with_wallet()


def flipped(data, random):
    at = random.randrange(len(data))
    return data[:at] + bytes([data[at] ^ 1 << random.randrange(8)]) + data[at + 1 :]


def spoiled(signed, random):
    return SignedMessage(flipped(signed.letter, random), signed.signature)


def altered(world, good, random):
    """Alter a bundle in transit, with a new checksum, and inside, as the coordinator or a node could."""
    bundle = body(good)
    propose, (first, second) = bundle.letters[-1], bundle.reserved
    entry = body(first).entry
    for _ in range(25):
        yield spoiled(good, random)
        yield forged(world, good, reserved=(spoiled(first, random), second))
        yield forged(
            world, good, letters=(forged(world, propose, request=spoiled(body(propose).request, random)),)
        )
        lie = OrderEntry(entry.verdict, spoiled(entry.nonces, random))
        yield forged(world, good, reserved=(forged(world, first, entry=lie), second))
    lies = [OrderEntry(forged(world, entry.verdict, decision=one), entry.nonces) for one in Decision if one]
    lies += [OrderEntry(forged(world, entry.verdict, spend_id=NO_ID), entry.nonces), None, body(second).entry]
    lies += [
        OrderEntry(entry.verdict, forged(world, entry.nonces, pubnonces=one)) for one in [(), (bytes(66),)]
    ]
    for lie in lies:
        yield forged(world, good, reserved=(forged(world, first, entry=lie), second))
    for quorum in [
        Quorum(()),
        Quorum((2,)),
        Quorum((0, 0)),
        Quorum((7,)),
        Quorum((0,), (entry.nonces,)),
        Quorum((), (entry.nonces,)),
    ]:
        yield forged(world, good, quorums=(quorum,))
    yield forged(world, good, quorums=())
    ask = replace(stored_message(propose).header, kind=Kind.NONCE_REQUEST, sequence=2**40)
    yield forged(
        world, good, letters=(propose, seal_message(ask, NonceRequest(0), world.seats["coord"].identity))
    )


def mixed(world, goods):
    for one, other in permutations(goods, 2):
        mine, its = body(one), body(other)
        yield forged(world, one, letters=its.letters)
        yield forged(world, one, letters=mine.letters + its.letters)
        yield forged(world, one, reserved=its.reserved)
        yield forged(world, one, reserved=(mine.reserved[0], its.reserved[1]))
        stolen = forged(world, mine.reserved[0], entry=body(its.reserved[0]).entry)
        yield forged(world, one, reserved=(stolen, mine.reserved[1]))


def swapped(world, good):
    yield from (forged(world, good, {"addressee": world.key(name)}) for name in ("node0", "node1", "client"))
    yield from (forged(world, good, {key: b"\x07" * 32}) for key in ("cluster_id", "wallet_id", "request_id"))
    yield from body(good).reserved
    yield forged(world, good, reserved=tuple(forged(world, one, by="coord") for one in body(good).reserved))
    for name in ("node0", "client"):  # these may carry only a rescue
        yield forged(world, good, by=name, letters=(forged(world, body(good).letters[-1], by=name),))


def test_more_than_two_hundred_are_each_refused_with_a_sentence(world):
    random, keeper = Random(1), world.keepers["node2"]
    old = [world.export(world.asks(label=f"expired {i}")) for i in range(5)] + [world.export(None, "node2")]
    world.later(8 * DAY_MS)
    view = world.asks()
    for _ in range(5):
        old.append(world.export(view))
        world.run(ms=1_000)
    answer = unwrap(world.visit(world.export(view))).answer
    goods = [unwrap(world.export(world.asks(label=str(i)))).bundle for i in range(4)]
    file = wrap(BundleEnvelope(goods[0]))
    damaged = [flipped(file, random) for _ in range(20)] + [file[:size] for size in (0, 5, 13, 17, 900, -1)]
    messages = [*altered(world, goods[0], random), *mixed(world, goods), *swapped(world, goods[0]), answer]
    bad = [*old, *damaged, *(wrap(BundleEnvelope(one)) for one in messages)]
    assert len(set(bad)) >= 200
    before = (keeper.asked, world.signed("node2"))
    for bundle in bad:
        with pytest.raises(ClusterError, match=r"\Athis [^\n]{20,220}\Z"):
            world.visit(bundle)
    assert (keeper.asked, world.signed("node2")) == before
    assert {world.hand_in(world.visit(wrap(BundleEnvelope(one)))).outcome for one in goods} == {Outcome.FINAL}


def test_a_date_far_ahead_does_not_shut_the_device(world):
    empty = unwrap(world.export(None, "node2")).bundle
    world.visit(wrap(BundleEnvelope(forged(world, empty, made_at_ms=2**43, letters=()))))
    view = world.asks()
    with pytest.raises(UsageError, match="--older", check=has_code("bundle-outdated")):
        world.round_trip(view)
    assert world.round_trip(view, older=True).outcome is Outcome.FINAL
    assert world.round_trip(world.asks(label="next")).outcome is Outcome.FINAL


def test_whatever_its_own_maker_alters_breaks_neither_end():
    world, random = SafeWorld(away=2).with_wallet(), Random(2)
    view = world.asks()
    first = unwrap(world.visit(world.export(view, "node1", "node2"), "node1")).answer
    world.hand_in(wrap(AnswerEnvelope(first)))
    bundle = world.export(view, "node2", "node1")
    answer = unwrap(world.visit(bundle)).answer

    def again(signed, name):
        message = flipped(signed.letter, random)
        return SignedMessage(message, world.seats[name].identity.sign(SIGNATURE_DOMAIN + message))

    outcomes = set()
    for _ in range(60):
        with suppress(ClusterError):
            world.visit(wrap(BundleEnvelope(again(unwrap(bundle).bundle, "coord"))))
        [part] = body(answer).signed
        for key in ("nonces", "psigs"):
            lie = forged(world, answer, signed=(replace(part, **{key: again(getattr(part, key), "node2")}),))
            outcomes.add(world.errand(BundleAsk(answer=lie)).outcome)
        held = body(first).held[0]
        lie = forged(world, first, held=(replace(held, nonces=again(held.nonces, "node1")),))
        outcomes.add(world.errand(BundleAsk(answer=lie)).outcome)
    assert outcomes == {Outcome.SENSELESS, Outcome.NEXT_SIGNER}
    assert len(world.signed("node2")) == 1


def test_reserved_nonces_serve_only_the_session_that_the_offline_node_signed(world):
    view = world.asks()
    bundle = unwrap(world.export(view)).bundle
    answer = body(unwrap(world.visit(wrap(BundleEnvelope(bundle)))).answer)
    mine, other = (body(one).entry for one in body(bundle).reserved)
    with_me, with_other = (OrderEntry(answer.verdict, one.nonces) for one in answer.signed)
    fresh = OrderEntry(answer.verdict, forged(world, with_me.nonces, {"session_id": NO_ID}))
    header = replace(stored_message(bundle).header, kind=Kind.ORDER, addressee=world.key("node0"))
    for entries in [(mine, with_other), (mine, other, with_me), (mine, fresh), (mine, with_me)]:
        assert not world.signed("node0")
        order = seal_message(
            replace(header, boot_id=world.entropy()[:16]), Order(entries), world.seats["coord"].identity
        )
        step = world.node("node0").receive(
            header.sender, order.letter, order.signature, world.now, world.entropy()
        )
        world.perform("node0", step)
    assert len(world.signed("node0")) == 1


def test_a_rescuer_names_no_other_request_than_it_brings(world):
    good, keeper = unwrap(world.export(world.asks())).bundle, world.keepers["node2"]
    keeper.yes = False
    world.visit(wrap(BundleEnvelope(good)))
    keeper.yes, propose = True, body(good).letters[-1]
    for named in ("wallet_id",), ("wallet_id", "request_id"):
        harmless = forged(world, body(propose).request, dict.fromkeys(named, b"\x07" * 32))
        lie = forged(
            world, good, by="client", letters=(forged(world, propose, by="client", request=harmless),)
        )
        with pytest.raises(UsageError, match="several bundles", check=has_code("invalid-bundle")):
            world.visit(wrap(BundleEnvelope(lie)))


def test_nonces_that_name_some_session_stall_no_ordinary_order(world):
    """A coordinator of release 1 relays them, and an honest node would be blamed if it did not reply."""
    view = world.asks()
    bundle = unwrap(world.export(view)).bundle
    answer = body(unwrap(world.visit(wrap(BundleEnvelope(bundle)))).answer)
    job, me = world.coordinator.signing.jobs.whole[view.subject.request_id], world.key("node0")
    header = replace(stored_message(bundle).header, kind=Kind.ORDER, addressee=me)
    for verdict in (forged(world, answer.verdict, expires_at_ms=0), answer.verdict):
        assert not world.signed("node0"), "it makes no old approval good"
        order = Order(
            (OrderEntry(job.verdicts[me][1], job.nonces[me][1]), OrderEntry(verdict, answer.signed[0].nonces))
        )
        said = seal_message(
            replace(header, boot_id=world.entropy()[:16]), order, world.seats["coord"].identity
        )
        step = world.node("node0").receive(
            header.sender, said.letter, said.signature, world.now, world.entropy()
        )
        world.perform("node0", step)
    assert len(world.signed("node0")) == 1
