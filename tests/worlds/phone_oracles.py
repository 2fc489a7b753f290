"""A phone with the rule of the page on the balance, beside two nodes that are its oracles."""

from pages.balance_rule import phone_policy
from worlds.oracles import oracle_key, oracle_secret, report_of

from cluster.features.oracles.signer.coin_oracle import CoinOracle

ORACLES = ("node0", "node2")
POLICY = phone_policy(*map(oracle_key, ORACLES))


def become_oracles(world):
    """Make both nodes oracles. Return a dictionary; an oracle is silent while it has an entry there."""
    troubles = {}
    for name in ORACLES:
        CoinOracle(world.node(name), oracle_secret(name), lambda name=name: troubles.get(name, ""))
    return troubles


def report(world, wallet, psbts, more_sats):
    """Have both oracles' backends report the inputs of `psbts`, and `more_sats` in other coins."""
    news = report_of(wallet, psbts, world.now.wall_ms, more_sats=more_sats)
    for name in ORACLES:
        world.perform(name, world.node(name).receive_chain(news, world.clock(name), world.entropy()))
