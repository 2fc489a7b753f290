"""A new node gets its wallet's set-up from the notes, and every approver sees how its policy departs from them."""

from __future__ import annotations

from itertools import product
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.controlled import call
from worlds.noting import ACME, AMOUNTS, HOME, PHONE, SIGNER, THIEF, NotingWorld
from worlds.started import RESCUE

from assent._device.members.starting_policies import PolicySource
from assent._device.policies.ready import built_in_policy_texts
from assent.cli.joining.entering import _policy_words
from assent_migrations.ready_policies import as_in_14
from cluster.admin.control.requests import GetBackup
from cluster.admin.members.member_reviews import ChangeReview
from cluster.admin.members.node_changes import node_change
from cluster.errors import UsageError
from cluster.features.pairing import ready_policies
from cluster.features.pairing.newcomer_policies import compared_at
from cluster.features.pairing.protocol.set_ups import ready_policy
from cluster.features.pairing.protocol.tiers import Tiers, with_tiers
from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.named_amounts import named_amounts, typed_parts
from cluster.io.settings.payees import without_payee
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.changes.device_notes import DeviceNote, NotedPayees, NotedRange
from cluster.protocol.records.table import note
from cluster.protocol.roster.device_notes import sign_note
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Texts

HUGE = Tiers(10**12, 10**12 + 1, SIGNER)


@pytest.fixture(scope="module")
def tiers():
    return NotingWorld()


def digest(text):
    return profile_of_texts(text, "").digest


def chosen(world, inviter, name, *, replaces=True, given=None, **device):
    """Choose a newcomer's policy at a node that has heard no heartbeat since it started."""
    names = {charter.wallet_id: charter.name for charter in world.roster_store(inviter).current_charters()}
    records = sorted(world.node(inviter).judge.profiles.kept.items())
    own = [SimpleNamespace(wallet=names.get(key), text=record.text, base=None) for key, record in records]
    node = SimpleNamespace(
        status=lambda: SimpleNamespace(heads=SimpleNamespace(peers=[])),
        policies=lambda: own,
        payee_lists=tuple,
        changes=list,
        backup=lambda wallet: call(world, inviter, GetBackup(wallet)),
    )
    roster_store = world.roster_store(inviter)
    old = roster_store.history.nodes[world.key(name)] if replaces else None
    return PolicySource(node, roster_store, **device).choose(name, old, given)


def reviewed(world, approver, text):
    """Return what a phone or an air-gapped signer shows about a successor of home with this policy."""
    new = replace(world.new_node("successor", replaces=HOME), policy=digest(text))
    del world.seats["successor"]
    edits = world.node_edits(PHONE, new, **{HOME: Exit.LOST})
    review = ChangeReview((), (), (), "", node_change(world.roster_store(approver), edits))
    change = compared_at(world.node(approver), review, edits, built_in_policy_texts()).nodes
    assert len(change.risks) == len(change.warnings)
    return str(change.newcomers[0]), {risk.code for risk in change.risks if not risk.wallet}, change.warnings


@pytest.mark.parametrize(("inviter", "name"), [(SIGNER, HOME), (PHONE, HOME), (SIGNER, "office")])
def test_a_newcomer_gets_the_tiers_whoever_invites_it(tiers, inviter, name):
    choice = chosen(tiers, inviter, name, replaces=name == HOME)
    assert [it.digest for it in choice.policies] == [
        digest(tiers.ready(name, "tiers"))
    ] and not choice.warnings


@pytest.mark.parametrize("inviter", [PHONE, SIGNER])
@pytest.mark.parametrize(
    ("kind", "choices"),
    [
        ("tiers", {"rescue": THIEF}),
        ("tiers", {"tiers": Tiers(5_000_000, 900_000_000, SIGNER)}),
        ("tiers", {"tiers": Tiers(50_000, 7_000_000, HOME)}),
        ("solo", {}),
        ("drawer", {}),
    ],
)
def test_a_stolen_home_does_not_choose_its_successors_rules(inviter, kind, choices):
    world = NotingWorld()
    world.stop(HOME)
    world.spread(world.forged(HOME, world.ready(HOME, kind, **choices)))
    choice = chosen(world, inviter, HOME)
    assert [it.digest for it in choice.policies] == [digest(world.ready(HOME, "tiers"))]
    assert "does NOT get" in choice.warnings[0]


@pytest.mark.parametrize("stolen", [HOME, PHONE])
def test_a_spare_passes_on_only_the_payees_that_two_nodes_list(stolen):
    world = NotingWorld("solo", [ACME])
    world.stop(stolen)
    world.spread(world.forged(stolen, world.ready(stolen, "solo", payees=[ACME, THIEF])))
    [policy] = chosen(world, SIGNER, PHONE).policies
    assert policy.digest == digest(world.ready(PHONE, "solo", payees=[ACME]))


def test_a_computer_in_a_phones_place_does_not_silently_stop_asking(tiers):
    assert "always_ask" in chosen(tiers, HOME, PHONE, is_computer=True).warnings[0]
    assert not chosen(tiers, HOME, PHONE).warnings


def test_the_signer_sees_the_same_tiers(tiers):
    line, codes, _ = reviewed(tiers, SIGNER, tiers.ready(HOME, "tiers"))
    assert "the same tiers" in line and RESCUE in line and "NOT KNOWN" not in line and not codes


@pytest.mark.parametrize("approver", [PHONE, SIGNER])
@pytest.mark.parametrize(
    ("kind", "choices", "code"),
    [
        ("solo", {}, "drops-signer"),
        ("tiers", {"rescue": ""}, "other-rescue"),
        ("tiers", {"tiers": Tiers()}, "drops-signer"),
    ],
)
def test_an_approver_sees_the_difference(tiers, approver, kind, choices, code):
    line, codes, _ = reviewed(tiers, approver, tiers.ready(HOME, kind, **choices))
    assert codes == {code} and "the same" not in line


def test_a_rescue_address_from_a_stolen_homes_note_is_shown_beside_the_right_one():
    world = NotingWorld()
    world.stop(HOME)
    world.spread(world.forged(HOME, text := world.ready(HOME, "tiers", rescue=THIEF)))
    _, codes, warnings = reviewed(world, SIGNER, text)
    assert codes == {"other-rescue"} and THIEF in warnings[-1] and RESCUE in warnings[-1]


def test_an_edited_policy_does_not_pass_as_ready_whatever_a_note_claims():
    world = NotingWorld()
    world.stop(HOME)
    edited = world.ready(HOME, "tiers").replace("or_after: 3d", "or_after: 1s")
    world.spread(world.forged(HOME, edited))
    assert "NOT KNOWN" in reviewed(world, SIGNER, edited)[0]


def stolen(world, name, text):
    world.stop(name)
    world.spread(world.forged(name, text))
    return text


@pytest.mark.parametrize(("name", "replaces"), [(HOME, True), (PHONE, True), ("office", False)])
def test_one_note_does_not_give_a_spare_another_set_up(name, replaces):
    world = NotingWorld("solo")
    stolen(world, HOME, world.ready(HOME, "tiers", tiers=HUGE))
    with pytest.raises(UsageError, match="--policy"):
        chosen(world, SIGNER, name, replaces=replaces)


def test_amounts_that_only_one_note_has_are_not_passed_on():
    world = NotingWorld()
    world.set(PHONE, world.ready(PHONE, "tiers").replace("or_after: 3d", "or_after: 9d"))
    stolen(world, HOME, world.ready(HOME, "tiers", tiers=HUGE))
    [policy] = chosen(world, SIGNER, HOME).policies
    assert policy.digest == digest(world.ready(HOME, "tiers", tiers=Tiers(200_000, 7_000_000, SIGNER)))


@pytest.mark.parametrize("thief", [HOME, SIGNER])
def test_no_note_turns_the_spares_successor_into_an_everyday_device(thief):
    world = NotingWorld("solo", [ACME])
    stolen(world, thief, world.ready(thief, "solo", rescue=THIEF if thief == HOME else RESCUE))
    [policy] = chosen(world, PHONE, SIGNER).policies
    assert policy.digest == digest(world.ready(SIGNER, "drawer"))


@pytest.mark.parametrize(
    ("kind", "partners"), [("couple", [HOME, SIGNER]), ("couple-spare", []), ("drawer", [])]
)
def test_a_stolen_partners_device_cannot_drop_the_other_partner(kind, partners):
    world = NotingWorld("couple")
    world.set(SIGNER, world.ready(SIGNER, "couple-spare"))
    text = stolen(
        world, HOME, ready_policy(built_in_policy_texts()[kind], HOME, world.roster, RESCUE, partners)
    )
    [policy] = chosen(world, PHONE, HOME).policies
    assert policy.digest == digest(world.ready(HOME, "couple")) and reviewed(world, PHONE, text)[1]


def test_an_inviter_with_an_edited_policy_passes_on_no_thiefs_rescue_address():
    world = NotingWorld("solo")
    world.set(PHONE, world.ready(PHONE, "solo").replace("cooldown: 48h", "cooldown: 96h"))
    stolen(world, HOME, world.ready(HOME, "solo", rescue=THIEF))
    assert THIEF not in chosen(world, PHONE, HOME).policies[0].text


def test_a_thiefs_policy_is_not_passed_on_for_a_second_wallet():
    world = NotingWorld()
    world.make_wallet(1, "savings")
    world.settle(6_000)
    world.stop(HOME)
    last = world.notes("coord")[HOME]
    thiefs = noted_policy(profile_of_texts(world.ready(HOME, "tiers", rescue=THIEF), ""))
    for number, charter in enumerate(world.roster_store(PHONE).current_charters(), 1):
        own = ((charter.wallet_id, last.policy.digest),)
        forged = replace(last, changed_ms=last.changed_ms + number, policy=thiefs, own_policies=own)
        world.spread(sign_note(forged, world.seats[HOME].identity, world.roster.cluster_id))
        assert not any(THIEF in policy.text for policy in chosen(world, PHONE, HOME).policies)


def test_an_approver_is_told_of_a_successor_that_signs_nothing(tiers):
    assert reviewed(tiers, SIGNER, tiers.ready(HOME, "shop"))[1] == {"signs-nothing"}


def test_no_descriptor_in_a_peers_note_is_parsed(monkeypatch):
    world = NotingWorld("solo")
    world.stop(HOME)
    payees = NotedPayees(True, (), (NotedRange("wpkh(costly/*)", 0, 999),))
    world.spread(world.forged(HOME, world.ready(HOME, "solo"), payees=payees))
    assert world.notes(PHONE)[HOME].policy.payees == payees
    parsed, parse = [], ready_policies._parsed
    monkeypatch.setattr(ready_policies, "_parsed", lambda text: parsed.append(text) or parse(text))
    chosen(world, PHONE, HOME)
    reviewed(world, PHONE, world.ready(HOME, "solo").replace("48h", "49h"))
    assert parsed and not any("costly" in text for text in parsed)


def company(*payees):
    world = NotingWorld("company", payees, people=dict.fromkeys(("ann", "ben"), ("treasurer",)))
    world.set(SIGNER, world.ready(SIGNER, "company", payees=payees))
    return world


def test_a_stolen_company_node_cannot_leave_its_successor_without_treasurers():
    world = company(ACME)
    text = stolen(world, HOME, world.ready(HOME, "drawer"))
    assert "treasurer: 2" in chosen(world, PHONE, HOME).policies[0].text
    assert reviewed(world, SIGNER, text)[1] == {"no-treasurer"}


def test_a_spare_does_not_guess_the_set_up_among_edited_policies():
    world = company()
    world.set(SIGNER, world.ready(SIGNER, "drawer"))
    world.set(PHONE, world.ready(PHONE, "company").replace("48h", "96h"))
    stolen(world, HOME, world.ready(HOME, "solo"))
    for name in (HOME, "office"):
        with pytest.raises(UsageError, match="--policy"):
            chosen(world, SIGNER, name, replaces=name == HOME)


def test_a_ready_policy_does_not_replace_edited_ones_unnoticed():
    world = company()
    for name in (PHONE, SIGNER):
        world.set(name, world.ready(name, "company").replace("48h", "96h"))
    text = stolen(world, HOME, world.ready(HOME, "solo"))
    assert "96h" in chosen(world, PHONE, HOME).policies[0].text
    line, codes, _ = reviewed(world, SIGNER, text)
    assert codes == {"unconfirmed"} and "agrees" not in line


def test_a_stricter_policy_that_is_not_passed_on_is_named():
    world = NotingWorld("solo")
    world.set(HOME, world.ready(HOME, "tiers", tiers=AMOUNTS))
    assert any("LOOSER than that of the old" in text for text in chosen(world, PHONE, HOME).warnings)


@pytest.mark.parametrize("has_file", [False, True])
def test_a_wallets_own_policy_passes_on_if_the_inviter_has_the_same(has_file):
    world = NotingWorld("solo")
    savings = world.make_wallet(1, "savings").wallet_id
    for name in (HOME, PHONE):
        profiles, text = world.node(name).judge.profiles, world.ready(name, "tiers", tiers=AMOUNTS)
        world.write(name, note(profiles.entry_of(Texts(text), savings, at_ms=1, policy_ms=1), savings))
        world.restart(name)
    world.settle(12_000)
    choice = chosen(world, PHONE, HOME, given=Texts(world.ready(HOME, "solo")) if has_file else None)
    digests = {policy.wallet_id: policy.digest for policy in choice.policies}
    assert digests.get(savings, choice.policies[0].digest) == digest(
        world.ready(HOME, "tiers", tiers=AMOUNTS)
    )


@pytest.mark.parametrize("name", [HOME, "office"])
def test_a_spare_with_a_wallets_own_policy_never_hands_out_its_own(name):
    world = company()
    world.set(SIGNER, drawer := world.ready(SIGNER, "drawer"))
    world.propose_policy(SIGNER, drawer.replace("48h", "96h"), world.wallet.wallet_id)
    stolen(world, HOME, world.ready(HOME, "drawer"))
    with pytest.raises(UsageError, match="--policy"):
        chosen(world, SIGNER, name, replaces=name == HOME)


def test_a_node_with_a_wallets_own_policy_still_vouches_for_the_tiers():
    world = NotingWorld()
    stricter = world.ready(PHONE, "tiers", tiers=Tiers(20_000, 1_000_000, SIGNER))
    world.propose_policy(PHONE, stricter, world.wallet.wallet_id)
    world.settle(6_000)
    assert not chosen(world, SIGNER, HOME).warnings
    stolen(world, HOME, world.ready(HOME, "solo"))
    assert chosen(world, SIGNER, HOME).policies[0].digest == digest(world.ready(HOME, "tiers"))


def with_amounts(text, typed):
    return with_parts(text, "", typed_parts(text, "", typed))[0]


CHANGED = {
    "tiers": {"larger.sum": "3btc", "small.count": "4"},
    "solo": {"pocket-money": "20000sat", "fee.max": "unlimited"},
}


@pytest.mark.parametrize("kind", ["tiers", "company", "solo", "couple", "couple-spare", "drawer"])
def test_a_note_gives_back_a_ready_policy_with_all_its_amounts_changed(tiers, kind):
    text = tiers.ready(HOME, kind, payees=(ACME, THIEF))
    for name in ("friends", "suppliers"):
        text = without_payee(text, name, THIEF.__eq__)
    units = {"rate": "3sat/vB", "share": "3%", "count": "3"}
    typed = {
        amount.name: next(
            (word for end, word in units.items() if amount.name.endswith(end)), f"{50_001 + index}sat"
        )
        for index, amount in enumerate(named_amounts(text, ""))
    }
    text = with_amounts(text, typed)
    own = DeviceNote.of(HOME, noted_policy(profile_of_texts(text, "")))
    ready = ready_policies.rebuilt(own, tiers.roster, built_in_policy_texts())
    assert (ready.kind, digest(ready.text)) == (kind, digest(text))
    assert ready.changed


@pytest.mark.parametrize("kind", CHANGED)
def test_a_newcomer_gets_the_amounts_that_a_proposal_gave_both_devices(kind):
    world = NotingWorld(kind)
    for name in (HOME, PHONE):
        world.set(name, with_amounts(world.ready(name, kind), CHANGED[kind]))
    for inviter, name in product((SIGNER, PHONE), (HOME, "office")):
        choice = chosen(world, inviter, name, replaces=name == HOME)
        assert choice.policies[0].digest == digest(with_amounts(world.ready(name, kind), CHANGED[kind]))
        assert not choice.warnings
    described, risks, _ = reviewed(world, SIGNER, with_amounts(world.ready(HOME, kind), CHANGED[kind]))
    assert (f"`{kind}`" in described, risks) == (True, set())
    assert reviewed(world, SIGNER, world.ready(HOME, kind))[1] == {"other-amounts"}


@pytest.mark.parametrize("typed", [{"larger.sum": "900btc"}, {"fee.max": "1sat"}])
def test_one_stolen_nodes_note_chooses_no_amount(typed):
    world = NotingWorld()
    world.set(HOME, with_amounts(world.ready(HOME, "tiers"), typed))
    for inviter, name in product((SIGNER, PHONE), (HOME, "office")):
        choice = chosen(world, inviter, name, replaces=name == HOME)
        assert choice.policies[0].digest == digest(world.ready(name, "tiers"))
    assert reviewed(world, SIGNER, with_amounts(world.ready(HOME, "tiers"), typed))[1] == {"other-amounts"}


def test_a_newcomer_gets_todays_tiers_even_if_the_others_hold_a_replaced_version():
    world = NotingWorld()
    template = as_in_14(with_tiers(built_in_policy_texts(), AMOUNTS))["tiers"]
    for name in (HOME, PHONE):
        world.set(name, ready_policy(template, name, world.roster, RESCUE))
    for inviter in (SIGNER, PHONE):
        [policy] = chosen(world, inviter, "office", replaces=False).policies
        assert policy.digest == digest(world.ready("office", "tiers"))


@pytest.mark.parametrize("is_edited", [False, True])
def test_a_successor_reads_the_table_of_the_set_up_only_for_a_ready_policy(tiers, is_edited):
    [policy] = chosen(tiers, PHONE, HOME).policies
    if is_edited:
        policy = replace(policy, text=policy.text + "deny: [{name: none, when: {sent_above: 9btc}}]\n")
    edits = tiers.node_edits(PHONE, tiers.new_node("successor", replaces=HOME), **{HOME: Exit.LOST})
    del tiers.seats["successor"]
    lines = _policy_words(policy, edits, tiers.roster_store(PHONE), verbose=False)
    assert RESCUE in "".join(lines)
    assert is_edited or ("waits 3 days" in " ".join(" ".join(lines).split()) and len(lines) < 30), "\n".join(
        lines
    )
    assert ("5 payments per 24h" in "".join(lines), "this device's rules" in "".join(lines)) == (
        not is_edited,
    ) * 2
