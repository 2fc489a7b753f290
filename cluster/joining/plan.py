"""What the words cover: the plan, and the openings that nobody knew when the plan was made.

Each device first commits to 32 random bytes, then sees the plan, then opens them, once for each command that a person
gives. Who stands between the devices must have chosen all plans before the last honest device opens, so there is one
guess a command: 1 in 2^33 against owners who compare the common words, 1 in 2^22 against those who only type.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Annotated

from mnemonic import Mnemonic
from msgspec import Meta, Struct

from cluster.errors import Misbehaviour
from cluster.joining.messages import MAX_DEVICES
from cluster.messages.codec import decode
from cluster.messages.types import Bytes32
from cluster.roster.public_part import PublicPart, own_entry
from cluster.roster.roster import Entry, Name, Roster, check_roster, digest
from cluster.wallets.charter import FROST_SCHEME, Charter, check_charter
from curve import tagged_hash
from policy.profile.profile import Profile

__all__ = [
    "LEAST_THRESHOLD",
    "ONE_OWNER",
    "PLAN_VERSION",
    "Plan",
    "Read",
    "Words",
    "commitment",
    "could_be_words",
    "match_words",
    "plan_digest",
    "read_plan",
]

PLAN_VERSION = 1
ONE_OWNER = "solo"
"""The one set-up in which all devices are the same person's; in any other, two other screens are looked at."""

LEAST_THRESHOLD = 2
"""A wallet that one device alone could empty is not made here."""

COMMON, OWN = 3, 2
"""How many words every screen shows, and how many only one does; eleven bits each."""

ProfileOf = Callable[[str], Profile]
"""Reads the text of a policy; ValueError when it does not load."""


class Plan(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """All that the owners agree to at once, as exact bytes: `policies` by node, `commitments` by seat."""

    version: int
    set_up: Name
    roster: bytes
    charter: bytes
    policies: Annotated[tuple[str, ...], Meta(max_length=MAX_DEVICES)]
    commitments: Annotated[tuple[Bytes32, ...], Meta(min_length=2, max_length=MAX_DEVICES)]


@dataclass(frozen=True, slots=True)
class Read:
    """A plan that makes sense, as one device sees it."""

    exact: bytes
    digest: bytes
    plan: Plan
    roster: Roster
    charter: Charter
    profiles: tuple[Profile, ...]
    place: int
    """Which of the seats is this device's."""

    @property
    def seats(self) -> tuple[Entry, ...]:
        """Who sits at the table: the nodes, then the people."""
        return seats_of(self.roster)

    @property
    def wallet(self) -> bytes:
        """By what the nodes will name the wallet when they ask for this owner's yes."""
        return digest(self.plan.charter)

    @property
    def asked(self) -> tuple[int, ...]:
        """At whose screens this owner looks: the next seat's, all around; the next two where owners differ."""
        count = 1 if self.plan.set_up == ONE_OWNER or len(self.seats) == 2 else 2
        return tuple((self.place + step) % len(self.seats) for step in range(1, count + 1))


def seats_of(roster: Roster) -> tuple[Entry, ...]:
    """Who sits at the table: the nodes, then the people."""
    return (*roster.nodes, *roster.people)


def commitment(identity: bytes, opening: bytes) -> bytes:
    """What a device shows before the plan, and cannot change afterwards; both are 32 bytes."""
    return tagged_hash("assent/joining/commitment", identity + opening)


def plan_digest(exact: bytes) -> bytes:
    """By which an opening and a yes name their plan (its exact bytes)."""
    return tagged_hash("assent/joining/plan", exact)


def read_plan(
    exact: bytes, part: PublicPart, own_commitment: bytes, wanted: int, profile_of: ProfileOf
) -> Read:
    """Check a plan before anything is opened for it; Misbehaviour when it is not what this device joined."""
    try:
        plan = decode(exact, Plan)
        roster, charter = decode(plan.roster, Roster), decode(plan.charter, Charter)
        check_roster(roster)
        check_charter(charter, roster)
        own_entry(roster, part)
        _check_shape(plan, roster, charter, wanted)
        profiles = tuple(profile_of(text) for text in plan.policies)
        if any(profile.network.value != roster.network for profile in profiles):
            raise ValueError("a policy is for another network")
        place = [seat.identity for seat in seats_of(roster)].index(part.identity)
        if plan.commitments[place] != own_commitment:
            raise ValueError("this device did not commit to what stands there")
    except ValueError as wrong:
        raise Misbehaviour(f"the plan of the first device is not taken: {wrong}") from None
    return Read(exact, plan_digest(exact), plan, roster, charter, profiles, place)


def _check_shape(plan: Plan, roster: Roster, charter: Charter, wanted: int) -> None:
    """ValueError for anything that no screen would name, or that only the long way takes."""
    seats = len(roster.nodes) + len(roster.people)
    if plan.version != PLAN_VERSION:
        raise ValueError(f"its version is {plan.version}, and this program knows {PLAN_VERSION}")
    if seats < 2 or seats != wanted:
        raise ValueError(f"it is for {seats} devices, and {wanted} were to meet")
    if (len(plan.policies), len(plan.commitments)) != (len(roster.nodes), seats):
        raise ValueError("a policy or a commitment is missing, or one too many")
    if (len(roster.coordinators), len(roster.clients)) != (1, 1) or roster.epoch != 1:
        raise ValueError("it has parties that no screen would name")
    if roster.clients[0].person or any(node.role != node.name for node in roster.nodes):
        # Policies go by roles, and never count the yes of a person whose own device asks.
        raise ValueError("it gives somebody a role that no screen would name")
    if any(could_be_words(seat.name) for seat in seats_of(roster)):
        raise ValueError("the name of a device could be taken for words that a screen shows")
    if [member.identity for member in charter.members] != [node.identity for node in roster.nodes]:
        raise ValueError("not every device is a member of the wallet")
    if (charter.scheme, charter.index) != (FROST_SCHEME, 0):
        raise ValueError("the wallet is of another kind")
    if charter.outsiders or charter.leaves or charter.favourite:
        raise ValueError("there is another way to spend from the wallet")
    if charter.t < LEAST_THRESHOLD:
        raise ValueError("one device alone could spend")


@dataclass(frozen=True, slots=True)
class Words:
    """What the screens show: `common` on all of them, and of `own`, by seat, each its own."""

    common: tuple[str, ...]
    own: tuple[tuple[str, ...], ...]


def could_be_words(name: str) -> bool:
    """Whether somebody could read a name for the own words of a screen, on which it stands behind them.

    A liar knows the words that another screen expects, and four letters of each are enough.
    """
    known = {word[:4] for word in Mnemonic("english").wordlist}
    return sum(part[:4] in known for part in name.split("-")) >= OWN


def match_words(read: Read, openings: Sequence[bytes]) -> Words:
    """The words of a plan and its openings; Misbehaviour when an opening is not what was committed to."""
    if len(openings) != len(read.seats):
        raise Misbehaviour("the first device left out an opening")
    for seat, made, opened in zip(read.seats, read.plan.commitments, openings, strict=True):
        if len(opened) != 32 or commitment(seat.identity, opened) != made:
            raise Misbehaviour(f"{seat.name} opened something else than it had committed to")
    secret = tagged_hash("assent/joining/words", read.digest + b"".join(openings))
    return Words(_words(secret, COMMON), tuple(_words(secret + seat.identity, OWN) for seat in read.seats))


def _words(about: bytes, count: int) -> tuple[str, ...]:
    bits = int.from_bytes(tagged_hash("assent/joining/word", about), "big")
    known = Mnemonic("english").wordlist
    return tuple(known[bits >> 11 * place & 2047] for place in range(count))
