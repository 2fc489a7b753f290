# tier: all
"""An offer or a Lightning address is paid once through a channel, although each of its invoices has a new hash."""

# ruff: noqa: F811

import shutil
from dataclasses import replace

import pytest
from money.test_channel_money import CHANNELS, books, events
from money.test_channels_shown import SECRET
from money.test_one_bill_one_payment import ADDRESS, FEE, SATS, made, purse, refusal, times_paid  # noqa: F401
from msgspec import structs
from worlds.btcd import MINER
from worlds.lnurl_server import WELL_KNOWN, encoded, lnurl_server
from worlds.offers import Issuer, invoice_error
from worlds.onion_relays import Shop
from worlds.provider import Provider

import assent
from assent._client.channels.payments import requests
from assent._client.channels.payments.intake import CHANNEL_INTAKE
from assent._client.channels.payments.sources import repeated_order, source_bill, sourced_order
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.payments.results.paging import page_of_payments
from cluster.errors import NoQuorum, UsageError
from cluster.protocol.inputs.sources import read_source
from cluster.protocol.records.client.own import ProgramsHeld
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.records.table import note
from lightning.onion.messages import INVOICE, INVOICE_ERROR
from taproot import Network, script_to_address
from taproot.lightning import offers

MSAT, AMOUNT = 1000 * SATS, f"{SATS}sat"
PAID = "already-paid", "already_paid"
PAIRED = "named-in-paid-link", None


class Crash(BaseException):
    pass


@pytest.fixture
def shop(purse):
    return Shop(purse.cluster)


@pytest.fixture
def server(purse):
    with lnurl_server(lambda msat: purse.cluster.peer_invoice(msat)[0]) as running:
        yield running


@pytest.fixture(params=["offer", "address"])
def payee(request, shop, server):
    """A source without an amount, and the list of the requests for its invoices."""
    return (shop.offer(), shop.requests) if request.param == "offer" else (server.address, server.invoices)


def link_of(offer, address=MINER):
    return f"bitcoin:{address}?amount=0.00002&lno={offer}"


def fetched(client, wallet, text, key=None):
    order, source = Order(PaymentKind.INVOICE, key=key), read_source(text, Network.REGTEST)
    return sourced_order(PaymentCommand(wallet, lambda: client), order, source, MSAT)


def stored(client, wallet, *orders):
    authority = Authority.of(client, wallet.ledger.wallet_id)
    return accept(wallet, authority, [Submission(order) for order in orders], CHANNEL_INTAKE)


def test_a_repeat_fetches_no_second_invoice(purse, payee):
    text, asked = payee
    first = purse("pay", text, AMOUNT, "--key", "tea")
    purse.lose_database()
    again = purse("pay", text, AMOUNT, "--key", "tea")
    assert (again["outcome"], again["preimage"]) == ("already_paid", first["preimage"])
    for spelling, more in ((text, CHANNELS), (f"LIGHTNING:{text.upper()}", ()), (text, ("--dry-run",))):
        assert refusal(purse("pay", spelling, "0.00002", "BTC", *more, fails=11)) == PAID
    for other in ((text, "9sat"), (Issuer("other").offer(), AMOUNT), ADDRESS):
        assert refusal(purse("pay", *other, "--key", "tea", fails=2)) == ("key-reused", None)
    assert (len(asked), times_paid(purse)) == (1, (0, 1))
    for more in (("--again",), ("--key", "cake")):
        assert purse("pay", text, AMOUNT, *more)["outcome"] == "paid"
    assert (len(asked), times_paid(purse)) == (3, (0, 3))


def test_without_the_rule_for_sources_a_repeat_pays_twice(purse, payee, monkeypatch):
    monkeypatch.setattr("assent._client.payments.repeats.bills._by_source", lambda *_: ())
    for _ in range(2):
        purse("pay", payee[0], AMOUNT)
    assert times_paid(purse) == (0, 2)


@pytest.mark.parametrize(
    ("step", "fetches"),
    [("paying._store", 2), ("settling.settle", 1), ("results.result_records", 1)],
)
def test_a_crash_gets_no_second_invoice_paid(purse, payee, step, fetches):
    def crash(*_):
        raise Crash

    text, asked = payee
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(f"assent._client.channels.payments.{step}", crash)
        with pytest.raises(Crash):
            purse("pay", text, AMOUNT)
    purse.lose_database()
    assert purse("pay", text, AMOUNT)["preimage"]
    assert (len(asked), times_paid(purse)) == (fetches, (0, 1))


def test_only_a_proven_failure_allows_another_invoice(purse, payee):
    (text, asked), network = payee, purse.cluster.peer.network
    network.is_holding = True
    for more in (("--key", "tea"), (), ("--again",)):
        assert purse("pay", text, AMOUNT, "--wait", "1s", *more, fails=5)["outcome"] == "pending"
    purse("cancel", "tea", "--wait", "1s", fails=5)
    purse.printed("pay", text, AMOUNT, "--wait", "1s", fails=5)
    network.is_holding = False
    purse.cluster.peer.release(fail=True)
    assert purse("pay", text, AMOUNT, "--key", "tea", fails=4)["outcome"] == "not_paid"
    assert len(asked) == 1
    assert purse("pay", text, AMOUNT)["outcome"] == "paid"
    assert (len(asked), times_paid(purse)) == (2, (0, 1))


@pytest.mark.parametrize("key", [(), ("--key", "tea")])
def test_of_two_commands_at_once_only_the_first_stored_pays(purse, payee, key, monkeypatch):
    def other_command(_):
        with purse.opened() as opened:
            stored(*opened, fetched(*opened, payee[0], "tea"))

    monkeypatch.setattr(PaymentCommand, "ask_to_confirm", other_command)
    assert purse("pay", payee[0], AMOUNT, *key)["payment"]["key"] == "tea"
    assert (len(payee[1]), times_paid(purse)) == (2, (0, 1))


def test_two_quotes_give_one_payment_whose_instruction_covers_its_source(purse, server):
    with purse.opened() as (client, wallet):
        quotes = [replace(fetched(client, wallet, server.address), key=k, is_key_random=True) for k in "xy"]
        first, second = stored(client, wallet, *quotes)
        assert second.code == "payment-still-open"
        payment = wallet.ledger.index.load(bytes.fromhex(first.payment.id))
        authority, order = Authority.of(client, wallet.ledger.wallet_id), payment.channel.order
        assert authority.has_signed(payment.record, order)
        assert not authority.has_signed(structs.replace(payment.record, source=None), order)


def test_a_used_hash_is_no_success(purse, payee, shop, server):
    text, (invoice, preimage) = payee[0], purse.cluster.peer_invoice(MSAT)
    shop.terms, server.make_invoice = {"preimage": preimage}, lambda _: invoice
    with purse.opened() as opened:
        early = fetched(*opened, text, "early")
    purse("pay", invoice)
    for more in ((), ("--again",), ("--key", "new")):
        assert refusal(purse("pay", text, AMOUNT, *more, fails=4)) == ("payment-hash-reused", "not_paid")
    with purse.opened() as opened:
        assert stored(*opened, early)[0].code == "payment-hash-reused"


def test_an_offer_that_answers_twice_is_paid_once(purse, shop):
    shop.reply = lambda request: [{INVOICE: shop.invoice(request)} for _ in range(2)]
    offer = shop.offer(MSAT, expires_s=purse.cluster.now_s + 10)
    purse("pay", f"{offer[:50]}\n  {offer[50:]}", "--key", "tea")
    purse.cluster.run(ms=11_000)
    assert purse("pay", offer, "--key", "tea")["outcome"] == "already_paid"
    assert refusal(purse("pay", f"bitcoin:?lno={offer}", AMOUNT, fails=11)) == PAID
    assert (len(shop.issuer.preimages), times_paid(purse)) == (2, (0, 1))


def test_a_false_answer_for_an_offer_stores_nothing(purse, shop):
    offer, issuer = shop.offer(MSAT), shop.issuer
    for reply in (
        lambda _: [{INVOICE: shop.invoice(issuer.request(offer))}],  # the host's own purchase
        lambda request: [{INVOICE: shop.invoice(request, signer=Issuer("host").key)}],
        lambda request: [{INVOICE: shop.invoice(request, changes={170: MSAT + 1})}],
        lambda request: [{INVOICE: shop.invoice(request, now_s=1_000)}],
        lambda _: [{INVOICE_ERROR: invoice_error("sold out\x1b[2J\n")}],
        lambda _: [],
    ):
        shop.reply = reply
        result = purse("pay", offer, fails=7)
        assert refusal(result) == ("no-invoice", "not_paid") and result["error"]["text"].isprintable()
    assert (purse("payments", *CHANNELS)["payments"], times_paid(purse)) == ([], (0, 0))


def test_bad_input_gets_one_line_and_reaches_no_member(purse, shop, server):
    offer, known = shop.offer(MSAT), len(purse.cluster.payments)
    for words, code in (
        ([shop.offer(MSAT, expires_s=1_000)], "unusable-offer"),
        ([Issuer(network=Network.MAINNET).offer(MSAT)], "unusable-offer"),
        ([offer[:-9]], "unusable-offer"),
        ([shop.offer()], "invalid-amount"),
        ([offer, "5sat"], "amounts-differ"),
        ([link_of(shop.offer(5_000), "")], "invalid-amount"),
        ([offer, "--via", "swap"], "invalid-payment"),
        ([offer, "--queue"], "invoice-not-alone"),
        ([offer, "--all"], "invoice-not-alone"),
        ([offer, AMOUNT, MINER, AMOUNT], "invoice-not-alone"),
        ([shop.issuer.invoice(offer)], "invalid-invoice"),
        ([server.address], "invalid-amount"),
        ([server.address, "5"], "invalid-amount"),
        ([server.address, "1BTC"], "invalid-amount"),
        ([server.lnurl[:-1], AMOUNT], "invalid-lnurl"),
    ):
        error = purse("pay", *words, fails=2)["error"]
        assert (error["code"], error["text"].isprintable()) == (code, True), error
    assert (shop.requests, server.invoices, len(purse.cluster.payments)) == ([], [], known)


def test_an_address_and_its_lnurl_are_one_source_that_may_fix_the_amount(purse, server, monkeypatch):
    server.terms |= {"minSendable": MSAT, "maxSendable": MSAT}
    error = purse("pay", server.address, fails=2)["error"]  # nobody would see the server's price
    assert (error["code"], server.invoices) == ("invalid-amount", [])
    with monkeypatch.context() as patch:
        patch.setattr(
            "assent.cli.money.paying._Owner.is_present", property(bool, lambda *_: None), raising=False
        )
        patch.setattr("assent.cli.money.paying.confirmed_by_user", bool)
        purse("pay", server.address)
    server.terms |= {"minSendable": 2 * MSAT, "maxSendable": 2 * MSAT}  # its price has moved
    lnurl = encoded(server.url + WELL_KNOWN)
    for words in ([server.address], [lnurl.upper(), AMOUNT], [f"bitcoin:?lightning={lnurl}"]):
        assert refusal(purse("pay", *words, fails=11)) == PAID
    assert len(server.asked) == 3


def test_the_source_is_shown_everywhere_and_the_note_stays_private(purse, payee, shop, server, monkeypatch):
    notes, read = [], requests.read_once
    monkeypatch.setattr(requests, "read_once", lambda *given: notes.append(given[1]) or read(*given))
    text, name = payee[0], read_source(payee[0], Network.REGTEST).name
    assert purse("pay", text, AMOUNT, "--dry-run")["source"] == name
    purse.printed("pay", text, AMOUNT, "--note", "secret", "--key", "tea")
    assert "proven: " in purse.said and "secret" not in repr((shop.requests, server.asked))
    assert [claim.name for claim in notes[0].names] == ([name] if "@" in name else [])
    assert {event.payment.source for event in events(purse)} == {books(purse)[0]["name"]} == {name}
    for words in (["payments"], ["payments", "tea"], ["history"]):
        assert name in purse.printed(*words, *CHANNELS)


@pytest.mark.parametrize("first", [(), FEE])
def test_only_one_half_of_a_link_is_paid(purse, shop, first):
    link = link_of(offer := shop.offer())
    purse("pay", link, *first, "--key", "tea")
    assert purse("pay", link.upper(), "--wait", "0s", "--key", "tea")["outcome"] == "already_paid"
    assert refusal(purse("pay", link, "--via", "channel", fails=11)) == PAID
    assert refusal(purse("pay", offer, AMOUNT, fails=4 if first else 11)) == (PAIRED if first else PAID)
    for words in ([link, "--wait", "0s"], [link, *FEE], ADDRESS):
        assert purse("pay", *words, fails=0 if first else 11)["outcome"] == "already_paid"
    assert times_paid(purse) == ((1, 0) if first else (0, 1))
    other = script_to_address(b"\x00\x14" + bytes(20), Network.REGTEST)
    assert purse("pay", link_of(offer, other))["outcome"] == "paid"


def test_a_links_invoice_comes_before_its_offer(purse, shop):
    offer, (invoice, preimage) = shop.offer(), purse.cluster.peer_invoice(MSAT)
    assert purse("pay", f"{link_of(offer)}&lightning={invoice}")["preimage"] == preimage.hex()
    assert refusal(purse("pay", offer, AMOUNT, fails=4)) == PAIRED
    assert shop.requests == []


def test_a_link_whose_amount_no_transaction_can_pay_goes_to_its_offer(purse, shop):
    for query in (f"lno={shop.offer(5_000)}", f"amount=0.00000007&req-lno={shop.offer()}"):
        assert purse("pay", f"bitcoin:{MINER}?{query}")["via"] == "channel"


@pytest.mark.parametrize("trouble", ["damaged", "expired", "refusing", "failed"])
def test_a_links_address_is_paid_if_its_offer_cannot_be(purse, shop, trouble):
    link = link_of({"damaged": "lno1qq", "expired": shop.offer(expires_s=9)}.get(trouble, shop.offer()))
    if trouble == "refusing":
        shop.reply = lambda _: [{INVOICE_ERROR: invoice_error("closed")}]
    if trouble == "failed":
        shop.network.issuers.remove(shop.issuer)
        purse("pay", link, fails=7)
    purse("pay", link, "--wait", "0s")
    assert times_paid(purse) == (1, 0)


def test_a_label_comes_before_a_lightning_address(purse, server):
    purse("label", MINER, server.address)
    purse("pay", server.address, AMOUNT, *FEE)
    assert server.asked == [] and f"lightning:{server.address}" in purse.said
    purse("label", MINER, "")
    assert refusal(purse("pay", server.address, AMOUNT, fails=2)) == ("ambiguous-payee", None)
    purse("pay", f"lightning:{server.address}", AMOUNT)
    assert times_paid(purse) == (1, 1)


def test_a_swap_that_can_still_pay_keeps_the_channels_from_the_address(purse, server, monkeypatch):
    def away(*_, **__):
        raise NoQuorum("away")

    monkeypatch.setattr("assent._client.payments.driving.signer.Signer.request", away)
    words = "pay", server.address, "20000sat"
    with Provider(lambda: purse.node.follow().height) as provider:
        swap = purse(*words, "--provider", provider.url, fails=6)["payment"]
        assert purse(*words, fails=6)["payment"]["id"] == swap["id"]
        purse("cancel", swap["id"])
        assert refusal(purse(*words, "--via", "channel", fails=2)) == ("payment-still-open", "pending")
        assert purse(*words, fails=6)["payment"]["replaces"] == swap["id"]
    assert (len(server.invoices), times_paid(purse)) == (1, (0, 0))


def test_a_program_pays_a_source_by_key(purse, payee):
    wallet = assent.Wallet.open("client", name="channels", passphrase=SECRET)
    first, again = (wallet.pay_invoice(payee[0], key="tea", amount_msat=1_500) for _ in range(2))
    assert (first.payment.channel.amount_msat, again.id, again.outcome) == (1_500, first.id, "already_paid")
    for text, msat in ((payee[0], 0), (purse.cluster.peer_invoice(5_000)[0], 1_500)):
        with pytest.raises(UsageError):
            wallet.pay_invoice(text, key="cake", amount_msat=msat)
    assert len(payee[1]) == 1


def test_a_lookup_does_not_grow_with_the_payments_to_a_source(purse, server):
    source, counts = read_source(server.address, Network.REGTEST), []
    with purse.opened() as (client, wallet):
        for keys in (range(2), range(2, 40)):
            stored(client, wallet, *(fetched(client, wallet, server.address, str(key)) for key in keys))
            steps = []
            wallet.book._db.set_progress_handler(lambda steps=steps: steps.append(1), 1)
            for msat in (MSAT, 1):
                repeated_order(wallet, source_bill(Order(PaymentKind.INVOICE), source, msat))
            wallet.book._db.set_progress_handler(None, 1)
            counts.append(len(steps))
    assert counts[1] - counts[0] < len(keys)  # a scan takes several steps for each row


def test_a_repeat_of_again_that_missed_its_receipt_pays_no_third_time(purse, server):
    words, peer = ("pay", server.address, AMOUNT), purse.cluster.peer
    purse(*words)
    peer.network.is_holding = True
    purse(*words, "--again", "--wait", "1s", fails=5)
    peer.network.is_holding = False
    peer.release()
    purse.serve(lambda wallet: all(each.final for each in page_of_payments(wallet, 9).payments))
    assert refusal(purse(*words, "--again", fails=11)) == PAID
    for count in (3, 4):
        assert (purse(*words, "--again")["outcome"], len(server.invoices)) == ("paid", count)


def recover(purse):
    """Leave the client as a recovery does: with its wallets, and without its payments."""
    shutil.rmtree("client")
    shutil.copytree("made", "client")
    with purse.opened() as (client, wallet), wallet.ledger.locked():
        client.party.store.append([note(ProgramsHeld(1))])


def test_a_recovered_client_does_not_take_a_forgotten_payment_for_unpaid(purse, server):
    words = "pay", server.address, AMOUNT
    purse(*words, "--key", "tea")
    recover(purse)
    for more in ((), ("--key", "tea")):
        result = purse(*words, *more, fails=4)
        assert (result["error"]["code"], result.get("outcome")) == ("programs-held", None)
    assert (purse(*words, "--again")["outcome"], len(server.invoices)) == ("paid", 2)


@pytest.mark.parametrize("is_forgotten", [False, True])
def test_a_link_whose_address_was_paid_without_its_offer_is_not_paid_again(purse, shop, is_forgotten):
    """A client that ignores `lno=` stores only the address."""
    link = link_of(shop.offer())
    purse("pay", *ADDRESS, "--key", "tea")
    for more in ((), ("--key", "tea")):
        assert purse("pay", link, "--wait", "0s", *more)["outcome"] == "already_paid"
    for _ in range(6):
        purse.node.confirm()
    if is_forgotten:
        recover(purse)
    assert (refusal(purse("pay", link, fails=11)), shop.requests) == (PAID, [])


def test_one_item_of_an_offer_with_quantities_is_paid(purse, shop):
    assert purse("pay", shop.offer(MSAT, changes={offers.MOST: 5}))["amount_msat"] == MSAT


def test_a_source_takes_no_label(purse, payee):
    assert "label a payment" in str(purse("label", payee[0], "shop", fails=2))


def test_only_the_payees_words_are_marked_as_unverified(purse, shop):
    offer = shop.offer(words="tea")
    purse("pay", offer, AMOUNT, "--key", "first")
    purse("pay", offer, AMOUNT, "--key", "second", "--note", "mine")
    assert "“tea” (unverified)" in purse.printed("payments", "first")
    assert "“tea” (unverified text)" in purse.printed("history", *CHANNELS)
    assert "“mine”" in purse.out and purse.out.count("unverified") == 1
    assert "unverified" not in str(books(purse))


def test_old_balances_are_not_blamed_on_a_silent_host(purse):
    purse("channel", "list")
    purse.printed("history", *CHANNELS)
    assert "balances were last fetched at" in purse.said and "answered" not in purse.said


def test_more_than_the_channels_hold_names_their_capacity(purse, shop, server):
    shop.reply = lambda request: [{INVOICE_ERROR: invoice_error("MissingPaths")}]
    for text, code in ((server.address, 4), (shop.offer(), 7)):
        assert "the channels can send" in purse("pay", text, "0.1btc", fails=code)["error"]["text"]
    assert "the channels can send" not in purse("pay", shop.offer(), AMOUNT, fails=7)["error"]["text"]
