"""An approver reads a proof on a computer, a phone or the dashboard, and a client's list of payments has none."""

from types import SimpleNamespace

import pytest
from worlds.company import TWO, Company
from worlds.message_proofs import request_proof
from worlds.proof_texts import IMITATION, part

from assent._client.approver.approver import OpenRequest
from assent.cli.common.output import Output
from assent.cli.people import request_facts, request_text
from assent.ui.proofs import approve_proofs
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.proof_shown import CAUTION, text_rows
from cluster.devices.queries.activity import read_activity
from cluster.devices.replaced import approved_before
from cluster.errors import UsageError
from cluster.features.phone.device.approver.person_views import ApproverViews
from cluster.protocol.messages.spending.activity import ActivityEntry
from taproot import OutPoint

PAYMENT_FIELDS = {"sent_sats", "fee_sats", "txid", "payments"}


@pytest.fixture(scope="module")
def company():
    company = Company(TWO + "proofs: {people: {treasurer: 2}}\n")
    world, texts = company.world, (IMITATION, IMITATION, "another text " + "t" * 32)
    company.proofs = [request_proof(world, company.wallet, text, part(n)) for n, text in enumerate(texts)]
    company.ids = [view.subject.request_id.hex() for view in company.proofs]
    world.perform("ann", world.person("ann").look(None, world.now, world.entropy()))
    assert world.run(lambda: len(world.person("ann").views) == 4)
    return company


def page_views(company):
    person = company.world.person("ann")
    return ApproverViews(person, [], Answered(b""), None, company.world.now.wall_ms)


def test_a_terminal_and_a_page_get_the_whole_text_and_nothing_of_a_payment(company):
    person, subject = company.world.person("ann"), company.proofs[0].subject
    view = person.views[subject.request_id]
    request = OpenRequest.of(SimpleNamespace(person=person, answered=Answered(b"")), view)
    shown = request_text(Output(as_json=False), request, person.roster)
    assert "\n  ".join(text_rows(IMITATION)) in shown and "moves no coins" in shown
    assert "from client client" in shown and "1 other request has the same text" in shown
    addresses = [company.wallet.public.address(path) for path in part(0)]
    on_page = page_views(company).describe(view)
    assert on_page["proof"] == {"text": IMITATION, "addresses": addresses, "same_text": company.ids[1:2]}
    assert not PAYMENT_FIELDS & {*on_page, *request_facts(request, person.roster)}
    assert on_page["warnings"] == request_facts(request, person.roster)["warnings"] == [CAUTION]


def test_one_passphrase_in_the_dashboard_covers_only_requests_with_one_text(company):
    approved, (first, second, other) = [], company.ids

    def ask(request, owner):
        return page_views(company).read(request) or approved.append((request["id"], owner))

    seat, payment = SimpleNamespace(ask=ask), company.request_id.hex()
    for ids in ([first, other], [first, payment], [payment], [first[:16], second]):
        with pytest.raises(UsageError):
            approve_proofs(seat, ids, "owner")
    assert approved == []
    approve_proofs(seat, [first, second], "owner")
    assert approved == [(first, "owner"), (second, "owner")]


def test_an_approved_text_that_holds_a_txid_is_no_replaced_payment(company):
    world = company.world
    world.says("ann", company.proofs[2].subject.request_id, True)
    spend = SimpleNamespace(inputs=[SimpleNamespace(outpoint=OutPoint(b"t" * 32, 0))])
    assert approved_before(world.seats["ann"].disk, world.person("ann").wallets, spend) == ()


def test_a_list_of_a_wallets_activity_leaves_proofs_out(company):
    world, ids = company.world, (company.request_id, company.proofs[0].subject.request_id)
    entries = [ActivityEntry(it, world.node("node0").ticket(it).request, (), (), None) for it in ids]
    listed = read_activity(entries, company.wallet, world.roster, world.now.wall_ms)
    assert [request.subject.request_id for request in listed] == [company.request_id]
