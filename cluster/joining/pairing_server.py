"""The table at which devices meet: messages in, its state out. It lives in a process of its own on the first device.

It is trusted with nothing. What it could do by lying (another plan for one device, another opening) changes that
device's words; by silence it can only keep the wallet from being made.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from msgspec import Struct

from cluster.joining.messages import JOINING_VERSION, Heard, Said, Trouble, is_approval, read_said
from cluster.joining.plan import Plan, commitment, could_be_words, plan_digest, seats_of
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32
from cluster.roster.public_part import PublicPart, read_public_part, roster_of
from cluster.roster.roster import Roster, RosterError

__all__ = ["Sitting", "PairingServer", "PairingServerRecord", "Wanted"]

PlanOf = Callable[[Sequence[PublicPart], Sequence[bytes]], Plan]
"""Makes the plan of the parts, in the order in which they came, and their commitments by seat."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """Who is to meet: how many nodes and people, and until when new ones are let in."""

    host: bytes
    """The first device (identity key): nobody sits before it does."""
    beside: tuple[PublicPart, ...]
    """Its other parties, which stand in the roster and sit at no table."""
    nodes: int
    people: int
    ends_at_ms: int

    @property
    def devices(self) -> int:
        """All who sit."""
        return self.nodes + self.people


class Sitting(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What one device has said so far; `file` is its public part."""

    file: bytes
    commitment: Bytes32
    opening: bytes = b""
    yes: bytes = b""
    kept: bool = False


class PairingServerRecord(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What the table must not forget once an owner has said yes: some may have written the roster down already."""

    plan: bytes
    sitting: tuple[Sitting, ...]


@dataclass(slots=True)
class PairingServer:
    """One set-up; `make` makes the plan once all are there."""

    meeting: bytes
    wanted: Wanted
    make: PlanOf
    plan: bytes = b""
    trouble: Trouble = ""
    who: str = ""
    _parts: dict[bytes, PublicPart] = field(default_factory=dict)
    _sitting: dict[bytes, Sitting] = field(default_factory=dict)
    _order: tuple[bytes, ...] = ()

    @classmethod
    def again(cls, pairing: bytes, wanted: Wanted, make: PlanOf, kept: PairingServerRecord) -> PairingServer:
        """The table as it was when it was last written down."""
        table = cls(pairing, wanted, make, kept.plan)
        for one in kept.sitting:
            part = read_public_part(one.file)
            table._parts[part.identity], table._sitting[part.identity] = part, one
        table._order = _order_of(kept.plan)
        return table

    @property
    def to_keep(self) -> PairingServerRecord | None:
        """What is to be written down before the next answer leaves; None before the first yes."""
        confirmed_by_user = any(one.yes for one in self._sitting.values())
        return PairingServerRecord(self.plan, tuple(self._sitting.values())) if confirmed_by_user else None

    @property
    def is_agreed(self) -> bool:
        """Whether every owner said yes: from then on nobody can end it."""
        return bool(self.plan) and all(one.yes for one in self._sitting.values())

    @property
    def is_done(self) -> bool:
        """Whether all have written roster and policy down."""
        return bool(self.plan) and all(one.kept for one in self._sitting.values())

    def receive(self, message: bytes, now_ms: int) -> bytes:
        """Take one message; what is wrong with it is said, and changes nothing.

        An empty one only asks who is there, before a device makes anything.
        """
        if not message:
            return self._answer(self._closed(now_ms))
        try:
            said, part = read_said(message)
        except ValueError:
            return self._answer("unreadable")
        refused = self._take(said, part, now_ms)
        return self._answer(refused, part.name, is_seated=True)

    def _closed(self, now_ms: int) -> Trouble:
        """Why nobody new is let in, if so."""
        if self.plan or len(self._parts) == self.wanted.devices:
            return "full"
        return "expired" if now_ms >= self.wanted.ends_at_ms else ""

    def _take(self, said: Said, part: PublicPart, now_ms: int) -> Trouble:
        known = self._sitting.get(part.identity)
        if said.version != JOINING_VERSION:
            return "version"
        if said.meeting != self.meeting:
            return "unreadable"
        if not self.plan:
            return "other-plan" if said.plan else self._seat(known, said, part, now_ms)
        if known is None:
            return "full"
        if (known.file, known.commitment) != (said.part, said.commitment):
            return self._end("began-anew", part)
        if said.plan and said.plan != plan_digest(self.plan):
            return "other-plan"
        return self._end("words-differ", part) if said.refuses else self._add(known, said, part)

    def _seat(self, known: Sitting | None, said: Said, part: PublicPart, now_ms: int) -> Trouble:
        """Give a device its place, or the same one again; the plan is made when the last has come."""
        refused = self._closed(now_ms) if known is None else ""
        if not refused and (known is None or known.file != said.part):
            refused = self._unfit(part)
        if refused:
            return refused
        self._parts[part.identity] = part
        self._sitting[part.identity] = Sitting(said.part, said.commitment)
        if len(self._parts) == self.wanted.devices:
            parts = tuple(self._parts.values())
            roster = roster_of((*parts, *self.wanted.beside), bytes(32))
            by_seat = [self._sitting[seat.identity].commitment for seat in seats_of(roster)]
            self.plan = encode(self.make(parts, by_seat))
            self._order = _order_of(self.plan)
        return ""

    def _unfit(self, part: PublicPart) -> Trouble:
        """Why a device cannot sit with those who are here."""
        if part.identity != self.wanted.host and self.wanted.host not in self._parts:
            return "early"
        sitting = [one for one in self._parts.values() if one.identity != part.identity]
        places = {"node": self.wanted.nodes, "person": self.wanted.people}.get(part.role, 0)
        if sum(one.role == part.role for one in sitting) >= places:
            return "full"
        others = (*sitting, *self.wanted.beside)
        if part.name in {one.name for one in others}:
            return "name"
        if could_be_words(part.name) or (part.role == "node" and part.roles != (part.name,)):
            return "unfit"  # no device takes a plan with it
        try:
            roster_of((*others, part), bytes(32))
        except RosterError:
            return "unfit"
        return ""

    def _add(self, known: Sitting, said: Said, part: PublicPart) -> Trouble:
        """Add what is new to what was said before; an older message takes nothing back."""
        if said.opening and commitment(part.identity, said.opening) != known.commitment:
            return "unreadable"
        if said.yes and not is_approval(part.identity, plan_digest(self.plan), said.yes):
            return "unreadable"
        self._sitting[part.identity] = Sitting(
            known.file,
            known.commitment,
            said.opening or known.opening,
            said.yes or known.yes,
            said.kept or known.kept,
        )
        return ""

    def _end(self, trouble: Trouble, part: PublicPart) -> Trouble:
        """All hear of this from now on, unless every owner has said yes: then somebody may have acted on it."""
        if not self.is_agreed and not self.trouble:
            self.trouble, self.who = trouble, part.name
        return trouble

    def _answer(self, refused: Trouble, who: str = "", *, is_seated: bool = False) -> bytes:
        trouble = self.trouble or refused
        shows = is_seated and not trouble and bool(self.plan)
        seats = [self._sitting[identity] for identity in self._order] if shows else []
        openings = tuple(one.opening for one in seats)
        return encode(
            Heard(
                JOINING_VERSION,
                trouble,
                self.who if self.trouble else who,
                self.wanted.beside[0].network,
                self.wanted.devices,
                tuple(part.name for part in self._parts.values()),
                self.plan if shows else b"",
                openings if all(openings) else (),
                tuple(one.yes for one in seats),
                tuple(one.kept for one in seats),
            )
        )


def _order_of(plan: bytes) -> tuple[bytes, ...]:
    """The seats of a plan, by identity key."""
    return tuple(seat.identity for seat in seats_of(decode(decode(plan, Plan).roster, Roster)))
