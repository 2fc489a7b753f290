"""What the client of a web server can do under the ready policy with the rules of the guide to a paid page."""

import json
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest
import yaml
from losses.page import policy
from msgspec.structs import replace
from worlds.channel_members import HOST, Nodes, fresh, made
from worlds.channels import Cluster, book_file
from worlds.forwarding import send_terms

from cluster.features.channels.protocol.payments import AddInvoices, CancelInvoices
from cluster.features.channels.protocol.requests import BookPiece, Phase
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts
from curve import Point, SecretScalar
from frost.locks import make_lock
from lightning.preimages import InvoiceLock, invoice_label
from policy.judging import channel_tags as tags
from taproot import Payment, WalletPath, build_psbt

pytestmark = pytest.mark.slow

READY = Path(__file__).parents[2] / "configs" / "channels.yaml"


class TwoClients(Nodes):
    clients = "client", "laptop"


class Site(Cluster):
    """The web server's client is called `client`."""

    clients = TwoClients.clients

    def _made(self, t, n):
        return made(t, n, TwoClients)

    def deal(self, serial, dealer):
        data, book = book_file(self.group.key, serial, dealer_name=dealer)
        return self.ask(BookPiece(book.header, 0, data)).refused

    @contextmanager
    def as_owner(self):
        self.stop("client")
        owner = self.seats["laptop"].identity
        with patch.object(self.seats["client"], "identity", owner), patch.dict(self._senders, clear=True):
            yield


@pytest.fixture
def site():
    send_terms(site := Site().accept())
    ready = yaml.safe_load(READY.read_text().partition("\ntests:")[0])
    added = yaml.safe_load(policy("sell-a-page", "2.").replace("[web]", "[client]"))
    text = json.dumps(ready | added | {"channels": ready["channels"] | added["channels"]}, indent=1)
    for name in site.node_names:
        kept = site.node(name).policies.profiles.adopt(
            Texts(text), site.wallet.wallet_id, at_ms=site.now.wall_ms, policy_ms=site.now.wall_ms
        )
        site.write(name, note(kept))
    return site


def test_it_pays_nothing_not_even_a_fee(site):
    payment_id, order = site.order(site.peer_invoice(1_000_000)[0])
    assert site.settle_orders((payment_id, order))[0].sent_msat == 0
    assert site.payments[payment_id].trouble.tag == "policy-deny"
    public = site.wallet.public
    to_itself = [Payment(public.script(WalletPath(0, 1)), 10_000)]
    psbt = build_psbt(
        public, coins=site.coins()[:1], payments=to_itself, fee_sats=500, change=WalletPath(1, 0)
    )
    view = site.request(site.wallet, psbt)
    assert not site.run(lambda: view.final, ms=5_000) and "policy-deny" in str(view)
    with site.as_owner():
        assert site.pay_invoice(site.peer_invoice(1_000_000)[0]).preimage


def test_it_may_neither_close_nor_open_nor_deal(site):
    for force in (False, True):
        site.close(force=force)
        assert site.wait_for(lambda shown: shown.trouble).trouble.tag == tags.CLIENT
    assert (site.shown().phase, site.blocks.mempool, site.deal(1, "client")) == (Phase.OPEN, {}, None)
    site.request_open()
    assert site.wait_for(Phase.FAILED).trouble.tag == tags.CLIENT
    with site.as_owner():
        site.request_open()
        assert site.wait_for(Phase.FAILED).trouble.tag == tags.DEALER


def test_it_cancels_no_invoice_of_another_client(site):
    with site.as_owner():
        invoice = site.invoice(5_000_000)
    assert site.ask_news(CancelInvoices((invoice.payment_hash,))).invoices[0].refused
    assert isinstance(site.be_paid(invoice)[0], bytes)


def test_its_unused_books_are_deleted_once_it_has_left_the_roster(site):
    assert [site.deal(*book) for book in enumerate(("client", "made-up", "laptop"), 1)] == [None] * 3
    in_use, *_, owners = site.books
    site.restart(HOST)  # as a new roster does
    laptop = site.roster.client(site.seats["laptop"].identity.public)
    site.hosted().parts.context.roster = replace(site.roster, clients=(laptop,))
    site.wait(lambda: list(site.books) == [in_use, owners])


def test_it_can_force_a_close_by_a_lock_that_does_not_open_but_gains_nothing(site):
    key, payment_hash, msat, before = site.group.key, fresh(), 5_000_000, site.balance_sats()
    label = invoice_label(key, payment_hash, msat)
    lock = make_lock(SecretScalar.from_bytes(fresh()), Point.from_bytes(key), label, fresh())
    new = replace(site.new_invoice(msat), lock=InvoiceLock(payment_hash, msat, lock))
    site.peer.pay(site.ask_news(AddInvoices((new,))).invoices[0].invoice, site.blocks.tip + 147)
    site.wait(lambda: site.hosted().parts.opener.trouble)
    site.mine(147 - 36)
    site.wait_for(Phase.FORCE_CLOSING)
    site.finish()
    assert 299_000 < site.balance_sats() - before < 300_000  # our balance, less the fees
