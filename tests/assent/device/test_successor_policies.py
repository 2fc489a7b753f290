"""A new node's policies, when the cluster also has channel wallets."""

from types import SimpleNamespace

import pytest
from profiles.shipped import texts
from worlds.nodes import OPEN, NodeWorld

from assent._device.members import starting_policies
from assent._device.members.starting_policies import PolicySource, profile_in
from cluster.judge.first_policies import starting_policy
from cluster.records.log import NO_WALLET

POLICIES = {"savings": "solo", "channels": "channels", "channels-2": "channels"}


@pytest.fixture(scope="module")
def world():
    made = NodeWorld(OPEN)
    made.names = {made.make_wallet(index, name=name).wallet_id: name for index, name in enumerate(POLICIES)}
    made.settle()
    return made


@pytest.fixture(autouse=True)
def _channel_wallets_by_name(monkeypatch):
    monkeypatch.setattr(starting_policies, "is_channel_wallet", lambda c: c.name != "savings", raising=False)


def chosen(world, given=None, *, heard=POLICIES, replaces=True, **how):
    """Return the name of the new node's default policy, and the wallets that get one with `channels`."""
    digests = {wallet: starting_policy(texts(name), "regtest").digest.hex() for wallet, name in heard.items()}
    status = SimpleNamespace(heads=SimpleNamespace(peers=[SimpleNamespace(name="node2", policies=digests)]))
    own = [
        SimpleNamespace(wallet=None if wallet == "savings" else wallet, text=texts(name).text, base=None)
        for wallet, name in POLICIES.items()
    ]
    node = SimpleNamespace(status=lambda: status, policies=lambda: own, payee_lists=tuple, changes=list)
    board = world.board("node0")
    old = board.history.nodes[world.key("node2")] if replaces else None
    default, *others = PolicySource(node, board, **how).choose("node2", old, given).policies
    assert default.wallet_id == NO_WALLET and all(profile_in(policy).channel_rules for policy in others)
    return profile_in(default).name, sorted(world.names[policy.wallet_id] for policy in others)


def test_the_default_policy_is_not_that_of_the_channel_wallets(world):
    assert chosen(world) == ("solo", ["channels", "channels-2"])


@pytest.mark.parametrize("how", [{}, {"heard": {}}, {"heard": {"channels": "channels"}}, {"replaces": False}])
def test_a_policy_file_replaces_only_the_default(world, how):
    assert chosen(world, texts("company"), **how) == ("company", ["channels", "channels-2"])


def test_a_further_node_gets_the_inviters_policies_for_channels(world):
    assert chosen(world, replaces=False) == ("node2", ["channels", "channels-2"])


def test_an_air_gapped_signer_gets_none_that_needs_a_clock(world):
    assert chosen(world, texts("drawer"), is_air_gapped=True) == ("drawer", [])
