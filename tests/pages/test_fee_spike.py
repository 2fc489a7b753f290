# tier: quick
"""In a fee spike the ready policies ask, and the client lets the owner go on. Only a gross mistake is refused."""

from __future__ import annotations

import pytest
from worlds.pairings import READY
from worlds.paper_money import Pocket, a_home

from cluster.features.pairing.protocol.set_ups import with_rescue
from cluster.io.settings.files import profile_of_text
from cluster.signer.node.owner_commands import Answer
from policy.trying.golden import run_cases

RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
BOB = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
SWEEP = f"pay: {{{RESCUE}: 30btc}}, change: false, frozen: true"
OWNER = "owner: {number: true}"


def failing(name: str, *cases: str) -> list[str]:
    text = with_rescue(READY[name], RESCUE).partition("  cases:\n")[0] + "  cases:\n"
    text += "".join(f"    - {{name: case {number}, {case}}}\n" for number, case in enumerate(cases))
    results = run_cases(profile_of_text(text))
    return [case for case, result in zip(cases, results, strict=True) if not result.passes]


@pytest.mark.parametrize(
    ("name", "approvers", "rescuers"),
    [
        ("solo", OWNER, OWNER),
        ("drawer", OWNER, OWNER),
        ("company", "people: {treasurer: 2}", "owner: true, people: {treasurer: 1}"),
    ],
)
def test_payments_refunds_and_the_rescue_ask_in_a_spike(name, approvers, rescuers):
    spends = {
        "pay: {stranger: 20_000sat}": approvers,
        "pay: {own: 0.01btc}": approvers,
        "pay: {own: 50_000sat}, refund: true": "owner: true",
        SWEEP: rescuers,
    }
    cases = [f"{SWEEP}, {rescuers}, fee: 5_000_000sat, expect: approve"]
    for spend, who in spends.items():
        cases += [f"{spend}, rate: {rate}sat/vB, expect: ask" for rate in (201, 2_000)]
        cases += [f"{spend}, {who}, rate: 2_000sat/vB, expect: approve"]
        cases += [f"{spend}, {who}, fee: 5_000_001sat, expect: refuse"]
    assert failing(name, *cases) == []


def test_a_companys_rescue_needs_both_an_owner_and_a_treasurer():
    cases = (f"{SWEEP}, {who}, expect: ask" for who in ("owner: true", "people: {treasurer: 3}"))
    assert failing("company", *cases) == []


def test_a_grant_does_not_approve_a_high_fee():
    granted = "pay: {stranger: 0.01btc}, grants: [{to: stranger, up_to: 1btc, payments: 10}]"
    small = granted.replace("0.01btc", "5_000sat")
    cases = (
        f"{granted}, rate: 200sat/vB, expect: approve",
        f"{granted}, rate: 201sat/vB, expect: ask",
        f"{small}, fee: 5_000sat, expect: approve",
        f"{small}, fee: 5_001sat, expect: ask",
    )
    assert failing("drawer", *cases) == []


def test_a_grants_sum_includes_its_fees():
    """This node's part of the grant is 30,000 sat, and with the fee twice as much would leave."""
    case = (
        "pay: {stranger: 30_000sat}, grants: [{to: stranger, up_to: 60_000sat, payments: 2}], fee: 30_000sat"
    )
    assert failing("drawer", f"{case}, expect: ask") == []


def test_the_owner_pays_bumps_and_cancels_in_a_spike(tmp_path, monkeypatch, capsys):
    home = a_home(tmp_path, policy=READY["solo"].partition("\ntests:\n")[0])
    world, request, asked = home.world, home.world.request, []

    def approved_if_asked(*arguments, **options):
        view = request(*arguments, **options)
        asked.append(not world.run(lambda: view.final is not None, ms=3_000))
        for name in ("node0", "node1") if asked[-1] else ():
            world.answer(name, Answer(view.subject.request_id, True))
        return view

    monkeypatch.setattr(world, "request", approved_if_asked)
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(5_000_000)
    first = pocket("pay", BOB, "10000sat", "--fee", "50sat/vB")["txid"]
    second = pocket("bump", first, "--fee", "600sat/vB")["txid"]
    pocket("cancel", second, "--fee", "1500sat/vB")
    assert asked == [False, True, True]
