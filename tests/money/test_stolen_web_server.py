# tier: all
"""What the client of a web server can do under the ready policy, with the rules that release 14 advised for it."""

import json
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from unittest.mock import Mock, patch

import pytest
import yaml
from msgspec.structs import replace
from worlds.channel_changes import Changing
from worlds.channel_members import HOST, Nodes, fresh, made
from worlds.channels import book_file
from worlds.forwarding import send_terms

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host.closing import closing
from cluster.features.channels.host.opening import book_space
from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.clients.books import CheckSpace
from cluster.features.channels.protocol.clients.host_requests import SetAddress
from cluster.features.channels.protocol.clients.payments import AddInvoices, CancelInvoices
from cluster.features.channels.protocol.clients.requests import TRIAL_RUNS, BookPiece, CloseChannel, Request
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.table import note
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.signer.judge.profiles import Texts
from curve import Point, SecretScalar
from frost.locks import make_lock
from lightning.log.steps import Open
from lightning.preimages import InvoiceLock, invoice_label
from lightning.values import Refusal, encode
from policy.judging.lightning import channel_tags as tags
from taproot import Payment, WalletPath, build_psbt

READY = Path(__file__).parents[2] / "configs" / "channels.yaml"
DENIED = {"name": "web-server", "when": {"asked_by": ["client"]}}
OWNERS_ONLY = {"opened_by": ["laptop"], "closed_by": ["laptop"]}


class TwoClients(Nodes):
    clients = "client", "laptop"


class Site(Changing):
    """The web server's client is called `client`."""

    clients = TwoClients.clients

    def _made(self, t, n):
        return made(t, n, TwoClients)

    def deal(self, serial, dealer):
        data, book = book_file(self.group.key, serial, dealer_name=dealer)
        return self.ask(BookPiece(book.header, 0, data)).refused

    @contextmanager
    def as_owner(self, seat="laptop"):
        self.stop("client")
        owner = self.seats[seat].identity
        with patch.object(self.seats["client"], "identity", owner), patch.dict(self._senders, clear=True):
            yield


@pytest.fixture
def site():
    send_terms(site := Site().accept())
    ready = yaml.safe_load(READY.read_text().partition("\ntests:")[0])
    text = json.dumps(ready | {"deny": [DENIED], "channels": ready["channels"] | OWNERS_ONLY}, indent=1)
    for name in site.node_names:
        kept = site.node(name).policies.profiles.adopt(
            Texts(text), site.wallet.wallet_id, at_ms=site.now.wall_ms, policy_ms=site.now.wall_ms
        )
        site.write(name, note(kept, site.wallet.wallet_id))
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
    assert (site.shown().phase, site.blocks.mempool, site.deal(1, "client")) == (ChannelPhase.OPEN, {}, None)
    site.request_open()
    assert site.wait_for(ChannelPhase.FAILED).trouble.tag == tags.CLIENT
    with site.as_owner():
        site.request_open()
        assert site.wait_for(ChannelPhase.FAILED).trouble.tag == tags.DEALER


def test_it_cancels_no_invoice_of_another_client(site):
    with site.as_owner():
        invoice = site.invoice(5_000_000)
    assert site.ask_news(CancelInvoices((invoice.payment_hash,))).invoices[0].refused
    assert isinstance(site.be_paid(invoice)[0], bytes)


def test_an_invoice_stays_with_a_client_that_takes_new_keys(site):
    with site.as_owner():
        cancel = CancelInvoices((site.invoice(5_000_000).payment_hash,))
    site.approve(site.edits(site.newcomer("new", "client", name="laptop", replaces="laptop")))
    site.wait(lambda: site.hosted().parts.log.is_working)
    assert site.ask_news(cancel).invoices[0].refused
    with site.as_owner("new"):
        site.ask_news(cancel)
    assert site.hosted().money.invoices.find(cancel.hashes[0]).is_cancelled


def test_a_book_whose_dealer_has_yet_to_join_is_kept(site):
    assert site.deal(1, "newcomer") is None
    site.restart(HOST)
    site.wait(lambda: site.hosted().parts.log.is_working)
    assert site.deal(2, "laptop") is None and len(site.books) == 3


@pytest.mark.parametrize("lacking", ["places", "disk"])
def test_its_books_give_way_only_to_those_of_a_dealer(site, monkeypatch, lacking):
    def check_space(group, bits, count):
        if len(site.books) + count > 4:
            raise Refusal("book", "the disk is full")

    site.wait(lambda: site.hosted().parts.members.dealers() == (site.key("laptop"),))
    assert [site.deal(*book) for book in enumerate(("made-up", "client", "laptop"), 1)] == [None] * 3
    in_use, older, _, owners = site.books
    if lacking == "places":
        monkeypatch.setattr("cluster.features.channels.host.opening.book_space.MAX_BOOKS", 3)
        assert site.deal(4, "client") and [book.id for book in site.status().books] == [owners]
    else:
        site.books.check_space = check_space
        assert site.ask(CheckSpace(16, 1)).refused and len(site.books) == 4
    assert site.deal(5, "laptop") is None and list(site.books)[:-1] == [in_use, older, owners]
    with site.as_owner():
        assert bool(site.ask(CheckSpace(16, 2)).refused) == (lacking == "disk")
    assert {in_use, owners} < site.books.keys()


@pytest.mark.parametrize("doubt", ["is_current", "may_be_behind", "reserved", "pending"])
def test_no_book_gives_way_that_a_channel_may_need(site, monkeypatch, doubt):
    parts = site.hosted().parts
    site.wait(lambda: parts.members.dealers() == (site.key("laptop"),))
    assert site.deal(1, "client") is None
    [book] = parts.unused_books()
    proposal = replace(site.channel.proposal, book=book)
    monkeypatch.setattr(book_space, "MAX_BOOKS", 1)
    make_space = partial(
        book_space.make_space, parts, site.key("laptop"), lambda: book_space.check_place(parts)
    )
    with {
        "is_current": patch.object(type(parts.log), "is_current", False),
        "may_be_behind": patch.object(type(parts.log), "may_be_behind", True),
        "reserved": patch.dict(parts.proposals, {fresh(): proposal}),
        "pending": patch.object(parts.records, "pending", Mock(steps=[Mock(Open, proposal=proposal)])),
    }[doubt]:
        make_space()
        assert book_space.shown_books(parts) == (book,)
    make_space()
    assert not parts.unused_books()


@pytest.mark.parametrize("force", [False, True])
def test_its_refused_close_leaves_the_owners_waiting_and_only_it_is_told(site, force):
    site.is_peer_up = False
    site.restart(HOST)
    with site.as_owner():
        site.close()
        site.wait_for(ChannelPhase.CLOSING)
    site.close(force=force)
    site.wait_for(lambda shown: shown.trouble and shown.trouble.tag == tags.CLIENT)
    with site.as_owner():
        assert site.shown().phase is ChannelPhase.CLOSING and tags.CLIENT not in str(site.shown().trouble)
    site.is_peer_up = True
    site.wait(lambda: site.blocks.mempool)


@pytest.mark.parametrize("force", [False, True])
def test_its_closes_before_and_after_the_owners_block_nothing(site, force):
    with members_stopped(site):
        site.close(force=True)
        with site.as_owner():
            assert site.close(force=force).refused is None
        site.close(force=force)
    for turn in range(200):
        site.close(force=bool(turn % 2))
        if site.run(lambda: site.blocks.mempool, ms=250):
            break
    assert site.blocks.mempool and site.shown().phase is (
        ChannelPhase.FORCE_CLOSING if force else ChannelPhase.CLOSING
    )


@contextmanager
def members_stopped(site):
    for name in site.node_names:
        site.stop(name)
    yield
    for name in (HOST, *site.node_names):
        site.restart(name)


@pytest.mark.parametrize("force", [False, True])
def test_no_mutual_close_is_promised_to_an_owner_whose_forced_one_waits(site, force):
    with members_stopped(site):
        site.close(force=force)
        with site.as_owner():
            assert site.close(force=True).refused is None
            assert site.close().refused


def test_an_owner_is_not_told_the_refusal_of_a_request_that_it_has_replaced(site):
    site.is_peer_up = False
    with members_stopped(site):
        with site.as_owner():
            assert site.close(fee_sats=250_000).refused is None
        site.close()
        with site.as_owner():
            site.close()
    with site.as_owner():
        assert "policy-" not in str(site.wait_for(ChannelPhase.CLOSING).trouble)


def test_its_refusal_is_not_told_to_an_owner_who_awaits_the_peers_offer(site, monkeypatch):
    monkeypatch.setattr(closing, "is_left_to_peer", lambda *_: True)
    monkeypatch.setattr(closing, "take_offer", lambda *_: ())
    with site.as_owner():
        site.close()
        site.wait_for(lambda shown: shown.phase is ChannelPhase.CLOSING and shown.close is None)
    site.close()
    site.wait_for(lambda shown: tags.CLIENT in str(shown.trouble))
    with site.as_owner():
        assert tags.CLIENT not in str(site.shown().trouble)


def test_the_expiry_of_a_request_for_a_higher_fee_outlasts_a_restart(site):
    with site.as_owner():
        site.close()
        site.wait(lambda: site.blocks.mempool)
        with members_stopped(site), patch("worlds.channels.DAY_MS", 5_000):
            site.close(fee_sats=800)
            site.run(ms=7_000)
        site.wait_for(lambda shown: "expired" in str(shown.trouble), ms=10_000)


def test_a_padded_request_to_close_is_not_stored(site):
    field = encode(Request(CloseChannel(site.channel_id, True)))[1:]
    with patch("worlds.channels.encode", return_value=b"\xde\x00\x20" + field * 32):
        assert "1,024 bytes" in site.close(force=True).refused.reason


def test_a_second_client_that_may_close_raises_the_fee_of_a_waiting_close():
    site = Site().accept()
    site.is_peer_up = False
    site.restart(HOST)
    site.close(fee_sats=400)
    site.wait_for(ChannelPhase.CLOSING)
    with site.as_owner():
        site.close(fee_sats=600)
    site.run(ms=1_000)
    site.is_peer_up = True
    assert site.wait_for(lambda shown: shown.close.paid_sats).close.paid_sats == 600


def test_the_owners_remove_it_while_its_false_lock_is_pending_and_undo_its_settings(site):
    def set_address(address):
        site._ask(Kind.CHANNEL_REQUEST, Request(SetAddress(site.channel_id, address)), None, HOST)

    def listen(address):
        request_id = fresh()
        while refused := site.ask(AcceptChannels(address, address), request_id).refused:
            assert refused.tag == TRIAL_RUNS
            host = host_of(site.seats[HOST].machine)
            host.note_listening(host.listen_at(), "")
            site.run(ms=250)

    def settings():
        return site.shown().address, host_of(site.seats[HOST].machine).listen_at()

    before = site.balance_sats()
    pay_with_false_lock(site)
    set_address("127.0.0.1:1")
    listen("127.0.0.1:2")
    assert settings() == ("127.0.0.1:1", "127.0.0.1:2")
    site.close(force=True)
    site.approve(site.edits(removed=("client",)))
    with site.as_owner():
        set_address("127.0.0.1:3")
        listen("127.0.0.1:4")
    with pytest.raises(AssertionError, match="no answer"):
        set_address("127.0.0.1:1")
    with site.as_owner():
        assert settings() == ("127.0.0.1:3", "127.0.0.1:4")
        site.close(force=True)
        site.finish()
    assert 299_000 < site.balance_sats() - before < 300_000


def pay_with_false_lock(site):
    key, payment_hash, msat = site.group.key, fresh(), 5_000_000
    label = invoice_label(key, payment_hash, msat)
    lock = make_lock(SecretScalar.from_bytes(fresh()), Point.from_bytes(key), label, fresh())
    new = replace(site.new_invoice(msat), lock=InvoiceLock(payment_hash, msat, lock))
    site.peer.pay(site.ask_news(AddInvoices((new,))).invoices[0].invoice, site.blocks.tip + 147)
    site.wait(lambda: site.hosted().parts.opener.trouble)


def test_it_can_force_a_close_by_a_lock_that_does_not_open_but_gains_nothing(site):
    before = site.balance_sats()
    pay_with_false_lock(site)
    site.mine(147 - 36)
    site.wait_for(ChannelPhase.FORCE_CLOSING)
    site.finish()
    assert 299_000 < site.balance_sats() - before < 300_000  # our balance, less the fees
