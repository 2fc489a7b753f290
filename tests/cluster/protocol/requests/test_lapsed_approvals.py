"""An approval that the nodes no longer count is shown as such on every device, and its approver is asked again."""

import pytest
from worlds.company import DAY_MS, TWO, Company

from assent._client.signing.verdicts import Verdicts
from assent.cli.money.payments import _verdict
from assent.cli.request_rows import approval_rows
from cluster.admin.answered import Answered
from cluster.admin.request_details import approvals_at_approver, approvals_at_node
from cluster.features.phone.device.person_views import ApproverViews
from cluster.signer.node.owner_commands import Freeze, Thaw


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
            "  approvals that no longer count, and must be given again: ann",
            "  still needed: 1 of 2 treasurers; ann or tom must approve",
        ]
    verdicts.events(company.view)
    assert list(map(_verdict, verdicts.replies())) == [
        "the approval no longer counts, and must be given again",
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
