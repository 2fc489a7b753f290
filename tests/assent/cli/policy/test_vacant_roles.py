# tier: quick
"""A policy that needs a role which nobody holds is reported when it is set, and by `assent doctor`."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.homely import AT_NODE, PASS, Home
from worlds.policed import FRIENDS, PolicedWorld

from assent._device.checks.doctor import ProblemCode, find_problems
from assent._device.policies.vacancies import vacancies_in
from assent.cli.commands import run
from cluster.io.settings.files import profile_of_texts

PEOPLE = {"ann": ("treasurer",)}
RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
BY_BOARD = FRIENDS.replace("then: approve", "then: {ask: {people: {board: 1}}}")


@pytest.fixture(scope="module")
def roster():
    return PolicedWorld("", people=PEOPLE).roster


@pytest.mark.parametrize(
    ("then", "vacant", "held"),
    [
        ("{ask: {people: {X: 1}}}", "board", "treasurer"),
        ("{ask: {people: {treasurer: X}}}", "2", "1"),
        ("{ask: {distinct: X}}", "2", "1"),
        ("{wait: {delay: 1h, cancel: [X]}}", "board", "treasurer"),
        ("approve\n    limits: {approved_by: {X: 1}}", "board", "treasurer"),
        ("approve\n    quorum: {roles: [X]}", "cold", "role1"),
        (f"approve\n    quorum: {{policies: {{X: ['{'ab' * 32}']}}}}", "cold", "role1"),
        (
            f"approve\nrescue: {{to: {RESCUE}, fee: 1btc, then: {{ask: {{owner: true, people: {{X: 1}}}}}}}}",
            "board",
            "treasurer",
        ),
        ("approve\nchange: {cooldown: 1h, people: {X: 1}}", "board", "treasurer"),
        ("approve\nchange: {cooldown: 1h, cancel: [X]}", "board", "treasurer"),
        ("approve\nchange: {cooldown: 1h, nodes: [X]}", "cold", "role1"),
        ("approve\n  - {name: b, when: {asked_by: [X]}, then: ask}", "till", "client"),
        ("approve\nintents: {from: [X]}", "till", "client"),
    ],
)
def test_every_place_that_names_a_role_is_checked_also_in_a_base(roster, then, vacant, held):
    def found(name):
        text = FRIENDS.replace("approve", then.replace("X", name))
        extension = "schema: 1\nname: mine\nnetwork: regtest\nextends: friends\n"
        return [
            len([*vacancies_in(profile_of_texts(*texts), roster)])
            for texts in ((text, ""), (extension, text))
        ]

    assert (found(vacant), found(held)) == ([1, 1], [0, 0])


def test_a_mistyped_client_of_loop_outs_is_reported(roster):
    text = (Path(__file__).parents[4] / "configs" / "routing.yaml").read_text()
    for name, count in (("labtop", 1), ("client", 0)):
        profile = profile_of_texts(text.replace("# started_by: [laptop]", f"started_by: [{name}]"), "")
        assert sum("started_by" in found for found, _ in vacancies_in(profile, roster)) == count


def test_a_deny_rule_may_name_a_client_that_has_left(roster):
    text = f"{FRIENDS}deny: [{{name: gone, when: {{asked_by: [till]}}}}]\n"
    assert not [*vacancies_in(profile_of_texts(text, ""), roster)]


def test_policy_set_and_the_doctor_say_whom_to_add(tmp_path, monkeypatch, capsys):
    def vacant():
        return [
            found
            for found in find_problems(home.datadir, lambda _: None)
            if found.code is ProblemCode.VACANT_ROLE
        ]

    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, FRIENDS, people=PEOPLE)
    Path("new.yaml").write_text(BY_BOARD)
    with home.running():
        assert not vacant()
        assert run(["policy", "set", "new.yaml", *AT_NODE, *PASS]) == 0
        [problem] = vacant()
    screen = capsys.readouterr().err
    assert "`assent member add NAME --as person --role board`" in screen
    assert "1 person of role board" in problem.text
