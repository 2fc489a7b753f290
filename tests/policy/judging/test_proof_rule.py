"""The key `proofs`: whom a policy asks about a signed text, and which edits of that are delayed."""

from itertools import product

import pytest
from msgspec.structs import replace
from worlds.policed import FRIENDS

from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.strict_yaml import SettingsError
from policy.budget.clock import ClockReading
from policy.comparing.diff import Direction, compare
from policy.comparing.effort import Effort
from policy.comparing.layers import layers_of
from policy.comparing.strictness import at_least_as_strict
from policy.explaining.prose import explain_profile
from policy.judging.facts import Facts, OwnerSaid, PersonSaid, WalletFacts
from policy.judging.judge import judge
from policy.linting.names import vacancies
from policy.linting.offline import offline
from policy.linting.remarks import Names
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


def test_what_refuses_a_proof_that_everybody_approved():
    assert outcome(read(), frozen="by the owner") is Outcome.REFUSE
    assert outcome(read("receive_only: true\n")) is Outcome.REFUSE
    assert outcome(read(), spend=replace(SPEND, fee_sats=1)) is Outcome.REFUSE
    assert outcome(read(), wallet=replace(WALLET, known=False)) is Outcome.REFUSE
    assert outcome(read(), wallet=replace(WALLET, network=Network.MAINNET)) is Outcome.REFUSE
    assert outcome(read(text=REFUSING)) is Outcome.REFUSE
    assert outcome(read("proofs: owner\n", text=REFUSING)) is Outcome.APPROVE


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


def test_refusing_every_payment_stays_a_tightening_unless_it_frees_proofs():
    assert compare(read(NOT_ALONE), read(text=REFUSING)).direction is Direction.TIGHTER
    assert compare(read(NOT_ALONE), read("proofs: owner\n", text=REFUSING)).direction is Direction.BOTH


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
