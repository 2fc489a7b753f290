"""Who hosts a channel wallet, and what members keep for the next host (docs/internals/channels.md)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Annotated

from msgspec import Meta
from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from cluster.protocol.messages.types import SignedMessage
from lightning.group import Group
from lightning.notes import Address, ChannelNote
from lightning.values import MAX_CHANNELS, MAX_MEMBERS, U63, Bytes32, Bytes64, LockBytes, Value, digest

MAX_ASKED = 8
"""The most coordinators whose naming waits at a member."""

MAX_NOTES = 2 * MAX_CHANNELS
"""The most notes of a wallet: those of the log's channels, and as many from a backup."""

REQUEST_LIFE_MS = 24 * 3_600_000
"""How long owners have to approve a new host."""

Notes = Annotated[tuple[ChannelNote, ...], Meta(max_length=MAX_NOTES)]
AliasPairs = Annotated[
    tuple[tuple[Bytes32, Annotated[bytes, Meta(min_length=8, max_length=8)]], ...],
    Meta(max_length=MAX_CHANNELS),
]
"""Channel ids, each with the alias by which its peer forwards to us."""

_DOMAIN = b"assent/channel/host\x00"


class HostChange(Value, frozen=True, order=True):
    """Names the coordinator `host`. Of two changes, the one that a client asked for later wins."""

    at_ms: U63
    host: Bytes32


class Approval(Value, frozen=True):
    """A member's signature of a change. `member` is its identity key, which a change of members leaves as it is."""

    change: HostChange
    member: Bytes32
    signature: Bytes64


class Appointment(Value, frozen=True):
    """The approvals of one change by t members."""

    approvals: Annotated[tuple[Approval, ...], Meta(min_length=1, max_length=MAX_MEMBERS)]

    @property
    def change(self) -> HostChange:
        """The approved change."""
        return self.approvals[0].change


class HostNotes(Value, frozen=True):
    """What a member keeps for the next host, in its records and in the wallet's backup.

    `identity` is the lock of the node key, and starts with the node id.
    """

    appointment: Appointment | None = None
    identity: LockBytes | None = None
    notes: Notes = ()


class ShowHost(Value, frozen=True, tag="show-host"):
    """Passes on an appointment, and a client's `request` that names the sender. Answered by `Hosting`."""

    appointment: Appointment | None = None
    request: SignedMessage | None = None


class KeepNotes(Value, frozen=True, tag="keep-notes"):
    """The lock of the host's node key, and the peers' addresses by channel id. Answered by `Hosting`."""

    identity: LockBytes
    addresses: Annotated[tuple[tuple[Bytes32, Address], ...], Meta(max_length=MAX_NOTES)] = ()


class KeepAliases(Value, frozen=True, tag="keep-aliases"):
    """The aliases that the host knows. Answered by `Aliases`."""

    aliases: AliasPairs = ()


class Aliases(Value, frozen=True, tag="aliases"):
    """The aliases that a member keeps. No backup has them, since a channel that only a backup knows must close."""

    aliases: AliasPairs = ()


class AskIdentity(Value, frozen=True, tag="ask-identity"):
    """Asks for an opening of the node key's lock, for the appointed host. Answered by `Opening`."""


class Hosting(Value, frozen=True, tag="hosting"):
    """A member's account. `asked` are the changes that wait for owners, and `approvals` its own signatures.

    `is_lost` is True if it opens no exit lock, because it may have lost records.
    """

    kept: HostNotes = HostNotes()
    asked: Annotated[tuple[HostChange, ...], Meta(max_length=MAX_ASKED)] = ()
    approvals: Annotated[tuple[Approval, ...], Meta(max_length=2)] = ()
    is_lost: bool = False


def mark_of(hosting: Hosting) -> bytes:
    """Return the few bytes by which a member's report shows that its account has changed."""
    return b"" if hosting == Hosting() else digest("hosting", hosting)[:8]


def approve(group: Group, change: HostChange, member: bytes, sign: Callable[[bytes], bytes]) -> Approval:
    """Return a member's approval of a change."""
    return Approval(change, member, sign(_message(group, change)))


def is_valid(group: Group, approval: Approval) -> bool:
    """Return True if one of the wallet's present members has signed the approval."""
    if approval.member not in group.members:
        return False
    try:
        crypto_sign_open(approval.signature + _message(group, approval.change), approval.member)
    except BadSignatureError:
        return False
    return True


def newest_appointment(group: Group, approvals: Iterable[Approval]) -> Appointment | None:
    """Return the newest change that t members have approved, or None. Invalid approvals are ignored."""
    signed: dict[HostChange, dict[bytes, Approval]] = {}
    for approval in set(approvals):
        if is_valid(group, approval):
            signed.setdefault(approval.change, {})[approval.member] = approval
    newest = max((change for change, by_member in signed.items() if len(by_member) >= group.t), default=None)
    if newest is None:
        return None
    return Appointment(tuple(approval for _, approval in sorted(signed[newest].items())))


def is_newer(new: Appointment | None, old: Appointment | None) -> bool:
    """Return True if `new` takes the place of `old`."""
    return new is not None and (old is None or new.change > old.change)


def _message(group: Group, change: HostChange) -> bytes:
    return _DOMAIN + digest("host-change", (group.network, group.wallet_id, change))
