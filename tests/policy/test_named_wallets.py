# tier: ci
"""`wallet:NAME` matches what the judge's own copy of that wallet has, and fails closed without it."""

from __future__ import annotations

from itertools import product

import pytest
from msgspec.structs import replace

from cluster.io.settings.files import SettingsError, profile_of_text
from policy.comparing.diff import Direction, compare
from policy.exposure.places import places_of
from policy.judging.judge import judge
from policy.profile.named_wallets import NamedWallet, has_sample, no_wallet_known, sample_of
from policy.trying.golden import facts_of
from policy.verdict import Outcome
from taproot import Network, script_to_address

HOT, COLD = NamedWallet(b"\x01" * 32, "hot"), NamedWallet(b"\x02" * 32, "cold")
OF_HOT = script_to_address(sample_of(HOT.placeholder), Network.REGTEST)
SEGWIT = script_to_address(b"\x00\x14" + bytes(20), Network.REGTEST)
ASK = "{name: rest, when: {pays_only: anyone}, then: ask}"
APPROVE = "{name: rest, when: {pays_only: anyone}, then: approve}"


def text_of(*tiers: str, more: str = "") -> str:
    head = (
        "schema: 1\nname: test\nnetwork: regtest\n"
        "limits: {amount: {sent: unlimited}, fee: {max: 100_000sat, max_share: unlimited}, velocity: unlimited}\n"
    )
    return f"{head}{more}\ntiers: [{', '.join(tiers)}]\n"


def paying(payees: object, then: str = "approve", more: str = "") -> str:
    return f"{{name: {then}s, when: {{pays_only: [{payees}]{more}}}, then: {then}}}"


def not_ours(wallet_id: bytes, script: bytes) -> bool | None:
    return None if has_sample(wallet_id, script) else False


def outcome(text: str, to: object, wallet_has=has_sample, more: str = "") -> Outcome:
    case = f'tests: {{cases: [{{name: it, pay: {{"{to}": 50_000sat}}, expect: ask{more}}}]}}\n'
    profile = profile_of_text(text + case)
    return judge(profile, replace(facts_of(profile, profile.tests[0]), wallet_has=wallet_has)).outcome


def direction(old: str, new: str) -> Direction:
    return compare(profile_of_text(old), profile_of_text(new)).direction


def test_a_tier_approves_only_the_addresses_of_a_wallet_that_is_ours():
    text = text_of(paying(HOT), ASK)
    assert outcome(text, OF_HOT) is Outcome.APPROVE
    assert {outcome(text, to) for to in (COLD, "stranger", "own")} == {Outcome.ASK}
    assert {outcome(text, OF_HOT, has) for has in (not_ours, no_wallet_known)} == {Outcome.ASK}


def test_other_listed_payees_are_still_paid_without_the_wallet():
    assert outcome(text_of(paying(f"{HOT}, {OF_HOT}"), ASK), OF_HOT, no_wallet_known) is Outcome.APPROVE


@pytest.mark.parametrize("wallet_has", [has_sample, not_ours, no_wallet_known])
@pytest.mark.parametrize("key", ["pays_any", "pays_only"])
def test_no_loss_of_a_wallet_switches_off_a_deny_rule(key, wallet_has):
    text = text_of(APPROVE, more=f"deny: [{{name: never, when: {{{key}: [{HOT}]}}}}]")
    assert outcome(text, OF_HOT, wallet_has) is Outcome.REFUSE
    assert outcome(text, SEGWIT, wallet_has) is Outcome.APPROVE
    is_stranger_refused = outcome(text, "stranger", wallet_has) is Outcome.REFUSE
    assert is_stranger_refused == (wallet_has is no_wallet_known)


def test_only_a_wallet_that_is_ours_is_exempt_from_a_deny_rule():
    rule = f"deny: [{{name: rest, when: {{pays_any: anyone}}, unless: {{pays_only: [{HOT}]}}}}]"
    outcomes = [
        outcome(text_of(APPROVE, more=rule), OF_HOT, it) for it in (has_sample, not_ours, no_wallet_known)
    ]
    assert outcomes == [Outcome.APPROVE, Outcome.REFUSE, Outcome.REFUSE]


def test_an_output_that_copies_the_placeholder_is_no_address_of_the_wallet():
    profile = profile_of_text(text_of(paying(HOT), ASK))
    output = replace(places_of([profile])[0][0].output(0, 1_000), script_pubkey=HOT.placeholder, address=None)
    payees = next(profile.destinations)
    assert not payees.holds(output)
    assert payees.in_wallet(output, lambda *_: True) is False


def test_a_wallets_addresses_are_as_old_as_its_entry_in_a_list():
    text = text_of(paying("anyone", more=", listed_for: 24h"), ASK, more=f"lists: {{ours: [{HOT}]}}")
    assert outcome(text, OF_HOT, more=", listed: 25h") is Outcome.APPROVE
    assert outcome(text, OF_HOT, more=", listed: 23h") is Outcome.ASK
    assert outcome(text, OF_HOT, not_ours, more=", listed: 25h") is Outcome.ASK
    assert outcome(text, "stranger", more=", listed: 25h") is Outcome.ASK


def test_listing_a_wallet_is_looser_for_a_tier_with_listed_for():
    tiers = paying("anyone", more=", listed_for: 24h"), ASK
    assert direction(text_of(*tiers), text_of(*tiers, more=f"lists: {{ours: [{HOT}]}}")) is Direction.LOOSER


def test_the_digest_covers_the_id_and_not_the_name():
    wallets = (HOT, NamedWallet(HOT.id), NamedWallet(HOT.id, "cold"), NamedWallet(COLD.id, "hot"))
    digests = [profile_of_text(text_of(paying(wallet))).digest for wallet in wallets]
    assert digests[0] == digests[1] == digests[2] != digests[3]


def test_adding_a_wallet_is_looser_and_removing_it_tighter():
    without, both = text_of(paying("own"), ASK), text_of(paying(f"own, {HOT}"), ASK)
    assert (direction(without, both), direction(both, without)) == (Direction.LOOSER, Direction.TIGHTER)
    assert direction(text_of(APPROVE), text_of(paying(HOT))) is Direction.TIGHTER


def test_no_change_counts_as_tighter_that_eases_a_payment_to_an_address_of_a_wallet():
    """The address can be named by itself and through its wallet, which no profile shows to be the same."""
    payees = (HOT, OF_HOT, f"{OF_HOT}, {SEGWIT}", "anyone")
    firsts = [paying(to, then) for to in payees for then in ("ask", "refuse")]
    texts = [
        text_of(*tiers) for to in payees for tiers in ([paying(to)], *([it, paying(to)] for it in firsts))
    ]
    worlds = list(product((OF_HOT, SEGWIT, "stranger"), (has_sample, not_ours, no_wallet_known)))
    judged = [(profile_of_text(text), [outcome(text, *world) for world in worlds]) for text in texts]
    for (old, before), (new, after) in product(judged, repeat=2):
        if any(now < was for was, now in zip(before, after, strict=True)):
            assert compare(old, new).direction in {Direction.LOOSER, Direction.BOTH}


def test_a_draft_and_its_tests_can_name_a_wallet_without_its_id():
    for written in ("wallet:hot", HOT):
        assert outcome(text_of(paying(written), ASK), "wallet:hot") is Outcome.APPROVE
        assert outcome(text_of(paying(written), ASK), "wallet:cold") is Outcome.ASK


def test_a_survey_tries_a_wallet_as_all_of_its_addresses():
    places, _ = places_of(
        [profile_of_text(text_of(paying("ours"), more=f"lists: {{ours: [{HOT}, {SEGWIT}]}}"))]
    )
    assert {place.name: place.scripts for place in places if place.listed} == {"wallet:hot": 2_000, "ours": 1}


@pytest.mark.parametrize("word", ["wallet:", "wallet:Hot", "wallet:hot#12", f"wallet:#{'0' * 64}"])
def test_a_misspelled_wallet_is_refused(word):
    with pytest.raises(SettingsError, match="is not a wallet"):
        profile_of_text(text_of(paying(f'"{word}"')))


@pytest.mark.parametrize("to", [HOT, "ours"])
def test_a_rescue_cannot_pay_a_wallet_of_the_cluster(to):
    with pytest.raises(SettingsError, match=r"rescue\.to"):
        profile_of_text(text_of(ASK, more=f"lists: {{ours: [{HOT}]}}\nrescue: {{to: {to}, fee: 5_000sat}}"))
