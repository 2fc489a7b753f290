"""Lightning invoices in a policy: payees, heights, refunds, and their handling by the policy tools."""

import pytest
from profiles.cases_grants import GRANT, INTENT
from profiles.cases_swaps import ANYONE, GOOD, KEY, LIMITS, SWAPS, lockup, paying
from profiles.harness import (
    NO,
    NOW_MS,
    ROLES,
    YES,
    book,
    chain,
    change,
    coin,
    facts,
    output,
    overlay,
    spend,
    wallet,
)
from profiles.shipped import NAMES, shipped
from worlds.values import replace

from assent._device.policies.allow_payee import parse_payee
from cluster.io.settings.files import profile_of_texts
from cluster.signer.judge.profiles import Texts
from policy.budget.clock import ClockReading
from policy.comparing.diff import compare
from policy.exposure.survey import survey
from policy.judging.heights import heights
from policy.judging.judge import judge
from policy.linting.profile import lint
from policy.linting.remarks import Known
from policy.profile.spend_words import describe
from policy.trying.simulate import Event, simulate
from policy.verdict import Outcome
from taproot.spend import NODE, Network, Unproven

NAME = f"node:{KEY.hex()}"


def read(text=SWAPS, base="", to="anyone"):
    return profile_of_texts(*(one.replace("FRIEND", "own").replace("anyone", to) for one in (text, base)))


def test_a_swap_pays_the_invoices_node():
    for to in (NAME, "invoices", "anyone"):
        assert judge(read(to=to), GOOD).booking.payments == ((NODE + KEY, 500_000),)
    assert judge(read(to=NAME), paying(lockup(payee=bytes(33)))).codes == ("policy-destination",)
    assert judge(read(to="invoices"), facts()).codes == ("policy-destination",)
    meant = replace(
        GOOD,
        wallet=wallet(roles=ROLES),
        grants=(replace(GRANT, script=NODE + KEY),),
        intent=replace(INTENT, payments=((NODE + KEY, 500_000),)),
    )
    assert judge(read(SWAPS.replace("approve", "grant") + "intents: required\n"), meant).booking


def test_a_proof_does_not_hide_a_denied_address():
    denied = f'deny: [{{name: blocked, when: {{pays_any: "script:{lockup().script_pubkey.hex()}"}}}}]\n'
    assert judge(read(SWAPS + denied), GOOD).codes == ("policy-deny",)


def test_a_list_that_is_called_invoices_means_what_it_did():
    assert (
        read(ANYONE.replace("friends", "invoices"), to="invoices").digest == read(ANYONE, to="friends").digest
    )


def test_a_node_is_allowed_as_an_address_is():
    old = Texts(SWAPS.replace("FRIEND", "own").replace("anyone", "friends"))
    new = read(parse_payee(NAME, "regtest", "", "shop").added_to(old)["friends"].text)
    assert judge(new, GOOD).booking
    assert any("custodian" in one.text for one in lint(new))
    assert any("swaps are not enabled" in one.text for one in lint(read(ANYONE, to="invoices")))


@pytest.mark.parametrize(("t", "n", "warned"), [(2, 3, False), (2, 4, True), (2, 5, True), (3, 5, False)])
def test_lint_warns_of_quorums_that_share_no_node(t, n, warned):
    remarks = lint(read(), Known(wallet(t=t, n=n)))
    assert any("the same invoice" in one.text for one in remarks) is warned


def test_one_psbt_does_not_lock_twice():
    for second in (replace(lockup(), script_pubkey=output().script_pubkey), replace(lockup(), swap=None)):
        both = spend(inputs=(coin(amount_sats=1_001_000),), outputs=(lockup(), second))
        assert judge(read(), facts(both)).codes == ("policy-invoice-twice",)


def test_what_is_not_known_refuses():
    for code, known in (
        ("invoice-twice", replace(GOOD, book=book().exhausted(NOW_MS))),
        ("invoice-expired", replace(GOOD, clock=ClockReading(NOW_MS, in_doubt=True))),
        ("invoice-amount", paying(lockup(amount_sats=0))),
        ("swap-timeout", paying(lockup(network=Network.TESTNET4))),
        ("swap-timeout", paying(lockup(network=Network.MAINNET))),
        ("swap-timeout", paying(lockup(1_000), chain=chain())),
        ("swap-output", paying(output(unproven=Unproven("new", "no")))),
    ):
        assert judge(read(), known).codes == (f"policy-{code}",)


def test_the_height_is_estimated_from_the_clock():
    clock = ClockReading(1_772_055_173_000 + 10_000 * 600_000, in_doubt=False)
    assert heights(paying(lockup(network=Network.MAINNET), clock=clock)) == (948_043, 948_643)
    assert heights(paying(lockup(network=Network.SIGNET), clock=clock)) == (302_875, 303_473)


def test_nothing_is_locked_whose_refund_the_baseline_would_refuse():
    assert judge(read(SWAPS + "baseline: {max_locktime_height: 1107}\n"), GOOD).codes == (
        "policy-swap-timeout",
    )


@pytest.mark.parametrize("name", ["", *sorted(set(NAMES) - {"shop"})])
def test_a_refund_stays_possible_on_the_worst_day(name):
    young = "deny: [{name: young, when: {pays_any: anyone}, unless: {confirmations: 6}}]\n"
    profile = shipped(name) if name else read(ANYONE + young)
    back = spend(
        inputs=(coin(9, refund=lockup(expires_s=0).swap),), outputs=(change(0, 999_000),), locktime=1_108
    )
    worst = facts(
        back, book=book().exhausted(NOW_MS), clock=ClockReading(NOW_MS, in_doubt=True), chain=chain()
    )
    assert judge(profile, worst).asks_owner
    agreed = replace(worst, owner_said=YES)
    assert judge(profile, agreed).booking.leaving_sats == 1_000
    assert judge(profile, replace(worst, frozen="so")).asks_owner
    assert judge(profile, replace(agreed, frozen="so")).outcome is Outcome.APPROVE
    for bad in (
        replace(agreed, owner_said=NO),
        replace(agreed, spend=replace(back, outputs=(output(0, 999_000),))),
        replace(agreed, spend=replace(back, outputs=(change(0, 100_000),), fee_sats=900_000)),
    ):
        assert judge(profile, bad).outcome is Outcome.REFUSE


def test_more_swaps_are_looser():
    wider = [
        SWAPS.replace(*edit)
        for edit in (("2_000", "2_001"), ("1%", "2%"), ("7d", "8d"), ("open: 2", "open: 3"))
    ]
    over = overlay("limits:\n" + LIMITS)
    for old, new in (
        (read(ANYONE), read()),
        *((read(), read(one)) for one in wider),
        (read(to=NAME), read(to="invoices")),
        (read(to="invoices"), read()),
        (read(over, ANYONE), read(over, SWAPS)),
        (read(over, wider[0]), read(overlay(""), wider[0])),
    ):
        assert old.digest != new.digest
        assert (compare(old, new).direction.value, compare(new, old).direction.value) == ("looser", "tighter")


def test_a_tier_for_one_node_is_not_apart_from_invoices():
    asks = SWAPS.replace("tiers:\n", f"tiers:\n  - {{name: a, when: {{pays_only: {NAME}}}, then: ask}}\n")
    assert compare(read(asks, to="invoices"), read(to="invoices")).direction.value == "looser"


def test_surveys_and_simulations_know_invoices():
    found = survey(dict.fromkeys(ROLES, shipped("invoices")), threshold=2, now_ms=NOW_MS)
    assert (
        max(band.up_to for band in found.bands if band.place.name == "any invoice" and band.alone) == 200_000
    )
    again = replace(GOOD, spend=replace(GOOD.spend, inputs=(coin(1),)), spend_id=bytes(32))
    report = simulate(read(), [Event("", NOW_MS, one, Outcome.APPROVE, True) for one in (GOOD, again)])
    assert [one.codes for one in report.surprises] == [("policy-invoice-twice",)]


def test_an_invoices_words_are_escaped_and_marked():
    assert describe(paying(lockup(words="”\n")).spend)[:3] == (
        f"pay 500_000sat to {NAME}",
        "  a Lightning invoice of 498_000sat; the provider keeps 2_000sat",
        "  its words (unverified): “\\u201d\\n”",
    )
