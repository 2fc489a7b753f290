"""Tells an owner which waiting changes and proposals her tightening ends at her node, before it and afterwards."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import ClassVar

from msgspec.structs import replace

from assent._device.policies.profile_files import profiles_of, wall_ms
from assent.events import Event, Level, Progress
from assent.node import Node
from cluster.admin.control.pending import AmountsProposed, ChangeShown, PayeeProposed, RemovalProposed
from cluster.admin.policy.endings import EDITOR, titles
from cluster.errors import ClusterError
from cluster.process.party import Party, active_policies
from cluster.protocol.board.board import Board
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.records.changes import ChangeEnded, ChangeListsProposed, ChangeProposed
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.signer.payees import ProposalEnded
from cluster.protocol.records.table import read
from cluster.protocol.requests.changes.policy_changes import Terms
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.policies.own_changes import carried_texts
from cluster.signer.node.policies.payees.carried_permits import outlasts
from policy.profile.payee_lists import NO_PAYEES

__all__ = [
    "ProposalsWillEnd",
    "ended_at_stopped_node",
    "ended_among",
    "ended_by_policy",
    "waiting_permits",
    "warn_of_ends",
    "with_ended",
]

_STILL_WANTED = {PayeeState.PENDING, PayeeState.IN_FORCE}


class ProposalsWillEnd(Event, frozen=True):
    """The tightening that is about to be made ends these waiting changes and proposals at its node."""

    level: ClassVar[Level] = Level.WARNING
    titles: tuple[str, ...]

    def describe(self) -> str:
        """Return what ends, and what to do."""
        lead = "this ends what waits at this node; afterwards, propose again what you still want:"
        return "\n  ".join([lead, *self.titles])


def warn_of_ends(ends: Mapping[str, str], progress: Progress) -> None:
    """Report what a tightening is about to end, if anything."""
    if ends:
        progress(ProposalsWillEnd(tuple(ends.values())))


def ended_by_policy(node: Node, texts: Texts, wallet: str) -> dict[str, str]:
    """Return the titles, by id, of what a policy would end at a running node."""
    with suppress(ClusterError):  # nothing may hold up a tightening, and setting it reports an invalid policy
        return node.weigh_policy(texts, wallet).ends
    return {}


def waiting_permits(node: Node) -> list[PayeeProposed | ChangeShown]:
    """Return a running node's own changes that wait, and the proposed payees and amounts that wait there."""
    with suppress(ClusterError):
        proposals: list[PayeeProposed | ChangeShown] = [it for it in node.payees() if not _is_stop(it)]
        proposals += [change for change in node.changes() if change.own]
        return [it for it in proposals if it.state == PayeeState.PENDING]
    return []


def _is_stop(proposal: PayeeProposed) -> bool:
    return isinstance(proposal, RemovalProposed) or (
        isinstance(proposal, AmountsProposed) and proposal.is_lowering
    )


def ended_among(node: Node, ids: Collection[str]) -> tuple[str, ...]:
    """Return those of the ids whose change or proposal has ended at a running node without taking effect."""
    with suppress(ClusterError):
        found = (it for key in ids for it in node.find(key) if isinstance(it, PayeeProposed | ChangeShown))
        return tuple(it.id for it in found if it.state not in _STILL_WANTED)
    return ()


def with_ended[P: PayeeProposed](node: Node, proposal: P, ids: Collection[str]) -> P:
    """Return a removal or new amounts with those of the ids that it has ended at a running node."""
    return replace(proposal, ended=ended_among(node, ids))


def ended_at_stopped_node(party: Party, texts: Texts) -> dict[str, str]:
    """Return the titles, by id, of what a stopped node ends at its next start if this becomes its default policy."""
    policies, profiles = active_policies(party), profiles_of(party.datadir.network)
    if party.roster is None or (active := policies.get(NO_WALLET)) is None:
        return {}
    with suppress(ValueError):  # the old or the new policy does not load
        profiles.apply(active, NO_WALLET)
        weighing, old = profiles.weigh(texts, NO_WALLET), texts_of(active)
        if weighing.loosens:
            return {}
        entries = [(record.wallet_id, read(record)) for record in party.standing]
        own = set(policies) - {NO_WALLET}
        changes = (
            terms.id
            for terms, first, waiting in _stored_changes(entries, party.part.identity)
            if terms.wallet_id not in own
            and carried_texts((first, waiting, texts), profiles, EDITOR.with_edits) is None
        )
        permits = (
            permit
            for permit in (_stored_permits(party, entries) if weighing.digest != active.digest else ())
            if permit.wallet_id not in own and not outlasts(permit, old, texts, profiles, EDITOR)
        )
        return titles(changes, permits)
    return {}


def _stored_permits(party: Party, entries: list[tuple[bytes, Body]]) -> list[Dossier]:
    ended = {entry.proposal_id for _, entry in entries if isinstance(entry, ProposalEnded)}
    book = PayeeBook(Board.of(party.standing, party.part.identity, party.need_roster))
    permits = (it for it in book.dossiers.values() if not it.is_stop and it.id not in ended)
    return [permit for permit in permits if not permit.has_expired(wall_ms())]


def _stored_changes(entries: list[tuple[bytes, Body]], me: bytes) -> Iterator[tuple[Terms, Texts, Texts]]:
    """Yield each waiting change with the policy over which it was proposed, and the proposed one."""
    ended = {entry.change_id for _, entry in entries if isinstance(entry, ChangeEnded)}
    policies = {entry.digest: texts_of(entry) for _, entry in entries if isinstance(entry, PolicyRecord)}
    for wallet_id, entry in entries:
        if isinstance(entry, ChangeProposed) and (terms := Terms.of(wallet_id, me, entry)).id not in ended:
            payees = entry.payees if isinstance(entry, ChangeListsProposed) else NO_PAYEES
            yield terms, policies.get(entry.base_digest, Texts("")), Texts(entry.text, entry.base, payees)
