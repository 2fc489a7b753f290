"""The table of who approves what, against the verdicts of the policy engine."""

from dataclasses import replace
from functools import partial
from itertools import combinations, product

import pytest
from btclib.script import ScriptPubKey
from msgspec import structs
from worlds.pairings import READY
from worlds.plans import ready_plan

from cluster.features.pairing.protocol.set_ups import SET_UPS
from cluster.features.phone.device.joining.approval_table import approval_table
from cluster.features.phone.device.joining.plan import plan_shown
from cluster.io.settings.files import profile_of_text
from cluster.protocol.wallets.parties import membership_of
from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.exposure.answers import Member, facts_for
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import Place
from policy.judging.facts import AgeFacts, OwnerSaid, PersonSaid
from policy.judging.judge import judge
from policy.linting.attempts import wallet_facts
from policy.linting.membership import Membership, Signer
from policy.quorum import Seat
from policy.verdict import Outcome
from taproot import OutPoint

NOW_MS, BTC = 1_800_000_000_000, 10**8
PAYEE = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
AMOUNTS = [
    sats + more
    for sats in (1_000, 200_000, 300_000, 500_000, BTC // 50, BTC // 10, BTC // 2, BTC, 900 * BTC)
    for more in (0, 1)
]
PLANS = {
    "solo": ("solo",),
    "solo, two devices": ("solo", "home phone"),
    "solo, the phone last": ("solo", "home laptop phone"),
    "solo, 3 of 5": ("solo", "home phone attic office spare", 3),
    "solo, with a rescue": (
        "solo",
        "home phone spare",
        2,
        "",
        "bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2",
    ),
    "tiers": ("tiers", "home phone offline"),
    "couple": ("couple",),
    "couple, the phone as spare": ("couple", "ann bob phone"),
    "shop": ("shop",),
    "company": ("company", "home office phone", 2, "ann ben"),
    "company, a treasurer's phone": ("company", "home office attic", 2, "ann ben phone"),
}


class Engine:
    """Judges a payment to PAYEE under a plan's policy texts. The phone also always needs its owner."""

    def __init__(self, plan, is_listed):
        self.t, self.wallet = plan.charter.t, wallet_facts(membership_of(plan.roster, plan.charter, {}))
        added = f"    - own\n    - {PAYEE}\n" if is_listed else "    - own\n"
        self.members = {
            node.name: Member.of(node.role, profile_of_text(text.replace("    - own\n", added)))
            for node, text in zip(plan.roster.nodes, plan.plan.policies, strict=True)
        }

    def conditions(self, name, sats, owner=False, number=False, treasurers=0, age_ms=0, spent=(0, 1)):
        member, place = self.members[name], Place("payee", ScriptPubKey.from_address(PAYEE).script)
        book = Book.of([Booking(b"1" * 32, NOW_MS - spent[1], spent[0], (OutPoint(b"1" * 32, 0),))])
        facts = structs.replace(
            facts_for(member, place, sats, Circumstance(NOW_MS), self.wallet, book),
            owner_said=OwnerSaid(True, NOW_MS, matched=number) if owner else None,
            people=tuple(PersonSaid(f"p{n}", ("treasurer",), True, NOW_MS) for n in range(treasurers)),
            age=AgeFacts(age_ms),
        )
        verdict = judge(member.profile, facts)
        is_signed = verdict.outcome is Outcome.APPROVE and (owner or name != "phone")
        return verdict.conditions if is_signed else None

    def least(self, name, sats):
        tries = product((False, True), (False, True), range(4))
        return next(given for given in tries if self.conditions(name, sats, *given))

    def quorums(self, sats, age_ms=0):
        asked = {name: self.conditions(name, sats, True, True, 3, age_ms) for name in self.members}
        for group in combinations(self.members, self.t):
            seats = [Seat(self.members[name].role, b"") for name in group]
            if not any(list(asked[name].faults(seats)) for name in group):
                yield set(group)


def test_every_ready_set_up_is_compared():
    assert {how[0] for how in PLANS.values()} == set(SET_UPS) - {"seller"}  # which takes no phone


@pytest.mark.parametrize("how", PLANS.values(), ids=PLANS)
def test_the_table_says_what_the_engine_decides(how):
    plan = ready_plan(*how)
    table = plan_shown(plan, "phone", READY, NOW_MS)["table"]
    assert len(table) == (2 if how[0] == "company" else 3)
    for is_listed in (False, True):
        engine = Engine(plan, is_listed)
        for sats in AMOUNTS:
            rows = [row for row in table if row["above_sats"] < sats <= (row["up_to_sats"] or sats)]
            rows = [row for row in rows if row["is_listed"] == is_listed]
            assert is_listed or len(rows) == 1
            for row in rows:
                check_row(row, engine, sats)


def check_row(row, engine, sats):
    shown = {name: group["approval"] for group in row["signers"] for name in group["names"]}
    least = {name: engine.least(name, sats) for name in engine.members}
    assert {name: (a["owner"], a["number"], a["treasurers"]) for name, a in shown.items()} == least
    for name, approval in shown.items():
        if budget := approval["budget_sats"]:
            left, window_ms = budget - sats, approval["window_ms"]
            signs = partial(engine.conditions, name, sats, approval["owner"])
            assert signs(spent=(left, 1))
            if not row["is_listed"]:  # a small payment to a listed payee has two budgets
                assert not signs(spent=(left + 1, window_ms - 1))
                assert signs(spent=(left + 1, window_ms))
    quorums, everybody = list(engine.quorums(sats)), list(map(set, combinations(least, engine.t)))
    assert quorums == [group for group in everybody if group >= set(row["required"])]
    assert row["owners"] == min(sum(least[name][0] for name in group) for group in quorums)
    assert row["treasurers"] == min(max(least[name][2] for name in group) for group in quorums)
    if row["required"]:
        assert list(engine.quorums(sats, row["or_after_ms"] - 1)) == quorums
        assert list(engine.quorums(sats, row["or_after_ms"])) == everybody


def test_a_custom_policy_is_not_summarised_and_nothing_is_promised_beside_it():
    plan = ready_plan("solo")
    home, *others = plan.plan.policies
    custom = replace(plan, plan=structs.replace(plan.plan, policies=(f"{home}# mine\n", *others)))
    for row in plan_shown(custom, "phone", READY, NOW_MS)["table"]:
        assert [g["names"] for g in row["signers"] if not g["approval"]["is_known"]] == [("home",)]
        assert row["owners"] is None


@pytest.mark.parametrize(
    "then",
    [
        "then: {wait: {delay: 1h}}",
        "then: ask\n    quorum: {never_only: [home, phone]}",
        "then: ask\n    limits: {sent_up_to: 0.5btc}",
    ],
)
def test_a_policy_with_other_conditions_gets_no_table(then):
    plan = ready_plan("solo")
    profile = profile_of_text(plan.plan.policies[0].replace("then: ask\n", f"{then}\n"))
    membership = membership_of(plan.roster, plan.charter, {"phone": profile})
    assert approval_table(membership, "phone", NOW_MS, with_lists=False) == ()


@pytest.mark.parametrize("evil_nodes", [0, 1, 9])
def test_an_inviters_policy_is_summarised_for_any_threshold(evil_nodes):
    for text, (t, n) in product(READY.values(), [(1, 1), (1, 2), (2, 2), (2, 32), (32, 32)]):
        profile = profile_of_text(f"evil_nodes: {evil_nodes}\n{text}")
        nodes = tuple(Signer(f"n{at}", f"n{at}", None if at else profile) for at in range(n))
        rows = approval_table(Membership(t, nodes, (), ()), "n0", NOW_MS, with_lists=False)
        own = [row.signers[0].approval for row in rows]
        assert own and all(approval.owner or approval.refuses for approval in own)
