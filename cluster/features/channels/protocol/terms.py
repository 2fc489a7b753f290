"""Parses the cap, dealer and peers that an owner chooses for the first policy of a channel wallet."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.errors import UsageError, one_line
from cluster.protocol.records.journal import ChannelTerms
from curve import Point
from policy.profile.tree import ProfileError, Scalar
from policy.profile.units import SATS

__all__ = ["cap_of", "checked_terms", "dealer_of", "peers_of"]

MAX_PEERS = 5


def checked_terms(cap: str, dealer: str, peers: str, dealers: Sequence[str]) -> ChannelTerms:
    """Return the terms that an owner has typed. Raise UsageError if one is invalid."""
    return cap_of(cap), dealer_of(dealer, dealers), peers_of(peers)


def cap_of(text: str) -> int:
    """Return the cap in satoshis."""
    try:
        cap_sats = SATS.read(Scalar(line=0, path="cap", value=text.replace(" ", "").lower()))
    except ProfileError:
        cap_sats = 0
    if not cap_sats:
        raise UsageError(
            "the cap must be an amount above 0 with its unit, such as 0.015btc or 1500000sat",
            code="invalid-amount",
        )
    return cap_sats


def dealer_of(name: str, dealers: Sequence[str]) -> str:
    """Return `name` if it is one of `dealers`, or "", which keeps those of the ready policy."""
    if name and name not in dealers:
        advice = f"choose {' or '.join(dealers)}" if dealers else "add a client with `assent member add`"
        raise UsageError(f"{one_line(name[:40])} cannot deal for this wallet; {advice}", code="invalid-name")
    return name


def peers_of(text: str) -> tuple[bytes, ...] | None:
    """Return the node ids that may open a channel to us, or None for anyone."""
    words = text.lower().replace(",", " ").split()
    if words in (["anyone"], ["none"]):
        return None if words == ["anyone"] else ()
    if len(words) > MAX_PEERS:
        raise UsageError(
            f"name at most {MAX_PEERS} peers, not {len(words)}; the wallet's policy can get more later",
            code="invalid-field",
        )
    return tuple(dict.fromkeys(map(_node_id, words)))


def _node_id(word: str) -> bytes:
    try:
        return Point.from_bytes(bytes.fromhex(word.removeprefix("node:").partition("@")[0])).to_bytes()
    except ValueError:
        raise UsageError(
            f"{one_line(word[:80])} is not a node id; give its 66 hex digits, `anyone` or `none`",
            code="invalid-field",
        ) from None
