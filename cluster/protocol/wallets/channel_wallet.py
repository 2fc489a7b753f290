"""Recognises a channel wallet by its charter, whose `spec` also names f and the host."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import NamedTuple

from cluster.protocol.wallets.charter import FROST_SCHEME, Charter

TRUSTED = (
    "channels still trust the dealer of a book while it deals, and cryptography that no outsider has reviewed"
)


_SUFFIX = re.compile(r"(.+) LN1 f=([1-9]) host=([0-9a-f]{16})")


class ChannelSpec(NamedTuple):
    """The standards of the key, the number of members that may be hostile, and the start of the host's identity."""

    standards: str
    f: int
    host_prefix: bytes


class Fitness(NamedTuple):
    """What a node has of the things that a member of a channel wallet needs."""

    stays_on: bool
    has_anchor: bool
    has_backend: bool
    others_with_backend: frozenset[bytes] = frozenset()
    """The nodes whose last heartbeat shows the tip of a chain backend."""


def channel_spec(charter: Charter) -> ChannelSpec | None:
    """Return what a channel wallet's charter says about channels, or None for any other wallet."""
    return _parsed(charter.spec) if charter.scheme == FROST_SCHEME else None


@lru_cache(maxsize=64)  # a member needs it for every order
def _parsed(spec: str) -> ChannelSpec | None:
    match = _SUFFIX.fullmatch(spec)
    return None if match is None else ChannelSpec(match[1], int(match[2]), bytes.fromhex(match[3]))


def spec_for_channels(standards: str, f: int, host: bytes) -> str:
    """Return the `spec` of a new channel wallet. Releases without channels refuse it as unknown."""
    return f"{standards} LN1 f={f} host={host[:8].hex()}"


def is_channel_wallet(charter: Charter) -> bool:
    """Return True if this is the charter of a channel wallet."""
    return channel_spec(charter) is not None


def is_channel_member(charter: Charter, node: bytes) -> bool:
    """Return True if this is the charter of a channel wallet of which the node is a member."""
    return is_channel_wallet(charter) and charter.participant(node) is not None


def is_channel_scheme(text: str) -> bool:
    """Return True if this text ends with the `spec` of a channel wallet."""
    return _SUFFIX.fullmatch(text) is not None


def meant[Item](name: str, wallets: Iterable[Item], facts: Callable[[Item], tuple[str, str]]) -> list[Item]:
    """Return the wallets that `name` can mean. `facts` returns a wallet's name, and text that ends with its `spec`.

    An empty name means any wallet, but a channel wallet only if there is no other.
    """
    matches = [wallet for wallet in wallets if name in {"", facts(wallet)[0]}]
    ordinary = [wallet for wallet in matches if name or not is_channel_scheme(facts(wallet)[1])]
    return ordinary or matches


def how_to_empty(name: str) -> str:
    """Return how to get all coins out of a channel wallet, which cannot be moved to a successor."""
    return (
        "close each channel that is still open with `assent channel close ID --force`, which works while frozen, but "
        f"not if the machines were restored from a copy; once the coins are back, run `assent rescue --wallet {name}`, "
        f"or without a rescue address, `assent pay ADDRESS --all --wallet {name}` when no freeze is left"
    )


def covered[Item](name: str, wallets: Iterable[Item], facts: Callable[[Item], tuple[str, str]]) -> list[Item]:
    """Return the wallets that a freeze or a thaw covers: the named one, or else all, with channel wallets last."""
    matches = (wallet for wallet in wallets if name in {"", facts(wallet)[0]})
    return sorted(matches, key=lambda wallet: is_channel_scheme(facts(wallet)[1]))


def channel_quorum(charter: Charter) -> int:
    """Return w, the number of members that approve a payment through channels, or 0 for any other wallet."""
    spec = channel_spec(charter)
    return 0 if spec is None else max(charter.t, charter.n + spec.f - charter.t + 1)
