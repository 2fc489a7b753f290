# tier: all
"""A new node's policies, when the cluster also has channel wallets."""

from types import SimpleNamespace

import pytest
from profiles.shipped import texts
from worlds.nodes import OPEN, NodeWorld

from assent._device.members import starting_policies
from assent._device.members.sent_policies import profile_in
from assent._device.members.starting_policies import PolicySource
from cluster.features.channels.signer.setup.policy import first_channel_texts
from cluster.features.pairing.signer import starting_policy
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Profiles, Texts
from policy.profile.named_wallets import NamedWallet

POLICIES = {"savings": "solo", "channels": "channels", "channels-2": "channels"}


@pytest.fixture(scope="module")
def world():
    made = NodeWorld(OPEN)
    made.names = {made.make_wallet(index, name=name).wallet_id: name for index, name in enumerate(POLICIES)}
    made.settle()
    return made


@pytest.fixture(autouse=True)
def _channel_wallets_by_name(monkeypatch):
    monkeypatch.setattr(starting_policies, "notes_of_node", lambda node, roster_store: {})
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
    roster_store = world.roster_store("node0")
    old = roster_store.history.nodes[world.key("node2")] if replaces else None
    default, *others = PolicySource(node, roster_store, **how).choose("node2", old, given).policies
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


def first_for_channels(own, dealer="laptop"):
    profiles = Profiles(profile_of_texts, "regtest")
    profiles.adopt(own, NO_WALLET, at_ms=1, policy_ms=1)
    return first_channel_texts(profiles, "regtest", (dealer,), None, NamedWallet(bytes(32), "savings"))


@pytest.mark.parametrize("is_known", [True, False], ids=["first policies", "one was changed"])
def test_a_successor_keeps_the_deny_rule_that_its_predecessor_gave_the_channel_wallets(world, is_known):
    mine = texts("solo")
    theirs = Texts(mine.text + "\ndeny:\n  - {name: large, when: {sent_above: 0.1btc}}\n")
    held = {
        "savings": theirs,
        "channels": first_for_channels(theirs),
        "channels-2": first_for_channels(theirs, "laptop" if is_known else "other"),
    }
    digests = {wallet: starting_policy(each, "regtest").digest.hex() for wallet, each in held.items()}
    status = SimpleNamespace(heads=SimpleNamespace(peers=[SimpleNamespace(name="node2", policies=digests)]))
    own = {None: mine, "channels": first_for_channels(mine), "channels-2": first_for_channels(mine)}
    node = SimpleNamespace(
        status=lambda: status,
        policies=lambda: [SimpleNamespace(wallet=name, text=it.text, base=None) for name, it in own.items()],
        payee_lists=tuple,
        changes=lambda: [SimpleNamespace(node="node2", id="1")],
        change_texts=lambda _: SimpleNamespace(text=theirs.text, base="", old_text=mine.text, old_base=""),
    )
    roster_store = world.roster_store("node0")
    choice = PolicySource(node, roster_store).choose(
        "node2", roster_store.history.nodes[world.key("node2")], None
    )
    denies = {world.names.get(it.wallet_id, "default"): bool(profile_in(it).deny) for it in choice.policies}
    assert denies == {"default": True, "channels": True, "channels-2": is_known}
    assert ["channels-2" in warning for warning in choice.warnings] == ([] if is_known else [True])
