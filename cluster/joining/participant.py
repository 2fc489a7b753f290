"""One device's side of the meeting; the same for the first device and for those that join."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec import Struct

from cluster.errors import Misbehaviour, PeerError, Refused
from cluster.joining.messages import (
    JOINING_VERSION,
    OVER,
    TROUBLE,
    Heard,
    Said,
    approval_message,
    is_approval,
    signed,
)
from cluster.joining.plan import ProfileOf, Read, Words, commitment, could_be_words, match_words, read_plan
from cluster.joining.planning import PairingSetup
from cluster.messages.codec import Identity, decode
from cluster.messages.types import Bytes32, Bytes64
from cluster.roster.public_part import PublicPart

__all__ = ["Agreed", "Me", "PairingOver", "NameTaken", "Participant", "read_heard"]


class PairingOver(Refused):
    """Nothing comes of this meeting: all begin anew; where the words differed, with a new invitation."""

    def __init__(self, text: str, code: str) -> None:
        super().__init__(text)
        self.code = code


class NameTaken(Refused):
    """Another device sat down under this name first; `names` are those of all who sit there."""

    def __init__(self, text: str, names: tuple[str, ...]) -> None:
        super().__init__(text)
        self.names = names


@dataclass(frozen=True, slots=True)
class Me:
    """Who sits here: the public part, the file that stands for it, and the key that signs."""

    part: PublicPart
    file: bytes
    identity: Identity


class Agreed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What a device writes down before its owner's yes leaves: an interruption then costs nothing."""

    commitment: Bytes32
    wanted: int
    plan: bytes
    yes: Bytes64


@dataclass(slots=True)
class Participant:
    """What one device has committed to, seen and said; its opening leaves for one plan, and is stored nowhere."""

    meeting: bytes
    me: Me
    profile_of: ProfileOf
    opening: bytes = field(repr=False)
    """32 random bytes; b"" where the owner's yes was given before an interruption."""
    commitment: bytes = b""
    read: Read | None = None
    words: Words | None = None
    heard: Heard | None = None
    yes: bytes = b""
    refuses: bool = False
    kept: bool = False
    begun: PairingSetup | None = None
    """What the first device asked for; None at those that join."""

    def __post_init__(self) -> None:
        """Commit to the opening, unless that was done."""
        self.commitment = self.commitment or commitment(self.me.part.identity, self.opening)

    @classmethod
    def again(cls, pairing: bytes, me: Me, profile_of: ProfileOf, agreed: Agreed) -> Participant:
        """The seat of a device whose owner's yes is on disk: it only waits for the others'."""
        read = read_plan(agreed.plan, me.part, agreed.commitment, agreed.wanted, profile_of)
        return cls(pairing, me, profile_of, b"", agreed.commitment, read, yes=agreed.yes)

    def send(self) -> bytes:
        """All that there is to say now; the opening is in it once there is a plan."""
        plan, opening = (b"", b"") if self.read is None else (self.read.digest, self.opening)
        said = Said(
            JOINING_VERSION,
            self.meeting,
            self.me.file,
            self.commitment,
            plan,
            opening,
            self.yes,
            self.refuses,
            self.kept,
        )
        return signed(said, self.me.identity)

    def receive(self, answer: bytes) -> None:
        """Take the table's state; Refused when it does not go on with us, Misbehaviour when it lies."""
        heard = read_heard(answer)
        if self.heard is not None and heard.wanted != self.heard.wanted:
            raise Misbehaviour("the first device changed how many devices are to meet")
        self.heard = heard
        if not heard.plan:
            return
        if self.read is None:
            read = read_plan(heard.plan, self.me.part, self.commitment, heard.wanted, self.profile_of)
            if self.begun is not None:
                self.begun.check(read)
            self.read = read
            return  # ours is not out, so nobody can have all openings yet
        if heard.plan != self.read.exact:
            raise Misbehaviour("the first device changed the plan after this device had seen it")
        if self.words is None and self.opening and heard.openings:
            self.words = match_words(self.read, heard.openings)

    # What the owner says.

    @property
    def own(self) -> tuple[str, ...]:
        """The words that this screen alone shows."""
        assert self.read is not None
        assert self.words is not None
        return self.words.own[self.read.place]

    @property
    def asked(self) -> tuple[tuple[str, tuple[str, ...]], ...]:
        """Whose own words this device's owner must type, and what they are."""
        assert self.read is not None
        assert self.words is not None
        return tuple((self.read.seats[at].name, self.words.own[at]) for at in self.read.asked)

    def agree(self) -> Agreed:
        """The owner typed the right words: what is to be written down before `say` says so."""
        assert self.read is not None
        assert self.heard is not None
        self.yes = self.me.identity.sign(approval_message(self.read.digest))
        return Agreed(self.commitment, self.heard.wanted, self.read.exact, self.yes)

    @property
    def missing(self) -> tuple[str, ...]:
        """Whose yes to this very plan is not here yet, signed by the key that stands in it."""
        if self.read is None:
            return ("everybody",)
        yes = () if self.heard is None else self.heard.yes
        given = (*yes, *(b"" for _ in self.read.seats))
        return tuple(
            seat.name
            for seat, one in zip(self.read.seats, given, strict=False)
            if not is_approval(seat.identity, self.read.digest, one)
        )

    @property
    def awaited(self) -> tuple[str, ...]:
        """Who has not written the plan down yet, by the table's word."""
        if self.read is None or self.heard is None or len(self.heard.kept) != len(self.read.seats):
            return ("everybody",)
        return tuple(
            seat.name for seat, kept in zip(self.read.seats, self.heard.kept, strict=True) if not kept
        )


def read_heard(answer: bytes) -> Heard:
    """What the table says; PeerError when it cannot be read, Refused, in our own words, when it turns us away."""
    try:
        heard = decode(answer, Heard)
    except ValueError:
        raise PeerError(
            "the first device says something that cannot be read: install the same version of Assent on both"
        ) from None
    if heard.version != JOINING_VERSION:
        raise PeerError(TROUBLE["version"])
    if heard.trouble:
        who = "one device" if not heard.who or could_be_words(heard.who) else heard.who
        text = TROUBLE[heard.trouble].format(who=who)
        if heard.trouble == "name":
            raise NameTaken(text, heard.names)
        raise PairingOver(text, heard.trouble) if heard.trouble in OVER else Refused(text)
    return heard
