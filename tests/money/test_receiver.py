# tier: all
"""A receiver takes payments under the ready policy. With altered software it gets nothing else."""

from types import SimpleNamespace
from typing import get_args, get_type_hints
from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from worlds import unstored
from worlds.channel_members import HOST, fresh
from worlds.evil import admit
from worlds.receivers import Shop, example_of
from worlds.spends import STRANGER, payment

from assent._client.channels.status.health import receiver_health
from assent._client.new_wallets import wallet_import
from assent._device.members.receivers import receiver_warnings
from cluster.admin.members.member_views import members_shown
from cluster.errors import AuthenticationError
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.clients import payments
from cluster.features.channels.protocol.clients.host_requests import AskHost, HostAnswer, SetAddress
from cluster.features.channels.protocol.clients.receivable import Sale
from cluster.features.channels.protocol.clients.requests import CloseChannel, Query, Request, Status
from cluster.features.channels.protocol.unstored import LIFE_S, Metadata
from cluster.protocol.members.describing import lines
from cluster.protocol.members.lanes import newcomer_lane
from cluster.protocol.messages import codec
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import KINDS, NO_ID, Kind, Propose, SignedMessage, StatusQuery
from cluster.protocol.messages.kinds import Request as Spending
from cluster.protocol.requests.service import wallet_payloads
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    read_phone_request,
    write_phone_request,
)
from cluster.protocol.requests.subject import read_once
from cluster.protocol.roster.roster import RosterError
from lightning.log.state import State
from lightning.values import encode
from policy.judging.lightning.channel_tags import CLIENT

ADMITTED = {Query, AskHost, payments.SignInvoices, payments.AskReceipts, payments.AskInvoices}
_NOISE = {"complaint", "peer-head", "peers-heard", "clock"}


@pytest.fixture
def shop():
    return Shop.opened()


@pytest.fixture(scope="module")
def unchanged():
    """A shop for the tests that must change nothing."""
    return Shop.opened()


def all_asks(request):
    return [kind for kind in get_args(get_type_hints(request)["asks"]) if kind not in ADMITTED]


def replies(shop, sender, kind, body, to=HOST, **ids):
    """Send a message as it is, and return all that the machine sends in that step."""
    signed = shop.signed(sender, kind, to, body, **ids)
    machine = shop.seats[to].machine
    admit(machine, shop.key(sender))
    step = machine.receive(shop.key(sender), signed.letter, signed.signature, shop.now, shop.entropy())
    shop.perform(to, step)
    return step


def to_sender(shop, step, sender="web"):
    """Return the bodies of the replies. Their headers only repeat the ids of the request."""
    sent = (out for out in step.send if out.addressee == shop.key(sender))
    return b"".join(
        codec.encode(codec.open_message(it.letter, it.signature, shop.key(HOST)).body) for it in sent
    )


def test_it_sells_and_lists_only_its_own_receipts(shop):
    owners = shop.invoice(5_000_000)
    shop.be_paid(owners)
    [tip] = unstored.sell(shop, route="address:tips")
    with shop.acting_as("web"):
        [sale] = unstored.sell(shop)
        hashes = (owners.payment_hash, bytes.fromhex(tip), bytes.fromhex(sale))
        for asks in (payments.AskReceipts(b""), payments.AskInvoices(hashes)):
            assert [it.payment_hash.hex() for it in shop.ask_news(asks).invoices if it.preimage] == [sale]
        assert shop.status().receipts_end.endswith(bytes.fromhex(sale))


def test_it_cannot_claim_the_hash_of_anothers_invoice(shop):
    stored, asked = shop.new_invoice(unstored.MSAT), []
    [owners] = shop.ask_news(payments.AddInvoices((stored,))).invoices
    [tip] = unstored.sign(shop, ask=lambda asks: asked.append(asks) or shop.ask_news(asks))
    metadata = Metadata(stored.lock, shop.now_s + LIFE_S, b"l402:/").packed()
    with shop.acting_as("web"):
        assert shop.ask_news(asked[0]).invoices[0].refused
        [copy] = shop.ask_news(
            payments.SignInvoices((payments.UnstoredInvoice(owners.payment_hash, metadata),))
        ).invoices
    assert shop.be_paid(copy) == [unstored.FAILED]
    assert isinstance(shop.be_paid(owners)[0], bytes) and isinstance(unstored.pay(shop, tip), bytes)
    assert not shop.hosted().money.invoices.receipts.end(shop.key("web"))


def test_its_status_has_only_what_can_be_received(unchanged):
    with unchanged.acting_as("web"):
        status = unchanged.status()
        answer = unchanged._ask(Kind.CHANNEL_REQUEST, Request(AskHost()), None, HOST)
    assert status == Status(unchanged.node_id, State(), receivable=status.receivable)
    assert 600_000_000 < status.receivable.most_msat < 700_000_000
    assert answer == HostAnswer(is_host=True)


def test_the_host_refuses_every_other_request_and_stores_nothing(unchanged):
    shop, channel_id = unchanged, unchanged.channel_id
    invoice = shop.invoice(5_000_000)
    harmful = SetAddress(channel_id, "127.0.0.1:1"), AcceptChannels("", ""), CloseChannel(channel_id, True)
    requests = [(Kind.CHANNEL_REQUEST, Request(it)) for it in (*map(example_of, all_asks(Request)), *harmful)]
    with shop.acting_as("web"):
        order = payments.PayInvoices((shop.order(shop.peer_invoice(1_000_000)[0])[1],))
    aimed = (
        order,
        payments.CancelInvoices((invoice.payment_hash,)),
        payments.AddInvoices((shop.new_invoice(9),)),
    )
    for asks in (*map(example_of, all_asks(payments.PaymentRequest)), *aimed):
        requests.append((Kind.CHANNEL_PAYMENTS, payments.PaymentRequest(asks)))
    assert len(requests) > 30
    shop.run(ms=3_000)
    before, address = len(shop.seats[HOST].disk), shop.shown().address
    with shop.acting_as("web"):
        for kind, request in requests:
            assert shop._ask(kind, request, None, HOST).refused.tag == CLIENT, request
    shop.run(ms=3_000)
    assert {record.kind for record in shop.seats[HOST].disk[before:]} <= _NOISE
    assert (shop.shown().phase, shop.shown().address) == (ChannelPhase.OPEN, address)
    assert not host_of(shop.coordinator).listen_at() and not shop.ends
    assert isinstance(shop.be_paid(invoice)[0], bytes)


def test_the_coordinator_takes_five_kinds_of_message_and_passes_on_no_other(unchanged):
    shop = unchanged
    allowed = {kind for kind, rule in KINDS.items() if "receiver" in rule.senders}
    assert allowed == {
        Kind.HELLO,
        Kind.MEMBERS,
        Kind.STATUS_QUERY,
        Kind.CHANNEL_REQUEST,
        Kind.CHANNEL_PAYMENTS,
    }
    for kind in KINDS.keys() - allowed:
        for wallet in (shop.wallet, shop.savings):
            step = replies(shop, "web", kind, example_of(KINDS[kind].body), wallet_id=wallet.wallet_id)
            assert not to_sender(shop, step), kind
            assert not any(shop.key("web") in out.letter for out in step.send), kind
            assert {record.kind for record in step.store} <= _NOISE, kind


def test_no_answer_names_the_savings_wallet(unchanged):
    shop, savings = unchanged, unchanged.savings
    wants = "state", "wallets", "wallet", "open", "request", "changes", "change", "nodes"

    def seen_by(sender):
        steps = [
            replies(
                shop, sender, Kind.STATUS_QUERY, StatusQuery(want), wallet_id=wallet_id, request_id=request_id
            )
            for want in wants
            for wallet_id in (NO_ID, shop.wallet.wallet_id, savings.wallet_id)
            for request_id in (NO_ID, fresh())
        ]
        return b"".join(to_sender(shop, step, sender) for step in steps)

    of_till, of_web = seen_by("till"), seen_by("web")
    assert savings.recovery_data in of_till and shop.wallet.recovery_data in of_web
    assert savings.wallet_id not in of_web and savings.recovery_data not in of_web


@pytest.mark.parametrize("wallet", ["wallet", "savings"])
def test_a_node_signs_nothing_that_a_coordinator_passes_on_for_it(unchanged, wallet):
    shop, wallet = unchanged, getattr(unchanged, wallet)

    def verdicts(asker):
        body = Spending(payment(wallet, script=STRANGER, label=asker), "", fresh())
        ids = {
            "wallet_id": wallet.wallet_id,
            "request_id": read_once(wallet, body, shop.key(asker)).request_id,
        }
        request = shop.signed(asker, Kind.REQUEST, HOST, body, **ids)
        proposal = Propose(SignedMessage(request.letter, request.signature))
        step = shop.tell("node0", Kind.PROPOSE, proposal, **ids)
        return [record.kind for record in step.store if record.kind not in _NOISE]

    assert not verdicts("web") and verdicts("client")


def test_the_wallet_service_takes_nothing_from_it_and_it_has_no_addresses(unchanged):
    roster, history = unchanged.coordinator.roster, unchanged.roster_store(HOST).history
    request = PhoneRequest(unchanged.wallet.wallet_id, bytes(16), wallet_payloads.GetLane(), "client")

    def read(seat):
        return read_phone_request(
            write_phone_request(request, unchanged.seats[seat].identity, roster), roster
        )

    assert read("till") and newcomer_lane(history, unchanged.key("till"), 0)
    assert newcomer_lane(history, unchanged.key("web"), 0) is None
    with pytest.raises(AuthenticationError):
        read("web")


def is_answered(shop, seat):
    shop.hosted().parts.members.is_call_open = lambda: False  # so that the answer comes in the same step
    body = ChannelPayload(encode(payments.PaymentRequest(payments.SignInvoices(()))))
    step = replies(
        shop, seat, Kind.CHANNEL_PAYMENTS, body, wallet_id=shop.wallet.wallet_id, session_id=fresh()
    )
    return bool(to_sender(shop, step, seat))


def test_only_a_receiver_of_this_wallet_gets_invoices(shop):
    of_savings = shop.receiver("saver", shop.savings.first_charter)
    misnamed = shop.receiver("liar", called="other")
    shop.add(of_savings, misnamed)
    assert [seat for seat in ("web", "till", "saver", "liar") if is_answered(shop, seat)] == ["web"]
    for seat in ("saver", "liar"):
        for wallet in (shop.wallet, shop.savings):
            query = replies(shop, seat, Kind.STATUS_QUERY, StatusQuery("wallet"), wallet_id=wallet.wallet_id)
            assert not to_sender(shop, query, seat)


def test_a_suspended_receiver_gets_no_invoice_and_its_earlier_ones_fail(shop):
    with shop.acting_as("web"):
        [earlier] = unstored.sign(shop)
    shop.suspend("web", *shop.node_names)
    shop.wait(lambda: shop.key("web") in shop.hosted().parts.suspended)
    with shop.acting_as("web"):
        assert "suspended" in str(unstored.sign(shop)[0])
        health = receiver_health(shop.wallet, shop.status(), [Sale("l402:/paid", 500_000, 500_000)])
    assert [(it.code, "suspended" in it.text) for it in health.findings] == [("channel-sales-stopped", True)]
    assert unstored.pay(shop, earlier) == unstored.FAILED


def test_a_removed_receiver_gets_no_invoice_and_its_successor_does(shop):
    with shop.acting_as("web"):
        [earlier] = unstored.sign(shop)
    shop.add(shop.receiver("new", name="web", replaces="web"))
    assert not is_answered(shop, "web") and unstored.pay(shop, earlier) == unstored.FAILED
    with shop.acting_as("new"):
        assert unstored.sell(shop)


def test_approvers_see_the_wallet(unchanged):
    roster_store = unchanged.roster_store("node0")
    edits = unchanged.edits(unchanged.receiver("blog"))
    assert list(lines(edits, roster_store)) == [
        "add receiver blog, which can only receive in wallet channels"
    ]
    [web] = (member for member in members_shown(roster_store).members if member.name == "web")
    assert (web.kind, web.receives_for, web.not_counted_in) == ("viewer", "channels", ())


def test_no_link_hides_a_field_or_changes_what_a_seat_may_do(unchanged):
    shop, receiver = unchanged, unchanged.receiver("blog")
    invalid = [
        replace(receiver, kind="client"),
        replace(receiver, receives_for=("channels", b"short")),
        shop.receiver("blog", called="channels\nand savings"),
        shop.receiver("blog", name="till", replaces="till"),
        shop.newcomer("blog", "viewer", name="web", replaces="web"),
    ]
    shop.roster_store("node0").check(shop.edits(receiver))
    for member in invalid:
        with pytest.raises(RosterError):
            shop.roster_store("node0").check(shop.edits(member))


class FourNodes(Shop):
    """Three nodes of four pay from the channel wallet, and `vault_t` from the savings."""

    vault_t = 2

    def charter(self, index=0, name="vault"):
        made = super().charter(index, name)
        return replace(made, t=self.vault_t) if name == "vault" else made


def with_four_nodes(vault_t):
    shop = FourNodes(3, 4)
    shop.vault_t = vault_t
    shop.savings = shop.make_wallet(1)
    return shop


def test_its_link_waits_for_a_majority_so_that_it_carries_no_wallet_as_proof():
    shop = with_four_nodes(2)
    edits = shop.edits(shop.receiver("web"))
    assert any(
        "addresses of wallet vault" in it for it in receiver_warnings(shop.roster_store("node0"), edits)
    )
    proposal_id = shop.propose_members("node0", edits)
    shop.vote(proposal_id, "node1")
    assert not shop.run(lambda: shop.roster_store(HOST).linked(proposal_id), ms=10_000)
    shop.vote(proposal_id, "node2")
    assert shop.run(lambda: shop.roster_store(HOST).linked(proposal_id))
    assert [link.wallet for link in shop.roster_store(HOST).history.links.values()] == [None]


def test_a_wallet_that_needs_all_nodes_waits_neither_for_its_addition_nor_for_its_removal():
    shop = with_four_nodes(4)
    assert len(list(receiver_warnings(shop.roster_store("node0"), shop.edits(shop.receiver("web"))))) == 1
    shop.add(shop.receiver("web"))
    assert not shop.roster_store("node0").open
    shop.add(removed=("web",))
    assert not shop.roster_store("node0").open


def test_a_new_wallet_changes_no_roster():
    shop = Shop()
    shop.add(shop.receiver("web"))
    roster = shop.roster_store(HOST).roster
    shop.make_wallet(1)
    assert len(shop.roster_store(HOST).charters) == 2 and shop.roster_store(HOST).roster == roster


def test_a_member_trusts_no_book_that_it_dealt(shop):
    judge, proposal = shop.member("node0").judging, shop.channel.proposal

    def dealer(seat):
        dealt = replace(proposal, book=replace(proposal.book, dealer=shop.key(seat)))
        return judge._opening(dealt, shop.key("client")).dealer

    assert dealer("client") and not dealer("web")


def test_it_takes_no_wallet_but_that_of_its_link(unchanged):
    party = SimpleNamespace(
        receiver=unchanged.coordinator.roster.receiver(unchanged.key("web")), is_viewer=True
    )
    wallets = (unchanged.wallet, unchanged.savings)
    whole = (Mock(first_charter=wallet.first_charter, may_receive=True) for wallet in wallets)
    assert [wallet_import._may_take(party, wallet) for wallet in whole] == [True, False]
