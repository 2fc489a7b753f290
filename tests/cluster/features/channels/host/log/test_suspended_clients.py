"""The host ignores a client that more than f members have suspended, but for results and forced closes."""

from msgspec.structs import replace
from worlds.channel_members import HOST
from worlds.channels import ADDRESS, SATS, Cluster

from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.clients import payments, requests
from cluster.features.channels.protocol.clients.books import CheckSpace, ReserveBook
from cluster.features.channels.protocol.clients.host_requests import AskHost, SetAddress
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.reports import Report
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.members import Resumed
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.signer.node.owner_commands import Suspend
from lightning.preimages import hash_of
from policy.judging.lightning.channel_tags import CLIENT
from tests.lightning.attacks.test_attack_unstored_invoices import FAILED, sign

MSAT, ELSEWHERE = 5_000_000, "127.0.0.1:1"


def suspend(world, names=("node0", "node1")):
    for name in names:
        world.answer(name, Suspend(world.seats["client"].identity.public))
    world.run(ms=200)
    return world


def refusal(world, asks):
    refused = world._ask(Kind.CHANNEL_REQUEST, requests.Request(asks), None, HOST).refused
    return refused and refused.tag


def test_it_changes_nothing_at_the_host_also_just_after_a_restart():
    world = suspend(Cluster().open())
    key, peer, (data, book) = world.channel_id, world.peer.node_id, world.book_file(1)
    world.snapshot(HOST)
    world.stop("node1")
    world.restart(HOST)
    for asks in (
        SetAddress(key, ELSEWHERE),
        AcceptChannels(),
        CheckSpace(book.header.bits, 1),
        ReserveBook(book.header.id, peer),
        requests.BookPiece(book.header, 0, data),
        requests.BookPiece(book.header, 0, data, brief=True),
        requests.TryChannel(peer, ELSEWHERE, SATS),
        requests.OpenChannel(peer, ELSEWHERE, SATS, 1),
        requests.CloseChannel(key, False, 400),
    ):
        assert refusal(world, asks) == CLIENT
    world.run(ms=15_000)
    for asks in (
        payments.AddInvoices((world.new_invoice(MSAT),)),
        payments.CancelInvoices((bytes(32),)),
        payments.AskQuote(world.peer_invoice(MSAT)[0], 0),
        payments.FetchInvoice(b""),
        payments.UseHint(key, ()),
    ):
        assert world.ask_news(asks).refused.tag == CLIENT
    assert world.shown().address == ADDRESS and book.header.id not in world.books


def test_it_cancels_no_opening():
    world = Cluster()
    assert world.begin()
    assert refusal(suspend(world), requests.CancelChannel(world.channel_id)) == CLIENT
    world.run(ms=2_000)
    assert world.shown().phase is ChannelPhase.PENDING


def test_its_invoices_are_not_paid_until_it_is_resumed():
    world = Cluster().accept()
    stored, [unstored] = world.invoice(MSAT), sign(world)
    suspend(world)
    assert world.be_paid(stored) == world.be_paid(replace(stored, invoice=unstored.text)) == [FAILED]
    record = Resumed(world.now.wall_ms, world.seats["client"].identity.public)
    world.perform(
        "node0", world.node("node0").visited(lambda turn: turn.store(record), world.now, world.entropy())
    )
    world.run(ms=16_000)
    assert hash_of(*world.be_paid(stored)) == stored.payment_hash


def test_one_member_shuts_no_client_out():
    world = Cluster().accept()
    world.tamper = lambda i, order, it: (
        replace(it, suspended=it.suspended * 3) if isinstance(it, Report) else it
    )
    suspend(world, ["node0"])
    assert refusal(world, SetAddress(world.channel_id, ELSEWHERE)) is None
    invoice = world.invoice(MSAT)
    assert hash_of(*world.be_paid(invoice)) == invoice.payment_hash


def test_it_starts_no_payment_but_gets_results_cancels_proves_and_closes_by_force():
    world = Cluster().accept()
    invoice, world.peer.network.is_holding = world.invoice(MSAT), True
    earlier, later = (world.order(world.peer_invoice(MSAT)[0]) for _ in range(2))
    world.ask_news(payments.PayInvoices((earlier[1],)))
    world.wait(lambda: world.peer.network.held)
    world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.wait(lambda: world.hosted().parts.records.state.accepted)
    suspend(world).peer.release()
    assert world.settle_orders(earlier)[0].preimage
    assert world.ask_news(payments.PayInvoices((earlier[1],))).proofs
    assert world.ask_news(payments.AskInvoices((invoice.payment_hash,))).invoices[0].preimage

    assert world.ask_news(payments.PayInvoices((later[1],))).payments[0].trouble.tag == CLIENT
    world.ask_news(payments.PayInvoices((later[1],), are_withdrawn=True))
    assert world.settle_orders(later)[0].sent_msat == 0
    assert len(world.ask_news(ShowReturn(bytes(32), b"", b"")).returned) == world.group.n
    assert refusal(world, AskHost()) is world.close(force=True).refused is None
    world.wait(lambda: world.blocks.mempool)
