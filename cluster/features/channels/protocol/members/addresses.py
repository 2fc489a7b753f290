"""Where the members of a channel wallet listen, and whether they can reach each other without a coordinator.

Each member signs its own statement, so whoever passes one on can withhold it but cannot change it.

Addresses are not in the roster, since moving would then need the owners' approvals and a coordinator.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta
from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import BadMessage, Message
from lightning.group import Group
from lightning.values import MAX_MEMBERS, U63, Bytes32, Bytes64, Value, decode, digest

MAX_FELLOWS = 2 * MAX_MEMBERS
"""While members change, the old and the new ones all have statements."""

_DOMAIN = b"assent/channel/address\x00"

_Endpoint = Annotated[str, Meta(max_length=255, pattern=r"^(tcp://[][0-9A-Za-z.:-]+:[0-9]{1,5})?\Z")]

NEEDS_HOST = "the members cannot protect channels without a coordinator"


class Address(Value, frozen=True):
    """A member's statement about itself, which replaces those with a lower `number`.

    Attributes:
        member: its identity key.
        endpoint: where the others reach it, or "" if it does not listen.
        is_down: it cannot open its port now. The others keep trying, so that they need no news when it can.
        broadcasts: it has a chain backend of its own, which takes transactions.
        knows: the `mark` of each other listener whose endpoint it has stored, and has connected to at least once.
    """

    member: Bytes32
    number: U63
    endpoint: _Endpoint = ""
    is_down: bool = False
    broadcasts: bool = False
    knows: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_FELLOWS)] = ()

    @property
    def mark(self) -> bytes:
        """The hash by which other members name this listener. It changes only when the listener moves."""
        return digest("listener", (self.member, self.endpoint))


class SignedAddress(Value, frozen=True):
    """A statement with its member's signature, for one wallet."""

    address: Address
    signature: Bytes64


SignedAddresses = Annotated[tuple[SignedAddress, ...], Meta(max_length=MAX_FELLOWS)]


class Addresses(Value, frozen=True, tag="addresses"):
    """The newest statements that the sender knows: an item between members, or the payload of `CHANNEL_ADDRESSES`."""

    signed: SignedAddresses


def addresses_in(message: Message) -> tuple[SignedAddress, ...]:
    """Return the unverified statements of a message. Raise BadMessage if it is malformed."""
    assert isinstance(message.body, ChannelPayload)
    try:
        return decode(message.body.payload, Addresses).signed
    except ValueError:
        raise BadMessage("letter-form", "malformed addresses of members") from None


def sign_address(wallet_id: bytes, address: Address, sign: Callable[[bytes], bytes]) -> SignedAddress:
    """Sign a statement with its member's identity key."""
    return SignedAddress(address, sign(_signed_bytes(wallet_id, address)))


def newer_addresses(
    wallet_id: bytes,
    members: Collection[bytes],
    known: Mapping[bytes, SignedAddress],
    shown: Iterable[SignedAddress],
) -> dict[bytes, SignedAddress]:
    """Return, by member, those of the statements `shown` that are valid and replace the `known` ones."""
    return {
        member: signed
        for member, signed in {each.address.member: each for each in shown}.items()
        if member in members
        and (member not in known or _rank(signed) > _rank(known[member]))
        and _is_valid(wallet_id, signed)
    }


def _rank(signed: SignedAddress) -> tuple[int, bytes]:
    """Order two statements with one number too, so that all machines end with the same."""
    return signed.address.number, signed.signature


def _signed_bytes(wallet_id: bytes, address: Address) -> bytes:
    return _DOMAIN + digest("address", (wallet_id, address))


def _is_valid(wallet_id: bytes, signed: SignedAddress) -> bool:
    try:
        crypto_sign_open(signed.signature + _signed_bytes(wallet_id, signed.address), signed.address.member)
    except (BadSignatureError, ValueError):
        return False
    return True


@dataclass(frozen=True, slots=True)
class Standing:
    """What a wallet lacks to do without its host. Members are given by identity key.

    Attributes:
        need: how many must listen, so that an honest one is among them.
        listeners: those that listen and broadcast.
        known: those of the listeners that every member knows.
        silent: those that have stated nothing.
        unaware: those that have stated something, but do not know all listeners.
        without_backend: those that have stated that they have no chain backend.
    """

    need: int
    listeners: tuple[bytes, ...]
    known: tuple[bytes, ...]
    silent: tuple[bytes, ...]
    unaware: tuple[bytes, ...]
    without_backend: tuple[bytes, ...]

    @property
    def can_do_without_host(self) -> bool:
        """True if every member can reach an honest member that leads duties and broadcasts."""
        return len(self.known) >= self.need

    def advice(self, name_of: Callable[[bytes], str]) -> str:
        """Return one line that says what is lacking and what to do, or ""."""
        if self.can_do_without_host:
            return ""
        lacks = []
        if (count := len(self.listeners)) < self.need:
            lacks.append(
                f"{self.need} members with a chain backend must listen for the others, and {count} "
                f"{'does' if count == 1 else 'do'}, so run `assent channel listen HOST` on {self.need - count} more, "
                "with --now"
            )
        elif self.unaware:
            lacks.append(
                f"not all of {_names(self.listeners, name_of)} have been reached by "
                f"{_names(self.unaware, name_of)}, so check their addresses and firewalls"
            )
        if self.silent:
            lacks.append(f"nothing is known of {_names(self.silent, name_of)}, so start that node")
        return f"{NEEDS_HOST}: {'; '.join(lacks)}"


def standing(group: Group, addresses: Mapping[bytes, Address]) -> Standing:
    """Judge by verified statements whether the wallet can do without its host.

    Every member must know the listeners, because the host can keep a member in the dark that knows none, and the
    others may need that member to reach the threshold.
    """
    stated = [addresses[member] for member in group.members if member in addresses]
    silent = tuple(member for member in group.members if member not in addresses)
    listeners = [each for each in stated if each.endpoint and each.broadcasts and not each.is_down]
    unknown = [
        (listener.member, other.member)
        for listener in listeners
        for other in stated
        if other is not listener and listener.mark not in other.knows
    ]
    hidden = {listener for listener, _ in unknown}
    return Standing(
        need=group.f + 1,
        listeners=tuple(each.member for each in listeners),
        known=() if silent else tuple(each.member for each in listeners if each.member not in hidden),
        silent=silent,
        unaware=tuple(dict.fromkeys(other for _, other in unknown)),
        without_backend=tuple(each.member for each in stated if not each.broadcasts),
    )


def standing_by(group: Group, shown: Iterable[SignedAddress]) -> Standing:
    """Judge as `standing` does, by those of a coordinator's statements that are valid."""
    valid = newer_addresses(group.wallet_id, group.members, {}, shown)
    return standing(group, {member: signed.address for member, signed in valid.items()})


def _names(members: Iterable[bytes], name_of: Callable[[bytes], str]) -> str:
    return ", ".join(map(name_of, members))
