"""Which changes of members are refused, on the company that `assent start` makes."""

import pytest
from worlds.members import MemberWorld
from worlds.started import StartedWorld

from cluster.admin.members.member_checks import removal
from cluster.admin.members.member_effects import check_effects, effects, suspension_warnings
from cluster.admin.members.member_views import members_shown
from cluster.errors import Refused
from cluster.io.settings.files import profile_of_text

BY_BOARD = """\
schema: 1
name: board
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: all, when: {pays_only: anyone}, then: ask}
change: {people: {board: 1}, cooldown: 48h}
"""
NEEDS_THREE = BY_BOARD.replace("then: ask", "then: {ask: {people: {board: 3}}}").replace(
    "board: 1", "board: 3"
)


class Company(StartedWorld, MemberWorld):
    pass


@pytest.fixture(scope="module")
def company():
    world = Company("company")
    world.make_wallet()
    world.known = {"savings": {name: profile_of_text(text) for name, text in world.policies.items()}}
    return world


def refusal(world, edits, known, node="home"):
    try:
        check_effects(world.roster_store(node), edits, known, now_ms=world.now.wall_ms)
    except Refused as error:
        return error.code
    return None


def test_one_of_three_treasurers_may_go_and_a_second_only_with_a_successor(company):
    assert refusal(company, company.edits(removed=["tara"]), company.known) is None
    assert refusal(company, company.edits(removed=["tara", "theo"]), company.known) == "no-way-to-pay"
    cara = company.newcomer("cara", "person", replaces="theo", roles=("treasurer",))
    assert refusal(company, company.edits(cara, removed=["tara"]), company.known) is None


def test_the_screen_shows_that_a_single_loss_would_then_lock_the_wallet(company):
    edits = company.edits(removed=["tara"])
    [effect] = effects(company.roster_store("home"), edits, company.known, now_ms=company.now.wall_ms)
    changed = [after for before, after in zip(effect.before, effect.after, strict=True) if before != after]
    assert any("lock" in line and "theo" in line and "tess" in line for line in changed)
    assert (effect.assumed, effect.warnings) == ("", ())


def test_the_screen_says_that_a_newcomer_has_no_role(company):
    edits = company.edits(company.newcomer("cara", "person"))
    [effect] = effects(company.roster_store("home"), edits, company.known, now_ms=company.now.wall_ms)
    assert "cara (no role)" in effect.after[0]


def test_a_guess_about_unknown_policies_warns_but_does_not_refuse(company):
    edits, own = (
        company.edits(removed=["tara", "theo"]),
        {"savings": {"home": company.known["savings"]["home"]}},
    )
    assert refusal(company, edits, own) is None
    [effect] = effects(company.roster_store("home"), edits, own, now_ms=company.now.wall_ms)
    assert "office" in effect.assumed
    assert len(effect.warnings) == 1


def test_a_suspension_warns_only_if_the_rest_cannot_pay(company):
    def warnings(*names):
        return list(
            suspension_warnings(
                company.roster_store("home"), names, company.known, now_ms=company.now.wall_ms
            )
        )

    assert (len(warnings("tara")), len(warnings("tara", "theo"))) == (0, 1)


@pytest.mark.parametrize(("policy", "code"), [(BY_BOARD, "no-way-to-change"), (NEEDS_THREE, None)])
def test_the_last_way_to_change_is_kept_and_a_locked_wallet_can_still_change_members(policy, code):
    world = MemberWorld(BY_BOARD, people={"ann": ("board",), "ben": ("intern",)}, client_of="ben")
    name = world.make_wallet().charter.name
    known = {name: dict.fromkeys(world.node_names, profile_of_text(policy))}
    assert refusal(world, world.edits(removed=["ann"]), known, "node0") == code
    with_client = removal(members_shown(world.roster_store("node0")), ["ben"])
    assert with_client == world.edits(removed=["ben", "client"])
