"""Describes the records about members, wallets, freezes, grants and recoveries."""

from __future__ import annotations

from typing import NamedTuple

from assent._device.node_log.entries import Change, utc_time
from assent._device.node_log.state import NodeState
from cluster.protocol.members import describing
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.history import id_of
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.members.statements import Answer
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.journal import (
    FrozenRecord,
    GrantRecord,
    GrantRevoked,
    RosterRecord,
    ThawedRecord,
    WalletRecord,
)
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import LinkRecord, NodeJoined, Resumed, SeatTaken, Suspended
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.freezes import FreezeReceived
from cluster.protocol.records.signer.heads import LineageRecord, QuarantineRecord
from cluster.protocol.records.signer.sources import RefusedSpend, UnrequestedSpend
from cluster.protocol.wallets.charter_summary import leaf_line, participant_names
from cluster.protocol.wallets.leaf_locks import ChainPosition
from cluster.signer.judge.grants import GrantBody, id_of_grant
from policy.profile.wording import duration, sats
from taproot import payee_text

__all__ = ["OtherChanges"]

_GAP = "it has no records of what happened before"


class _Words(NamedTuple):
    kind: str
    summary: str
    details: tuple[str, ...] = ()
    by: tuple[str, ...] = ()
    id: str | None = None


class OtherChanges:
    """Turns single records into entries."""

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._described: set[bytes] = set()
        """The ids of the epochs so far. A link is stored again whenever it gains a signature."""

    def apply(self, number: int, entry: Body, wallet_id: bytes) -> Change | None:
        """Take the next record after the state has, and return its entry if it has one."""
        if isinstance(entry, LinkRecord) and is_share_link(entry.link):
            wallet_id = self._state.roster_store.history.shares[entry.link.proposal.author].origin.wallet_id
        words = (
            self._members(entry, wallet_id)
            or self._restraint(entry, wallet_id)
            or self._money(entry)
            or _gap(entry)
        )
        if words is None:
            return None
        wallet = self._state.wallet_name(wallet_id)
        return Change(time=utc_time(entry.at_ms), record=number, wallet=wallet, **words._asdict())

    def _members(self, entry: Body, wallet_id: bytes) -> _Words | None:
        roster = self._state.roster
        match entry:
            case RosterRecord():
                members = (
                    *(f"node {node.name} (role {node.role})" for node in roster.nodes),
                    *(f"approver {person.name} ({', '.join(person.roles)})" for person in roster.people),
                    *(f"client {client.name}" for client in roster.clients),
                    *(f"coordinator {coordinator.name}" for coordinator in roster.coordinators),
                )
                return _Words("members", "the first members were accepted", members)
            case WalletRecord():
                charter = self._state.holders(wallet_id)[1]
                names = participant_names(charter, roster)
                holders = ", ".join(names[index] for index in charter.cosigners)
                summary = f"this node got its share; any {charter.t} of {holders} sign"
                return _Words("wallet", summary, self._leaves(wallet_id, entry.at_ms))
            case LinkRecord(link=link):
                return self._shares(wallet_id, entry.at_ms) if is_share_link(link) else self._epoch(link)
            case _:
                return None

    def _epoch(self, link: Link) -> _Words | None:
        roster_store = self._state.roster_store
        epoch = roster_store.history.epochs[id_of(link)]
        if epoch.id in self._described:
            return None
        self._described.add(epoch.id)
        name_of = roster_store.roster.name_of
        votes = roster_store.votes(epoch.proposal_id).items()
        agreed = (link.proposal.author, *(key for key, vote in votes if vote.body.answer is Answer.YES))
        signers = ", ".join(name_of(signature.node) for signature in link.signatures)
        details = [*describing.lines(epoch.edits, roster_store), f"signed so far by the nodes {signers}"]
        if not roster_store.history.current.follows(epoch):
            details.append("a rival change counts in its place, but its removals stand")
        by = tuple(name_of(key) for key in dict.fromkeys(agreed) if key not in self._state.suspended)
        summary = f"the members changed, to epoch {epoch.number}"
        return _Words("members", summary, tuple(details), by, epoch.proposal_id.hex())

    def _shares(self, wallet_id: bytes, at_ms: int) -> _Words | None:
        roster_store = self._state.roster_store
        chain = (
            chain_of(roster_store.history, roster_store.charters[wallet_id])
            if wallet_id in roster_store.charters
            else None
        )
        if chain is None or chain.current.parent is None or chain.current.id in self._described:
            return None
        self._described.add(chain.current.id)
        target = chain.current.target
        holders = ", ".join(node.name for node in target.nodes)
        summary = f"new shares were dealt; any {target.t} of {holders} sign"
        return _Words("shares", summary, self._leaves(wallet_id, at_ms))

    def _leaves(self, wallet_id: bytes, at_ms: int) -> tuple[str, ...]:
        """Describe the recovery leaves, whose keys are those of the first charter for ever."""
        charter = self._state.roster_store.charters[wallet_id]
        names = participant_names(charter, self._state.roster)
        position = ChainPosition.estimated(self._state.network, at_ms // 1000)
        return tuple(leaf_line(leaf, names, position) for leaf in charter.leaves)

    def _restraint(self, entry: Body, wallet_id: bytes) -> _Words | None:
        name_of = self._state.roster.name_of
        match entry:
            case FrozenRecord():
                return _Words("freeze", f"frozen at this node: {entry.why}")
            case FreezeReceived() if wallet_id == NO_WALLET:
                length = duration(entry.until_ms - entry.heard_ms)
                summary = f"every wallet, also a later one, is to be frozen at this node for up to {length}"
                return _Words("freeze", summary, by=(name_of(entry.issuer),))
            case FreezeReceived():
                length = duration(entry.until_ms - entry.heard_ms)
                return _Words("freeze", f"frozen at this node for {length}", by=(name_of(entry.issuer),))
            case ThawedRecord():
                return _Words("thaw", "this node's own freeze was ended")
            case Suspended():
                return _Words("suspension", f"{name_of(entry.member)} was suspended at this node")
            case Resumed():
                return _Words(
                    "suspension-ended", f"the suspension of {name_of(entry.member)} ended at this node"
                )
            case _:
                return None

    def _money(self, entry: Body) -> _Words | None:
        match entry:
            case GrantRecord():
                grant = decode(entry.grant, GrantBody)
                terms = f"up to {sats(grant.sum_sats)} to {self._payee(grant.script)} until {utc_time(grant.until_ms)}"
                owner = self._state.roster.name_of(self._state.me)
                return _Words(
                    "grant", f"approved in advance: {terms}", (), (owner,), id_of_grant(entry.grant).hex()
                )
            case GrantRevoked():
                return _Words("grant-revoked", "a grant was revoked", id=entry.grant_id.hex())
            case UnrequestedSpend():
                paid = (f"{sats(amount)} to {self._payee(script)}" for script, amount in entry.payments)
                summary = "the chain backend showed a spend for which this node had no request"
                return _Words("unrequested-spend", summary, (f"txid {entry.txid[::-1].hex()}", *paid))
            case RefusedSpend():
                summary = "the chain backend showed a spend that this node had refused"
                details = (f"txid {entry.txid[::-1].hex()}",)
                return _Words("refused-spend", summary, details, id=entry.request_id.hex())
            case _:
                return None

    def _payee(self, script: bytes) -> str:
        return payee_text(script, self._state.network) or f"script:{script.hex()}"


def _gap(entry: Body) -> _Words | None:
    match entry:
        case RecoveredRecord(confirmed=False):
            return _Words(
                "recovery", "this node was restored; whatever it had recorded and lost is missing here"
            )
        case NodeJoined():
            return _Words("joined", f"this node joined a running cluster; {_GAP}")
        case SeatTaken():
            return _Words(
                "joined", "this node got the share of a retired node, whose records it does not have"
            )
        case QuarantineRecord():
            summary = (
                f"this log is an old copy: it had {entry.height:,} records, and once {entry.seen_height:,}"
            )
            return _Words("quarantine", summary)
        case LineageRecord():
            return _Words(
                "recovery", "this node signs again after a restore; the records that it lost stay missing"
            )
        case _:
            return None
