"""How long a node waits before it signs a change of the roster, by its own policies.

No party can veto a change. A rejection, a missing approval or a missing receipt only lengthens the delay.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import reduce

from cluster.protocol.members.device_members import beside, client_name
from cluster.protocol.members.minor_changes import is_minor
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import Answer, Edits, NodeEdits
from cluster.protocol.requests.changes.policy_changes import missing_consents, rule_of
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Profile


@dataclass(frozen=True, slots=True)
class Delay:
    """A node's delay for one proposal: `short_ms` if no `reasons` remain, or else `long_ms`.

    Among the reasons are the parties that have `refused`, and the approvals that are `missing`.
    """

    short_ms: int = 0
    long_ms: int = 0
    reasons: tuple[str, ...] = ()
    refused: tuple[bytes, ...] = ()
    missing: tuple[str, ...] = ()

    @property
    def ms(self) -> int:
        """The delay that applies now."""
        return self.long_ms if self.reasons else self.short_ms


@dataclass(frozen=True, slots=True)
class Trust:
    """Whom a node believes: the parties whose approvals count, and the nodes that it knows to be no spares."""

    counted: Collection[bytes]
    online: Collection[bytes]
    suspended: Collection[bytes] = ()


def strictest_rule(profiles: Collection[Profile]) -> ChangeRule:
    """Return the rule for changes that demands all that these profiles demand."""
    rules = [rule_of(profile) for profile in profiles]
    return reduce(ChangeRule.over, rules) if rules else ChangeRule()


def delay_of(
    change: Change, roster_store: RosterStore, profiles: Collection[Profile], trust: Trust, age_ms: int
) -> Delay:
    """Return the delay for a proposal that this node has known for `age_ms`, given the votes on the roster store."""
    if is_minor(change.body.edits, roster_store, profiles):
        return Delay()
    rule = strictest_rule(profiles)
    if isinstance(change.body.edits, NodeEdits):  # whoever gets the shares can spend everything
        waits = (delay_ms for profile in profiles for delay_ms in _waits_ms(profile))
        rule = replace(rule, cooldown_ms=max((rule.cooldown_ms, *waits)))
    refused, missing = _refusers(change, roster_store), _missing(change, roster_store, rule, trust)
    reasons = (
        *(f"{roster_store.roster.name_of(author)} refused it" for author in refused),
        *(f"an approval is missing ({approval})" for approval in missing),
        *_silences(change, roster_store, rule, trust, age_ms),
    )
    return Delay(rule.cooldown_ms, rule.contested_delay_ms, reasons, refused, missing)


def _waits_ms(profile: Profile) -> Iterator[int]:
    yield from (tier.then.wait.delay_ms for tier in profile.tiers if tier.then.wait)
    yield from () if profile.base is None else _waits_ms(profile.base)


def replaces_coordinator(edits: Edits, roster_store: RosterStore) -> bool:
    """Return True if a change only replaces coordinators, with or without the node and client on their devices.

    No coordinator may be able to delay that.
    """
    current = roster_store.history.current
    known = {**current.former, **current.members}
    leaving = [known[key] for key in edits.removed if key in known]
    coordinators = {party for party in leaving if party.kind == "coordinator"}
    if not coordinators or all(new.kind != "coordinator" for new in edits.added):
        return False
    hosts = {key for key in edits.removed if coordinators.intersection(beside(roster_store, key))}
    names = {client_name(party.name.removesuffix("-coordinator")) for party in coordinators}
    clients = (party for party in leaving if party.kind == "client" and party.name in names)
    hosted = (party for key in hosts for party in beside(roster_store, key))
    devices = hosts | {party.identity for party in (*coordinators, *clients, *hosted)}
    return (
        devices.issuperset(edits.removed)
        and all(new.kind == "coordinator" or new.replaces in devices for new in edits.added)
        and {new.replaces for new in edits.nodes} == hosts
        and all(hosts and not wallet.t for wallet in edits.wallets)
    )


def _refusers(change: Change, roster_store: RosterStore) -> tuple[bytes, ...]:
    refusers = (
        author for author, vote in roster_store.votes(change.id).items() if vote.body.answer is Answer.NO
    )
    return tuple(author for author in refusers if author != roster_store.me and roster_store.may_vote(author))


def _missing(change: Change, roster_store: RosterStore, rule: ChangeRule, trust: Trust) -> tuple[str, ...]:
    votes, leaving = roster_store.votes(change.id), set(change.body.edits.removed)
    agreed = {author for author, vote in votes.items() if vote.body.answer is Answer.YES} | {roster_store.me}
    counted = agreed.intersection(trust.counted) - leaving
    return tuple(missing_consents(rule, roster_store.roster, counted, trust.suspended))


def _silences(
    change: Change, roster_store: RosterStore, rule: ChangeRule, trust: Trust, age_ms: int
) -> Iterator[str]:
    """Name each staying node whose owner may have had no time to refuse, because a coordinator hid the proposal."""
    votes, edits = roster_store.votes(change.id), change.body.edits
    for node in roster_store.roster.nodes:
        is_spare = node.identity in edits.spares and node.identity not in trust.online
        is_leaving = node.identity in edits.removed or not roster_store.may_vote(node.identity)
        if node.identity == roster_store.me or is_spare or is_leaving:
            continue
        vote = votes.get(node.identity)
        if vote is None:
            yield f"{node.name} has sent no receipt"
        elif vote.body.answer is Answer.NONE and vote.body.age_ms < rule.cooldown_ms <= age_ms:
            yield f"{node.name} has not reported that its owner had time to refuse (switch it on, or approve there)"
