"""The key `proofs`: whom a policy asks about a signed text, and which edits of that are delayed."""

import dataclasses
from itertools import combinations, product
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.policed import FRIENDS
from worlds.spends import RESCUE

from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.strict_yaml import SettingsError
from policy.budget.clock import ClockReading
from policy.comparing.diff import Direction, compare
from policy.comparing.implying import Effort
from policy.comparing.layers import layers_of
from policy.comparing.proofs import at_least_as_strict_on_proofs
from policy.comparing.strictness import at_least_as_strict
from policy.explaining.prose import explain_profile
from policy.judging.facts import AgeFacts, Facts, OwnerSaid, PersonSaid, WalletFacts
from policy.judging.judge import judge
from policy.linting.names import vacancies
from policy.linting.offline import offline
from policy.linting.profile import lint
from policy.linting.remarks import Names, Severity
from policy.quorum import Seat
from policy.verdict import Outcome
from taproot import Claim, Network, WalletPath
from taproot.spend import spend_of_claim

SPEND = spend_of_claim(Claim("text", (WalletPath(0, 0),)), Network.REGTEST)
WALLET = WalletFacts(True, "vault", Network.REGTEST, 3, 2, 1_000, roles=("a", "b", "c"), me="a")
FACTS = Facts(SPEND, bytes(32), WALLET, "laptop", clock=ClockReading(10**12, in_doubt=False))
OWNER = OwnerSaid(True, 10**12)
BOARD = "change: {people: {board: 1}, cooldown: 1h}\n"
CLERK = "proofs: {people: {clerk: 1}}\n"
BOTH = "proofs: {owner: true, people: {clerk: 1}}\n"
NOT_ALONE = "    quorum: {never_only: [a, b]}\n"
OTHER_TIER = "  - {name: rest, when: {pays_only: anyone}, then: ask%s}\n"
EXTENSION = "schema: 1\nname: mine\nnetwork: regtest\nextends: friends\n"
REFUSING = FRIENDS.replace("then: approve", "then: refuse")
RESCUING = f"""\
  - {{name: out, when: {{pays_only: ["script:{RESCUE.hex()}", own]}}, then: ask}}
rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}
"""


def read(more="", extension=None, text=FRIENDS):
    if extension is None:
        return profile_of_texts(text + more, "")
    return profile_of_texts(EXTENSION + extension, text + more)


def outcome(profile, *roles, owner=OWNER, **facts):
    people = tuple(PersonSaid(role, (role,), True, 10**12) for role in roles)
    result = judge(profile, replace(FACTS, owner_said=owner, people=people, **facts))
    assert result.booking is None
    return result.outcome


@pytest.mark.parametrize(
    ("more", "extension", "needs_owner", "roles"),
    [
        ("", None, True, ()),
        (BOARD, None, True, ("board",)),
        (BOARD + CLERK, None, False, ("clerk",)),
        (BOARD + CLERK, "", False, ("clerk",)),
        (BOARD, CLERK, True, ("board", "clerk")),
        ("", BOARD, True, ("board",)),
        (CLERK, "proofs: owner\n", True, ("clerk",)),
    ],
)
def test_a_proof_needs_exactly_those_whom_every_file_asks(more, extension, needs_owner, roles):
    profile = read(more, extension)
    assert outcome(profile, *roles) is Outcome.APPROVE
    assert outcome(profile, *roles, owner=None) is (Outcome.ASK if needs_owner else Outcome.APPROVE)
    for absent in roles:
        assert outcome(profile, *set(roles) - {absent}) is Outcome.ASK


@pytest.mark.parametrize(
    "value", ["none", "approve", "{}", "{owner: false}", "{people: {}}", "{distinct: 0}"]
)
def test_the_key_cannot_say_nobody(value):
    with pytest.raises(SettingsError, match="proofs"):
        read(f"proofs: {value}\n")


def test_the_requester_does_not_count_and_an_unlocked_terminal_does_not_approve():
    assert outcome(read(CLERK), "clerk", initiator_person="clerk") is Outcome.ASK
    assert outcome(read(), owner=replace(OWNER, unlocked=True)) is Outcome.ASK


def test_no_grant_is_read_for_a_proof():
    grants = iter([SimpleNamespace(script=b"")])
    assert outcome(read(), owner=None, grants=grants) is Outcome.ASK
    assert list(grants)


def test_what_refuses_a_proof_that_everybody_approved():
    assert outcome(read(), frozen="by the owner") is Outcome.REFUSE
    assert outcome(read("receive_only: true\n")) is Outcome.REFUSE
    assert outcome(read(), spend=replace(SPEND, fee_sats=1)) is Outcome.REFUSE
    assert outcome(read(), wallet=replace(WALLET, known=False)) is Outcome.REFUSE
    assert outcome(read(), wallet=replace(WALLET, network=Network.MAINNET)) is Outcome.REFUSE
    assert outcome(read(text=REFUSING)) is Outcome.REFUSE
    assert outcome(read("proofs: owner\n", text=REFUSING)) is Outcome.REFUSE


def test_a_tripwire_for_payments_does_not_read_a_proof():
    profile = read("deny:\n  - {name: small, when: {sent_up_to: 1sat}, then: freeze}\n")
    result = judge(profile, FACTS)
    assert (result.outcome, result.freezes) == (Outcome.ASK, False)


def test_only_the_signers_that_every_tier_demands_are_demanded():
    def conditions(more):
        return judge(read(more), FACTS).conditions

    wider = ", quorum: {nodes: 3, never_only: [a, b, d]}"
    assert conditions(NOT_ALONE + OTHER_TIER % wider) == conditions(NOT_ALONE)
    assert conditions(NOT_ALONE).never_only == (frozenset("ab"),)
    assert conditions(NOT_ALONE + OTHER_TIER % "").never_only == ()
    assert conditions(NOT_ALONE + OTHER_TIER % ", quorum: {roles: [c]}") == conditions(NOT_ALONE)
    assert conditions(NOT_ALONE + OTHER_TIER % ", quorum: {roles: [c], or_after: 1h}").never_only == ()
    assert conditions("    quorum: {roles: [c]}\n").roles == ("c",)


@pytest.mark.parametrize(
    ("old", "new", "direction"),
    [
        (BOTH, CLERK, Direction.LOOSER),
        (BOTH, "", Direction.LOOSER),
        ("", CLERK, Direction.BOTH),
        (BOARD, BOARD + "proofs: owner\n", Direction.LOOSER),
        (BOARD, "change: {cooldown: 1h}\n", Direction.LOOSER),
        ("proofs: {owner: true, within: 1h}\n", "", Direction.LOOSER),
        ("proofs: {owner: true, match: true}\n", "proofs: owner\n", Direction.LOOSER),
        ("proofs: {distinct: 2}\n", "proofs: {distinct: 1}\n", Direction.LOOSER),
        ("", "proofs: owner\n", Direction.SAME),
    ],
)
def test_asking_fewer_people_is_a_loosening(old, new, direction):
    assert compare(read(old), read(new)).direction is direction
    mirrored = Direction.TIGHTER if direction is Direction.LOOSER else direction
    assert compare(read(new), read(old)).direction is mirrored


def test_a_key_in_the_base_cannot_end_the_default_of_its_extension_at_once():
    assert compare(read("", BOARD), read("proofs: owner\n", BOARD)).direction is Direction.LOOSER


@pytest.mark.parametrize("key", ["", "proofs: owner\n"])
def test_refusing_every_payment_stays_a_tightening(key):
    assert compare(read(NOT_ALONE + key), read(key, text=REFUSING)).direction is Direction.TIGHTER


def test_a_tier_for_the_rescue_address_neither_frees_nor_allows_a_proof():
    assert judge(read(NOT_ALONE + RESCUING), FACTS).conditions.never_only == (frozenset("ab"),)
    assert outcome(read(RESCUING, text=REFUSING)) is Outcome.REFUSE
    assert outcome(read(RESCUING + "proofs: owner\n", text=REFUSING)) is Outcome.APPROVE


@pytest.mark.parametrize("name", ["phone", "offline", "enterprise/base"])
def test_removing_the_rescue_of_a_shipped_policy_stays_a_tightening(name):
    old = shipped(name)
    assert compare(old, dataclasses.replace(old, rescue=None)).direction is Direction.TIGHTER


@pytest.mark.parametrize("key", ["", "proofs: owner\n"])
@pytest.mark.parametrize("last_tier", ["", "  - {name: rest, when: {pays_only: anyone}, then: refuse}\n"])
def test_refusing_everything_but_the_rescue_stays_a_tightening(key, last_tier):
    rest = NOT_ALONE + RESCUING.replace("rescue: {", last_tier + "rescue: {") + key
    assert compare(read(rest), read(rest, text=REFUSING)).direction is Direction.TIGHTER


@pytest.mark.parametrize("demand", ["nodes: 3", "roles: [c]"])
def test_a_refusing_tier_with_a_laxer_quorum_does_not_delay_stopping_the_last_other(demand):
    strict = f"quorum: {{{demand}}}"
    big = f"  - {{name: big, when: {{pays_only: anyone}}, then: %s, {strict}}}\n"
    rescue = RESCUING.replace("then: ask}", f"then: ask, {strict}}}") + "proofs: owner\n"
    old, new = (read(NOT_ALONE + big % action + rescue, text=REFUSING) for action in ("ask", "refuse"))
    assert compare(old, new).direction is Direction.TIGHTER


def test_confining_a_tier_of_joint_roles_to_the_rescue_address_stays_a_tightening():
    joint = RESCUING.replace("then: ask}", "then: ask, quorum: {roles: [a, b]}}")
    old, new = read(joint.replace("own]", 'own, "script:0014' + "11" * 20 + '"]')), read(joint)
    assert compare(old, new).direction is Direction.TIGHTER
    assert demanded_roles(new) == "ab"


def test_the_diff_says_why_removing_a_couples_joint_tier_is_delayed():
    old = shipped("couple-spare")
    small, joint = old.tiers
    removed = compare(old, dataclasses.replace(old, tiers=(small,)))
    assert removed.direction is Direction.BOTH
    assert ["then: refuse" in it.text for it in removed.changes if it.path == "proofs"] == [True]
    refusing = dataclasses.replace(joint, then=dataclasses.replace(small.then, ask=None, refuse=True))
    assert compare(old, dataclasses.replace(old, tiers=(small, refusing))).direction is Direction.TIGHTER
    looser = dataclasses.replace(joint, quorum=None, or_after_ms=None)
    assert "proofs" not in [
        it.path for it in compare(old, dataclasses.replace(old, tiers=(small, looser))).changes
    ]


def demanded_roles(profile, hours=0, **age):
    facts = replace(FACTS, age=AgeFacts(hours * 3_600_000, **age))
    return "".join(sorted(judge(profile, facts).conditions.roles))


@pytest.mark.parametrize(
    ("first", "second", "by_hour"),
    [
        ("", "roles: [a, b], or_after: 2h", ("ab", "ab", "")),
        ("", "roles: [a, b]", ("ab", "ab", "ab")),
        ("", "roles: [c], or_after: 2h", ("", "", "")),
        ("roles: [c], or_after: 1h", "roles: [c], or_after: 2h", ("c", "", "")),
        ("roles: [c]", "roles: [c], or_after: 2h", ("c", "c", "")),
        ("roles: [a, b], or_after: 1h", "roles: [b, c], or_after: 2h", ("abc", "bc", "")),
    ],
)
def test_a_proof_awaits_the_roles_that_one_tier_names_together_or_every_tier_names(first, second, by_hour):
    profile = read((f"    quorum: {{{first}}}\n" if first else "") + OTHER_TIER % f", quorum: {{{second}}}")
    assert tuple(demanded_roles(profile, hours) for hours in range(3)) == by_hour


def test_an_awaited_role_has_a_veto_and_a_shorter_wait_is_a_loosening():
    def waiting(delay, action="ask"):
        return read(OTHER_TIER.replace("ask", action) % f", quorum: {{roles: [a, b]{delay}}}")

    profile = waiting(", or_after: 2h")
    assert outcome(profile, age=AgeFacts(10**8, rejected_by=frozenset("b"))) is Outcome.REFUSE
    assert demanded_roles(profile, 9, rejected_before=frozenset("b")) == "ab"
    assert "After 2h others may sign" in str(
        [it.text for it in explain_profile(profile) if it.part == "Proofs"]
    )
    ladder = [read(), *(waiting(delay, "refuse") for delay in (", or_after: 1h", ", or_after: 2h", ""))]
    for (i, old), (j, new) in product(enumerate(ladder), repeat=2):
        assert at_least_as_strict_on_proofs(layers_of(new), layers_of(old)) == (j >= i)
    assert compare(profile, waiting(", or_after: 2h", "refuse")).direction is Direction.TIGHTER


@pytest.mark.parametrize(
    ("files", "roles", "allowed"),
    [
        ("couple couple couple-spare", "ann bob spare", {"ann bob"}),
        ("home phone offline", "home phone offline", {"home phone", "home offline"}),
        ("tiers tiers drawer", "home phone offline", {"home phone", "home offline", "phone offline"}),
    ],
)
def test_who_proves_at_once_under_the_shipped_policies(files, roles, allowed):
    profiles = dict(zip(roles.split(), map(shipped, files.split()), strict=True))
    assert {" ".join(it) for it in combinations(profiles, 2) if can_prove(profiles, it)} == allowed


def test_an_enterprise_proves_with_its_board_and_one_of_its_controls():
    roles = ("treasury", "operations", "cold", "security", "audit")
    profiles = {role: shipped(f"enterprise/{role}") for role in roles}
    roster_store = tuple(PersonSaid(name, ("board",), True, 10**12) for name in "xy")
    assert [it for it in combinations(roles, 3) if not can_prove(profiles, it, roster_store)] == [roles[:3]]
    assert not can_prove(profiles, roles[2:], roster_store[:1])


def shipped(name):
    folder = Path(__file__).parents[3] / "configs"
    base = (folder / "enterprise/base.yaml").read_text() if "/" in name and "base" not in name else ""
    return profile_of_texts((folder / f"{name}.yaml").read_text(), base)


def can_prove(profiles, quorum, people=()):
    seats = [Seat(role, profiles[role].digest) for role in quorum]
    wallet = replace(WALLET, n=len(profiles), t=len(quorum), roles=tuple(profiles))
    facts = replace(FACTS, owner_said=OWNER, people=people)
    results = [judge(profiles[role], replace(facts, wallet=replace(wallet, me=role))) for role in quorum]
    return all(it.outcome is Outcome.APPROVE and not list(it.conditions.faults(seats)) for it in results)


@pytest.mark.parametrize(
    ("ask", "more", "severities"),
    [
        ("{people: {board: 2}}", "", [Severity.WARNING]),
        ("{distinct: 2}", "", [Severity.WARNING]),
        ("{people: {board: 2}}", CLERK, [Severity.NOTE]),
        ("{people: {board: 2}}", BOARD, []),
        ("{distinct: 2}", CLERK, []),
        ("owner", "", []),
    ],
)
def test_lint_says_if_a_proof_needs_none_of_the_approvers_that_payments_need(ask, more, severities):
    profile = read(more, text=FRIENDS.replace("then: approve", f"then: {{ask: {ask}}}"))
    assert [remark.severity for remark in lint(profile) if remark.path == "proofs"] == severities


def test_the_key_is_in_the_digest_the_diff_and_the_explanation():
    assert len({read(more).digest for more in ("", CLERK, BOTH)}) == 3
    assert [change.path for change in compare(read(BOTH), read(CLERK)).changes] == ["proofs"]
    for more, role in ((BOARD, "board"), (BOARD + CLERK, "clerk")):
        (sentence,) = (it for it in explain_profile(read(more)) if it.part == "Proofs")
        assert (role in sentence.text, sentence.is_default) == (True, role == "board")


def test_lint_finds_a_vacant_role_and_a_time_limit_without_a_clock():
    roster = Names(nodes=frozenset("abc"), people={}, clients=frozenset())
    assert [remark.path for remark in vacancies(read(CLERK), roster)] == ["proofs.people"]
    assert "proofs.within" in [remark.path for remark in offline(read("proofs: {owner: true, within: 1h}\n"))]


def test_no_change_that_applies_at_once_approves_a_proof_that_waited_before():
    keys = ["", BOARD, CLERK, BOTH, BOARD + "proofs: owner\n", "proofs: {distinct: 1}\n"]
    profiles = [read(key, text=text) for key in keys for text in (FRIENDS, REFUSING)]
    profiles += [read(base, extension) for base in keys for extension in keys]
    replies = list(product((None, OWNER), ((), ("board",), ("clerk",), ("board", "clerk"))))
    approved = {
        profile: {
            reply for reply in replies if outcome(profile, *reply[1], owner=reply[0]) is Outcome.APPROVE
        }
        for profile in profiles
    }
    assert not any((None, ()) in approvals for approvals in approved.values())
    for old, new in product(profiles, repeat=2):
        if not approved[new] <= approved[old]:
            assert not at_least_as_strict(layers_of(new), layers_of(old), Effort(10**6))
