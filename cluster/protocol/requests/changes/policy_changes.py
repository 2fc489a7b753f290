"""Rules for policy changes: their ids, who may consent or cancel, and which consents are missing.

No party trusts the proposer's summary. Each runs this code on the old and new policy texts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from cluster.protocol.messages.changes.policies import PolicyChange
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.requests.changes.destinations_shown import WalletNames, destination_lines
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash
from policy.comparing.diff import Diff, compare
from policy.profile.change_rule import ChangeRule
from policy.profile.payee_lists import NO_PAYEES, PayeeLists, payees_digest
from policy.profile.profile import Profile
from policy.profile.wording import duration

if TYPE_CHECKING:
    from cluster.protocol.records.changes import ChangeProposed
    from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations

MAX_LISTED_CHARS = 64_000
"""The space for one change's destinations in a node's prompts and replies, which a hostile peer must not overfill."""


@dataclass(frozen=True, slots=True)
class Terms:
    """The facts that identify a policy change. `base_digest` hashes the old policy, and `digest` the new one."""

    wallet_id: bytes
    node: bytes
    base_digest: bytes
    digest: bytes
    version: int
    since_ms: int
    nonce: bytes

    @classmethod
    def of(cls, wallet_id: bytes, node: bytes, change: PolicyChange | ChangeProposed) -> Terms:
        """Return the terms of a change that `node` has proposed."""
        return cls(
            wallet_id, node, change.base_digest, change.digest, change.version, change.since_ms, change.nonce
        )

    @property
    def id(self) -> bytes:
        """The change id (32 bytes), which consents refer to."""
        return tagged_hash(
            "assent/policy/change",
            self.wallet_id,
            self.node,
            self.base_digest,
            self.digest,
            self.version.to_bytes(8, "big"),
            self.since_ms.to_bytes(8, "big"),
            self.nonce,
        )


def rule_of(profile: Profile) -> ChangeRule:
    """Return the consents and waiting time needed to loosen a profile, including any that its parent profile needs."""
    return profile.change if profile.base is None else profile.change.over(rule_of(profile.base))


def impossible_consents(rule: ChangeRule, roster: Roster) -> str:
    """Describe the consents that a rule needs but the roster cannot provide, or return "" if there are none.

    Under such a rule, the profile could never be loosened again.
    """
    everybody = {entry.identity for entry in (*roster.nodes, *roster.people)}
    return "; ".join(missing_consents(rule, roster, everybody))


def missing_consents(
    rule: ChangeRule, roster: Roster, agreed: Collection[bytes], suspended: Collection[bytes] = ()
) -> Iterator[str]:
    """Yield a description of each missing consent. `agreed` must include the proposing node.

    It says so if a consent cannot be had because those in `suspended` do not count.
    """
    nodes = {node.role for node in roster.nodes if node.identity in agreed}
    for role in rule.nodes:
        if role not in nodes:
            holders = [node.identity for node in roster.nodes if node.role == role]
            is_barred = bool(holders) and all(holder in suspended for holder in holders)
            yield f"the owner of {role}{', which does not count while it is suspended' * is_barred}"
    for role, need in rule.people.groups:
        people = [person for person in roster.people if role in person.roles]
        have = sum(person.identity in agreed for person in people)
        barred = ", ".join(person.name for person in people if person.identity in suspended)
        if have < need:
            yield f"{have} of {need} people of role {role}{barred and f', without the suspended {barred}'}"


@dataclass(frozen=True, slots=True)
class Reading:
    """The local analysis of a policy change: what differs, and which consents and waiting time it requires."""

    diff: Diff
    rule: ChangeRule
    destinations: ChangedDestinations

    def require_files(self, given: PayeeLists = NO_PAYEES) -> None:
        """Raise ValueError unless the reader had, or is `given`, every payee file whose use changes."""
        digests = {payees_digest(data).hex() for _, data in given}
        for file in self.destinations.files_needed:
            if file.digest not in digests:
                raise ValueError(f"a consent needs {file}, so that its addresses can be shown")


def destinations_between(
    old: Profile, new: Profile, old_text: str, new_text: str, wallet_names: WalletNames
) -> ChangedDestinations:
    """Find the destinations whose use differs between two profiles. Each text includes that of the base."""
    from cluster.protocol.requests.changes.changed_destinations import (
        ChangedDestinations,  # few runs see a change
    )

    return ChangedDestinations(old, new, old_text, new_text, wallet_names)


def read_change(
    change: PolicyChange, read: ReadTexts, wallet_names: WalletNames, payees: PayeeLists = NO_PAYEES
) -> Reading:
    """Parse and compare both profiles of a change. Raises BadMessage unless they load and match their digests."""
    try:
        old = read(change.old_text, change.old_base, payees)
        new = read(change.text, change.base, payees)
    except ValueError:
        raise BadMessage("change-text", "the profiles in the change cannot be loaded") from None
    if (old.digest, new.digest) != (change.base_digest, change.digest):
        raise BadMessage("change-digest", "the profiles in the change do not match their digests")
    texts = f"{change.old_text}\n{change.old_base}", f"{change.text}\n{change.base}"
    return Reading(compare(old, new), rule_of(old), destinations_between(old, new, *texts, wallet_names))


def describe_destinations(destinations: ChangedDestinations, *, is_whole: bool) -> list[str]:
    """List a change's destinations: all of them, or else those that fit in `MAX_LISTED_CHARS` and a count."""
    listed = list(destinations) if is_whole else destinations.first(MAX_LISTED_CHARS)
    more = len(destinations) - len(listed)
    rest = (
        [f"and {more:_} more destinations, which are listed before a consent in a terminal"] if more else []
    )
    needed = (f"a consent needs {file}; ask the proposer for it" for file in destinations.files_needed)
    return [*destination_lines(listed), *rest, *needed]


def describe_change(reading: Reading, *, is_whole: bool = True) -> tuple[str, ...]:
    """Describe a change with one line per difference and destination, followed by its cooldown."""
    changes = (f"{change.direction.value}: {change.text}" for change in reading.diff.changes)
    return (
        *changes,
        *describe_destinations(reading.destinations, is_whole=is_whole),
        f"takes effect {duration(reading.rule.cooldown_ms)} after it was proposed, at the earliest",
    )


ReadTexts = Callable[[str, str, PayeeLists], Profile]
"""Parses a profile's text and its base's text (empty if none), with payee files. Raises ValueError if it is invalid."""
