"""Recognises a channel wallet by its charter, whose `spec` also names f and the host."""

from __future__ import annotations

import re
from typing import NamedTuple

from cluster.wallets.charter import FROST_SCHEME, Charter

_SUFFIX = re.compile(r"(.+) LN1 f=([1-9]) host=([0-9a-f]{16})")


class ChannelSpec(NamedTuple):
    """The standards of the key, the number of members that may be hostile, and the start of the host's identity."""

    standards: str
    f: int
    host_prefix: bytes


def channel_spec(charter: Charter) -> ChannelSpec | None:
    """Return what a channel wallet's charter says about channels, or None for any other wallet."""
    match = _SUFFIX.fullmatch(charter.spec) if charter.scheme == FROST_SCHEME else None
    return None if match is None else ChannelSpec(match[1], int(match[2]), bytes.fromhex(match[3]))


def spec_for_channels(standards: str, f: int, host: bytes) -> str:
    """Return the `spec` of a new channel wallet. Releases without channels refuse it as unknown."""
    return f"{standards} LN1 f={f} host={host[:8].hex()}"
