"""The in-process cluster with several peers, each with one channel. `peer` is the one that `use` has chosen."""

from unittest.mock import patch

from worlds import channel_members, channels
from worlds.bolt_peer import BoltPeer
from worlds.channel_members import HOST

from cluster.features.channels.coordinator import host_of
from cluster.features.channels.host import ports
from cluster.features.channels.signer.setup import policy
from lightning.sightings import Trace, advance
from lightning.wire.messages import Ping, Pong, decode_message, encode_message

_ROOM = {"count: 9,": "count: 900,", "sum: 200_000sat, per": "sum: 100btc, per", "0.5btc": "50btc"}


class _Roomy(channel_members.Nodes):
    """Only a key for the cache of `made`."""


def _with_room(text):
    for tight, wide in _ROOM.items():
        text = text.replace(tight, wide)
    return text


class _TracedOnce(channels.Chain):
    """Reads each transaction once for a channel, since many channels would else take a cubic time to open."""

    def __init__(self):
        super().__init__()
        self._funded = {}

    def trace(self, watch, second_scripts=None):
        mined, trace = self._funded.get(watch, ([], Trace(watch)))
        if second_scripts or self.mined[: len(mined)] != mined:
            return super().trace(watch, second_scripts)
        for height, tx in self.mined[len(mined) :]:
            trace = advance(trace, height, tx)
        self._funded[watch] = list(self.mined), trace
        return trace


class Many(channels.Cluster):
    """Its policy is the built-in one, with room for more channels and payments."""

    def __init__(self, t=3, n=4, *, books=2, **more):
        self.others = {}
        """By connection, each peer besides `peer`, with its unread actions and its channel's id."""
        with patch.object(channels, "COINS_SATS", (50_000_000, 200_000)):
            super().__init__(t, n, books=books, **{"chain": _TracedOnce(), **more})

    def _made(self, t, n):
        [name] = (key for key, text in vars(policy).items() if "sum: 200_000sat, per" in str(text))
        terms_text = policy._terms_text
        with (
            patch.object(policy, name, _with_room(getattr(policy, name))),
            patch.object(policy, "_DEALER_CAP", _with_room(policy._DEALER_CAP)),
            patch.object(policy, "_terms_text", lambda *terms: _with_room(terms_text(*terms))),
        ):
            return channel_members.made(t, n, _Roomy)

    def use(self, peer):
        if self.connection is not None:
            self.others[self.connection] = self.peer, self.to_peer, self.channel_id
        self.connection = next((key for key, it in self.others.items() if it[0] is peer), None)
        self.peer, self.to_peer, self.channel_id = self.others.pop(self.connection, (peer, [], None))

    def add_peer(self, **terms):
        """Let a new peer open a channel, and return it."""
        self.use(BoltPeer(self.network))
        return self.accept(**terms).peer

    def perform(self, name, step):
        machine = self.seats[HOST].machine if name == HOST and self.others else None
        host = machine and host_of(machine)
        for action in host._peers.actions if host else ():
            if action.connection in self.others:
                self.others[action.connection][1].append(action)
        super().perform(name, step)

    def stop(self, name):
        """Kill a machine. Of the host's peers, only `peer` connects again by itself."""
        super().stop(name)
        if name == HOST:
            self.others.clear()

    def _carry(self):
        for number, (peer, unread, _) in self.others.items():
            if not unread and not peer.outbox:
                continue
            if not unread:
                self.tell_host(ports.Received(number, decode_message(encode_message(peer.outbox.pop(0)))))
            elif (action := unread.pop(0)) == ports.Send(number, Ping(1)):
                self.tell_host(ports.Received(number, Pong(bytes(1))))
            elif isinstance(action, ports.Send):
                peer.receive(decode_message(encode_message(action.message)))
            else:
                del self.others[number]
            return True
        return super()._carry()
