"""The audit's lookup of conflicts by UTXO agrees with a pairwise comparison of all spends."""

from hypothesis import given
from hypothesis import strategies as st

from cluster.features.audit.budgets.budget_model import Spend, at_most, places

COINS = st.lists(st.tuples(st.just(b"coin"), st.integers(0, 11)), min_size=1, max_size=3, unique=True)
SPENDS = st.lists(
    st.builds(lambda coins, sats: Spend(b"", 0, sats, 0, tuple(coins), (), ""), COINS, st.integers(1, 99)),
    min_size=4,
    max_size=12,
)


@given(SPENDS)
def test_a_spend_is_booked_with_the_newest_one_it_conflicts_with(spends):
    under = places(spends)
    for i, spend in enumerate(spends):
        shared = [coin for coin in under[:i] if coin in spend.coins]
        assert under[i] == (shared[-1] if shared else min(spend.coins))


@given(SPENDS)
def test_of_spends_that_hang_together_the_most_expensive_counts(spends):
    def group_of(spend):
        coins = set(spend.coins)
        for _ in spends:
            coins = coins.union(*(other.coins for other in spends if coins & set(other.coins)))
        return frozenset(coins)

    groups = set(map(group_of, spends))
    costs = [max(spend.leaving_sats for spend in spends if spend.coins[0] in group) for group in groups]
    assert at_most(spends) == (sum(costs), len(groups))
