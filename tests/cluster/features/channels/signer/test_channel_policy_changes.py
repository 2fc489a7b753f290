"""The inherited `change:` rule of a channel wallet can be met by parties that are no members of that wallet."""

from worlds.changing import HEAD, HOUR_MS, ChangingWorld
from worlds.channel_keys import channel_charter, equip, make_channel_wallet
from worlds.nodes import OPEN, NodeWorld
from worlds.policed import PolicedWorld

from cluster.protocol.members.nodes import Exit
from cluster.signer.node.owner_commands import Answer


def with_channel_wallet(world, members=3):
    equip(world)
    charter = channel_charter(world, members=channel_charter(world).members[:members], t=2)
    world.charter = lambda index, name: charter
    wallet = world.make_wallet(1, "channels")
    del world.charter
    world.run(ms=6_000)
    return wallet.wallet_id


def dealers(world, wallet_id):
    return list(dict(world.node("node0").policies.profiles.profile_for(wallet_id).channels.dealers))


def propose_dealer(world, wallet_id):
    """Propose another dealer at node0, and check that the cooldown alone does not let it in."""
    text = world.node("node0").policies.profiles.in_force(wallet_id).text
    world.propose_policy("node0", text.replace("dealers: {", "dealers: {laptop: 0.1btc, "), wallet_id)
    world.run(ms=100)
    ChangingWorld.wait(world, 2 * HOUR_MS)
    assert dealers(world, wallet_id) == ["client"]
    return world.node("node0").policies.own.pending[wallet_id].terms.id


def test_a_node_outside_the_wallet_sees_the_change_and_consents():
    world = PolicedWorld(HEAD + "change: {nodes: [role3], cooldown: 1h}\n", 2, 4)
    wallet_id = with_channel_wallet(world)
    assert wallet_id not in world.node("node3").keygen.wallets
    change_id = propose_dealer(world, wallet_id)
    [prompt] = world.node("node3").questions(world.now)
    assert "laptop" in " ".join(prompt.lines)
    assert "for a wallet of which this node holds no share" in prompt.lines[0]
    world.answer("node3", Answer(change_id, True))
    assert world.run(lambda: "laptop" in dealers(world, wallet_id), ms=10_000)


def test_an_approver_sees_the_change_and_consents():
    world = PolicedWorld(HEAD + "change: {people: {board: 1}, cooldown: 1h}\n", people={"ann": ("board",)})
    wallet_id = with_channel_wallet(world)
    change_id = propose_dealer(world, wallet_id)
    ann = world.person("ann")
    world.perform("ann", ann.look(set(), world.now, world.entropy()))
    assert world.run(lambda: change_id in ann.changes.views)
    world.perform("ann", ann.answer_change(change_id, True, world.now, world.entropy()))
    assert world.run(lambda: "laptop" in dealers(world, wallet_id), ms=10_000)


def test_the_successor_of_a_member_consents_in_its_place():
    policy = OPEN.replace("{cooldown: 48h}", "{nodes: [role2], cooldown: 1h}")
    world = NodeWorld(policy)
    world.make_wallet()
    wallet_id = make_channel_wallet(world).wallet_id
    world.settle(6_000)
    world.stop("node2")
    edits = world.node_edits("node0", world.new_node("new", replaces="node2"), node2=Exit.LOST)
    world.change_nodes(edits, policy, "node0", "node1")
    assert wallet_id not in world.node("new").keygen.wallets
    world.answer("new", Answer(propose_dealer(world, wallet_id), True))
    assert world.run(lambda: "laptop" in dealers(world, wallet_id), ms=10_000)
