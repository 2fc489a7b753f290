"""A window with `counts: unasked` leaves out approved spends, and nothing else."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from profiles.harness import (
    NOW_MS,
    YES,
    book,
    booked,
    coin,
    facts,
    output,
    overlay,
    person,
    profile,
    spend,
)

from policy.budget.book import Book
from policy.budget.bookings import EVER_MS, Booking
from policy.budget.clock import ClockReading
from policy.budget.tally import Paid, Tally
from policy.comparing.diff import compare
from policy.explaining.verdict import explain
from policy.judging.facts import OwnerSaid
from policy.judging.judge import judge
from policy.linting.profile import Known, lint
from policy.profile.tree import ProfileError
from policy.trying.simulate import Event, simulate
from policy.verdict import Outcome
from taproot import OutPoint

WINDOW = "{window: 24h, sum: 2_000_000sat, counts: unasked}"
HEAD = """\
schema: 1
name: home
network: regtest
limits:
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
"""
POCKET = f"  - {{name: pocket, when: {{pays_only: anyone, velocity: {WINDOW}}}, then: approve}}\n"
OWNER = "  - {name: rest, when: {pays_only: anyone}, then: ask}\n"
PEOPLE = OWNER.replace("then: ask", "then: {ask: {people: {treasurer: 1}}}")
TEXT = HEAD + POCKET + OWNER
WITHOUT = TEXT.replace(", counts: unasked", "")
FULL = book(booked(leaving_sats=900_000))
"""This node's part is 1,000,000 sat, and the default spend takes 501,000."""


def is_asked(text, base="", **changes):
    booking = judge(profile(text, base), facts(**{"book": FULL, **changes})).booking
    assert booking is not None
    return booking.asked


def test_only_a_window_with_the_key_leaves_out_an_approved_spend():
    approved = facts(book=book(booked(leaving_sats=900_000, asked=True)))
    assert judge(profile(TEXT), approved).outcome is Outcome.APPROVE
    assert judge(profile(WITHOUT), approved).outcome is Outcome.ASK
    assert judge(profile(TEXT), facts(book=FULL)).outcome is Outcome.ASK
    capped = TEXT.replace("velocity: unlimited", "velocity: [{window: 24h, sum: 2_000_000sat}]")
    assert judge(profile(capped), approved).outcome is Outcome.REFUSE


def test_a_spend_is_asked_only_if_its_tier_demanded_an_approval_and_got_it():
    assert is_asked(TEXT, owner_said=YES)
    assert is_asked(HEAD + POCKET + PEOPLE, people=(person("ann", "treasurer"),))
    assert not is_asked(TEXT, owner_said=YES, book=Book())
    assert not is_asked(WITHOUT, owner_said=YES)
    unlocked = TEXT.replace("then: ask", "then: ask, unlocked: true")
    assert is_asked(unlocked, owner_said=YES)
    assert not is_asked(unlocked, owner_said=OwnerSaid(True, NOW_MS, unlocked=True))
    delayed = TEXT.replace("then: ask", "then: {wait: {delay: 1h}}")
    assert not is_asked(delayed, owner_said=YES, waiting_since_ms=0)


def test_an_extension_that_asks_does_not_free_the_allowance_of_its_base():
    base, asking = HEAD + POCKET + PEOPLE, overlay(f"tiers:\n{OWNER}")
    assert not is_asked(asking, base, owner_said=YES, book=Book())
    assert is_asked(asking, base, owner_said=YES, people=(person("ann", "treasurer"),))


@pytest.mark.parametrize("window", [WINDOW, WINDOW.replace(", counts: unasked", "")])
def test_no_tightening_lets_an_owner_pass_the_budget_without_the_treasurers(window):
    mine = f"  - {{name: mine, when: {{pays_only: anyone, velocity: {window}}}, then: ask}}\n"
    old, new = profile(HEAD + POCKET + PEOPLE), profile(HEAD + mine + POCKET + PEOPLE)
    assert compare(old, new).direction.value == "tighter"
    signed = Book()
    for number in range(1, 6):
        made = facts(
            spend(inputs=(coin(number),)), spend_id=bytes([number]) * 32, book=signed, owner_said=YES
        )
        if (booking := judge(new, made).booking) is not None:
            signed = signed.with_booking(booking)
    assert signed.size == 1
    noted = [r.path for r in lint(new, Known()) if "counts: unasked" in r.text]
    assert noted == ([] if window == WINDOW else ["tiers[0]"])  # the tier's own window says what it counts


def test_a_budget_under_the_limits_of_a_tier_that_asks_does_not_add_to_the_allowance():
    limited = TEXT.replace("then: ask", "limits: {velocity: {window: 24h, sum: 1btc}}, then: ask")
    assert not is_asked(limited, owner_said=YES)


def test_no_spend_hides_behind_an_approved_rival():
    rival = booked(1, leaving_sats=900_000, outpoints=(coin().outpoint,), asked=True)
    other = booked(2, leaving_sats=600_000)
    assert judge(profile(TEXT), facts(book=book(rival, other))).outcome is Outcome.ASK
    hidden = book(rival, replace(other, outpoints=rival.outpoints))
    assert hidden.unasked().usage(EVER_MS).sum_sats == 600_000


def test_a_recovery_uses_up_the_allowance():
    assert judge(profile(TEXT), facts(book=Book().exhausted(NOW_MS - 1))).outcome is Outcome.ASK


COINS = st.sets(st.integers(0, 4), min_size=1, max_size=3)


@given(st.lists(st.tuples(COINS, st.integers(1, 99), st.booleans()), max_size=10), st.integers(0, 9))
def test_the_total_is_the_largest_unasked_spend_under_each_coin(spends, start_ms):
    signed = Book()
    for at_ms, (coins, sats, asked) in enumerate(spends):
        outpoints = tuple(OutPoint(bytes(32), vout) for vout in coins)
        booking = Booking(bytes([at_ms]) * 32, at_ms, sats, outpoints, asked=asked)
        foreseen = signed.unasked().usage_with(booking, start_ms)
        assert foreseen.sum_sats <= signed.usage_with(booking, start_ms).sum_sats
        signed, largest = signed.with_booking(booking), {}
        for entry in signed.entries:
            if not entry.booking.asked and entry.booking.at_ms >= start_ms:
                largest[entry.under] = max(largest.get(entry.under, 0), entry.booking.leaving_sats)
        usage = signed.unasked().usage(start_ms)
        assert (usage.sum_sats, usage.count) == (sum(largest.values()), len(largest))
        assert asked or foreseen == usage


def test_approved_payments_through_channels_are_left_out_also_while_they_are_open():
    small, large = Paid(0, b"a", "", b"", True, 5, 1), Paid(0, b"b", "", b"", True, 90, 1, asked=True)
    tally = Tally([small, large, small])
    tally.remove(small)
    tally.open_before = lambda at_ms: [row for row in (small, large) if row.at_ms < at_ms]
    for start_ms in (0, 600_000):
        paid = Book(payments=tally.with_open_made(600_000))
        usages = paid.usage(start_ms), paid.unasked().usage(start_ms)
        assert [(usage.sum_sats, usage.recipients) for usage in usages] == [(97, 2), (6, 1)]


def test_writing_the_key_is_a_loosening_and_removing_it_is_not():
    plain, keyed = profile(WITHOUT), profile(TEXT)
    assert plain.digest != keyed.digest
    assert compare(plain, keyed).direction.value == "looser"
    assert compare(keyed, plain).direction.value == "tighter"


@pytest.mark.parametrize(
    "text",
    [
        WITHOUT.replace("velocity: unlimited", f"velocity: [{WINDOW}]"),
        WITHOUT.replace("then: ask", f"limits: {{velocity: {WINDOW}}}, then: ask"),
        WITHOUT.replace("then: ask", f"unless: {{velocity: {WINDOW}}}, then: ask"),
        f"{WITHOUT}deny: [{{name: much, when: {{velocity: {WINDOW}}}}}]\n",
        TEXT.replace("unasked", "asked"),
    ],
)
def test_the_key_is_refused_anywhere_but_under_a_tiers_when(text):
    with pytest.raises(ProfileError) as refused:
        profile(text)
    assert refused.value.path.endswith("counts")


@pytest.mark.parametrize("text", [TEXT, WITHOUT])
@pytest.mark.parametrize(
    ("in_doubt", "until"), [(False, "frees up in about 23 hours"), (True, "the clock is confirmed")]
)
def test_explain_says_why_the_earlier_tier_did_not_match_and_until_when(text, in_doubt, until):
    made = facts(book=FULL, clock=ClockReading(NOW_MS, in_doubt))
    judgement = judge(profile(text), made)
    [why] = [line for line in explain(judgement, profile(text), made) if "tier `pocket`" in line]
    assert until in why
    assert judgement.codes == ("policy-ask",)


def test_a_replay_leaves_out_what_the_draft_would_have_asked_about():
    def event(number, sats, said):
        made = spend(
            inputs=(coin(number, amount_sats=sats + 1_000),),
            outputs=(output(amount=sats),),
        )
        return Event(str(number), NOW_MS + number, facts(made, spend_id=bytes([number]) * 32), said, True)

    history = [event(1, 999_001, Outcome.ASK), event(2, 999_000, Outcome.APPROVE)]
    assert simulate(profile(TEXT), history).surprises == ()
    assert [surprise.id for surprise in simulate(profile(WITHOUT), history).surprises] == ["2"]
