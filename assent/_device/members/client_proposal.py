"""Turns a client's next public keys into a change of members, also on another device."""

from __future__ import annotations

from contextlib import suppress

from assent._device.members.vacancies import replacement
from cluster.admin.control.member_replies import MembersShown
from cluster.errors import UsageError
from cluster.features.pairing.protocol.admission.messages import SeatKeys
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from curve import tagged_hash

__all__ = ["keys_text", "open_proposal", "read_keys", "succession"]


def keys_text(name: str, keys: SeatKeys) -> str:
    """Return a successor's public keys with a checksum, which also covers the client's name."""
    data = keys.identity + keys.transport
    return (data + tagged_hash("assent/client/next-keys", data, name.encode())[:4]).hex()


def read_keys(name: str, text: str) -> SeatKeys:
    """Parse the result of `keys_text`. Raise UsageError if it is mistyped, or another client's."""
    with suppress(ValueError):
        data = bytes.fromhex(text)
        if keys_text(name, keys := SeatKeys(data[:32], data[32:64])) == data.hex():
            return keys
    raise UsageError(
        "these are not that client's new keys; copy the whole command that --new-words printed on its computer",
        code="invalid-member-change",
    )


def succession(shown: MembersShown, name: str, keys: SeatKeys) -> Edits:
    """Return the edits that replace a client by these keys. Raise UsageError if the member is no client."""
    vacancy = replacement(shown, [name])
    if vacancy.seats[0].kind != "client":
        raise UsageError(f"{name} is no client; replace it without this option", code="conflicting-options")
    return vacancy.edits((keys,))


def open_proposal(roster_store: RosterStore, identity: bytes) -> bytes | None:
    """Return the id of an open change that adds this key."""
    adding = (
        it
        for it in roster_store.open.values()
        if any(new.identity == identity for new in it.body.edits.added)
    )
    return next((change.id for change in adding), None)
