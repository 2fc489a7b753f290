# tier: all
"""The host forwards what members allow, and fails the rest as BOLT 4 says, without an entry where it can."""

from hashlib import sha256

import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.forwarding_host import FEE_MSAT, MSAT, Router
from worlds.nested import fresh

from cluster.features.channels.host.forwarding import probes
from cluster.features.channels.host.forwarding.forward_batches import WAIT_MS
from cluster.features.channels.host.forwarding.forwarder import ADD_MS
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.route_terms import own_alias
from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.orders import Refused
from cluster.signer.node.owner_commands import Freeze
from lightning.gossip.verifying import is_signed_by
from lightning.log.closing_duty import locks_left
from lightning.log.steps import Sign, StartForward
from lightning.log.tags import Tag
from lightning.onion.codes import UPDATE, Code
from lightning.onion.payloads import forward_payload
from lightning.wire import messages as wire
from lightning.wire.codec import write_records
from policy.judging.lightning.channel_tags import NO_ROUTING, ROUTING_IN_TIME, ROUTING_RANGE

TEMPORARY = Code.TEMPORARY_CHANNEL_FAILURE


@pytest.fixture
def world():
    return Router()


def entered(world):
    return sum(isinstance(step, StartForward) for entry in world._entries.values() for step in entry.steps)


def told(world):
    return [it.text for it in world.seats[HOST].told if it.code == Trouble.NOT_FORWARDED]


def refused(world, code, tag, **terms):
    """Check that we fail a forward before the log has it, and return the failure."""
    before, count, sent = entered(world), world.forwarder.refusals[tag], world.offer(**terms)
    world.wait(lambda: sent.result)
    assert sent.failure[:2] == (0, code), (terms, world.forwarder.last_refusal)
    assert world.forwarder.refusals[tag] == count + 1, world.forwarder.last_refusal
    assert entered(world) == before and any(tag in text for text in told(world))
    assert not code & UPDATE or is_signed_by(world.node_id, wire.decode_message(sent.failure.update))
    return sent.failure


def test_a_forward_takes_six_entries_and_no_wait_and_earns_its_fee(world):
    assert (sent := world.forward(scid=world.scid)).result == sent.preimage
    height, began_ms = world.state.height, world.now.monotonic_ms
    for _ in range(probes.MAX_PASSES):
        assert (sent := world.forward()).result == sent.preimage
    assert world.state.height - height <= 6 * probes.MAX_PASSES and world.now.monotonic_ms - began_ms < 3_000
    assert world.gains_msat() == (7 * (MSAT + FEE_MSAT), -7 * MSAT)
    assert not world.hosted().parts.shelves["bursts"].open


def test_forwards_wait_for_places_and_for_the_open_sum_beside_our_own_payments(world):
    for open_sats, count in ((500_000, 10), (6_000, 2)):
        world.allow(open_sats=open_sats)
        sent = [world.offer(back=bool(i % 2), sign=i >= count - 2) for i in range(count)]
        assert world.pay_invoice(world.peer_invoice(MSAT)[0]).preimage
        world.wait_quiet()
        assert all(it.result == it.preimage for it in sent)
    assert sum(world.gains_msat()) == 12 * FEE_MSAT - 2 * MSAT


@pytest.mark.parametrize(("is_late", "sizes"), [(False, [8, 8, 1]), (True, [3, 8, 6])])
def test_a_burst_that_begins_with_a_few_goes_on_in_full_batches(world, is_late, sizes):
    height, sent = world.state.height, [world.offer(sign=i == 2) for i in range(3)]
    world.wait(lambda: world.state.forwards if is_late else world.state.height > height)
    sent += [world.offer(sign=i == 13) for i in range(14)]
    assert world.run(lambda: all(it.result == it.preimage for it in sent), ms=WAIT_MS)
    world.wait_quiet()
    steps = (step for entry in world._entries.values() if entry.height > height for step in entry.steps)
    signs = (it for it in steps if isinstance(it, Sign) and it.channel == world.ids[world.down])
    assert [len(it.updates) for it in signs] == [*sizes, 0]


def test_a_forward_that_its_payee_holds_delays_a_burst_only_for_a_moment(world):
    world.held()
    world.down.network.is_holding = False
    sent = [world.offer(sign=i == 7) for i in range(8)]
    assert world.run(lambda: all(it.result == it.preimage for it in sent), ms=3 * WAIT_MS)


def test_bad_terms_fail_before_the_log(world, monkeypatch):
    monkeypatch.setattr(probes, "BURST_SHARE", 1)
    cheap = refused(world, Code.FEE_INSUFFICIENT, NO_ROUTING, fee_msat=FEE_MSAT - 1)
    assert int.from_bytes(cheap.data[:8]) == MSAT + FEE_MSAT - 1
    refused(
        world, Code.FEE_INSUFFICIENT, NO_ROUTING, payload=forward_payload(2**64 - 1, 2**32 - 1, world.scid)
    )
    for scid in (2**64 - 1, own_alias(world.ids[world.up])):
        refused(world, Code.UNKNOWN_NEXT_PEER, Trouble.UNKNOWN, scid=scid)
    refused(world, Code.AMOUNT_BELOW_MINIMUM, Tag.ROUTING_BALANCED, msat=2_999_999)
    refused(world, Code.INCORRECT_CLTV_EXPIRY, Tag.ROUTING_CLTV_DELTA, delta=287)
    for blocks in (11, -5):
        refused(world, Code.EXPIRY_TOO_SOON, ROUTING_IN_TIME, blocks=blocks)
    refused(world, Code.EXPIRY_TOO_FAR, ROUTING_IN_TIME, blocks=2_017 - 288)
    refused(world, TEMPORARY, Tag.RESERVE, msat=299_000_000)
    refused(
        world,
        Code.INVALID_ONION_BLINDING,
        NO_ROUTING,
        payload=write_records([(10, b"x"), (12, world.node_id)]),
    )
    for payload in (
        b"\x02\x09",
        forward_payload(MSAT, 1, 1)[:-10],
        forward_payload(MSAT, 1, 1) + b"\x14\x00",
    ):
        assert world.forward(payload=payload).failure[:2] == (0, Code.INVALID_ONION_PAYLOAD)
    assert len(told(world)) == len(world.forwarder.refusals) and not world.down.received
    for blocks in (12, 2_016 - 288):
        assert (sent := world.forward(3_000_000, blocks=blocks)).result == sent.preimage


def test_what_policies_forbid_fails_before_the_log(world):
    assert world.allow(ids=()).forward().result == Code.UNKNOWN_NEXT_PEER and not told(world)
    refused(world.allow(ids=(fresh(), world.ids[world.down])), Code.UNKNOWN_NEXT_PEER, NO_ROUTING)
    for limits in ({"least": 295_000}, {"most": 305_006}, {"open_sats": 5_000}):
        refused(world.allow(**limits), TEMPORARY, ROUTING_RANGE)
    world.answer(world.node_names[0], Freeze(world.wallet.wallet_id))
    refused(world.allow(), TEMPORARY, NO_ROUTING)


def test_no_htlc_goes_to_a_peer_that_is_silent_or_offline_or_closing(world):
    world.answers_pings = False
    refused(world, TEMPORARY, Trouble.PEER_UNREACHABLE)
    world.is_peer_up = False
    world.cut()
    world.run(ms=15_000)
    refused(world, TEMPORARY, Trouble.PEER_UNREACHABLE)
    world.connect()
    world.down.shut_down()
    world.wait(lambda: world.down.closes)
    refused(world, Code.PERMANENT_CHANNEL_FAILURE, Trouble.WRONG_PHASE)


def test_a_ninth_forward_fails_and_the_others_settle_although_forwarding_is_off_by_then(world):
    world.down.network.is_holding = True
    sent = [world.offer(sign=i == 7) for i in range(8)]
    world.wait(lambda: len(world.down.network.held) == 8)
    refused(world, TEMPORARY, Trouble.TOO_MANY)
    world.allow(ids=()).down.release()
    world.wait_quiet()
    assert all(it.result == it.preimage for it in sent)


def test_a_refusal_a_false_verdict_or_silence_ends_the_forward_and_closes_nothing(world):
    for lie, tag, least_ms in [
        (lambda reply: Refused(ROUTING_RANGE, "no"), ROUTING_RANGE, 0),
        (lambda reply: replace(reply, verdict=replace(reply.verdict, member=1)), Trouble.MEMBER_FAULT, 0),
        (lambda reply: None, Trouble.MEMBERS_ASLEEP, ADD_MS),
    ]:
        world.tamper = lambda member, order, reply, lie=lie: (
            lie(reply) if member == 0 and isinstance(order, AskForward) else reply
        )
        began_ms = world.now.monotonic_ms
        assert world.forward().result == TEMPORARY and (least_ms or tag in told(world)[-1])
        assert least_ms <= world.now.monotonic_ms - began_ms < least_ms + 3_000
    assert entered(world) == 3 and not world.state.forwards and not world.down.received
    world.tamper = None
    assert (sent := world.forward()).result == sent.preimage


def test_failures_beyond_us_reach_the_payer_and_use_a_bounded_part_of_the_book():
    world = Router(books=3)
    before, network = locks_left(world.channel), world.down.network
    assert world.forward(secret=fresh()).failure[:2] == (1, Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS)
    malformed = world.forward(payee=network.node()).failure
    assert malformed == (0, Code.INVALID_ONION_HMAC, sha256(world.down.received[-1].onion).digest())
    network.route = lambda add: [wire.UpdateFailHtlc(add.channel_id, add.id, b"short")]
    assert world.forward().failure[:2] == (0, TEMPORARY)
    network.route = lambda add: [wire.UpdateFailMalformedHtlc(add.channel_id, add.id, bytes(32), 0xFFFF)]
    assert world.forward().failure[:2] == (0, Code.INVALID_ONION_KEY)
    del network.route
    world.restart_host()
    refused(world, TEMPORARY, Trouble.TOO_MANY)
    assert before - locks_left(world.channel) == probes.burst_of(world.channel) and world.gains_msat() == (
        0,
        0,
    )
    assert not world.hosted().parts.shelves["forward-reasons"].open
    world.up = world.add_peer()
    world.ids[world.up] = world.channel_id
    assert (sent := world.allow().forward()).result == sent.preimage


def test_a_forward_ends_the_wait_of_a_probe_in_either_channel(world):
    for peer in world.ids:
        world.use(peer)
        for _ in range(probes.burst_of(world.channel) // 2):
            world.exchange(1)
        peer.add(1)
    world.run(ms=500)
    sent = world.offer()
    assert world.run(lambda: sent.result == sent.preimage, ms=4_000)
