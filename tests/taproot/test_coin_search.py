# tier: ci
"""Coin selection joins the fewest labels, and is within a tenth of the lowest fee that a brute force finds."""

import math
import random
from itertools import combinations

import pytest

from curve import SecretScalar, tagged_hash
from taproot import Coin, Network, OutPoint, Payment, PublicWallet, WalletPath, choose
from taproot.choose import NotEnough, Terms, pay

KEY = SecretScalar.from_bytes(tagged_hash("key", b"selection")).point().to_bytes()
WALLET = PublicWallet.of_key(Network.REGTEST, KEY, bytes(32))
PAYEE = b"\x51\x20" + KEY[1:]


@pytest.fixture(autouse=True)
def no_psbt(monkeypatch):
    monkeypatch.setattr(choose, "build_psbt", lambda *_, **__: b"")


def fee_of(amounts, wanted_sats, rate_kvb):
    """Return the fee of paying one taproot output from these coins, or None. This uses nothing of the product."""

    def fee(outputs):
        return math.ceil(math.ceil(10.5 + 57.5 * len(amounts) + 43 * outputs) * rate_kvb / 1000)

    surplus_sats = sum(amounts) - wanted_sats
    if surplus_sats < fee(1):
        return None
    return fee(2) if surplus_sats - fee(2) >= 330 else surplus_sats


def drafted(rows, wanted_sats, rate_kvb, required=0, order=list):
    """Return the fee, and the (sats, label) rows that a draft spends. The first `required` rows are given."""
    row_of = {
        Coin(OutPoint(n.to_bytes(32), 0), sats, WalletPath(0, 0)): (sats, label)
        for n, (sats, label) in enumerate(rows)
    }
    coins, terms = list(row_of), Terms(WALLET, rate_kvb, WalletPath(1, 0))
    draft = pay(
        terms,
        order(coins[required:]),
        [Payment(PAYEE, wanted_sats)],
        coins[:required],
        lambda some: [row_of[coin][1] for coin in some],
    )
    return draft, [row_of[coin] for coin in draft.coins]


def labels_in(rows):
    return len({label for _, label in rows})


def a_case(draw):
    rate_kvb = draw.choice((1_000, 1_500, 3_000, 10_000, int(1_000 * 10 ** draw.uniform(0, 2.7))))
    low, high = draw.choice(((2.6, 8), (4, 4.3), (3, 5), (5, 5.01), (2.6, 3.3)))
    labels = draw.choice(("a", "ab", "abcd", "abcdefghijk"))
    rows = [(int(10 ** draw.uniform(low, high)), draw.choice(labels)) for _ in range(draw.randint(1, 11))]
    some = [sats for sats, _ in draw.sample(rows, draw.randint(1, len(rows)))]
    # Half of the amounts are close to what some coins pay without change, where selection is hardest.
    close_sats = sum(some) - int((54 + 57.5 * len(some)) * rate_kvb / 1000) - draw.randint(-50, 500)
    return rows, max(330, draw.choice((close_sats, draw.randint(1, sum(some))))), rate_kvb


@pytest.mark.parametrize("seed", range(4))
def test_no_draft_costs_a_tenth_more_than_the_cheapest_set_with_no_more_labels(seed):
    draw, paid = random.Random(seed), 0
    for _ in range(400):
        rows, wanted_sats, rate_kvb = case = a_case(draw)
        required = draw.choice((0, 0, 0, 1))
        given, spare = rows[:required], rows[required:]
        sets = ([*given, *more] for count in range(len(spare) + 1) for more in combinations(spare, count))
        priced = ((fee_of([sats for sats, _ in some], wanted_sats, rate_kvb), some) for some in sets)
        options = [(fee, labels_in(some), len(some)) for fee, some in priced if fee is not None]
        if not options:
            with pytest.raises(NotEnough):
                drafted(*case, required)
            continue
        paid += 1
        draft, spent = drafted(*case, required)
        assert draft.fee_sats == fee_of([sats for sats, _ in spent], wanted_sats, rate_kvb), case
        fewest = min(labels for _, labels, _ in options)
        if labels_in(spent) > fewest:  # the draft may be a tenth dearer than the cheapest with so few
            apart_sats = 1.1 * min(fee for fee, labels, _ in options if labels == fewest)
            assert apart_sats - draft.fee_sats > min(max(10_000, wanted_sats // 20), 25_000), case
        rivals = [(fee, count) for fee, labels, count in options if labels <= labels_in(spent)]
        if len(spent) > required:  # a retry whose own coins suffice gets no other
            assert 10 * draft.fee_sats <= 11 * min(rivals)[0], case
        assert all(fee > draft.fee_sats for fee, count in rivals if count < len(spent)), case
        assert drafted(*case, required, lambda coins: draw.sample(coins, len(coins)))[0] == draft, case
    assert paid > 200


def test_a_further_coin_is_spent_only_if_the_miners_would_get_the_change():
    assert len(drafted([(10_120, ""), (5_000, "")], 10_000, 1_000)[1]) == 1
    draft, spent = drafted([(10_470, ""), (5_000, "")], 10_000, 1_000)
    assert (len(spent), draft.fee_sats) == (2, 212)
    assert len(drafted([(10_470, "a"), (5_000, "b")], 10_000, 1_000)[1]) == 1


def test_the_one_pair_without_change_is_found_among_thousands():
    rows = [(100_000 + 40_000 * n, "") for n in range(5_000)] + [(150_010_000, "")]
    draft, spent = drafted(rows, 150_010_000 + 160_100_000 - 33_800, 200_000)
    assert (draft.fee_sats, sorted(spent)) == (33_800, [(150_010_000, ""), (160_100_000, "")])


def test_a_few_large_coins_are_found_behind_many_richer_labels():
    rows = [(20_000 + n, f"customer {n // 50}") for n in range(5_000)]
    rows += [(600_000, "a"), (600_000, "b"), (600_000, "c"), (460_000, "d"), (460_000, "d")]
    _, spent = drafted(rows, 1_500_000, 5_000)
    assert (len(spent), labels_in(spent)) == (3, 2)


@pytest.mark.parametrize(("rate_kvb", "labels"), [(1_000, 1), (20_000, 2)])
def test_labels_are_joined_if_keeping_them_apart_wastes_a_twentieth_of_the_amount(rate_kvb, labels):
    rows = [(5_000, "tips")] * 400 + [(900_000, "a"), (900_000, "b")]
    assert labels_in(drafted(rows, 1_000_000, rate_kvb)[1]) == labels


def test_labels_do_not_lift_a_large_payment_over_a_ready_policys_fee_limit():
    rows = [(100_000, "tips")] * 400 + [(9_000_000, "a"), (9_000_000, "b")]
    assert drafted(rows, 10_000_000, 20_000)[0].fee_sats == 4_240


def test_a_label_that_is_too_dear_does_not_make_a_payment_join_all_others():
    rows = [(300_000, label) for label in "abcd"] + [(290_000, label) for label in "eeff"]
    _, spent = drafted(rows + [(5_000, "tips")] * 400, 1_000_000, 20_000)
    assert {label for _, label in spent} == {"e", "f"}


def test_labels_are_joined_if_one_alone_would_need_too_many_inputs():
    rows = [(1_000, "tips")] * 3_000 + [(1_000_000, "a"), (1_000_000, "b")]
    assert len(drafted(rows, 1_900_000, 1_000)[1]) == 2
