"""A member's certified states as it stored them under versions 1 to 3 of the channel rules (releases 10 to 13)."""

from __future__ import annotations

from cluster.protocol.records.channel.channel_payloads import unpacked
from lightning.log.events import Acknowledged, Certified
from lightning.log.steps import Certificate
from lightning.values import decode

_SHORT = b"\xc1c"
"""The start of a payload that holds only the certificate of the member's last acknowledged state."""


def refers_to_last(payload: bytes) -> bool:
    """Return True for a payload that can be read only after the member's last acknowledgement before it."""
    return payload.startswith(_SHORT)


def certified_in(payload: bytes, last: Acknowledged | None) -> Certified:
    """Return the state in the payload of a `ChannelStateRecord`. Raise ValueError if it is malformed."""
    if not refers_to_last(payload):
        return decode(unpacked(payload), Certified)
    certificate = decode(payload.removeprefix(_SHORT), Certificate)
    if last is None or last.entry.height != certificate.height:
        raise ValueError(f"the entry at height {certificate.height} is missing before its certificate")
    return Certified(last.state, certificate)
