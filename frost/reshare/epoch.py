"""Who holds the key at one time, and a proposal to change that."""

from dataclasses import dataclass
from functools import cached_property
from typing import Self

from curve import Point, SecretScalar, tagged_hash
from frost.keys import MAX_PARTICIPANTS, ThresholdKey
from frost.vss import chunks

TAG = "assent/reshare/"
_HEADER_SIZE = 74


@dataclass(frozen=True)
class KeyEpoch:
    """The members that hold the key, with their host keys in the order of their shares.

    Attributes:
        id: the id of the transcript that led here. For epoch 0, any 32 bytes that identify the key generation.
    """

    id: bytes
    number: int
    hostpubkeys: tuple[bytes, ...]
    key: ThresholdKey

    def __post_init__(self) -> None:
        """Raise ValueError unless the id is 32 bytes and there is one host key for each share."""
        if len(self.id) != 32:
            raise ValueError("an epoch's id must be 32 bytes")
        if len(self.hostpubkeys) != self.key.n:
            raise ValueError("an epoch must have one host key for each share")


@dataclass(frozen=True)
class ReshareProposal:
    """A proposal to give the key of the epoch `parent` to these host keys, with threshold `t`.

    Attributes:
        number: the number of the new epoch.
        context: a digest of whatever else the members agree to. The caller must check that it describes the
            same threshold and host keys.
    """

    parent: bytes
    number: int
    context: bytes
    t: int
    hostpubkeys: tuple[bytes, ...]

    def __post_init__(self) -> None:
        """Raise ValueError unless every field is valid."""
        object.__setattr__(self, "hostpubkeys", tuple(self.hostpubkeys))
        if len(self.parent) != 32 or len(self.context) != 32:
            raise ValueError("a proposal's parent and context must be 32 bytes each")
        if not 0 <= self.number < 2**64:
            raise ValueError("a proposal's number must be from 0 to 2**64 - 1")
        if not 1 <= self.t <= self.n <= MAX_PARTICIPANTS:
            raise ValueError(f"not 1 <= t <= n <= {MAX_PARTICIPANTS}: t = {self.t}, n = {self.n}")
        # Whoever holds a key also holds its negative, and would get two shares.
        if len({point.xonly() for point in self.hostpoints}) != self.n:
            raise ValueError("two new members have the same host key, or a key and its negative")

    @property
    def n(self) -> int:
        """The number of new members."""
        return len(self.hostpubkeys)

    @cached_property
    def hostpoints(self) -> tuple[Point, ...]:
        """The host keys of the new members, parsed."""
        return tuple(Point.from_bytes(key) for key in self.hostpubkeys)

    @cached_property
    def id(self) -> bytes:
        """The hash of the whole proposal, 32 bytes."""
        return tagged_hash(TAG + "proposal", self.to_bytes())

    def to_bytes(self) -> bytes:
        """Serialise as parent (32), number (8), context (32), t (1), n (1) and the host keys (33 each)."""
        header = self.parent + self.number.to_bytes(8) + self.context + bytes((self.t, self.n))
        return header + b"".join(self.hostpubkeys)

    @classmethod
    def read(cls, data: bytes) -> Self:
        """Parse exactly one proposal. Raise ValueError if it is invalid."""
        proposal, rest = cls.read_prefix(data)
        if rest:
            raise ValueError("there are bytes after the proposal")
        return proposal

    @classmethod
    def read_prefix(cls, data: bytes) -> tuple[Self, bytes]:
        """Parse the proposal that `data` starts with, and return the rest too. Raise ValueError if invalid."""
        header, rest = take(data, _HEADER_SIZE)
        keys, rest = take(rest, 33 * header[73])
        number = int.from_bytes(header[32:40])
        return cls(header[:32], number, header[40:72], header[72], chunks(keys, 33)), rest

    def position_of(self, hostkey: SecretScalar) -> int:
        """Return the position of the new member with this host key. Raise ValueError if there is none."""
        hostpubkey = hostkey.point().to_bytes()
        if hostpubkey not in self.hostpubkeys:
            raise ValueError("this host key is not one of the new members")
        return self.hostpubkeys.index(hostpubkey)


def check_successor(epoch: KeyEpoch, proposal: ReshareProposal) -> None:
    """Raise ValueError unless `proposal` may follow `epoch`."""
    if proposal.parent != epoch.id:
        raise ValueError("the proposal follows another epoch")
    if proposal.number <= epoch.number:
        raise ValueError(f"the proposal's number {proposal.number} is not above the epoch's, {epoch.number}")
    if proposal.t == 1 and epoch.key.t != 1:
        raise ValueError("a new threshold of 1 would give the whole key to each new member")


def take(data: bytes, size: int) -> tuple[bytes, bytes]:
    """Return the first `size` bytes and the rest. Raise ValueError if there are fewer."""
    if len(data) < size:
        raise ValueError("the data is truncated")
    return bytes(data[:size]), bytes(data[size:])
