# tier: all
"""One false lock stops its maker's invoices until the owners resume it, and nobody else can cause or end that."""

from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from worlds import unstored
from worlds.channel_members import HOST, fresh
from worlds.channels import Cluster
from worlds.receivers import Shop

from assent._client.channels.status.health import health_of, receiver_health
from cluster.features.channels.admin.hosted import hosted_health
from cluster.features.channels.protocol.clients.payments import AddInvoices
from cluster.features.channels.protocol.clients.receivable import Sale
from cluster.features.channels.protocol.false_locks import FALSE_LOCK
from cluster.features.channels.protocol.members.orders import Opening
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.protocol.records.members import Resumed
from cluster.signer.node.owner_commands import Suspend
from curve import Point, SecretScalar
from frost.locks import make_lock
from lightning.preimages import InvoiceLock, hash_of, invoice_label

MSAT = 5_000_000


def of_another_preimage(key, msat, entropy):
    secret, payment_hash = SecretScalar.from_bytes(entropy), fresh()
    lock = make_lock(secret, Point.from_bytes(key), invoice_label(key, payment_hash, msat), fresh())
    return InvoiceLock(payment_hash, msat, lock)


def to_another_key(key, msat, entropy):
    """No openings open this lock, just as if a member had spoiled its own."""
    secret, payment_hash = SecretScalar.from_bytes(entropy), hash_of(entropy)
    lock = make_lock(secret, Point.GENERATOR, invoice_label(key, payment_hash, msat), fresh())
    return InvoiceLock(payment_hash, msat, lock)


def pay_falsely(world, make=to_another_key):
    new = replace(world.new_invoice(MSAT), lock=make(world.group.key, MSAT, fresh()))
    [invoice] = world.ask_news(AddInvoices((new,))).invoices
    world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.wait(lambda: is_stopped(world))
    return invoice


def is_stopped(world, seat="client"):
    return world.seats[seat].identity.public in world.hosted().parts.false_locks


def alarms(world):
    [health] = hosted_health(world.coordinator)
    return [finding for finding in health.findings if finding.code == FALSE_LOCK]


def suspend(world, *names):
    for name in names:
        world.answer(name, Suspend(world.seats["client"].identity.public))
    world.run(ms=200)


def resume(world, *names):
    record = Resumed(world.now.wall_ms, world.seats["client"].identity.public)
    for name in names:
        step = world.node(name).visited(lambda turn: turn.store(record), world.now, world.entropy())
        world.perform(name, step)
    world.run(ms=16_000)


@pytest.mark.parametrize("make", [of_another_preimage, to_another_key])
def test_it_is_proved_while_a_member_is_off_and_its_alarm_outlasts_a_restart(make):
    world = Cluster(3, 4).accept()
    world.stop("node3")
    pay_falsely(world, make)
    assert [notice.code for notice in world.seats[HOST].told].count(FALSE_LOCK) == 1
    world.snapshot(HOST)
    world.restart(HOST)
    world.wait(lambda: world.hosted().parts.log.is_working)
    [alarm] = alarms(world)
    assert "`assent member suspend client`" in alarm.do and "`assent member resume client`" in alarm.do
    assert alarm in health_of(world.wallet, world.roster, world.status(), None).findings
    assert world.ask_news(AddInvoices((world.new_invoice(MSAT),))).refused.tag == FALSE_LOCK
    assert FALSE_LOCK in str(unstored.sign(world)[0])


def test_earlier_invoices_fail_in_the_next_channel_until_two_owners_have_resumed_their_client():
    world = Cluster(3, 4, books=2).accept()
    [public] = unstored.sign(world)
    earlier = world.invoice(MSAT), SimpleNamespace(invoice=public.text)
    pay_falsely(world)
    world.close(force=True)
    world.wait(lambda: world.blocks.mempool)
    world.mine(6)
    world.peer.forget()
    world.accept()
    assert [world.be_paid(invoice) for invoice in earlier] == [[unstored.FAILED]] * 2
    suspend(world, "node0", "node1")
    assert not alarms(world)
    resume(world, "node0")  # as a hostile member could claim
    assert is_stopped(world) and alarms(world)
    resume(world, "node1")
    world.run(ms=60_000)  # the false lock is tried again, since the log still has it
    assert world.hosted().parts.records.state.accepted and not alarms(world)
    assert all(isinstance(world.be_paid(invoice)[0], bytes) for invoice in earlier)


def test_the_false_invoice_closes_no_second_channel_after_its_client_is_resumed():
    world = Cluster(3, 4, books=2).accept()
    invoice = pay_falsely(world)
    world.close(force=True)
    world.wait(lambda: world.blocks.mempool)
    for _ in range(4):
        world.mine(1_100)
        world.run(ms=5_000)
    assert not world.hosted().parts.records.state.accepted
    world.peer.forget()
    world.accept()
    suspend(world, "node0", "node1")
    resume(world, "node0", "node1")
    assert not is_stopped(world)
    assert world.be_paid(invoice) == [unstored.FAILED]


@pytest.mark.parametrize("proof", ["its own", "none", "made up"])
def test_a_member_that_spoils_its_opening_stops_no_honest_client(proof):
    world, asked = Cluster(3, 4).accept(), []
    invoice = world.invoice(MSAT)

    def spoil(member, order, reply):
        if not isinstance(order, AskPreimage) or not isinstance(reply, Opening) or member > 0:
            return reply
        asked.append(order.with_proof)
        proofs = {"its own": reply.proof, "none": None, "made up": fresh() + fresh()}
        return Opening(Point.GENERATOR.to_bytes(), proofs[proof])

    world.tamper = spoil
    world.stop("node3")
    [htlc_id] = world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.wait(lambda: asked.count(True) >= 2)
    assert not is_stopped(world)
    world.restart("node3")
    world.wait(lambda: htlc_id in world.peer.results)
    assert hash_of(world.peer.results[htlc_id]) == invoice.payment_hash and not is_stopped(world)


def test_a_receiver_is_stopped_alone_and_its_health_says_why():
    shop = Shop.opened()
    with shop.acting_as("web"):
        with patch("assent._client.channels.invoices.unstored.make_invoice_lock", to_another_key):
            [invoice] = unstored.sign(shop, msat=MSAT)
        shop.peer.pay(invoice.text, shop.blocks.tip + 147)
        shop.wait(lambda: shop.key("web") in shop.hosted().parts.false_locks)
        assert FALSE_LOCK in str(unstored.sign(shop)[0])
        [finding] = receiver_health(shop.wallet, shop.status(), [Sale("l402:/paid", MSAT, MSAT)]).findings
    assert finding.code == "channel-sales-stopped" and "`assent member suspend web`" in finding.do
    assert not is_stopped(shop) and alarms(shop)
    shop.add(shop.receiver("new", name="web", replaces="web"))
    assert not is_stopped(shop, "new") and not alarms(shop)
