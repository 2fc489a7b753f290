"""What a member gives its chain thread to do, and what that thread reports of its broadcasts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from cluster.features.channels.protocol.reports import Relay
from cluster.protocol.messages.types import Concern
from lightning import publishing
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import Held
from lightning.log.state import Channel
from lightning.revocation import RevocationProof, is_revoked
from lightning.sightings import Trace, Watch


@dataclass(frozen=True, slots=True)
class ChainWork:
    """What the node's chain thread does for one wallet. It is immutable, so that the thread can keep it.

    `funding_inputs`, `held` and `revoked` are by channel id, and `second_scripts` by the txid of a mined commitment.
    """

    watches: tuple[Watch, ...]
    funding_inputs: Mapping[bytes, Sequence[Outpoint]]
    held: Mapping[bytes, Sequence[Held]]
    second_scripts: Mapping[bytes, bytes] = field(default_factory=dict)
    revoked: Mapping[bytes, tuple[Channel, RevocationProof]] = field(default_factory=dict)

    def to_broadcast(self, channel_id: bytes, trace: Trace | None, seen: Tx | None) -> list[Tx]:
        """Return a channel's transactions that can and may confirm. `seen` is the last close that a block had."""
        if seen is not None and channel_id in self.revoked and is_revoked(*self.revoked[channel_id], seen):
            seen = None
        return publishing.unconfirmed(self.held.get(channel_id, ()), trace, seen)


@dataclass(frozen=True, slots=True)
class Broadcasts:
    """What the chain backend made of the held transactions. `warnings` name those that it keeps refusing."""

    relays: tuple[Relay, ...] | None = None
    warnings: tuple[Concern, ...] = ()
