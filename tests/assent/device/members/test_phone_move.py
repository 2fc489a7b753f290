# tier: all
"""A phone's successor gets that phone's policy, or its owner and the old phone are told that it does not."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.controlled import call
from worlds.noting import ACME, BOLT, HOME, PHONE, SIGNER, NotingWorld

from assent._device.members import phone_move
from assent._device.members.phone_move import old_share_warnings, policy_for_move
from assent._device.members.starting_policies import PolicySource
from assent._device.policies.ready import built_in_policy_texts
from cluster.admin.control.requests import GetBackup
from cluster.admin.members.member_reviews import ChangeReview
from cluster.admin.members.node_changes import node_change
from cluster.features.pairing.newcomer_policies import Knowledge, compared_at, with_compared_policies
from cluster.features.pairing.protocol.admission.policies import policies_digest
from cluster.features.pairing.protocol.tiers import Tiers
from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.named_amounts import typed_parts
from cluster.protocol.members.nodes import Exit
from cluster.protocol.wallets.charter import MUSIG2_SCHEME
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Texts

DENY = "\ndeny:\n  - {name: large, when: {sent_above: 0.5btc}}\n"


def digest(text):
    return profile_of_texts(text, "").digest


def with_amounts(text, typed):
    return with_parts(text, "", typed_parts(text, "", typed))[0]


def moved(world, given=None, inviter=HOME):
    """Choose the new phone's policy at a node that knows the old phone's from its note."""
    text = world.node(inviter).judge.profiles.kept[bytes(32)].text
    node = SimpleNamespace(
        status=lambda: SimpleNamespace(heads=SimpleNamespace(peers=[])),
        policies=lambda: [SimpleNamespace(wallet=None, text=text, base=None)],
        payee_lists=tuple,
        changes=list,
        backup=lambda wallet: call(world, inviter, GetBackup(wallet)),
    )
    roster_store, key = world.roster_store(inviter), world.key(PHONE)
    source = PolicySource(node, roster_store, working=[key])
    return policy_for_move(
        source, roster_store, PHONE, roster_store.history.nodes[key], given and Texts(given)
    )


def risks(world, approver, policy, way=Exit.RETIRED):
    """Return an approver's warnings by code, if the old phone's successor has the policies with this digest."""
    new = replace(world.new_node("successor", replaces=PHONE), policy=policy)
    del world.seats["successor"]
    edits = world.node_edits(HOME, new, **{PHONE: way})
    review = ChangeReview((), (), (), "", node_change(world.roster_store(approver), edits))
    change = compared_at(world.node(approver), review, edits, built_in_policy_texts()).nodes
    return {risk.code: warning for risk, warning in zip(change.risks, change.warnings, strict=True)}


def warned(world, approver, text, way=Exit.RETIRED):
    """Return what an approver is told if the successor's policy is `text` and not the old phone's, or ""."""
    return risks(world, approver, digest(text), way).get("not-its-policy", "")


def assert_exact(world, choice, text):
    assert [policy.digest for policy in choice.policies] == [digest(text)]
    assert (choice.origin.startswith("exactly"), choice.warnings) == (True, ())
    assert warned(world, PHONE, text) == warned(world, SIGNER, text) == ""


@pytest.mark.parametrize("inviter", [HOME, SIGNER])
@pytest.mark.parametrize(("kind", "payees"), [("tiers", []), ("solo", [ACME, BOLT])])
def test_the_amounts_and_payees_of_the_set_up_pass_on(kind, payees, inviter):
    world = NotingWorld(kind, payees)
    assert_exact(world, moved(world, inviter=inviter), world.ready(PHONE, kind, payees=payees))


def test_amounts_that_both_devices_changed_pass_on():
    world = NotingWorld()
    for name in (HOME, PHONE):
        world.set(name, text := with_amounts(world.ready(name, "tiers"), {"larger.sum": "3btc"}))
    assert_exact(world, moved(world), text)


@pytest.mark.parametrize("inviter", [HOME, SIGNER])
@pytest.mark.parametrize("typed", [{"small.count": "2", "fee.max": "90000sat"}, {}])
def test_stricter_amounts_on_the_phone_alone_pass_on(typed, inviter):
    world = NotingWorld()
    if typed:
        text = with_amounts(world.ready(PHONE, "tiers"), typed)
    else:
        text = world.ready(PHONE, "tiers", tiers=Tiers(20_000, 1_000_000, SIGNER))
    world.set(PHONE, text)
    assert_exact(world, moved(world, inviter=inviter), text)


def edited(kind, how):
    world = NotingWorld(kind)
    usual = world.ready(PHONE, kind)
    texts = {
        "amount": lambda: with_amounts(usual, {"larger.sum": "900btc"}),
        "payee": lambda: world.ready(PHONE, kind, payees=[ACME]),
        "rule": lambda: usual + DENY,
    }
    world.set(PHONE, text := texts[how]())
    return world, usual, text


@pytest.mark.parametrize(
    ("kind", "how", "named"),
    [("tiers", "amount", "900"), ("solo", "payee", ACME), ("tiers", "rule", "LOOSER")],
)
def test_a_looser_or_edited_policy_passes_on_only_as_a_file(kind, how, named):
    world, usual, text = edited(kind, how)
    choice = moved(world)
    assert [policy.digest for policy in choice.policies] == [digest(usual)]
    assert named in choice.warnings[0] and "--policy FILE" in choice.warnings[-1]
    assert_exact(world, moved(world, text), text)


def test_a_file_with_another_policy_is_not_taken_for_the_old_one():
    world, _, text = edited("tiers", "rule")
    choice = moved(world, text.replace("0.5btc", "5btc"))
    assert not choice.origin.startswith("exactly") and "does NOT get exactly" in choice.warnings[-1]


@pytest.mark.parametrize("approver", [PHONE, SIGNER])
def test_home_cannot_drop_a_limit_of_the_phone_unnoticed(approver):
    world, usual, _ = edited("tiers", "rule")
    assert "is NOT the one" in warned(world, approver, usual)
    assert "is NOT the one" in warned(world, approver, usual + DENY.replace("0.5btc", "5btc"))
    world.set(PHONE, with_amounts(usual, {"small.count": "2"}))
    assert "other amounts" in warned(world, approver, usual)


def test_the_policy_of_one_wallet_cannot_be_dropped_unnoticed():
    world = NotingWorld()
    usual = world.ready(PHONE, "tiers")
    world.propose_policy(PHONE, usual + DENY, world.wallet.wallet_id)
    world.settle(6_000)
    assert "is NOT the one" in warned(world, PHONE, usual)
    assert "is NOT the one" in warned(world, PHONE, usual + DENY)
    assert "does NOT get exactly" in moved(world).warnings[-1]


def test_the_default_policy_counts_although_no_wallet_uses_it():
    world = NotingWorld()
    usual = world.ready(PHONE, "tiers")
    world.propose_policy(PHONE, own := usual + DENY.replace("0.5", "5"), world.wallet.wallet_id)
    world.settle(6_000)
    world.set(PHONE, usual + DENY)
    assert "is NOT the one" in warned(world, PHONE, own)
    choice = moved(world, own)
    assert not choice.origin.startswith("exactly") and "for new wallets" in choice.warnings[-1]


@pytest.mark.parametrize("approver", [PHONE, SIGNER])
def test_several_policies_are_compared_and_can_pass_on_exactly(approver):
    world = NotingWorld()
    usual, second = world.ready(PHONE, "tiers"), world.make_wallet(1, "second")
    world.propose_policy(PHONE, usual + DENY, second.wallet_id)
    world.settle(6_000)
    choice = moved(world, usual + DENY)
    assert (choice.origin.startswith("exactly"), choice.warnings) == (True, ())
    assert [policy.digest for policy in choice.policies] == [digest(usual), digest(usual + DENY)]
    assert "not-its-policy" not in risks(world, approver, policies_digest(choice.policies))
    default, own = choice.policies
    for other in ((default,), (default, replace(own, digest=default.digest))):
        assert "not-its-policy" in risks(world, approver, policies_digest(other))


@pytest.mark.parametrize("way", [Exit.LOST, Exit.STOLEN])
def test_the_old_phone_warns_whatever_home_calls_it(way):
    world, usual, text = edited("tiers", "rule")
    assert {"called-lost", "not-its-policy"} <= set(risks(world, PHONE, digest(usual), way))
    assert "not-its-policy" not in risks(world, PHONE, digest(text), way)
    assert "called-lost" not in risks(world, PHONE, digest(usual))


@pytest.mark.parametrize("way", [Exit.LOST, Exit.STOLEN])
def test_the_others_mention_the_note_of_a_lost_phone_but_take_it_for_no_standard(way):
    world, usual, text = edited("tiers", "rule")
    codes = set(risks(world, SIGNER, digest(usual), way))
    assert "unlike-lost-phone" in codes and not codes & {"called-lost", "not-its-policy"}
    assert "unlike-lost-phone" not in risks(world, SIGNER, digest(text), way)


def test_each_kind_of_wallet_is_told_what_ends_the_old_share(monkeypatch):
    world = NotingWorld()
    old, frost = world.roster_store(HOME).history.nodes[world.key(PHONE)], world.wallet.charter
    others = tuple(member for member in frost.members if member.identity != old.identity)
    charters = [
        frost,
        replace(frost, name="joint", scheme=MUSIG2_SCHEME),
        replace(frost, name="channels", members=others),
        replace(frost, name="channels-2"),
    ]
    monkeypatch.setattr(phone_move, "is_channel_wallet", lambda charter: charter.name.startswith("channels"))
    host, dealt, musig2, held, apart = old_share_warnings(
        SimpleNamespace(current_charters=lambda: charters), old
    )
    assert "host may know its share" in host
    assert f"`assent wallet move --wallet {frost.name}`" in dealt and "NO share" not in dealt
    assert "`assent wallet move --wallet joint`" in musig2 and "NO share" in musig2
    assert "channels-2" in held and "assent channel close" in held
    assert "has no share of these channels" in apart


@pytest.mark.parametrize("approver", [PHONE, SIGNER])
@pytest.mark.parametrize("is_exact", [False, True])
def test_a_newcomer_that_names_no_predecessor_is_compared_with_a_phone_that_leaves(approver, is_exact):
    world, usual, text = edited("tiers", "rule")
    new = replace(world.new_node("app"), policy=digest(text if is_exact else usual))
    del world.seats["app"]
    edits = world.node_edits(HOME, new, **{PHONE: Exit.RETIRED})
    review = ChangeReview((), (), (), "", node_change(world.roster_store(approver), edits))
    change = compared_at(world.node(approver), review, edits, built_in_policy_texts()).nodes
    assert ("not-its-policy" in [risk.code for risk in change.risks]) != is_exact


def test_a_newcomer_that_names_another_predecessor_is_compared_with_a_phone_that_leaves():
    world, usual, _ = edited("solo", "rule")
    new = replace(world.new_node("successor", replaces=SIGNER), policy=digest(usual))
    del world.seats["successor"]
    edits = world.node_edits(HOME, new, **{PHONE: Exit.RETIRED, SIGNER: Exit.RETIRED})
    review = ChangeReview((), (), (), "", node_change(world.roster_store(PHONE), edits))
    change = compared_at(world.node(PHONE), review, edits, built_in_policy_texts()).nodes
    assert "not-its-policy" in [risk.code for risk in change.risks]


def test_the_old_phone_compares_with_its_active_policy_although_its_note_is_older():
    world, usual, _ = edited("tiers", "rule")
    node = world.node(PHONE)
    notes = {key: noted.note for key, noted in node.notes.by_node.items()}
    phone = world.key(PHONE)
    notes[phone] = replace(notes[phone], policy=noted_policy(profile_of_texts(usual, "")))
    known = Knowledge(node.judge.profiles.profile_for(bytes(32)), notes, built_in_policy_texts())
    new = replace(world.new_node("successor", replaces=PHONE), policy=digest(usual))
    del world.seats["successor"]
    edits, roster_store = world.node_edits(HOME, new, **{PHONE: Exit.RETIRED}), world.roster_store(PHONE)
    change = with_compared_policies(node_change(roster_store, edits), edits, roster_store, known)
    assert "not-its-policy" in [risk.code for risk in change.risks]
