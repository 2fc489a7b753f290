"""The pairing plan (a new wallet's roster, charter and policies), and the codes that owners compare to verify
it.

Each device sends a hash of 32 random bytes, receives the plan, and only then reveals the bytes. The codes are
derived from the plan and all revealed bytes. An attacker who gives devices different plans must therefore guess
the codes, once per command run. The chance is 2^-22, or 2^-33 if owners also compare the three shared words.

Suppose that honest devices A and B got different plans, and A reveals first. Each plan has that device's own hash,
and the attacker is bound by his. So when B reveals, all but B's bytes are fixed on both sides, and the codes match
only by chance. This does not cover a machine that is cloned or rolled back before it reveals. Fixing the plan after
the hashes, the ring of codes and the count of guesses are our own, and have had no outside review.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Annotated

from mnemonic import Mnemonic
from msgspec import Meta, Struct

from cluster.errors import Misbehaviour
from cluster.features.pairing.protocol.messages import MAX_DEVICES
from cluster.features.pairing.protocol.set_ups import SELLER
from cluster.protocol.members.device_members import client_name, coordinator_name
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.roster.public_part import PublicPart, entry_of, own_entry
from cluster.protocol.roster.roster import Entry, Name, Roster, check_roster, digest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import FROST_SCHEME, Charter, check_charter
from curve import tagged_hash
from policy.profile.profile import Profile

__all__ = [
    "CHANNEL_WALLET",
    "LEAST_THRESHOLD",
    "ONE_OWNER",
    "PLAN_VERSION",
    "SELLER_DEVICES",
    "Plan",
    "CheckedPlan",
    "Words",
    "client_name",
    "commitment",
    "could_be_words",
    "match_words",
    "plan_digest",
    "read_plan",
]

PLAN_VERSION = 2

ONE_OWNER = "solo"
"""The default set-up, in which one person owns all devices."""

LEAST_THRESHOLD = 2
"""The lowest threshold that pairing accepts, so that no single device can spend."""

CHANNEL_WALLET = "channels"
"""The name of a seller's channel wallet."""

SELLER_DEVICES = range(3, 8)
"""The numbers of members that a channel wallet can have."""

COMMON, OWN = 3, 2
"""How many words all devices display alike, and how many form a device's confirmation code. A word has 11 bits."""

ProfileOf = Callable[[str], Profile]
"""Parses a policy's text, and raises ValueError if it is invalid."""


class Plan(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The proposed set-up that all owners must approve during pairing: the roster, charter and each node's policy."""

    version: int
    set_up: Name
    roster: bytes
    charter: bytes
    policies: Annotated[tuple[str, ...], Meta(max_length=MAX_DEVICES)]
    commitments: Annotated[tuple[Bytes32, ...], Meta(min_length=2, max_length=MAX_DEVICES)]


@dataclass(frozen=True, slots=True)
class CheckedPlan:
    """A pairing plan that this device has validated, with its decoded roster, charter and policies."""

    exact: bytes
    digest: bytes
    plan: Plan
    roster: Roster
    charter: Charter
    profiles: tuple[Profile, ...]
    place: int
    """This device's index in `seats`."""

    @property
    def seats(self) -> tuple[Entry, ...]:
        """The devices in the pairing: the nodes, then the approvers."""
        return devices_of(self.roster)

    @property
    def wallet(self) -> bytes:
        """The charter's digest, by which nodes identify the proposed wallet."""
        return digest(self.plan.charter)

    @property
    def sells(self) -> bool:
        """True if approving the plan also approves a channel wallet, and a receiver for it."""
        return self.plan.set_up == SELLER

    @property
    def second_host(self) -> str:
        """The name of the node whose computer runs the second coordinator, or "" if there is none."""
        others = {entry.name for entry in self.roster.coordinators[1:]}
        return next((node.name for node in self.roster.nodes if coordinator_name(node.name) in others), "")

    @property
    def asked(self) -> tuple[int, ...]:
        """The indexes of the devices whose codes the owner must type here: the next two, if there are two.

        A malicious device can show any code as its own, so one code would let it invent the other devices.
        """
        count = min(2, len(self.seats) - 1)
        return tuple((self.place + step) % len(self.seats) for step in range(1, count + 1))


def devices_of(roster: Roster) -> tuple[Entry, ...]:
    """Return the devices that take part in a pairing: the nodes, then the approvers."""
    return (*roster.nodes, *roster.people)


def commitment(identity: bytes, opening: bytes) -> bytes:
    """Return the hash with which a device commits to its random bytes (`opening`) before it sees the pairing plan."""
    return tagged_hash("assent/joining/commitment", identity + opening)


def plan_digest(exact: bytes) -> bytes:
    """Return the hash of an encoded pairing plan, by which device messages and approvals refer to the plan."""
    return tagged_hash("assent/joining/plan", exact)


def read_plan(
    exact: bytes,
    part: PublicPart,
    own_commitment: bytes,
    wanted: int,
    profile_of: ProfileOf,
    client: PublicPart | None = None,
    coordinator: PublicPart | None = None,
) -> CheckedPlan:
    """Decode and validate the proposed roster, charter and policies in `exact`. Raise Misbehaviour if invalid.

    `part` is this device's roster entry, and `client` and `coordinator` are those that it introduced, if any. Call this
    before revealing the random bytes hashed in `own_commitment`.
    """
    try:
        plan = decode(exact, Plan)
        roster, charter = decode(plan.roster, Roster), decode(plan.charter, Charter)
        check_roster(roster)
        check_charter(charter, roster)
        own_entry(roster, part)
        _check_shape(plan, roster, charter, wanted)
        _check_clients(roster, part.name, client)
        _check_second_coordinator(roster, part.name, coordinator)
        profiles = tuple(profile_of(text) for text in plan.policies)
        if any(profile.network.value != roster.network for profile in profiles):
            raise ValueError("a policy is for another network")
        if plan.set_up == SELLER:
            _check_seller(roster, charter, profiles)
        index = [seat.identity for seat in devices_of(roster)].index(part.identity)
        if plan.commitments[index] != own_commitment:
            raise ValueError("the plan lists a commitment that this device did not make")
    except ValueError as error:
        raise Misbehaviour(f"the first device sent an invalid plan: {error}", code="invalid-plan") from None
    return CheckedPlan(exact, plan_digest(exact), plan, roster, charter, profiles, index)


def _check_shape(plan: Plan, roster: Roster, charter: Charter, wanted: int) -> None:
    """Raise ValueError unless the plan is a plain FROST wallet with no settings hidden from the owners' summary."""
    devices = len(roster.nodes) + len(roster.people)
    if plan.version != PLAN_VERSION:
        from assent_migrations.pairings import is_earlier_plan

        if not is_earlier_plan(plan.version, roster):
            raise ValueError(f"the plan has version {plan.version}, expected {PLAN_VERSION}")
    if devices < 2 or devices != wanted:
        raise ValueError(f"the plan is for {devices} devices, expected {wanted}")
    if (len(plan.policies), len(plan.commitments)) != (len(roster.nodes), devices):
        raise ValueError("the plan has the wrong number of policies or commitments")
    if len(roster.coordinators) not in {1, 2} or not roster.clients or roster.epoch != 1:
        raise ValueError("the plan has members that the summary would not show")
    if any(client.person for client in roster.clients) or any(
        node.role != node.name for node in roster.nodes
    ):
        # Policies refer to roles, and never count the approval of a person whose own client made the request.
        raise ValueError("the plan assigns a role that the summary would not show")
    if any(could_be_words(seat.name) for seat in devices_of(roster)):
        raise ValueError("a device's name could be mistaken for a confirmation code")
    if [member.identity for member in charter.members] != [node.identity for node in roster.nodes]:
        raise ValueError("not every device is a member of the wallet")
    if (charter.scheme, charter.index) != (FROST_SCHEME, 0):
        raise ValueError("the wallet has an unexpected signature scheme or key index")
    if charter.outsiders or charter.leaves or charter.favourite or is_channel_wallet(charter):
        raise ValueError("the wallet has an additional way to spend")
    if charter.t < LEAST_THRESHOLD:
        raise ValueError("one device alone could spend")


def _check_seller(roster: Roster, charter: Charter, profiles: Sequence[Profile]) -> None:
    """Raise ValueError unless the channel wallet will be as the summary shows it. Only a computer has a client."""
    if roster.people or len(roster.nodes) not in SELLER_DEVICES or len(roster.clients) != len(roster.nodes):
        raise ValueError("a seller's set-up needs 3 to 7 computers, and no phone or other device")
    if charter.name == CHANNEL_WALLET:
        raise ValueError("both wallets have the same name")
    if any(profile.channel_rules for profile in profiles):
        raise ValueError("a policy has rules for channels that the summary would not show")
    # Only these names tell the members which dealer shares the host's device.
    first = (roster.clients[0].name, roster.coordinators[0].name)
    if first not in {(client_name(node.name), coordinator_name(node.name)) for node in roster.nodes}:
        raise ValueError("the first device's client and coordinator are not named after it")


def _check_clients(roster: Roster, name: str, own: PublicPart | None) -> None:
    """Raise ValueError unless each client but the first is named after a node, and this device's is `own`.

    The first client is the first device's. Every node checks the client with its name, so nobody can add another.
    """
    others = roster.clients[1:]
    allowed = {client_name(node.name) for node in roster.nodes}
    if any(client.name not in allowed for client in others):
        raise ValueError("the plan has members that the summary would not show")
    listed = next((client for client in others if client.name == client_name(name)), None)
    if listed is not None and (own is None or listed != entry_of(own)):
        raise ValueError("the plan gives this device a client whose key it does not have")
    if own is not None and roster.clients[0].name == own.name:
        raise ValueError("the plan names the first device's client after this device")


def _check_second_coordinator(roster: Roster, name: str, own: PublicPart | None) -> None:
    """Raise ValueError unless a second coordinator is named after a node, and is `own` if that is this device.

    Otherwise the first device could run both, while the summary says that another computer relays messages too.
    """
    if len(roster.coordinators) == 1:
        return
    second = roster.coordinators[1]
    if second.name not in {coordinator_name(node.name) for node in roster.nodes}:
        raise ValueError("the plan has members that the summary would not show")
    if second.name == coordinator_name(name) and (own is None or second != entry_of(own)):
        raise ValueError("the plan gives this device a coordinator that it did not offer")


@dataclass(frozen=True, slots=True)
class Words:
    """The words that verify a pairing: `common` appears on all devices, and `own[i]` is the code of device i."""

    common: tuple[str, ...]
    own: tuple[tuple[str, ...], ...]


def could_be_words(name: str) -> bool:
    """Return True if a device name could be mistaken for a confirmation code.

    An attacker could name a device after the code that an owner is about to be asked for, so that the owner
    reads the name as the code. Only the first four characters of each word count, as in a typed code.
    """
    prefixes = {word[:4] for word in Mnemonic("english").wordlist}
    return sum(part[:4] in prefixes for part in name.split("-")) >= OWN


def match_words(read: CheckedPlan, openings: Sequence[bytes]) -> Words:
    """Derive the words that owners compare to verify that all devices received the same pairing plan.

    `openings` holds each device's random bytes. Raise Misbehaviour if any are missing or fail their commitment.
    """
    if len(openings) != len(read.seats):
        raise Misbehaviour(
            "the pairing server omitted a device's random value, which the confirmation codes need",
            code="opening-missing",
        )
    for seat, committed, opening in zip(read.seats, read.plan.commitments, openings, strict=True):
        if len(opening) != 32 or commitment(seat.identity, opening) != committed:
            raise Misbehaviour(
                f"the random value that {seat.name} revealed does not match its earlier commitment",
                code="opening-mismatch",
            )
    secret = tagged_hash("assent/joining/words", read.digest + b"".join(openings))
    return Words(_words(secret, COMMON), tuple(_words(secret + seat.identity, OWN) for seat in read.seats))


def _words(seed: bytes, count: int) -> tuple[str, ...]:
    bits = int.from_bytes(tagged_hash("assent/joining/word", seed), "big")
    wordlist = Mnemonic("english").wordlist
    return tuple(wordlist[bits >> 11 * position & 2047] for position in range(count))
