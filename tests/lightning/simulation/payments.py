"""Payments in both directions, as far as clients, payees and the adversary's first steps go."""

from hashlib import sha256
from typing import NamedTuple

from worlds.channel_members import HOST
from worlds.paying_members import node_key

from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.members import payment_orders
from cluster.features.channels.protocol.subjects import payment_of
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.kinds import Request as Spending
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.subject import describe
from lightning.invoices import InvoiceTerms, write_invoice
from lightning.log import queries
from lightning.log.certificates import sign_payment_verdict
from lightning.log.state import Add, Payment, Settle
from lightning.log.steps import Accept, Pay
from lightning.preimages import make_invoice_lock
from lightning.terms import Htlc
from lightning.values import encode
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.members import DAY_MS
from tests.lightning.simulation.money import Order

MAX_FEE_MSAT, MAX_BLOCKS = 10_000, 500


class Approved(NamedTuple):
    """A payment, the payee's invoice, and the step with the members' verdicts."""

    payment: Payment
    invoice: tuple
    step: Pay


def amount_msat(random):
    """Return an amount that the built-in policy pays without asking. Some have no output, or count as dust."""
    return 1000 * random.choice((200, 2_500, *(random.randrange(15_000, 48_000) for _ in range(10))))


def close_request(run):
    """Return a client's request to close by force."""
    body = ChannelPayload(encode(Request(CloseChannel(run.link.id, True))))
    return run.members.signed("client", Kind.CHANNEL_REQUEST, HOST, body, DAY_MS)


# Paying.


def approve(run, msat=None, invoice=None):
    """Have the client order a new invoice paid, or an earlier one again, and collect w verdicts."""
    members, host, group = run.members, run.host, run.members.group
    text, payment_hash, msat = invoice = invoice or _payees_invoice(run, msat or amount_msat(run.random))
    order = PaymentOrder(text, MAX_FEE_MSAT, run.chain.tip + MAX_BLOCKS, host.state.height + 128)
    body = Spending(write_order(order), "", run.random.randbytes(32))
    payment = payment_of(describe(members.wallet, body, members.seats["client"].identity.public))
    request = members.signed("client", Kind.REQUEST, HOST, body, DAY_MS, request_id=payment.id)
    run.outside.orders[payment.id] = Order(payment_hash, msat, MAX_FEE_MSAT)
    verdicts = [sign_payment_verdict(group, payment, i, members.signer(i)) for i in run.loot.shares]
    for i in dict.fromkeys((*host.circle, *members.honest)):
        if len(verdicts) < group.w and (reply := host.ask(i, payment_orders.AskPayment(request))):
            verdicts.append(reply.verdict)
    if len(verdicts) < group.w:
        raise Stopped("too few members approve the payment")
    run.note("payments approved", f"{msat // 1000:_} sat")
    return Approved(payment, invoice, Pay(payment, tuple(verdicts)))


def _payees_invoice(run, msat):
    preimage = run.random.randbytes(32)
    payment_hash = sha256(preimage).digest()
    run.payees[payment_hash] = preimage
    terms = InvoiceTerms(msat, payment_hash, bytes(32), run.members.now.wall_ms // 1000, 30 * 86_400, "")
    return write_invoice(node_key(), "regtest", terms), payment_hash, msat


def our_adds(run, payment, *amounts_msat, nth=0):
    """Return the updates that add HTLCs of a payment. By default they use up its amount and its fee cap."""
    total_msat, first = payment.msat + payment.max_fee_msat, run.host.channel.our_next_htlc_id + nth
    run.outside.note_path(payment.payment_hash, run.link.funding)
    expiry = min(payment.last_block, run.chain.tip + run.random.choice((20, 80, 300)))
    return [
        Add(Htlc(True, htlc_id, msat, payment.payment_hash, expiry, bytes(32)), payment.id)
        for htlc_id, msat in enumerate(amounts_msat or _parts(run.random, total_msat), first)
    ]


def settles(run, adds):
    return [Settle(add.htlc.id, run.buy(add.htlc.payment_hash)) for add in adds]


def ends(state):
    """Return the steps that end the payments without an open HTLC."""
    return [queries.end_of(held) for held in state.payments if not held.parts]


def _parts(random, msat):
    return (msat // 2, msat - msat // 2) if msat > 10_000_000 and random.random() < 0.35 else (msat,)


# Being paid.


def issue(run, msat=None):
    """Have the client issue an invoice, and return its lock."""
    invoice = make_invoice_lock(
        run.members.group.key, msat or amount_msat(run.random), run.random.randbytes(32)
    )
    run.outside.invoices[invoice.payment_hash] = invoice.msat
    run.loot.invoices.append(invoice)
    return invoice


def their_adds(run, invoice, msat=None, parts=0):
    msat = msat or invoice.msat
    run.outside.note_path(invoice.payment_hash, run.link.funding)
    first, expiry = run.host.channel.their_next_htlc_id, run.chain.tip + run.random.choice((147, 200))
    return [
        Add(Htlc(False, htlc_id, part_msat, invoice.payment_hash, expiry, bytes(32)))
        for htlc_id, part_msat in enumerate(
            [msat // parts] * parts if parts else _parts(run.random, msat), first
        )
    ]


def accept(run, invoice, adds):
    return Accept(invoice, tuple((run.link.id, add.htlc.id) for add in adds))


def make_history(run):
    """Pay some invoices and be paid one, all in good order."""
    host, paid, adds = run.host, [], []
    for _ in range(3 if run.link.we_fund else 1):
        paid.append(approve(run, 42_000_000))  # all that are open must fit one day's budget
        adds += our_adds(run, paid[-1].payment, nth=len(adds))
        run.members.advance(DAY_MS + 3_600_000)
    host.advance(ours=adds, extra=[each.step for each in paid])
    host.advance()
    host.advance(settles(run, adds))
    invoice = issue(run, 30_000_000)
    adds = their_adds(run, invoice)
    host.advance(adds, extra=ends(host.state))
    host.advance(ours=[Settle(add.htlc.id) for add in adds], extra=[accept(run, invoice, adds)])
    assert host.ask_preimage(host.circle, invoice)
    host.finish_exchange()
    host.commit([])
