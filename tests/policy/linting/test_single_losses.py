"""What a wallet can do without some of its parties, and which single loss locks it."""

from dataclasses import replace

import pytest
from worlds.spends import STRANGER

from cluster.io.settings.files import profile_of_texts
from cluster.signer.node.requests.tickets import MAX_REQUEST_LIFE_MS
from policy.linting.attempts import LONGEST_REQUEST_MS
from policy.linting.losses import Can, Client, Membership, Party, Person, Signer, abilities, single_losses
from policy.linting.overview import overview

NOW_MS, HOUR_MS = 1_800_000_000_000, 3_600_000
ANYONE = "{name: all, when: {pays_only: anyone}, then: ask}"
TWO_TREASURERS = "{name: all, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 2}}}}"
POCKET = "{name: pocket, when: {pays_only: anyone, sent_up_to: 200_000sat}, then: approve}"
RESCUE = f"rescue: {{to: 'script:{STRANGER.hex()}', fee: 200_000sat, then: ask}}"
DESK = (Client("desk"),)
NEEDS_A = "change: {nodes: [a], cooldown: 48h}"
NEVER = "change: {people: {nobody: 1}, cooldown: 48h}"


def written(tiers=ANYONE, more=NEVER):
    limits = "limits: {amount: {sent: unlimited}, velocity: unlimited}"
    return profile_of_texts(f"schema: 1\nname: x\nnetwork: regtest\n{limits}\ntiers: [{tiers}]\n{more}\n", "")


def with_quorum(quorum):
    return f"{{name: all, when: {{pays_only: anyone}}, then: ask, quorum: {quorum}}}"


def wallet(*profiles, t=2, treasurers=(), clients=DESK, **more):
    nodes = tuple(Signer(name, name, profile) for name, profile in zip("abcde", profiles, strict=False))
    return Membership(t, nodes, tuple(Person(name, ("treasurer",)) for name in treasurers), clients, **more)


def alike(profile, n=3, **more):
    return wallet(*[profile] * n, **more)


def locking(membership):
    return [lock.name for lock in single_losses(membership, now_ms=NOW_MS)]


def without(membership, *absent):
    return abilities(membership, absent, now_ms=NOW_MS)


def test_a_plain_wallet_survives_every_single_loss():
    assert locking(alike(written())) == []
    assert without(alike(written()), "a", "b").is_locked


def test_n_of_n_is_locked_by_each_node():
    locks = single_losses(alike(written(more=""), t=3), now_ms=NOW_MS)
    assert [(lock.party, lock.name) for lock in locks] == [(Party.NODE, name) for name in "abc"]
    assert "3 signers are needed" in locks[0].text
    assert "seed phrase of a" in locks[0].mend


def test_a_receiving_node_helps_only_if_its_policy_can_be_changed():
    shop = wallet(written(), written(), written(ANYONE, f"receive_only: true\n{NEEDS_A}"))
    assert locking(shop) == ["a"]
    left = without(shop, "b")
    assert (left.pay.can, left.change.can, left.change.delay_ms) == (Can.NO, Can.YES, 48 * HOUR_MS)
    assert without(shop, "a").unchangeable == ("b", "c")


def test_the_requester_does_not_count_as_an_approver():
    company = alike(written(TWO_TREASURERS), treasurers=("ann", "ben", "cara"))
    assert locking(company) == []
    assert locking(replace(company, clients=(Client("desk", "ann"),))) == ["ben", "cara"]


def test_people_who_can_change_the_policies_are_not_locked_out():
    company = alike(
        written(TWO_TREASURERS, "change: {people: {treasurer: 1}, cooldown: 72h}"), treasurers=("ann", "ben")
    )
    assert locking(company) == []
    assert without(company, "ben").change.delay_ms == 72 * HOUR_MS
    assert without(company, "ann", "ben").is_locked


@pytest.mark.parametrize(
    ("quorum", "locks"),
    [("{roles: [a]}", ["a"]), ("{never_only: [a, c]}", ["b"]), ("{nodes: 3}", ["a", "b", "c"])],
)
def test_conditions_on_the_signers(quorum, locks):
    assert locking(alike(written(with_quorum(quorum)))) == locks


def test_a_quorum_can_leave_out_a_node_with_conditions():
    assert locking(wallet(written(with_quorum("{roles: [b]}")), written(), written(), written())) == []


def test_a_quorum_can_leave_out_a_node_whose_policy_another_rejects():
    picky = written(with_quorum(f"{{policies: {{b: ['{'ab' * 32}']}}}}"))
    assert locking(wallet(picky, written(), written())) == ["c"]


def test_pocket_money_alone_counts_as_locked():
    [lock] = single_losses(alike(written(f"{POCKET}, {with_quorum('{roles: [a]}')}")), now_ms=NOW_MS)
    assert (lock.name, lock.left.most_sats) == ("a", 200_000)


def test_a_cap_that_no_loss_lowers_is_not_a_lock():
    assert locking(alike(written(POCKET))) == []


def test_a_wallet_that_is_locked_already_is_reported_once():
    [lock] = single_losses(alike(written(TWO_TREASURERS), treasurers=("ann",)), now_ms=NOW_MS)
    assert lock.party is Party.NOBODY


@pytest.mark.parametrize(
    "profile",
    [
        written("{name: all, when: {pays_only: anyone, asked_by: [desk]}, then: ask}"),
        written(more=f"intents: {{from: [desk]}}\n{NEVER}"),
    ],
)
def test_a_client_that_the_policies_name(profile):
    assert locking(alike(profile)) == ["desk"]
    assert locking(alike(profile, clients=(Client("desk"), Client("till")))) == ["desk"]


def test_without_a_client_only_the_rescue_is_left():
    left = without(alike(written(more=RESCUE)), "desk")
    assert (left.pay.can, left.change.can, left.rescue.can) == (Can.NO, Can.NO, Can.YES)


def test_a_rescue_needs_the_address_at_enough_nodes():
    some = wallet(written(more=RESCUE), written(more=RESCUE), written())
    assert [without(some, name).rescue.can for name in "abc"] == [Can.NO, Can.NO, Can.YES]


@pytest.mark.parametrize(("delay", "expected"), [("3d", (Can.YES, 72 * HOUR_MS)), ("7d", (Can.NO, 0))])
def test_a_delay_must_end_before_the_request_does(delay, expected):
    slow = written(
        f"{POCKET}, {{name: all, when: {{pays_only: anyone}}, then: {{wait: {{delay: {delay}}}}}}}"
    )
    pay = without(wallet(written(), written(), slow), "a").pay
    assert (pay.can, pay.delay_ms) == expected
    assert LONGEST_REQUEST_MS == MAX_REQUEST_LIFE_MS


def test_a_role_that_lapses_delays_the_payment_but_locks_nothing():
    couple = alike(written(with_quorum("{roles: [a, b], or_after: 3d}")))
    assert [without(couple, name).pay.delay_ms for name in "abc"] == [72 * HOUR_MS, 72 * HOUR_MS, 0]
    assert locking(couple) == []


def test_the_overview_shows_what_a_change_of_members_changes():
    tier = (
        "{name: some, when: {pays_only: anyone, velocity: {window: 24h, sum: 1_000_000sat}}, then: approve}"
    )
    before = alike(
        written(f"{tier}, {TWO_TREASURERS}", RESCUE + "\n" + NEVER), treasurers=("ann", "ben", "cara")
    )
    after = replace(before, people=before.people[:2])
    old, new = (overview(membership, now_ms=NOW_MS).lines() for membership in (before, after))
    assert old == (
        "true threshold: any 2 of a, b, c",
        "pay any amount to a new payee: yes",
        "loosen policies to that end: not needed",
        "rescue: yes",
        "single losses that lock the wallet: none",
        "a thief's take in 24h, with fees: at most 1_000_000sat with a or b or c",
    )
    assert set(new) - set(old) == {"single losses that lock the wallet: ann, ben"}


def test_the_overview_computes_no_theft_from_unknown_policies():
    found = overview(wallet(written(), written(), None), now_ms=NOW_MS)
    assert not found.thefts
    assert "the policy of c is unverified" in found.lines()[-1]


def test_conditions_on_the_chain_and_the_day_lock_nothing():
    tier = "{name: all, when: {pays_only: anyone, confirmations: 6, days: [sun]}, then: ask}"
    assert without(alike(written(tier, f"zone: UTC\n{NEVER}")), "a").pay.can is Can.YES


def test_an_unknown_policy_is_not_guessed():
    some = wallet(written(), written(), None)
    assert [without(some, name).pay.can for name in "abc"] == [Can.UNKNOWN, Can.UNKNOWN, Can.YES]
    assert (locking(some), some.unknown) == ([], ("c",))
    assert locking(replace(some, threshold=3)) == ["a", "b", "c"]


def test_exactly_t_keys_sign_in_a_musig2_tree():
    both = written(with_quorum("{roles: [a, b]}"))
    assert without(wallet(both, both, both), "c").pay.can is Can.YES
    all_three = alike(written(with_quorum("{roles: [a, b, c]}")))
    assert without(all_three).pay.can is Can.YES
    assert without(replace(all_three, is_musig2=True)).pay.can is Can.NO


def test_a_key_outside_the_cluster_counts_as_a_signer():
    assert locking(alike(written(), 2, is_musig2=True, outsiders=("card",))) == []
    assert locking(alike(written(), 2, t=3, is_musig2=True, outsiders=("card",))) == ["a", "b", "card"]
