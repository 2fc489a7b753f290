"""What one client can make a host search and store is bounded, and so is what a payee's invoice can."""

import pytest
from worlds.nested import fresh
from worlds.paying_host import SMALL_MSAT, Payers
from worlds.paying_members import node_key

from cluster.features.channels.host.paying.payer import HARD_QUOTE, MAX_QUOTES
from cluster.features.channels.protocol.clients.payments import AddInvoices, NewInvoice, PayTrouble
from cluster.protocol.machine.pacing import rate_limits
from lightning.invoices import Hint, InvoiceTerms, write_invoice
from lightning.preimages import make_invoice_lock


@pytest.fixture(scope="module")
def world():
    return Payers()


def foreign(world, msat=SMALL_MSAT, **terms):
    made_s = world.now.wall_ms // 1000
    return write_invoice(node_key(), "regtest", InvoiceTerms(msat, fresh(), fresh(), made_s, 3_600, **terms))


def test_searches_in_vain_use_up_the_quotes_of_a_client_for_a_moment(world):
    unreachable, near = foreign(world), world.peer_invoice(SMALL_MSAT)[0]
    most = MAX_QUOTES // HARD_QUOTE
    assert all(world.quote(near).quote for _ in range(most + 1))
    tags = [world.quote(unreachable).refused.tag for _ in range(2 * most)]
    assert set(tags[: most - 1]) == {PayTrouble.NO_ROUTE} and PayTrouble.BUSY in tags
    world.run(ms=1_000)
    assert world.quote(near).quote
    world.run(ms=20_000)


def test_only_unpaid_invoices_use_up_the_allowance_of_a_client(world):
    def ask():
        new = NewInvoice(
            make_invoice_lock(world.group.key, SMALL_MSAT, fresh()), world.now.wall_ms // 1000, 600
        )
        return world.ask_news(AddInvoices((new,))).invoices[0]

    world.hosted().money.invoices._unpaid = rate_limits(2, 3_600_000)
    first, second, third = ask(), ask(), ask()
    assert (first.refused, second.refused, third.refused.tag) == (None, None, PayTrouble.BUSY)
    world.be_paid(first)
    assert (ask().refused, ask().refused.tag) == (None, PayTrouble.BUSY)


@pytest.mark.parametrize(
    ("hint", "hops", "final_delta", "tag"),
    [
        ((0, 0, 40), 1, 2**5_000, PayTrouble.TOO_SLOW),
        ((2**32 - 1, 2**32 - 1, 40), 12, 18, None),
        ((0, 0, 2**16 - 1), 12, 18, PayTrouble.TOO_SLOW),
    ],
    ids=["final delta", "fees", "deltas"],
)
def test_an_invoice_with_absurd_terms_fails_with_a_proof(world, hint, hops, final_delta, tag):
    sources = [world.first, *(node_key(20 + hop).node_id for hop in range(hops - 1))]
    path = tuple(Hint(source, 900 + hop, *hint) for hop, source in enumerate(sources))
    text = foreign(world, hints=(path,), final_delta=final_delta)
    refused = world.quote(text).refused
    assert world.failure(world.order(text)).tag == refused.tag == (tag or refused.tag)
