"""An approval that the nodes no longer count is shown as such on every device, and its approver is asked again."""

import pytest
from worlds.company import DAY_MS, HEAD, TWO, Company

from assent._client.signing.verdicts import Verdicts
from assent.cli.money.payments import _verdict
from assent.cli.request_rows import approval_rows
from cluster.admin.dates import local_date
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.request_details import approvals_at_approver, approvals_at_node
from cluster.features.phone.device.approver.person_views import ApproverViews
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw


def asked(company, name):
    """Return what a phone or a dashboard asks an approver."""
    world, person = company.world, company.world.person(name)
    for _ in range(2):
        world.perform(name, person.look(None, world.now, world.entropy()))
        world.run(ms=3_000)
    views = ApproverViews(person, [], Answered(world.seats[name].identity.public), None, world.now.wall_ms)
    return views.read({"do": "pending"})["pending"]


def at_node(company):
    node = company.world.node("node0")
    return approvals_at_node(node, node.ticket(company.request_id), company.world.now.wall_ms)


def a_day_passes(company):
    company.world.advance(DAY_MS + 60_000)
    company.world.run(ms=20_000)


def a_freeze_passes(company):
    for command in (Freeze, Thaw):
        asked(company, "ann")
        for name in company.world.node_names:
            company.world.answer(name, command(company.wallet.wallet_id))
    company.view = company.ask()  # the freeze has ended the first request
    company.world.run(ms=7_000)


@pytest.fixture
def company():
    made = Company(TWO, life_ms=3 * DAY_MS)
    made.says("ann")
    return made


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("lapse", "why"), [(a_day_passes, "lapsed"), (a_freeze_passes, "people")])
def test_the_approver_is_asked_again_and_the_new_approval_counts(company, lapse, why, restarts):
    assert asked(company, "ann") == []
    if restarts:
        company.world.restart("ann")
    lapse(company)
    [again] = asked(company, "ann")
    assert (again["said"], again["approvals"]["approved"]) == (None, [])
    assert again["asked_because"] == [{"why": why}]
    company.says("ann")
    assert asked(company, "ann") == []
    company.says("bob")
    assert company.signed()


def test_no_terminal_shows_it_as_an_approval(company):
    a_day_passes(company)
    company.says("bob")
    assert asked(company, "bob") == []
    bob, verdicts = company.world.person("bob"), Verdicts(company.world.roster)
    for approvals in (at_node(company), approvals_at_approver(bob, bob.views[company.request_id])):
        assert approval_rows(approvals, company.world.people) == [
            "  people who approved: bob",
            "  approvals that no longer count, and can be given again: ann",
            f"  the approval of bob counts until {local_date(bob.views[company.request_id].body.said_at_ms + DAY_MS)}",
            "  still needed: 1 of 2 treasurers; ann or tom must approve",
        ]
    verdicts.events(company.view)
    assert list(map(_verdict, verdicts.replies())) == [
        "the approval no longer counts, and can be given again",
        "approves",
    ]


def test_an_approval_on_its_way_makes_none_look_lapsed(company):
    company.world.says("bob", company.request_id, True)
    bob = company.world.person("bob")

    def is_signed():
        assert approvals_at_approver(bob, bob.views[company.request_id]).lapsed == []
        if company.world.node("node0").ticket(company.request_id):
            assert at_node(company).lapsed == []
        return company.view.final is not None

    assert company.world.run(is_signed)


def seen_by(company, name):
    asked(company, name)
    person = company.world.person(name)
    return approvals_at_approver(person, person.views[company.request_id])


def test_an_approval_ends_when_every_device_says_that_it_does(company):
    end_ms = seen_by(company, "ann").ends.at_ms["ann"]
    assert seen_by(company, "ann").ends.next_lasts_ms is None
    assert seen_by(company, "bob").ends.at_ms == at_node(company).ends.at_ms == {"ann": end_ms}
    company.world.advance(end_ms - 60_000 - company.world.now.wall_ms)
    assert asked(company, "ann") == []
    company.world.advance(120_000)
    company.world.run(ms=20_000)
    [again] = asked(company, "ann")
    assert (again["approvals"]["ends"]["at_ms"], again["approvals"]["ends"]["next_lasts_ms"]) == ({}, DAY_MS)


@pytest.mark.parametrize(("life_ms", "is_shown"), [(3 * DAY_MS, True), (DAY_MS, False)])
def test_the_terminal_names_the_end_beforehand_unless_the_request_expires_first(
    monkeypatch, life_ms, is_shown
):
    company = Company(TWO, life_ms=life_ms)
    approvals, now_ms = seen_by(company, "ann"), company.world.now.wall_ms
    monkeypatch.setattr("assent.cli.request_rows.time.time_ns", lambda: now_ms * 1_000_000)
    rows = approval_rows(approvals, company.world.people)
    assert any(local_date(now_ms + DAY_MS) in row for row in rows) is is_shown


def test_an_approval_without_a_limit_has_no_end_of_its_own():
    company = Company(TWO.replace(", within: 24h", ""), life_ms=3 * DAY_MS)
    company.says("ann")
    assert seen_by(company, "ann").ends is seen_by(company, "bob").ends is at_node(company).ends is None


def test_an_owners_approval_ends_when_the_node_says_that_it_does():
    company, hour_ms = Company(HEAD + "    then: {ask: {within: 1h}}\n"), DAY_MS // 24
    world = company.world
    world.run(ms=3_000)
    assert at_node(company).ends.next_lasts_ms == hour_ms
    world.answer("node0", Answer(company.request_id, True))
    end_ms = world.now.wall_ms + hour_ms
    world.advance(hour_ms - 120_000)
    world.run(ms=20_000)
    ends = at_node(company).ends
    assert (ends.at_ms, ends.next_lasts_ms) == ({"node0": pytest.approx(end_ms, abs=5_000)}, None)
