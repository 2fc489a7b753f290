"""A peer with several channels on one connection."""

from worlds.bolt_peer import BoltPeer

from lightning.wire import messages as wire


class ManyChannels:
    """Passes each message to the `BoltPeer` of its channel, and otherwise stands for the newest."""

    def __init__(self, first):
        self.sides = [first]

    def __getattr__(self, name):
        return getattr(self.sides[-1], name)

    def _add_side(self):
        first, side = self.sides[0], BoltPeer(self.network.chain)
        for name in ("network", "node_id", "outbox", "broadcast", "limits"):
            setattr(side, name, getattr(first, name))
        self.sides.append(side)
        return side

    def open(self, *terms):
        self._add_side().open(*terms)

    def connected(self):
        said = []
        for side in self.sides:
            side.connected()
            said += self.outbox
        self.outbox[:] = said

    def receive(self, message):
        if isinstance(message, wire.OpenChannel):
            self._add_side()
        next((side for side in self.sides if side.id == message.channel_id), self.sides[-1]).receive(message)
