"""In a cluster under the ready policies, an approved payment leaves the allowance alone, and the audit checks it."""

from __future__ import annotations

import pytest
from msgspec import structs
from profiles.shipped import texts
from worlds.audited_worlds import audit_of, blamed
from worlds.paying_members import Payers, policy
from worlds.policed import PolicedWorld
from worlds.quorums import Quorums
from worlds.spends import STRANGER, payment

from cluster.features.channels.protocol.members.payment_orders import UNDECIDED
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.table import note, read
from cluster.signer.node.owner_commands import Answer, ClockConfirmed

SOLO, COMPANY = (texts(name).text.partition("\ntests:\n")[0] + "\n" for name in ("solo", "company"))


def pay(world, wallet, sats, *, by_owners=False, by_people=()):
    """Request a payment, give the approvals, and return the request's view."""
    psbt = payment(
        wallet, amount_sats=sats, script=STRANGER, coins=sats // 99_000 + 1, label=world.entropy().hex()
    )
    view = world.request(wallet, psbt)
    request_id = view.subject.request_id
    assert world.run(lambda: all(world.node(name).ticket(request_id) for name in world.node_names))
    for name in world.node_names if by_owners else ():
        world.answer(name, Answer(request_id, True))
    for name in by_people:
        world.says(name, request_id, True)
    world.run(lambda: view.final is not None, ms=5_000)
    return view


def after_the_tutorial(text):
    world = PolicedWorld(text, 2, 2)
    wallet = world.make_wallet()
    assert pay(world, wallet, 100_000).final
    assert pay(world, wallet, 900_000, by_owners=True).final
    return world, wallet


def test_pocket_money_is_paid_after_an_approved_payment_also_after_a_snapshot_and_a_restart():
    world, wallet = after_the_tutorial(SOLO)
    assert pay(world, wallet, 5_000).final
    for name in world.node_names:
        world.snapshot(name)
        world.restart(name)
        world.answer(name, ClockConfirmed())
    assert [bool(pay(world, wallet, 200_000).final) for _ in range(5)] == [True] * 4 + [False]
    assert blamed(audit_of(world), "N4") == set()


def test_under_an_earlier_policy_the_prompt_says_why_it_asks_and_until_when():
    world, wallet = after_the_tutorial(SOLO.replace(", counts: unasked", ""))
    view = pay(world, wallet, 5_000)
    assert view.final is None
    reasons = world.node("node0").ticket(view.subject.request_id).judgement.reasons
    [why] = [reason for reason in reasons if "tier `pocket-money` does not match" in reason]
    assert "budget frees up in" in why


def test_the_audit_accepts_the_treasurers_approvals_and_finds_a_false_mark():
    world = PolicedWorld("", 2, 2, people={"ann": ("treasurer",), "ben": ("treasurer",)})
    for name in world.node_names:
        world.adopt(name, COMPANY)
    wallet = world.make_wallet()
    assert pay(world, wallet, 50_000, by_people=("ann", "ben")).final
    assert world.node("node0").judge.book_of(wallet.wallet_id).entries[0].booking.asked
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)
    assert blamed(audit_of(world), "N4") == set()

    def forged(record):
        body = read(record)
        is_signed = isinstance(body, SignedRecord)
        return note(structs.replace(body, asked=True), record.wallet_id) if is_signed else record

    report = audit_of(world, node0=[forged(record) for record in world.seats["node0"].disk])
    assert [finding.request_id for rule, finding in report.findings if rule == "N4"] == [
        view.subject.request_id
    ]


def test_a_payment_under_a_grant_uses_the_allowance():
    q = Quorums(SOLO)
    for node in ("node0", "node1"):
        q.grant(node, 2_000_000, must_sign="role0")
    assert q.pays(("node0", "node1"), q.psbt(499_000, *range(5)))
    assert "policy-ask" in q.codes("node0", q.psbt(5_000, 9, script=b"\x00\x14" + b"\x42" * 20))


@pytest.mark.parametrize("has_ended", [False, True])
def test_an_approved_payment_through_channels_leaves_the_allowance_alone(has_ended):
    window = "{window: 24h, sum: 1_000sat, per: kind, counts: unasked}"
    pocket = f"{{name: pocket, when: {{pays_only: anyone, velocity: {window}}}, then: approve}}"
    world = Payers(2, 3, policy(f"{pocket}, {{name: rest, when: {{pays_only: anyone}}, then: ask}}"))
    small, large = world.order(400), world.order(5_000)
    assert (world.tags(small), world.tags(large)) == ({None}, {UNDECIDED})
    world.owners_say(large, yes=True)
    assert world.tags(large) == {None}
    if has_ended:
        world.succeed(small, large)
    for member in world.members:
        world.nodes.snapshot(member.name)
        world.restart(member)
    assert [world.tags(world.order(400)) for _ in range(2)] == [{None}, {UNDECIDED}]
