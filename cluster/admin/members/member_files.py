"""The members file, which carries roster links, proposals and votes to a device that no coordinator reaches."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from cluster.admin.control.member_replies import RosterStoreCopy
from cluster.errors import UsageError
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.members import MAX_INVENTORY, MAX_LINKS, Link, Statement
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import Origin

__all__ = [
    "MAX_FILE_BYTES",
    "roster_store_copy",
    "roster_store_of",
    "origins_in",
    "read_members_file",
    "write_members_file",
]

MAX_FILE_BYTES = 7 * 1024 * 1024
"""The size limit of a members file, which must fit in one control request."""


class _File(Struct, frozen=True, forbid_unknown_fields=True):
    format: Literal["assent-members"]
    version: Literal[1]
    origin: str
    links: Annotated[tuple[bytes, ...], Meta(max_length=MAX_LINKS)]
    statements: Annotated[tuple[bytes, ...], Meta(max_length=MAX_INVENTORY)]


def write_members_file(roster_store: RosterStore) -> str:
    """Return everything on a roster store as JSON. It holds no secret, but names the members."""
    offer = everything(roster_store)
    links, statements = tuple(map(encode, offer.links)), tuple(map(encode, offer.statements))
    return (
        msgspec.json.encode(_File("assent-members", 1, _origin(roster_store), links, statements)).decode()
        + "\n"
    )


def read_members_file(text: str | bytes, roster_store: RosterStore) -> Offer:
    """Return a file's items, which are not yet verified. Raise UsageError unless it is for this cluster."""
    try:
        file = msgspec.json.decode(text, type=_File)
        offer = Offer(
            tuple(decode(link, Link) for link in file.links),
            tuple(decode(statement, Statement) for statement in file.statements),
        )
    except (ValueError, RecursionError, msgspec.DecodeError):
        raise UsageError(
            "this is not a members file that this release can read; write one with `assent member export`",
            code="invalid-members-file",
        ) from None
    if file.origin != _origin(roster_store):
        raise UsageError(
            "this members file is from another cluster; export one on a device of this cluster",
            code="foreign-members-file",
        )
    return offer


def roster_store_copy(roster_store: RosterStore, origins: Iterable[Origin] = ()) -> RosterStoreCopy:
    """Return what another process needs to rebuild a roster store."""
    charters = tuple(encode(charter).hex() for charter in roster_store.charters.values())
    removed = {
        wallet.hex(): tuple(key.hex() for key in sorted(keys))
        for wallet, keys in roster_store.removed_before.items()
    }
    return RosterStoreCopy(
        roster_store.me.hex(),
        encode(roster_store.history.first).hex(),
        charters,
        write_members_file(roster_store),
        removed,
        tuple(encode(origin).hex() for origin in origins),
    )


def origins_in(copy: RosterStoreCopy) -> tuple[Origin, ...]:
    """Return the wallets that the copy's node could deal again."""
    return tuple(decode(bytes.fromhex(origin), Origin) for origin in copy.origins)


def roster_store_of(copy: RosterStoreCopy) -> RosterStore:
    """Rebuild the roster store of a process on this device. Its links are trusted, like that process's records."""
    roster_store = RosterStore(decode(bytes.fromhex(copy.roster), Roster), bytes.fromhex(copy.me))
    charters = (decode(bytes.fromhex(charter), Charter) for charter in copy.charters)
    roster_store.charters.update({charter.wallet_id: charter for charter in charters})
    for wallet_id, keys in copy.removed_before.items():
        roster_store.removed_before[bytes.fromhex(wallet_id)] = frozenset(map(bytes.fromhex, keys))
    offer = read_members_file(copy.file, roster_store)
    for link in offer.links:
        roster_store.apply(LinkRecord(0, link))
    accept(roster_store, Offer((), offer.statements), 0, roster_store.apply)
    return roster_store


def _origin(roster_store: RosterStore) -> str:
    return digest(encode(roster_store.history.first)).hex()
