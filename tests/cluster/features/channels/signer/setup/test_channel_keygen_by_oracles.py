# tier: quick
"""A node without a chain backend joins a channel wallet only if its oracles and its fellows can make up for that."""

import pytest
from worlds.channel_keys import channel_charter, equip, make_channel_wallet, refused_approval
from worlds.oracles import DEEP, chain_section, oracle_key
from worlds.policed import FRIENDS, PolicedWorld

from cluster.features.channels.signer.setup.policy import _chain_text, channel_policy_lines
from cluster.io.settings.files import profile_of_text
from cluster.protocol.oracles.independence import blinding_fault, silencing_fault
from cluster.signer.judge.chain_report import ChainReport

SMALL = "node2"


def profile(names, need, use="filters"):
    return DEEP.format(chain=chain_section(names, need, use))


def prepared(policy, backends=("node0", "node1")):
    world = PolicedWorld(FRIENDS)
    equip(world)
    world.adopt(SMALL, policy)
    world.restart(SMALL)
    for name in backends:
        report = ChainReport("test", 100, tip_ms=world.now.wall_ms)
        world.perform(name, world.node(name).receive_chain(report, world.now, world.entropy()))
    world.run(ms=11_000)
    return world


def test_a_node_with_oracles_joins_and_keeps_them_in_the_wallet_s_policy(monkeypatch):
    world = prepared(profile(("node0", "node1", "far"), 2))
    monkeypatch.setattr("worlds.channel_keys.equip", lambda world: None)
    wallet = make_channel_wallet(world)
    assert not world.node(SMALL).chain.has_backend
    told = (
        channel_policy_lines(world.node(name).policies.profiles, "regtest", (), w=3, n=3)
        for name in (SMALL, "node0")
    )
    assert ["cannot check" in lines[-1] for lines in told] == [True, False]
    kept = world.node(SMALL).policies.profiles.profile_for(wallet.wallet_id)
    assert (
        kept.channel_rules and kept.oracles == profile_of_text(profile(("node0", "node1", "far"), 2)).oracles
    )


@pytest.mark.parametrize(
    ("policy", "backends", "code"),
    [
        (profile("abc", 2, "statements"), ("node0", "node1"), "channel-no-backend"),
        (profile("abc", 2), ("node0",), "channel-few-backends"),
        (profile(("node0",), 1), ("node0", "node1"), "channel-oracles"),
        (profile(("node0", "coord", "far"), 2), ("node0", "node1"), "channel-oracles"),
    ],
    ids=["statements", "one backend", "one member's oracle", "the host's and a member's"],
)
def test_a_node_refuses_if_it_could_be_blinded_or_nobody_would_broadcast(policy, backends, code):
    assert refused_approval(prepared(policy, backends), SMALL) == code


def test_a_key_under_another_name_counts_once_a_member_claims_it():
    world, rule = PolicedWorld(FRIENDS), profile_of_text(profile(("far",), 1)).oracles
    known = rule, world.roster, channel_charter(world), world.node(SMALL).me
    assert not blinding_fault(*known, {})
    assert "node1" in blinding_fault(*known, {world.node("node1").me: oracle_key("far")}).text


def test_a_member_is_warned_if_the_host_s_device_and_a_fellow_can_silence_its_oracles():
    world = PolicedWorld(FRIENDS)
    known = world.roster, channel_charter(world), world.node(SMALL).me, {}
    few, enough = (
        profile_of_text(profile(("node0", "coord", "a", *more), 3)).oracles for more in ("b", "bc")
    )
    assert not blinding_fault(few, *known) and "coord and node0" in silencing_fault(few, *known).text
    assert not silencing_fault(enough, *known)


def test_unnamed_oracles_and_those_that_sign_each_block_are_kept_too():
    a, b = (oracle_key(name).hex() for name in "ab")
    chain = f"chain: {{oracles: ['{a}', {{key: '{b}', signs: each-block}}], need: 2, use: filters}}"
    rule = profile_of_text(DEEP.format(chain=chain)).oracles
    assert profile_of_text(DEEP.format(chain=_chain_text(rule))).oracles == rule
