# tier: all
"""A bill that was refused, or that may be paid, takes no other way unless the user chooses it."""

# ruff: noqa: F811

import json
import shutil
from functools import partialmethod
from hashlib import sha256
from itertools import cycle

import pytest
from handset.sources import Handset
from money.test_channel_money import events
from money.test_channels_shown import SECRET
from money.test_one_bill_one_payment import refusal
from money.test_paying_sources import server, shop  # noqa: F401
from worlds import channel_members, channels
from worlds.btcd import MINER
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.channel_members import Nodes
from worlds.homely import PASS
from worlds.nested import fresh
from worlds.paper_money import POLICY
from worlds.policed import PolicedWorld
from worlds.provider import Provider

import assent
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import wallet_beside
from assent._client.payments.commands.missed_requests import record_missed
from assent._client.payments.commands.remembered import ask_members
from assent._client.requests.lost_requests import LostRequests, NodeAnswer
from assent.cli.commands import run
from assent.phone.instructions import DeviceInstructions
from assent.phone.reports import HERE
from cluster.errors import Refused
from cluster.features.channels.protocol.clients.payments import PayTrouble
from cluster.protocol.messages.kinds import Decision, DryRunReply
from cluster.protocol.requests.request_store import Quota
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, Payee
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer, Freeze
from lightning.values import Refusal
from taproot import Network, WalletPath, script_to_address
from taproot.lightning.invoices import read_invoice

FRIEND = script_to_address(b"\x00\x14" + bytes(20), Network.REGTEST)
FEE = ("--fee", "2sat/vB")
TWO_TREASURERS = "then: {ask: {people: {treasurer: 2}}}"
SMALL, ASKED = 2_000, 100_000
"""The ready policy of a channel wallet pays the first amount unasked, and not the second."""
PERHAPS, PAIRED = ("perhaps-paid", None), ("named-in-paid-link", None)


def adopt(cluster, wallet, text):
    """Activate a policy for one wallet at every node, without the cooldown."""
    for name in cluster.node_names:
        node, at_ms = cluster.node(name), cluster.now.wall_ms
        record = node.policies.profiles.entry_of(Texts(text), wallet.wallet_id, at_ms=at_ms, policy_ms=at_ms)
        step = node.visited(
            lambda turn, record=record: turn.store(record, wallet.wallet_id), cluster.now, fresh()
        )
        cluster.perform(name, step)


def funded(cluster, root, patch, capsys, policy=POLICY):
    purse = Purse(cluster, root, patch, capsys)
    cluster.pay_invoice(cluster.peer_invoice(1_000)[0])  # the members are ready now
    sats = 900_000 + cluster.now.wall_ms % 10**6  # each test gets other coins
    scripts = (cluster.savings.public.script(WalletPath(0, index)) for index in (0, 1))
    purse.node.confirm(*(purse.node.tx([], [(script, sats)]) for script in scripts))
    adopt(cluster, cluster.savings, policy)
    purse.before_sats = ours_sats(cluster)
    return purse


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("ways")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    # The coordinator still lists the requests of earlier tests, which would hold this copy of the client.
    monkeypatch.setattr("assent._client.payments.commands.missed_requests.ask_for_missed", lambda *_: True)
    return funded(*made, monkeypatch, capsys)


def link_for(purse, sats, half="", address=MINER):
    half = half or f"lightning={purse.cluster.peer_invoice(1000 * sats)[0]}"
    return f"bitcoin:{address}?amount={sats / 1e8:.8f}&{half}"


def invoice_in(link):
    return link.partition("lightning=")[2]


def pay(purse, *words, wait="0s"):
    """Run `assent pay`, which may refuse, and return its JSON."""
    purse.capsys.readouterr()
    run(["pay", *words, "--wait", wait, "--json", "--datadir", "client", *PASS])
    out, purse.said = purse.capsys.readouterr()
    return json.loads(out)


def request_of(result):
    return bytes.fromhex(result["payment"]["request_id"])


def refuse(purse, *words):
    purse.cluster.answer("node0", Answer(request_of(pay(purse, *words)), False))
    refused = pay(purse, *words, wait="20s")
    assert refusal(refused) == ("refused-by-nodes", "not_paid")
    return refused


def ours_sats(cluster):
    cluster.wait(lambda: cluster.peer.is_quiet)
    return cluster.channel.ours[-1].balances.ours_msat // 1000


def sent(purse):
    """Return the number of unconfirmed transactions, and the sats that have left the channel."""
    return len(purse.node.pool), purse.before_sats - ours_sats(purse.cluster)


def lose_routes(patch):
    def plan(*_):
        raise Refusal(PayTrouble.NO_ROUTE, "there is no route")

    patch.setattr("cluster.features.channels.host.paying.planning.plan", plan)


def forget():
    """Restore the client from a copy without payments."""
    shutil.rmtree("client")
    shutil.copytree("made", "client")


# After a refusal.


def test_a_link_that_a_treasurer_refused_is_not_paid_by_two_others(tmp_path, monkeypatch, capsys):
    people = dict.fromkeys(("ann", "ben", "cara"), ("treasurer",))
    monkeypatch.setattr(PolicedWorld, "__init__", partialmethod(PolicedWorld.__init__, people=people))
    monkeypatch.setattr(channels, "made", channel_members.made.__wrapped__)
    cluster = lay_down(tmp_path, monkeypatch)
    purse = funded(cluster, tmp_path, monkeypatch, capsys, POLICY.replace("then: approve", TWO_TREASURERS))
    ready = cluster.node("node0").policies.profiles.in_force(cluster.wallet.wallet_id).text
    adopt(cluster, cluster.wallet, ready.replace("then: ask", TWO_TREASURERS))
    link = link_for(purse, ASKED)
    cluster.says("ann", request_of(pay(purse, link)), False)
    assert pay(purse, link, wait="20s")["outcome"] == "not_paid"
    if (again := pay(purse, link))["outcome"] == "pending":
        for name in ("ben", "cara"):
            cluster.says(name, request_of(again), True)
        pay(purse, link, wait="3s")
    assert sent(purse) == (0, 0)


@pytest.mark.parametrize("half", ["invoice", "offer"])
def test_a_refused_link_goes_to_its_address_only_by_choice(purse, shop, half, monkeypatch):
    link = link_for(purse, ASKED, f"lno={shop.offer()}" if half == "offer" else "")
    assert "address" not in refuse(purse, link, "--key", "first")["error"]["text"]
    purse.lose_database()
    assert pay(purse, link, "--dry-run")["via"] == "channel"
    assert "error" in pay(purse, link, "--key", "second", "--replaces", "first")
    lose_routes(monkeypatch)
    renewed = link if half == "offer" else link_for(purse, ASKED)
    for words in ((link,), (link, "--key", "second"), (renewed,)):
        assert pay(purse, *words)["error"]["code"] == "refused-before"
    assert "error" in pay(purse, link, "--again")
    assert sent(purse) == (0, 0)
    assert (pay(purse, link, *FEE)["outcome"], sent(purse)) == ("paid", (1, 0))


@pytest.mark.parametrize("payee", ["invoice", "address"])
def test_no_swap_is_made_or_advised_after_a_refusal(purse, server, payee, monkeypatch):
    words = (server.address, f"{ASKED}sat") if payee == "address" else (invoice_in(link_for(purse, ASKED)),)
    refuse(purse, *words, "--key", "first")
    lose_routes(monkeypatch)
    with Provider(lambda: purse.node.follow().height) as provider:
        monkeypatch.setattr("cluster.io.walletdb.swaps.Swaps.last_provider", lambda _: provider.url)
        error = pay(purse, *words)["error"]
        assert error["code"] == "refused-before" and "--provider" not in error["text"]
        if payee == "invoice":
            retry = pay(purse, *words, "--key", "second", "--replaces", "first")
            shown = Handset(purse)("quote-invoice", wallet="vault", to=words[0], amount="")
            assert retry["error"]["code"] == shown["code"] == "refused-before"
    assert not purse("payments")["payments"]


def test_a_link_that_was_refused_on_chain_does_not_turn_to_the_channel(purse):
    link = link_for(purse, SMALL)
    adopt(purse.cluster, purse.cluster.savings, POLICY.replace("then: approve", "then: refuse"))
    assert refusal(pay(purse, link, *FEE, "--key", "first")) == ("refused-by-nodes", "not_paid")
    adopt(purse.cluster, purse.cluster.savings, POLICY)
    purse("cancel", "first", "--on-chain", *FEE, "--wait", "0s")
    for _ in range(6):
        purse.node.confirm()
    assert purse("payments", "first")["payment"]["final"]
    assert "via" not in purse("pay", link, "--dry-run")


def test_a_link_whose_payee_rejects_the_invoice_may_be_paid_already(purse):
    invoice, preimage = purse.cluster.peer_invoice(1000 * SMALL)
    del purse.cluster.peer.network.invoices[sha256(preimage).digest()]
    for _ in range(2):
        assert (
            pay(purse, link_for(purse, SMALL, f"lightning={invoice}"))["error"]["code"] == "invoice-rejected"
        )
    assert sent(purse) == (0, 0)


# A command that does not wait.


@pytest.mark.parametrize(("approves", "outcome"), [(True, "paid"), (False, "not_paid")])
def test_the_first_repeat_that_does_not_wait_learns_the_result(purse, approves, outcome):
    cluster, invoice = purse.cluster, invoice_in(link_for(purse, ASKED))
    request_id = request_of(pay(purse, invoice))
    for name in cluster.node_names if approves else ["node0"]:
        cluster.answer(name, Answer(request_id, approves))
    cluster.run(ms=10_000)
    assert pay(purse, invoice)["outcome"] == outcome


def test_a_repeat_that_does_not_wait_learns_who_has_approved(purse):
    invoice = invoice_in(link_for(purse, ASKED))
    purse.cluster.answer("node0", Answer(request_of(pay(purse, invoice)), True))
    purse.cluster.run(ms=2_000)
    verdicts = pay(purse, invoice)["payment"]["approvals"]
    assert [verdict["node"] for verdict in verdicts if verdict["decision"] == "approve"] == ["node0"]


# An invoice that is paid elsewhere.


def test_an_invoice_that_the_members_know_as_paid_has_no_outcome(purse, monkeypatch):
    link = link_for(purse, SMALL)
    assert pay(purse, link)["outcome"] == "paid"
    forget()
    for words in ((invoice_in(link),), (link, "--key", "k"), (link, "--key", "k")):
        refused = pay(purse, *words)
        assert refusal(refused) == PERHAPS and refused["payment"]["perhaps_paid"]
        assert "repeat" not in refused["error"]["text"]
    assert events(purse)[-1].payment.perhaps_paid
    purse.lose_database()
    monkeypatch.setattr("assent._client.payments.commands.remembered.forecast", lambda *_: ((), "silent"))
    assert refusal(pay(purse, link, *FEE)) == PERHAPS
    assert pay(purse, invoice_in(link), "--via", "swap")["outcome"] is None
    assert sent(purse) == (0, SMALL)


@pytest.mark.parametrize("obstacle", ["no route", "expired"])
def test_a_paid_invoice_that_cannot_be_sent_now_does_not_lead_to_its_address(purse, obstacle, monkeypatch):
    invoice = purse.cluster.peer_invoice(1000 * SMALL, life_s=20 if obstacle == "expired" else 600)[0]
    link = link_for(purse, SMALL, f"lightning={invoice}")
    assert pay(purse, link)["outcome"] == "paid"
    forget()
    if obstacle == "expired":
        purse.cluster.run(ms=21_000)
    else:
        lose_routes(monkeypatch)
    for words in ((link,), (link, *FEE, "--key", "new"), (invoice,)):
        assert refusal(pay(purse, *words)) == PERHAPS
    assert sent(purse) == (0, SMALL)


def test_a_paid_invoice_is_recognised_beside_another_reason_to_refuse_it(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch)
    purse = funded(cluster, tmp_path, monkeypatch, capsys)
    cluster.pay_invoice(invoice := invoice_in(link_for(purse, SMALL)))
    for name in cluster.node_names:
        cluster.answer(name, Freeze(cluster.wallet.wallet_id))
    assert refusal(pay(purse, invoice)) == PERHAPS


def test_a_restored_client_does_not_pay_a_mined_link_through_the_channel(purse):
    link = link_for(purse, SMALL)
    pay(purse, link, *FEE)
    purse.node.confirm()
    forget()
    assert (pay(purse, link)["outcome"], sent(purse)) == ("already_paid", (0, 0))


def test_a_swap_of_an_invoice_that_the_nodes_know_as_paid_has_no_outcome(purse):
    invoice = purse.cluster.peer_invoice(20_000_000, life_s=36_000)[0]
    assert pay(purse, invoice)["outcome"] == "paid"
    forget()
    with Provider(lambda: purse.node.follow().height) as provider:
        for _ in range(2):
            refused = pay(purse, invoice, "--provider", provider.url, "--key", "k")
            assert refusal(refused) == PERHAPS and "--replaces" not in refused["error"]["text"]


class _TwoClients(Nodes):
    clients = "client", "laptop"


class Office(Hosted):
    clients = _TwoClients.clients

    def _made(self, t, n):
        return channel_members.made(t, n, _TwoClients)


@pytest.fixture
def office(tmp_path, monkeypatch, capsys):
    """Return the first client, and a function that turns to the second."""
    for name in Office.clients:
        (tmp_path / name).mkdir()
    cluster = lay_down(tmp_path / "client", monkeypatch, Office)
    first = funded(cluster, tmp_path / "client", monkeypatch, capsys)

    def second():
        cluster.user = "laptop"
        with monkeypatch.context() as patch:  # the wallets and the channel exist already
            patch.setattr(cluster, "books", None)
            patch.setattr(cluster, "make_wallet", lambda index: cluster.savings)
            lay_down(tmp_path / "laptop", patch, lambda: cluster)
        purse = Purse(cluster, tmp_path / "laptop", monkeypatch, capsys)
        purse.node = first.node
        return purse

    return first, second


def test_a_second_client_does_not_pay_a_link_that_went_through_the_channel(office):
    first, second = office
    link = link_for(first, SMALL)
    assert pay(first, link)["outcome"] == "paid"
    laptop = second()
    for words in ((link, *FEE), (link,), (link,), (invoice_in(link),)):
        assert refusal(pay(laptop, *words)) == PERHAPS
    assert sent(first) == (0, SMALL)


def test_a_second_client_does_not_pay_a_link_that_went_on_chain(office):
    first, second = office
    link = link_for(first, SMALL)
    txid = pay(first, link, *FEE)["txid"]
    laptop = second()
    for options in ((), FEE, ("--wallet", "channels"), ("--via", "swap")):
        assert refusal(pay(laptop, link, *options)) == ("signed-at-other-client", "pending")
    assert sent(first) == (1, 0)
    first.node.confirm()
    assert (pay(laptop, link)["outcome"], sent(first)) == ("already_paid", (0, 0))
    assert pay(laptop, link_for(first, SMALL, address=FRIEND))["via"] == "channel"
    assert pay(laptop, link, "--key", "own", "--dry-run")["via"] == "channel" and txid in laptop.said


def test_a_second_client_leaves_a_link_alone_that_waits_or_was_refused(office, monkeypatch):
    first, second = office
    link = link_for(first, ASKED)
    request_id = request_of(pay(first, link))
    laptop = second()
    assert refusal(pay(laptop, link, *FEE)) == PERHAPS
    first.cluster.answer("node0", Answer(request_id, False))
    first.cluster.run(ms=10_000)
    lose_routes(monkeypatch)
    monkeypatch.setattr("policy.profile.profile.Profile.has_tripwires", True)
    for words in ((link,), (link, "--key", "k"), (link, "--again"), (link_for(first, ASKED),)):
        assert pay(laptop, *words)["error"]["code"] == "refused-before"
    with Provider(lambda: first.node.follow().height) as provider:
        monkeypatch.setattr("cluster.io.walletdb.swaps.Swaps.last_provider", lambda _: provider.url)
        assert pay(laptop, invoice_in(link))["error"]["code"] == "refused-before"
    assert sent(first) == (0, 0)
    assert (pay(laptop, link, *FEE)["outcome"], sent(first)) == ("paid", (1, 0))


def test_a_second_client_keeps_a_link_that_was_refused_on_chain_from_the_channel(office):
    first, second = office
    adopt(first.cluster, first.cluster.savings, POLICY.replace("then: approve", "then: ask"))
    link = link_for(first, SMALL)
    request_id = request_of(pay(first, link, *FEE))
    for name in first.cluster.node_names:
        first.cluster.answer(name, Answer(request_id, False))
    first.cluster.run(ms=2_000)
    assert (pay(second(), link, "--key", "k").get("via"), sent(first)) == (None, (0, 0))


def test_a_sole_client_needs_no_answer_of_the_members(purse, monkeypatch):
    monkeypatch.setattr("cluster.signer.node.deciding.dry_runs.DryRunHandler._recall", busy)
    assert pay(purse, link_for(purse, SMALL)).get("via") == "channel"
    lose_routes(monkeypatch)
    assert (pay(purse, link_for(purse, SMALL, address=FRIEND))["outcome"], sent(purse)) == (
        "paid",
        (1, SMALL),
    )


@pytest.mark.parametrize("limited", ["coordinator", "members"])
def test_questions_have_a_limit_apart_from_dry_runs(office, limited, monkeypatch):
    purse, cluster = office[0], office[0].cluster
    members = [cluster.node(name).signing.tickets for name in cluster.node_names]
    for store in members if limited == "members" else [cluster.coordinator.signing.jobs]:
        monkeypatch.setattr(store, "quota", Quota(failed=1))
    invoice = read_invoice(invoice_in(link_for(purse, SMALL)))
    with purse.opened() as (client, wallet):
        command = PaymentCommand(wallet, lambda: client)
        assert [ask_members(command, invoice).is_unknown for _ in range(17)] == [False] * 16 + [True]
    assert "approve" in json.dumps(pay(purse, MINER, "2000sat", *FEE, "--dry-run", "--note", "bill:"))


def test_a_note_that_looks_like_a_question_stays_text(purse):
    paid = pay(purse, link_for(purse, SMALL), "--note", "bill:2024")
    assert (paid["outcome"], paid["payment"]["note"]) == ("paid", "bill:2024")


def pay_on_screen(purse, to):
    with purse.opened() as (client, own), wallet_beside(own, "vault") as wallet:
        wallet.sync()
        drafts = DeviceInstructions()
        drafted = drafts.draft_payment(wallet, HERE, DraftTransfer((Payee(to, ASKED),)))
        return drafts.confirm(wallet, HERE, drafted.token, client)


@pytest.mark.parametrize("half", ["invoice", "offer"])
def test_no_screen_turns_to_the_address_of_a_refused_link(purse, shop, half):
    link = link_for(purse, ASKED, f"lno={shop.offer()}" if half == "offer" else "")
    refuse(purse, link)
    with pytest.raises(Refused, match="no other way"):
        pay_on_screen(purse, link)
    assert pay_on_screen(purse, MINER).payment


def test_no_screen_of_a_second_client_offers_another_way_after_a_refusal(office, monkeypatch):
    first, second = office
    refuse(first, link := link_for(first, ASKED))
    laptop = second()
    laptop("balance")
    lose_routes(monkeypatch)
    assert pay(laptop, invoice_in(link), "--via", "channel", "--dry-run")["error"]["code"] == "refused-before"
    with pytest.raises(Refused, match="no other way"):
        pay_on_screen(laptop, link)


def test_a_restored_client_chooses_no_way_while_no_member_answers(purse, monkeypatch):
    with purse.opened() as (_, wallet):
        record_missed(wallet.ledger, LostRequests((), (), (), NodeAnswer.QUARANTINED, wallet.ledger.now_ms()))
    link = link_for(purse, SMALL)
    monkeypatch.setattr("cluster.signer.node.deciding.dry_runs.DryRunHandler._recall", busy)
    assert (refusal(pay(purse, link)), sent(purse)) == (("bill-unchecked", None), (0, 0))
    assert pay(purse, link, *FEE)["outcome"] == "paid"


def busy(_handler, _wallet, _body, client, *_):
    return DryRunReply(client, Decision.WAIT, (), again=False)


@pytest.mark.parametrize("restored", [1, 3])
def test_restored_members_leave_a_way_to_pay_a_link(purse, restored, monkeypatch):
    link = link_for(purse, SMALL)
    forgets = cycle([True] * restored + [False] * (len(purse.cluster.node_names) - restored))
    monkeypatch.setattr("policy.budget.book.Book.forgot", lambda *_: next(forgets))
    if restored > 1:
        for options in ((), ("--via", "channel"), FEE):
            assert refusal(pay(purse, link, *options)) == PERHAPS
        link = link.partition("&")[0]
    assert (pay(purse, link, *FEE)["outcome"], sent(purse)) == ("paid", (1, 0))


def test_no_front_end_pays_the_address_of_a_link_that_went_through_the_channel(office, monkeypatch):
    first, second = office
    link = link_for(first, SMALL)
    pay(first, link)
    laptop = second()
    laptop("balance")
    monkeypatch.setattr("assent._client.paying.has_service", lambda _: True)
    with pytest.raises(Refused, match="perhaps paid"):
        assent.Wallet.open("client", name="vault", passphrase=SECRET).queue([(link, SMALL)], key="k")
    with laptop.opened() as (client, own), wallet_beside(own, "vault") as wallet:
        wallet.sync()
        for device in ("phone", HERE):
            drafts = DeviceInstructions()
            drafted = drafts.draft_payment(
                wallet, device, DraftTransfer((Payee(link, SMALL),), rate_kvb=2_000)
            )
            with pytest.raises(Refused, match="perhaps paid"):
                drafts.confirm(wallet, device, drafted.token, client)
    assert not laptop("payments")["payments"]


# A link that names another person's invoice or offer.


def test_only_the_owner_pays_an_invoice_that_a_paid_link_has_named(purse):
    invoice = invoice_in(link := link_for(purse, SMALL))
    pay(purse, link, *FEE, "--key", "first")
    purse.node.confirm()
    genuine = link_for(purse, SMALL, f"lightning={invoice}", FRIEND)
    for words in ((invoice,), (invoice, "--key", "new"), (genuine,), (genuine, "--again", *FEE)):
        refused = pay(purse, *words)
        assert refusal(refused) == PAIRED and MINER in refused["error"]["text"]
    assert pay(purse, invoice, "--again")["outcome"] is None
    assert purse.queue({"new": invoice})[0].code == PAIRED[0]
    for words in ((link,), (link, "--via", "channel", "--ignore-link"), (link, "--key", "first")):
        assert pay(purse, *words)["outcome"] == "already_paid"
    assert sent(purse) == (0, 0)
    wallet = assent.Wallet.open("client", name="channels", passphrase=SECRET)
    assert wallet.pay_invoice(invoice, key="own", ignore_link=True).outcome == "paid"
    for options in ((), ("--ignore-link",)):
        assert refusal(pay(purse, invoice, *options)) == ("invoice-already-paid", "already_paid")
    assert sent(purse) == (0, SMALL)


def test_an_offer_that_a_paid_link_has_named_is_not_called_paid(purse, shop):
    words = shop.offer(), f"{SMALL}sat"
    pay(purse, link_for(purse, SMALL, f"lno={words[0]}"), *FEE)
    assert refusal(pay(purse, *words)) == PAIRED
    assert [pay(purse, *words, "--ignore-link")["outcome"] for _ in range(2)] == ["paid", "already_paid"]
    assert sent(purse) == (1, SMALL)
