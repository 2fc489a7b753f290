# tier: ci
"""An upgrade gives a node today's ready policy, and keeps what its owner added or says that it cannot."""

from __future__ import annotations

import hashlib
import os

import pytest
from profiles.oracles import SECTION
from profiles.shipped import NAMES, texts
from worlds.pairings import READY, party, raises_code

from assent_migrations.earlier_policies import EARLIER_POLICIES
from assent_migrations.ready_policies import as_before, as_in_14, as_in_15
from cluster.errors import UsageError
from cluster.features.pairing.policy_upgrade import Choices, is_outdated, upgrade_of
from cluster.features.pairing.protocol.set_ups import (
    every_ready_text,
    node_policies,
    ready_policy,
)
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.features.pairing.ready_policies import rebuilt
from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.named_amounts import named_amounts, typed_parts
from cluster.io.settings.payees import with_payee
from cluster.io.settings.policy_merge import tiers_of
from cluster.io.settings.policy_text import read_values, write_values
from cluster.protocol.messages.changes.device_notes import DeviceNote
from cluster.protocol.roster.public_part import roster_of
from cluster.signer.judge.noted_policy import noted_policy

RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
BOB = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"


def roster_with(*treasurers):
    parts = [party("node", name).part for name in ("home", "phone", "spare")]
    parts += [party("person", name, roles=("treasurer",)).part for name in treasurers]
    parts += [party("coordinator", "hub", "tcp://127.0.0.1:7711").part, party("client", "laptop").part]
    return roster_of(parts, os.urandom(32))


ROSTER, COMPANY = roster_with(), roster_with("ann", "ben")


def earlier(name, *edits, node="home"):
    text = ready_policy(EARLIER_POLICIES[name], node, ROSTER)
    for old, new in edits:
        assert old in text
        text = text.replace(old, new, 1)
    return text


def upgraded(text, node="home", roster=ROSTER, **choices):
    """Return the upgrade, after checking that its policy is valid and that a repeat changes nothing."""
    upgrade = upgrade_of(text, node, roster, READY, Choices(**choices))
    profile_of_text(upgrade.text)
    again = upgrade_of(upgrade.text, node, roster, READY, Choices())
    assert (again.text, again.dropped) == (upgrade.text, ())
    assert not is_outdated(upgrade.text, node, roster, READY)
    return upgrade


@pytest.mark.parametrize("rescue", ["", RESCUE])
@pytest.mark.parametrize("set_up", ["solo", "couple", "company"])
def test_an_unedited_policy_becomes_what_a_new_wallet_gets(set_up, rescue):
    roster = COMPANY if set_up == "company" else ROSTER
    olds = (set_up, set_up, "company" if set_up == "company" else "drawer")
    news = node_policies(set_up, roster, READY, last="spare", rescue=rescue)
    for node, old, new in zip(roster.nodes, olds, news, strict=True):
        text = earlier(old, node=node.name)
        upgrade = upgraded(text, node.name, roster, set_up=set_up, spare="spare", rescue_to=rescue)
        assert (upgrade.recognised, upgrade.text, upgrade.kept, upgrade.dropped) == (old, new, (), ())
        assert is_outdated(text, node.name, roster, READY)


def previous(set_up, rescue=""):
    roster = COMPANY if set_up == "company" else ROSTER
    return roster, node_policies(set_up, roster, as_before(READY), last="spare", rescue=rescue)[0]


@pytest.mark.parametrize("rescue", ["", RESCUE])
@pytest.mark.parametrize("set_up", ["solo", "couple", "company"])
def test_a_policy_of_release_13_gets_the_new_keys_without_a_question(set_up, rescue):
    roster, text = previous(set_up, rescue)
    assert is_outdated(text, "home", roster, READY)
    upgrade = upgraded(text, roster=roster)
    new = node_policies(set_up, roster, READY, last="spare", rescue=rescue)[0]
    assert (upgrade.text, upgrade.kept, upgrade.dropped) == (new, (), ())


@pytest.mark.parametrize(
    ("set_up", "payees"), [("solo", "friends"), ("couple", "friends"), ("company", "suppliers")]
)
def test_release_13s_payees_amounts_and_rescue_are_kept(set_up, payees):
    roster, text = previous(set_up, RESCUE)
    text = (
        with_payee(text, payees, BOB, "landlord").replace("200sat/vB", "90sat/vB").replace("sum: ", "sum: 1")
    )
    upgrade = upgraded(text.replace("then: approve", "then: approve\n    notify: true", 1), roster=roster)
    assert (f"{BOB}   # landlord" in upgrade.text, upgrade.dropped) == (True, ())
    old, new = read_values(text), read_values(upgrade.text)
    assert new["change"].pop("payees", "") == payees
    assert new["change"].pop("amounts", False) == (set_up == "company")
    assert new["change"].pop("cancel", []) == (["any-node"] if set_up == "solo" else [])
    assert new["tiers"][0].pop("notify")
    for tier in new["tiers"]:
        assert tier["then"] != "approve" or tier["when"]["velocity"].pop("counts") == "unasked"
    assert new == old


@pytest.mark.parametrize(
    ("old", "new"),
    [("suppliers", "vendors"), ("\ntiers:", "\ndeny: [{name: d, when: {pays_any: [suppliers]}}]\ntiers:")],
)
def test_a_list_that_proposals_may_not_extend_is_left_as_it_is(old, new):
    roster, text = previous("company")
    upgrade = upgraded(text.replace(old, new), roster=roster)
    assert not profile_of_text(upgrade.text).change.payees
    assert "counts: unasked}" in upgrade.text


def test_payees_are_kept_with_their_comments():
    upgrade = upgraded(with_payee(earlier("solo"), "friends", BOB, "landlord"))
    assert f"    - {BOB}   # landlord\n" in upgrade.text
    assert read_values(upgrade.text)["tiers"] == read_values(READY["solo"])["tiers"]
    assert upgrade.text.startswith(READY["solo"].partition("schema")[0])


def test_a_company_keeps_its_rescue_address_and_gets_the_new_rescue_rule():
    then = "{ask: {owner: true, people: {treasurer: 2}, within: 24h}}"
    rescue = f"\nrescue:\n  to: {RESCUE}\n  fee: 200_000sat\n  then: {then}\n\nchange:"
    upgrade = upgraded(earlier("company", ("\nchange:", rescue)), roster=COMPANY)
    assert upgrade.text == ready_policy(READY["company"], "home", COMPANY, RESCUE)


def test_a_rescue_of_the_owners_own_is_kept_and_replacing_its_address_is_reported():
    text = earlier("solo", ("\nchange:", f"\nrescue: {{to: [{RESCUE}], fee: 50_000sat}}\nchange:"))
    assert read_values(upgraded(text).text)["rescue"] == {"to": [RESCUE], "fee": "50_000sat"}
    other = upgraded(text, rescue_to=BOB)
    assert other.dropped == (f"rescue.to: [{RESCUE}]",)
    assert read_values(other.text)["rescue"] == {"to": BOB, "fee": "50_000sat"}


def test_stricter_edits_are_kept():
    deny = "deny:\n  - {name: night, when: {hours: 22:00-06:00}}   # asleep\n"
    text = earlier(
        "solo",
        ("max: 100_000sat", "max: 40_000sat"),
        ("sent_up_to: 200_000sat", "sent_up_to: 50_000sat"),
        ("cooldown: 48h", "cooldown: 7d"),
        ("\ntiers:", f"\nzone: Europe/Berlin\n{deny}\ntiers:"),
    )
    upgrade = upgraded(text)
    values = read_values(upgrade.text)
    assert (len(upgrade.kept), upgrade.dropped) == (5, ())
    assert values["limits"]["fee"] == read_values(READY["solo"])["limits"]["fee"] | {"max": "40_000sat"}
    when = tiers_of(values)["pocket-money"]["when"]
    assert (when["sent_up_to"], when["fee_rate_up_to"]) == ("50_000sat", "200sat/vB")
    assert values["change"] == {"cooldown": "7d", "cancel": ["any-node"], "payees": "friends"}
    assert deny in upgrade.text


def test_a_removed_tier_stays_removed():
    text = earlier("solo")
    text = text[: text.index("  - name: pocket-money")] + text[text.index("  - name: known") :]
    assert list(tiers_of(read_values(upgraded(text).text))) == ["known", "larger", "everything"]


OLD_FEES = {"fee_up_to": "100_000sat", "fee_rate_up_to": "200sat/vB", "fee_share_up_to": "50%"}


def test_an_added_tier_does_not_approve_higher_fees_than_before():
    rent = f"  - {{name: rent, when: {{pays_only: {BOB}}}, then: approve}}\n  - name: larger"
    tiers = tiers_of(read_values(upgraded(earlier("solo", ("  - name: larger", rent))).text))
    assert list(tiers) == ["pocket-money", "known", "rent", "larger", "everything"]
    assert tiers["rent"]["limits"] == OLD_FEES


def test_a_high_fee_does_not_skip_a_delay_that_the_owner_added():
    text = earlier("solo", ("then: approve", "then: {wait: {delay: 1h}}"))
    tier = tiers_of(read_values(upgraded(text).text))["pocket-money"]
    assert tier["when"]["velocity"].pop("counts") == "unasked"
    assert tier == tiers_of(read_values(text))["pocket-money"] | {"limits": OLD_FEES}


def test_a_till_becomes_a_spare_only_by_dropping_receive_only():
    text = earlier("shop", node="spare")
    upgrade = upgraded(text, "spare", set_up="shop")
    assert upgrade.text == ready_policy(READY["drawer"], "spare", ROSTER)
    assert [line.partition(":")[0] for line in upgrade.dropped] == ["receive_only"]
    assert not is_outdated(text, "spare", ROSTER, READY)


def test_a_policy_of_the_owners_own_is_replaced_only_when_a_set_up_is_named():
    text = texts("home").text
    with raises_code(UsageError, "policy-not-ready"):
        upgraded(text)
    upgrade = upgraded(text, set_up="solo")
    assert upgrade.recognised == ""
    dropped = {line.partition(":")[0] for line in upgrade.dropped}
    assert dropped >= {"limits.velocity", *(f"tiers.{name}" for name in tiers_of(read_values(text)))}
    assert profile_of_text(upgrade.text).listed_scripts == profile_of_text(text).listed_scripts


def test_the_owner_is_asked_for_what_the_policy_does_not_tell():
    with raises_code(UsageError, "set-up-needed"):
        upgraded(earlier("drawer", node="spare"), "spare")
    with raises_code(UsageError, "spare-needed"):
        upgraded(earlier("couple"))
    assert read_values(upgraded(earlier("couple"), spare="phone").text)["change"]["nodes"] == [
        "home",
        "spare",
    ]


def test_a_tier_that_a_partner_edited_still_waits_for_both():
    text = earlier("couple", ("0.01btc}}\n    then: approve", "0.01btc}}\n    then: ask"))
    known = tiers_of(read_values(upgraded(text, spare="spare").text))["known"]
    assert (known["then"], known["quorum"]["roles"]) == ("ask", ["home", "phone"])


def test_an_edit_of_a_tier_that_the_new_policy_lacks_is_reported_as_dropped():
    text = earlier("drawer", ("sent_up_to: 1btc", "sent_up_to: 0.1btc"), node="spare")
    assert upgraded(text, "spare", set_up="couple").dropped == ("tiers.seen.when.sent_up_to: 0.1btc",)


def test_an_unknown_spare_is_refused():
    with raises_code(UsageError, "unknown-node"):
        upgraded(earlier("solo"), spare="attic")


@pytest.mark.parametrize("name", NAMES)
def test_every_shipped_policy_is_written_back_with_the_same_values(name):
    values = read_values(texts(name).text)
    assert read_values(write_values(values, ())) == values
    assert read_values(write_values(values, (texts(name).text,))) == values


@pytest.mark.parametrize("own_tiers", [False, True])
def test_oracles_are_kept(own_tiers):
    text = earlier("solo") + "\n" + SECTION
    if own_tiers:
        text = text.replace("  - name: ", "  - name: my-")
    upgrade = upgraded(text, set_up="solo", spare="spare")
    assert upgrade.text != text
    assert SECTION in upgrade.text


@pytest.mark.parametrize(("name", "sha256"), [("tiers", "ad51e5e313f04fc7"), ("company", "bc2bf349904c4eaf")])
def test_the_texts_of_release_14_are_still_known(name, sha256):
    text = as_in_14(READY)[name]
    assert hashlib.sha256(text.encode()).hexdigest().startswith(sha256)
    assert (name, text) in every_ready_text(READY)


@pytest.mark.parametrize("rescue", ["", RESCUE])
@pytest.mark.parametrize(
    ("name", "typed"), [("tiers", {"larger": "1btc", "small.count": "3"}), ("company", {"usual.sum": "9btc"})]
)
def test_a_policy_of_release_14_gets_the_new_keys_and_keeps_its_amounts_and_payees(name, typed, rescue):
    roster = COMPANY if name == "company" else ROSTER
    ready = with_tiers(READY, Tiers(50_000, 7_000_000, "spare"))
    old, new = (ready_policy(texts[name], "home", roster, rescue) for texts in (as_in_14(ready), ready))
    assert is_outdated(old, "home", roster, READY)
    assert upgraded(old, roster=roster).text == new
    old, new = (with_parts(text, "", typed_parts(text, "", typed))[0] for text in (old, new))
    if name == "company":
        old, new = (with_payee(text, "suppliers", BOB) for text in (old, new))
    upgrade = upgraded(old, roster=roster)
    assert (profile_of_text(upgrade.text).digest, upgrade.dropped) == (profile_of_text(new).digest, ())
    assert named_amounts(upgrade.text, "") == named_amounts(old, "")


@pytest.mark.parametrize(
    ("name", "sha256"),
    [("solo", "c5a5b9847ad91f71"), ("couple", "bc2da3f1cc7493de"), ("tiers", "6d057e4200523c08")],
)
def test_the_texts_of_release_15_are_still_known(name, sha256):
    text = as_in_15(READY)[name]
    assert hashlib.sha256(text.encode()).hexdigest().startswith(sha256)
    assert (name, text) in every_ready_text(READY)


def of_15_and_today(set_up, rescue=""):
    ready = with_tiers(READY, Tiers(50_000, 7_000_000, "spare") if set_up == "tiers" else None)
    return [
        node_policies(set_up, ROSTER, texts, last="spare", rescue=rescue)[0]
        for texts in (as_in_15(ready), ready)
    ]


@pytest.mark.parametrize("rescue", ["", RESCUE])
@pytest.mark.parametrize("set_up", ["solo", "couple", "tiers"])
def test_a_policy_of_release_15_takes_proposals_after_the_upgrade(set_up, rescue):
    old, new = of_15_and_today(set_up, rescue)
    assert is_outdated(old, "home", ROSTER, READY)
    upgrade = upgraded(old)
    assert (upgrade.text, upgrade.kept, upgrade.dropped) == (new, (), ())
    assert profile_of_text(new).change.payees == "friends"


@pytest.mark.parametrize("set_up", ["solo", "couple", "tiers"])
def test_a_policy_of_either_release_is_rebuilt_from_its_note_with_its_payees(set_up):
    for text in of_15_and_today(set_up, RESCUE):
        profile = profile_of_text(with_payee(text, "friends", BOB) if "friends:" in text else text)
        ready = rebuilt(DeviceNote.of("home", noted_policy(profile)), ROSTER, READY)
        assert (ready.kind, ready.profile.digest) == (set_up, profile.digest)


def test_the_three_tiers_get_their_list_beside_the_owners():
    old, _ = of_15_and_today("tiers")
    text = old + f"lists: {{traps: [{BOB}]}}\ndeny: [{{name: trap, when: {{pays_any: [traps]}}}}]\n"
    profile = profile_of_text(upgraded(text).text)
    assert (set(profile.lists), profile.change.payees) == ({"friends", "traps"}, "friends")
    denying = profile_of_text(upgraded(text.replace("traps", "friends")).text)
    assert (len(denying.listed_scripts), denying.change.payees) == (1, "")
