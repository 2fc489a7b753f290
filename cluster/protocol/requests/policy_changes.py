"""Rules for policy changes: their ids, who may consent or cancel, and which consents are missing.

No party trusts the proposer's summary. Each runs this code on the old and new policy texts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass

from cluster.protocol.messages.codec import BadMessage, Message, WrongParty
from cluster.protocol.messages.policies import PolicyChange, PolicyConsent
from cluster.protocol.messages.tails import Tail, bound_id
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash
from policy.comparing.diff import Diff, compare
from policy.profile.profile import ChangeRule, Profile
from policy.profile.wording import duration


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
    tail: Tail = ()

    @property
    def id(self) -> bytes:
        """The change id (32 bytes), which consents refer to."""
        plain_id = tagged_hash(
            "assent/policy/change",
            self.wallet_id,
            self.node,
            self.base_digest,
            self.digest,
            self.version.to_bytes(8, "big"),
            self.since_ms.to_bytes(8, "big"),
            self.nonce,
        )
        return bound_id(plain_id, self.tail)


def terms_of(message: Message) -> Terms:
    """Return the terms of the change announced in a message. The caller must check the sender."""
    body, header = message.body, message.header
    assert isinstance(body, PolicyChange)  # guaranteed by the message's kind
    return Terms(
        header.wallet_id,
        header.sender,
        body.base_digest,
        body.digest,
        body.version,
        body.since_ms,
        body.nonce,
        body.ext,
    )


@dataclass(frozen=True, slots=True)
class Consent:
    """One party's consent to a change or, if `yes` is False, its cancellation."""

    who: bytes
    change_id: bytes
    yes: bool


def rule_of(profile: Profile) -> ChangeRule:
    """Return the consents and waiting time needed to loosen a profile, including any that its parent profile needs."""
    return profile.change if profile.base is None else profile.change.over(rule_of(profile.base))


def roles_of(roster: Roster, identity: bytes) -> tuple[str, ...]:
    """Return the roles of a node or approver in the roster, or nothing for anyone else."""
    node = roster.node(identity)
    if node is not None:
        return (node.role,)
    return next((person.roles for person in roster.people if person.identity == identity), ())


def may_send(rule: ChangeRule, roster: Roster, who: bytes, yes: bool) -> bool:
    """Return True if `who` may consent to (`yes`) or cancel a policy change. Anyone whose consent is needed may
    also cancel, as may the roles in `rule.cancel`.
    """
    asked = set(rule.nodes) if roster.node(who) is not None else {role for role, _ in rule.people.groups}
    return bool(set(roles_of(roster, who)) & (asked if yes else asked | set(rule.cancel)))


def impossible_consents(rule: ChangeRule, roster: Roster) -> str:
    """Describe the consents that a rule needs but the roster cannot provide, or return "" if there are none.

    Under such a rule, the profile could never be loosened again.
    """
    everybody = {entry.identity for entry in (*roster.nodes, *roster.people)}
    return "; ".join(missing_consents(rule, roster, everybody))


def missing_consents(rule: ChangeRule, roster: Roster, agreed: Collection[bytes]) -> Iterator[str]:
    """Yield a description of each missing consent. `agreed` must include the proposing node."""
    nodes = {node.role for node in roster.nodes if node.identity in agreed}
    for role in rule.nodes:
        if role not in nodes:
            yield f"the owner of {role}"
    people = [person for person in roster.people if person.identity in agreed]
    for role, need in rule.people.groups:
        have = sum(role in person.roles for person in people)
        if have < need:
            yield f"{have} of {need} people of role {role}"


def consent_in(message: Message, roster: Roster, node: bytes) -> Consent:
    """Extract a consent to (or cancellation of) a policy change at `node` from a verified message.

    Raises BadMessage unless a node or approver of this cluster signed it. Anyone may relay the message, because
    the signature covers the change's id.
    """
    body, header = message.body, message.header
    if not isinstance(body, PolicyConsent) or header.cluster_id != roster.cluster_id:
        raise BadMessage("change-form", "the message is not a policy consent of this cluster")
    if body.node != node:
        raise BadMessage("change-node", "the consent is for another node's policy")
    if roster.role_of(header.sender) not in {"node", "person"}:
        raise WrongParty(
            "change-stranger", "only a node or an approver can consent to a policy change", header.sender
        )
    return Consent(header.sender, body.change_id, body.yes)


@dataclass(frozen=True, slots=True)
class Reading:
    """The local analysis of a policy change: what differs, and which consents and waiting time it requires."""

    diff: Diff
    rule: ChangeRule


def read_change(change: PolicyChange, read: ReadTexts) -> Reading:
    """Parse and compare both profiles of a change. Raises BadMessage unless they load and match their digests."""
    try:
        old = read(change.old_text, change.old_base)
        new = read(change.text, change.base)
    except ValueError:
        raise BadMessage("change-text", "the profiles in the change cannot be loaded") from None
    if (old.digest, new.digest) != (change.base_digest, change.digest):
        raise BadMessage("change-digest", "the profiles in the change do not match their digests")
    return Reading(compare(old, new), rule_of(old))


def describe_change(reading: Reading) -> tuple[str, ...]:
    """Describe a change with one line per difference, followed by its cooldown."""
    changes = (f"{change.direction.value}: {change.text}" for change in reading.diff.changes)
    return (
        *changes,
        f"takes effect {duration(reading.rule.cooldown_ms)} after it was proposed, at the earliest",
    )


ReadTexts = Callable[[str, str], Profile]
"""Parses a profile's text and its base's text (empty if none). Raises ValueError if it is invalid."""
