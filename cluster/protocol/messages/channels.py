"""The body of all messages about Lightning channels. Only machines with a channel wallet parse its payload."""

from __future__ import annotations

from cluster.protocol.messages.tails import Extensible


class ChannelPayload(Extensible, frozen=True):
    """An encoded value of `cluster.features.channels.protocol`, about the wallet in the header
    (docs/internals/channels.md).
    """

    payload: bytes
