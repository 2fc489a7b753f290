"""Makes channel wallets in a `World`, as `assent channel setup` proposes them."""

from msgspec.structs import replace
from worlds.controlled import code_of

from cluster.protocol.messages.codec import encode
from cluster.protocol.records.log import Anchored
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from cluster.signer.node.owner_commands import Answer


def equip(world, *names):
    """Restart these nodes, or all, with an anchor and a chain backend."""
    for name in names or world.node_names:
        world.seats[name].anchor = Anchored(world.node(name).head, world.node(name).heads.lineage, "")
        world.restart(name)
        world.node(name).chain.expect(world.now)


def channel_charter(world, index=1, name="channels", f=1, host=None, **changes):
    """Return the charter of a channel wallet of all nodes."""
    charter = type(world).charter(world, index, name)
    spec = spec_for_channels(charter.spec, f, host or world.seats["coord"].identity.public)
    return replace(charter, spec=spec, **changes)


def make_channel_wallet(world):
    """Have every owner approve a channel wallet called `channels`, and return it."""
    equip(world)
    world.charter = lambda index, name: channel_charter(world, index, name)
    try:
        return world.make_wallet(1, "channels")
    finally:
        del world.charter


def refused_approval(world, name):
    """Propose a channel wallet, and return the code with which a node refuses it or its owner's approval."""
    charter = channel_charter(world)
    view, subject = world.propose(charter), digest(encode(charter))
    assert world.run(lambda: view.codes or world.node(name).plan(subject))
    if view.codes:
        [code] = view.codes
        return code
    code = code_of(lambda: world.answer(name, Answer(subject, True)))
    assert world.node(name).plan(subject).stage == "proposed"
    return code
