"""The body of all messages about Lightning channels. Only machines with a channel wallet parse its payload."""

from __future__ import annotations

from msgspec import Struct


class ChannelPayload(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An encoded value of `cluster.features.channels.protocol`, about the wallet in the header
    (docs/internals/channels.md).
    """

    payload: bytes
