"""An air-gapped signer and a phone ask their owner after a cooldown that peers time, but remove a payee at once."""

from __future__ import annotations

from contextlib import closing

import pytest
from profiles.shipped import texts
from worlds.air_gapped import SafeWorld
from worlds.members import MemberWorld
from worlds.seated_phone import SeatedPhone
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, PEOPLE, Proposing, with_rule

from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import PolicyProposed

WITH_ACME = COMPANY.replace("    - own\n", f"    - own\n    - {ACME}\n")


class SafeCompany(Proposing, SafeWorld):
    pass


class PhoneCompany(Proposing, MemberWorld):
    pass


def policy_on_disk(world) -> str:
    return [it for it in map(read, world.seats["node2"].disk) if isinstance(it, PolicyRecord)][-1].text


def lists_it(world) -> bool:
    return ACME in policy_on_disk(world)


@pytest.mark.parametrize("yes", [True, False, None])
def test_an_air_gapped_signer_asks_its_owner_once_the_online_nodes_have_timed_the_cooldown(yes) -> None:
    world = SafeCompany(policy=COMPANY, safe=COMPANY, people=PEOPLE).with_wallet()
    payee_id, keeper = world.propose_payee("ann"), world.keepers["node2"]
    world.reply(payee_id, "ben")
    world.later(DAY_MS)
    world.round_trip()
    assert not lists_it(world)
    assert ACME in " ".join(keeper.screen)
    world.later(COOLDOWN_MS - DAY_MS)
    keeper.yes = yes
    world.round_trip()
    assert lists_it(world) == bool(yes)
    state = {True: "in-force", False: "cancelled", None: "pending"}[yes]
    assert [node.state for node in world.seen_by("ann", payee_id).nodes] == ["in-force", "in-force", state]


@pytest.mark.parametrize("rule", ["cooldown: 48h", "cooldown: 48h, nodes: [role0, role2]"])
def test_where_its_owner_must_consent_she_approves_before_the_wait_and_again_after_it(rule) -> None:
    world = SafeCompany(policy=COMPANY, safe=with_rule(rule), people=PEOPLE).with_wallet()
    world.reply(world.propose_payee("node0"), "ann", "ben")
    world.later(COOLDOWN_MS)
    bundle = world.export()
    world.visit(bundle)
    assert "its cooldown begins with the import" in " ".join(world.keepers["node2"].screen)
    world.visit(bundle)
    world.later(COOLDOWN_MS)
    world.round_trip()  # the peers learn of her consent only now
    world.run(ms=1_000)
    world.later(COOLDOWN_MS - DAY_MS)
    world.round_trip()
    assert not lists_it(world)
    world.later(DAY_MS)
    world.keepers["node2"].yes = None
    world.round_trip()
    assert not lists_it(world)
    world.keepers["node2"].yes = True
    world.round_trip()
    assert lists_it(world)


def test_a_phone_asks_its_owner_after_the_cooldown_even_if_they_consented_before(monkeypatch) -> None:
    world = PhoneCompany(COMPANY, people=PEOPLE)
    with closing(SeatedPhone(world, "node2", monkeypatch)) as phone:
        world.make_wallet()
        phone.open()
        world.settle(6_000)
        payee_id = world.propose_payee("ann")
        world.reply(payee_id, "ben")
        phone.asks("answer", id=payee_id.hex(), yes=True, proven=True)
        assert phone.asks("pending")["pending"] == []
        world.wait(COOLDOWN_MS)
        phone.open()
        world.settle(11_000)
        assert (world.listing(), lists_it(world)) == ({"node0", "node1"}, False)
        [asked] = phone.asks("pending")["pending"]
        assert (asked["kind"], asked["addresses"], asked["can"]) == ("payee", [ACME], ["consent", "cancel"])
        assert phone.asks("answer", id=payee_id.hex(), yes=True, proven=True)["about"]["state"] == "in-force"
        assert lists_it(world)


@pytest.mark.parametrize("later_ms", [DAY_MS, 100 * DAY_MS])
def test_an_air_gapped_signer_removes_a_payee_with_its_next_bundle_and_confirms_it(later_ms: int) -> None:
    world = SafeCompany(policy=WITH_ACME, safe=WITH_ACME, people=PEOPLE).with_wallet()
    removal = world.disallow()
    assert world.seen_by("ann", removal).unconfirmed == ["node2"]
    world.later(later_ms)
    world.keepers["node2"].yes = None
    world.round_trip()
    assert (lists_it(world), world.seen_by("ann", removal).unconfirmed) == (False, [])


def test_a_phone_removes_a_payee_without_asking(monkeypatch) -> None:
    world = PhoneCompany(WITH_ACME, people=PEOPLE)
    with closing(SeatedPhone(world, "node2", monkeypatch)) as phone:
        world.make_wallet()
        world.disallow()
        phone.open()
        world.settle(11_000)
        assert (lists_it(world), phone.asks("pending")["pending"]) == (False, [])


@pytest.mark.parametrize(("typed", "wait_ms"), [("0.5btc", 3 * DAY_MS + 120_000), ("0.05btc", 0)])
def test_new_amounts_of_the_three_tiers_take_one_proposal_and_one_approval_on_the_phone(
    monkeypatch, typed: str, wait_ms: int
) -> None:
    tiers = texts("tiers").text.replace("roles: [offline]", "roles: [role1]")
    world = PhoneCompany("")
    for name, policy in zip(world.node_names, (tiers, texts("drawer").text, tiers), strict=True):
        world.adopt(name, policy)
    with closing(SeatedPhone(world, "node2", monkeypatch)) as phone:
        world.wallet = world.make_wallet()
        phone.open()
        world.settle(6_000)
        proposal = world.propose_amounts({"larger": typed})
        if wait_ms:
            assert phone.asks("pending")["pending"] == []
            world.wait(wait_ms)
            phone.open()
        world.settle(11_000)
        [asked] = phone.asks("pending")["pending"]
        assert [amount["name"] for amount in asked["amounts"]] == ["larger", "larger.sum"]
        assert phone.asks("answer", id=proposal.hex(), yes=True, proven=True)["about"]["state"] == "in-force"
    on_phone = [it for it in map(read, world.seats["node2"].disk) if isinstance(it, PolicyRecord)][-1].text
    assert on_phone == world.text("node0") != tiers
    assert world.ends(proposal, "node1") == {("not-taken", "no-tier")}


def test_a_phone_takes_a_lowering_without_asking(monkeypatch) -> None:
    world = PhoneCompany(COMPANY, people=PEOPLE)
    with closing(SeatedPhone(world, "node2", monkeypatch)) as phone:
        world.wallet = world.make_wallet()
        world.reply(world.propose_amounts({"usual": "1000sat"}), "ann", "ben")
        phone.open()
        world.settle(11_000)
        assert (policy_on_disk(world), phone.asks("pending")["pending"]) == (world.text("node0"), [])
        assert "sent_up_to: 1_000sat" in world.text("node0")


def test_an_air_gapped_signer_takes_a_lowering_with_its_next_bundle_a_year_later() -> None:
    world = SafeCompany(policy=COMPANY, safe=COMPANY, people=PEOPLE).with_wallet()
    lowering = world.propose_amounts({"usual": "1000sat"})
    world.reply(lowering, "ann", "ben")
    world.later(365 * DAY_MS)
    world.keepers["node2"].yes = None
    world.round_trip()
    assert "sent_up_to: 1_000sat" in policy_on_disk(world)
    assert [node.state for node in world.seen_by("ann", lowering).nodes] == ["in-force"] * 3


@pytest.mark.parametrize(
    ("old", "new", "ends"), [("48h", "49h", True), ("up_to: 0.5btc", "up_to: 0.4btc", False)]
)
def test_a_tighter_policy_names_the_payee_that_it_ends(old, new, ends) -> None:
    world = SafeCompany(policy=COMPANY, safe=COMPANY, people=PEOPLE).with_wallet()
    payee_id = world.propose_payee("ann")
    world.visit(world.export(), policy=PolicyProposed(COMPANY.replace(old, new)))
    warnings = [line for line in world.keepers["node2"].screen if "this policy ends" in line]
    assert [payee_id.hex()[:16] in line for line in warnings] == [True] * ends


def test_an_air_gapped_signer_adds_a_wallet_under_the_name_that_it_knows() -> None:
    world = SafeCompany(policy=COMPANY, safe=COMPANY, people=PEOPLE).with_wallet()
    named = f"wallet:vault#{world.wallet.wallet_id.hex()}"
    world.reply(world.propose_payee("node0", named, ""), "ann", "ben")
    world.later(COOLDOWN_MS)
    shown = []
    world.keepers["node2"].consents = lambda question: shown.extend(question.lines) or True
    world.round_trip()  # which brings the wallet's last acknowledgements after the proposal
    assert named in shown[0]
    assert named in policy_on_disk(world)
