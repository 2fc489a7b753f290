"""Builds one device's pairing messages, and validates the pairing server's replies."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from msgspec import Struct

from cluster.errors import Misbehaviour, PeerError, Refused
from cluster.features.pairing.protocol.messages import (
    TROUBLE,
    DeviceMessage,
    ServerReply,
    approval_message,
    is_approval,
    signed,
)
from cluster.features.pairing.protocol.plan import (
    CheckedPlan,
    ProfileOf,
    Words,
    commitment,
    could_be_words,
    match_words,
    read_plan,
)
from cluster.features.pairing.protocol.planning import PairingSetup
from cluster.features.pairing.protocol.releases import check_release
from cluster.protocol.messages.codec import Identity, decode
from cluster.protocol.messages.types import Bytes32, Bytes64
from cluster.protocol.roster.public_part import PublicPart, read_public_part

__all__ = [
    "UNOPENED",
    "Agreed",
    "OwnIdentity",
    "PairingOver",
    "NameTaken",
    "Participant",
    "read_server_reply",
]

UNOPENED = bytes(32)
"""Stands for the recipient's own opening, in a reply that has those of all other devices."""


class PairingOver(Refused):
    """The pairing was aborted and must be restarted, with a new invitation if an owner rejected it."""


class NameTaken(Refused):
    """Another device joined under this name first. `names` lists the names in use."""

    def __init__(self, text: str, names: tuple[str, ...]) -> None:
        super().__init__(text, code="name-taken")
        self.names = names


_ERRORS: dict[str, Callable[[str], Refused]] = {
    "unreadable": partial(Refused, code="pairing-unreadable"),
    "early": partial(Refused, code="pairing-not-ready"),
    "expired": partial(Refused, code="invitation-expired"),
    "full": partial(Refused, code="pairing-full"),
    "unfit": partial(Refused, code="pairing-conflict"),
    "other-plan": partial(PairingOver, code="pairing-restarted"),
    "began-anew": partial(PairingOver, code="device-restarted"),
    "words-differ": partial(PairingOver, code="pairing-rejected"),
}


@dataclass(frozen=True, slots=True)
class OwnIdentity:
    """A device's identity in a pairing. `part` is its public keys and name, and `file` is `part` signed and encoded."""

    part: PublicPart
    file: bytes
    identity: Identity
    client_file: bytes = b""
    """The public key file of the client that a joining computer adds to the roster. Other devices have none."""
    coordinator_file: bytes = b""
    """The public key file of the second coordinator, if this computer offers to run it."""

    @property
    def client(self) -> PublicPart | None:
        """The client that this device adds to the roster, or None."""
        return read_public_part(self.client_file) if self.client_file else None

    @property
    def coordinator(self) -> PublicPart | None:
        """The second coordinator that this device offers to run, or None."""
        return read_public_part(self.coordinator_file) if self.coordinator_file else None


class Agreed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The owner's signed approval (`yes`) of a pairing plan, saved before it is sent so that a restart can resume."""

    commitment: Bytes32
    wanted: int
    plan: bytes
    yes: Bytes64


@dataclass(slots=True)
class Participant:
    """One device's in-memory state during pairing, from which it builds its messages to the pairing server."""

    meeting: bytes
    me: OwnIdentity
    profile_of: ProfileOf
    opening: bytes = field(repr=False)
    """The 32 random bytes that this device commits to and later reveals, or b"" when resuming after approval."""
    commitment: bytes = b""
    read: CheckedPlan | None = None
    words: Words | None = None
    heard: ServerReply | None = None
    yes: bytes = b""
    refuses: bool = False
    kept: bool = False
    begun: PairingSetup | None = None
    """The requested wallet if this device ran `assent start`, else None."""
    is_air_gapped: bool = False
    """True if this device counts its own approval before the server has it, which saves a round trip."""

    def __post_init__(self) -> None:
        """Unless a `commitment` was given, set it to the hash of the random bytes that this device reveals later."""
        self.commitment = self.commitment or commitment(self.me.part.identity, self.opening)

    @classmethod
    def again(cls, pairing: bytes, me: OwnIdentity, profile_of: ProfileOf, agreed: Agreed) -> Participant:
        """Resume a pairing after a restart, from the approval (`agreed`) that this device's owner already gave."""
        read = read_plan(
            agreed.plan, me.part, agreed.commitment, agreed.wanted, profile_of, me.client, me.coordinator
        )
        return cls(pairing, me, profile_of, b"", agreed.commitment, read, yes=agreed.yes)

    def send(self) -> bytes:
        """Return the next signed message for the pairing server, revealing our random bytes only after its plan."""
        plan, opening = (b"", b"") if self.read is None else (self.read.digest, self.opening)
        said = DeviceMessage(
            self.meeting,
            self.me.file,
            self.commitment,
            plan,
            opening,
            self.yes,
            self.refuses,
            self.kept,
        )
        if self.read is not None:
            return signed(said, self.me.identity)
        return signed(said, self.me.identity, self.me.client_file, self.me.coordinator_file)

    def receive(self, answer: bytes) -> None:
        """Process the server's reply. Raise Refused if it reports an error, or Misbehaviour if it is inconsistent."""
        heard = read_server_reply(answer)
        if self.heard is not None and heard.wanted != self.heard.wanted:
            raise Misbehaviour(
                "the first device changed the number of devices during the pairing",
                code="device-count-changed",
            )
        self.heard = heard
        if not heard.plan:
            return
        if self.read is None:
            me = self.me
            read = read_plan(
                heard.plan, me.part, self.commitment, heard.wanted, self.profile_of, me.client, me.coordinator
            )
            if self.begun is not None:
                self.begun.check(read)
            self.read = read
            return  # this device has not revealed its opening, so the server cannot have all openings yet
        if heard.plan != self.read.exact:
            raise Misbehaviour(
                "the first device changed the plan after this device had received it", code="plan-changed"
            )
        if self.words is None and self.opening and heard.openings and not self._is_last_to_open:
            self.words = match_words(self.read, heard.openings)

    @property
    def _is_last_to_open(self) -> bool:
        if self.read is None or self.heard is None:
            return False
        return self.heard.openings[self.read.place : self.read.place + 1] == (UNOPENED,)

    def early_words(self) -> Words | None:
        """Return the words if the server lacks only this device's opening. To show them is to reveal it."""
        if self.read is None or self.heard is None or not self._is_last_to_open:
            return None
        openings = list(self.heard.openings)
        openings[self.read.place] = self.opening
        return match_words(self.read, openings)

    # Confirmation codes and approvals.

    @property
    def own(self) -> tuple[str, ...]:
        """This device's two-word confirmation code, which the owner types on another device to verify the pairing."""
        assert self.read is not None
        assert self.words is not None
        return self.words.own[self.read.place]

    @property
    def asked(self) -> tuple[tuple[str, tuple[str, ...]], ...]:
        """The name and confirmation code of each device whose code this owner must type."""
        assert self.read is not None
        assert self.words is not None
        return tuple((self.read.seats[index].name, self.words.own[index]) for index in self.read.asked)

    def agree(self) -> Agreed:
        """Sign the owner's approval of the proposed wallet set-up. Save the returned record before calling `send`."""
        assert self.read is not None
        assert self.heard is not None
        self.yes = self.me.identity.sign(approval_message(self.read.digest))
        return Agreed(self.commitment, self.heard.wanted, self.read.exact, self.yes)

    @property
    def missing(self) -> tuple[str, ...]:
        """The names of the devices from which no valid approval of the pairing plan has arrived."""
        if self.read is None:
            return ("everybody",)
        yes = () if self.heard is None else self.heard.yes
        approvals = [*yes, *(b"" for _ in self.read.seats)]
        if self.is_air_gapped:
            approvals[self.read.place] = self.yes
        return tuple(
            seat.name
            for seat, approval in zip(self.read.seats, approvals, strict=False)
            if not is_approval(seat.identity, self.read.digest, approval)
        )

    @property
    def awaited(self) -> tuple[str, ...]:
        """The names of the devices that, according to the server, have not stored the approved pairing plan yet."""
        if self.read is None or self.heard is None or len(self.heard.kept) != len(self.read.seats):
            return ("everybody",)
        return tuple(
            seat.name for seat, kept in zip(self.read.seats, self.heard.kept, strict=True) if not kept
        )


def read_server_reply(answer: bytes) -> ServerReply:
    """Decode the server's reply. Raise PeerError if it is unreadable, or Refused if it carries an error code."""
    check_release(answer, "the first device")
    try:
        heard = decode(answer, ServerReply)
    except ValueError:
        raise PeerError(
            "cannot read the first device's reply; ask for a new invitation",
            code="unreadable-reply",
        ) from None
    if heard.trouble:
        who = "one device" if not heard.who or could_be_words(heard.who) else heard.who
        text = TROUBLE[heard.trouble].format(who=who)
        if heard.trouble == "name":
            raise NameTaken(text, heard.names)
        raise _ERRORS[heard.trouble](text)
    return heard
