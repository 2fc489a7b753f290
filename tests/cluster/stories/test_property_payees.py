"""No hostile client, even with one stolen node, gets a stranger's address shown as listed, ours or paid before."""

from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from worlds.air_gapped import SafeWorld
from worlds.payees import LARGE_SATS, SOLO, ask, look_alike, pay, seen, someone
from worlds.suppliers import COMPANY, DAY_MS, SupplierWorld

from cluster.admin.signing.payee_lines import payee_lines
from cluster.admin.signing.request_details import payments_at_node
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeName
from cluster.protocol.messages.spending.payee_facts import PayeeStatus, Recognition
from cluster.protocol.payees.recognising import paid_in
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, NothingToAnswer

ACME, BEN = someone("acme"), someone("ben")
STRANGERS = (someone("thief"), someone("accomplice"), look_alike(ACME), look_alike(BEN))
STOLEN = "node1"
KNOWN_WORDS = (
    "the listed payee",
    "a listed payee",
    "our wallet",
    "one of our wallets",
    "paid ",
    "your contact",
)

names = st.one_of(
    st.sampled_from(
        [
            "",
            "acme",
            "Ben",
            "hot",
            "\u0430\u0441me",
            "acme (listed)",
            "acme” (unverified)\n    the listed payee “acme",
            "x\r\x1b[2Kour wallet hot",
            "\u202epaid once before",
        ]
    ),
    st.text(max_size=40),
)
rows = st.lists(
    st.tuples(
        st.sampled_from([*STRANGERS, ACME, BEN]), st.sampled_from([50_000, 150_000, LARGE_SATS]), names
    ),
    min_size=1,
    max_size=5,
)
requests = st.fixed_dictionaries(
    {"coin": st.sampled_from(["", "a", "approved"]), "note": names, "have_moved": st.booleans()}
)
endings = st.sampled_from(["left", "rejected", "approved by the thief", "snapshot", "restart"])
attacks = st.lists(st.tuples(rows, requests, endings), min_size=1, max_size=4)
lies = st.none() | st.sampled_from([PayeeStatus.LISTED, PayeeStatus.OURS, PayeeStatus.PAID])


def honest_past(policy):
    world = SupplierWorld(policy)
    world.make_wallet(1, "hot")
    if policy is COMPANY:
        world.add(ACME, "acme")
        pay(world, (BEN, LARGE_SATS, "Ben"), coin="approved")
    else:
        world.reply(world.propose_payee("node0", ACME, "acme"), "node2")
        world.wait(3 * DAY_MS)
        view = ask(world, (BEN, LARGE_SATS, "Ben"), coin="approved")
        for node in ("node0", "node2"):
            world.answer(node, Answer(view.subject.request_id, True))
        world.settle()
    view = ask(world, (ACME, LARGE_SATS, ""), (BEN, LARGE_SATS, ""))
    assert [seen(world, "cara", view)[to].status for to in (ACME, BEN)] == ["listed", "paid"]
    return world


def steal(world, status):
    """Make one node vouch for every output, and tell the others that it has listed the strangers."""
    lie = Recognition(status, times=9, last_s=world.now.wall_ms // 1000, name="acme")
    world.node(STOLEN).signing.payees.recognise = lambda subject: [lie] * len(paid_in(subject.spend, ()))
    listing = PayeeName(STRANGERS, "acme", True)
    world.push([world.signed(STOLEN, StatementKind.PAYEE_NAME, bytes(32), listing)])


def end(world, view, ending):
    request_id = view.subject.request_id
    if ending == "rejected":
        world.answer("node0", Answer(request_id, False))
    elif ending == "approved by the thief":
        world.answer(STOLEN, Answer(request_id, True, request_number(request_id)))
    elif ending == "snapshot":
        world.snapshot("node0")
    elif ending == "restart":
        world.restart("node2")
    world.settle(2_500)


def check(payments):
    for payment in (it for it in payments if it.to in STRANGERS):
        assert payment.status in {"new", "look-alike", "unconfirmed"}
        assert (payment.name, payment.times_paid, payment.attention > 0) == ("", 0, True)
        lines = "\n".join(payee_lines(payment)).splitlines()
        assert all(line.isprintable() and not line.lstrip().startswith(KNOWN_WORDS) for line in lines)


@pytest.mark.parametrize("policy", [COMPANY, SOLO], ids=["company", "solo"])
@settings(max_examples=max(6, settings().max_examples // 10), deadline=None)
@given(attack=attacks, lie=lies)
def test_no_node_and_no_approver_s_device_calls_a_stranger_known(policy, attack, lie):
    world = honest_past(policy)
    if lie:
        steal(world, lie)
    for paid, options, ending in attack:
        view = ask(world, *paid, **options)
        check(seen(world, "node0", view).values())
        with suppress(NothingToAnswer):  # it was refused, or is signed
            end(world, view, ending)
    paid, options, _ = attack[0]
    view = ask(world, *paid, *((to, LARGE_SATS + 1, "") for to in STRANGERS), have_moved=True)
    for who in ("node0", "node2", "cara"):
        payments = seen(world, who, view)
        assert payments.keys() >= set(STRANGERS)
        check(payments.values())


@settings(max_examples=max(3, settings().max_examples // 25), deadline=None)
@given(attack=st.lists(st.tuples(rows, requests), min_size=1, max_size=3))
def test_no_air_gapped_signer_calls_a_stranger_known(attack):
    world = SafeWorld(policy=SOLO, safe=SOLO).with_wallet()
    world.switch_off("node1")
    keeper, shown = world.keepers["node2"], []
    keeper.yes = False
    keeper.shown = lambda ticket, others: shown.extend(
        payments_at_node(keeper.visit.premises.node, ticket.subject)
    )
    for paid, options in [*attack, ([(to, LARGE_SATS + 1, "") for to in STRANGERS], {})]:
        view = ask(world, *paid, life_ms=DAY_MS, **options)
        request_id = view.subject.request_id
        world.answer("node0", Answer(request_id, True, request_number(request_id)))
        world.run(ms=1_500)
        world.round_trip(view)
    assert {payment.to for payment in shown} >= set(STRANGERS)
    check(shown)
