"""A FROST wallet as key generation made it (`Origin`), and the same wallet with later holders of its shares.

Resharing keeps the wallet's id, descriptor and acknowledgements. Only the members and the threshold change.
"""

from __future__ import annotations

import dataclasses
from typing import Annotated

from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.types import Bytes32, Bytes33, Count
from cluster.protocol.roster.roster import Holders, Name, Roster, wallet_keys
from cluster.protocol.wallets.charter import FROST_SCHEME, Charter, CharterMember
from cluster.protocol.wallets.frost import FrostKey
from cluster.protocol.wallets.routes import routes_of
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash

MAX_HOLDERS = 32
"""The most members of a wallet before or after resharing, so that its public data fits into one statement."""


class Origin(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What anybody needs to verify the resharing of a wallet's key. It does not reveal the addresses.

    `members` are identity keys. `acknowledgement` is the digest of the charter, recovery data and descriptor.
    """

    wallet_id: Bytes32
    name: Name
    index: Count
    t: Count
    members: Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=MAX_HOLDERS)]
    thresh_pk: Bytes33
    pubshares: Annotated[tuple[Bytes33, ...], Meta(max_length=MAX_HOLDERS)]
    acknowledgement: Bytes32

    @property
    def key_id(self) -> bytes:
        """The 32-byte id of the key, which is also the id of its first share epoch."""
        return tagged_hash("assent/shares/origin", encode(self))

    def describes(self, charter: Charter) -> bool:
        """Return True if a wallet's first charter has this id, index, threshold and members."""
        members = tuple(member.identity for member in charter.members)
        own = (self.wallet_id, self.index, self.t, self.members)
        return (
            not resharing_obstacle(charter) and (charter.wallet_id, charter.index, charter.t, members) == own
        )


def resharing_obstacle(charter: Charter) -> str:
    """Return why a wallet's key can never be dealt to other nodes, or "" if it can."""
    if charter.scheme != FROST_SCHEME:
        return "its addresses contain each node's key (MuSig2)"
    if any(leaf.kind == "frost" or min(leaf.keys) < charter.n for leaf in charter.leaves):
        return "one of its recovery paths contains a node's key"
    if charter.n > MAX_HOLDERS:
        return f"it has more than {MAX_HOLDERS} members"
    return ""


def origin_of(wallet: Wallet) -> Origin | None:
    """Return the origin of a wallet in any share epoch, or None if it cannot be reshared."""
    charter, key = wallet.first_charter, wallet.origin.key
    if resharing_obstacle(charter) or not isinstance(key, FrostKey):
        return None
    return Origin(
        charter.wallet_id,
        charter.name,
        charter.index,
        charter.t,
        key.members,
        key.threshold_key.thresh_pk.to_bytes(),
        tuple(point.to_bytes() for point in key.threshold_key.pubshares if point is not None),
        wallet.acknowledgement,
    )


def charter_with(first: Charter, holders: Holders) -> Charter:
    """Return a wallet's first charter with later members and their threshold."""
    members = tuple(CharterMember(node.identity, *wallet_keys(node, first.index)) for node in holders.nodes)
    shift = len(members) - first.n  # outsiders are numbered after the members
    leaves = tuple(replace(leaf, keys=tuple(i + shift for i in leaf.keys)) for leaf in first.leaves)
    return replace(first, t=holders.t, members=members, leaves=leaves)


def with_holders(wallet: Wallet, holders: Holders | None) -> Wallet:
    """Return a wallet in the share epoch of `holders`, or in its first if that is None."""
    if holders == wallet.holders:
        return wallet
    first = wallet.origin
    if holders is None:
        return first
    assert isinstance(first.key, FrostKey)  # only such a wallet has an origin
    charter = charter_with(first.charter, holders)
    key = first.key.reshared(charter, holders.key)
    routes = routes_of(charter, key, first.public, {})
    return dataclasses.replace(first, charter=charter, key=key, routes=routes, first=first, holders=holders)


def holders_in(roster: Roster, wallet: Wallet) -> Holders | None:
    """Return the holders of a wallet's key in this roster, or None if they are the first."""
    candidates = [holders for holders in roster.shares if holders.wallet_id == wallet.wallet_id]
    origin = origin_of(wallet) if candidates else None
    return next(
        (holders for holders in candidates if origin is not None and holders.key_id == origin.key_id), None
    )


def as_in(roster: Roster, wallet: Wallet) -> Wallet:
    """Return a wallet with the members and threshold that it has in this roster."""
    return wallet if wallet.holders in roster.shares else with_holders(wallet, holders_in(roster, wallet))
