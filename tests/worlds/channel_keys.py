"""Makes channel wallets in a `World`, as `assent channel setup` proposes them."""

from msgspec.structs import replace

from cluster.protocol.records.log import Anchored
from cluster.protocol.wallets.channel_wallet import spec_for_channels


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
