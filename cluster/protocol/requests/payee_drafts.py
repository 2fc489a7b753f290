"""Turns what an owner or approver asks for into a proposal to all nodes, or finds the same one among the earlier."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.protocol.messages.changed_parts import ChangedPart
from cluster.protocol.messages.payees import (
    MAX_ADDRESSES,
    MAX_ENDED,
    AmountsProposal,
    PayeeProposal,
    PayeeRemoval,
    PayeeState,
    Proposal,
)
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.payees import LIFE_MS
from cluster.protocol.requests.payee_book import Dossier, PayeeBook
from cluster.protocol.requests.payee_proposals import AHEAD_MS, Action, check_proposal
from cluster.protocol.roster.roster import Roster

__all__ = ["Draft", "proposal_of", "same_as"]

_MAX_ADDRESS_CHARS = 1_000


@dataclass(frozen=True, slots=True)
class Draft:
    """What somebody wants to propose."""

    kind: Action
    addresses: tuple[str, ...] = ()
    name: str = ""
    wallet_id: bytes = NO_WALLET
    parts: tuple[ChangedPart, ...] = ()


def proposal_of(draft: Draft, book: PayeeBook, roster: Roster, nonce: bytes, wall_ms: int) -> Proposal:
    """Return the proposal for a draft. Raise UsageError if it is invalid."""
    proposal: Proposal
    if draft.kind is Action.AMOUNTS:
        proposal = AmountsProposal(draft.parts, nonce, wall_ms, wall_ms + LIFE_MS)
    elif draft.kind is Action.REMOVE:
        ended = tuple(addition.id for addition in book.about(draft.addresses, Action.ADD)[-MAX_ENDED:])
        proposal = PayeeRemoval(draft.addresses, draft.name, ended, nonce, wall_ms, wall_ms + LIFE_MS)
    else:
        made_ms = _after_removals(draft, book, wall_ms)
        proposal = PayeeProposal(draft.addresses, draft.name, nonce, made_ms, made_ms + LIFE_MS)
    try:
        if draft.kind is not Action.AMOUNTS:
            _check_sizes(draft.addresses)
        check_proposal(proposal, roster.network, wall_ms)
    except ValueError as error:
        code = "invalid-amount" if draft.kind is Action.AMOUNTS else "invalid-payee"
        raise UsageError(str(error), code=code) from None
    return proposal


def _check_sizes(addresses: tuple[str, ...]) -> None:
    if not 0 < len(addresses) <= MAX_ADDRESSES or max(map(len, addresses)) > _MAX_ADDRESS_CHARS:
        raise ValueError(
            f"give 1 to {MAX_ADDRESSES} addresses of at most {_MAX_ADDRESS_CHARS:,} characters each"
        )


def _after_removals(draft: Draft, book: PayeeBook, wall_ms: int) -> int:
    """Date an addition after the payee's removals, which end all older ones, although the clocks differ a little."""
    removed_ms = max((it.proposal.made_at_ms for it in book.about(draft.addresses, Action.REMOVE)), default=0)
    return max(wall_ms, min(removed_ms + 1, wall_ms + AHEAD_MS // 2))


def same_as(draft: Draft, book: PayeeBook, roster: Roster, me: bytes, wall_ms: int) -> Dossier | None:
    """Return the proposal that makes a new one needless. Raise UsageError if the draft conflicts with another."""
    # An earlier removal covers only what was granted and proposed before its date.
    if draft.kind is Action.REMOVE:
        return None
    if draft.kind is Action.ADD:
        _check_name_is_free(draft, book, wall_ms)
    if draft.kind is Action.AMOUNTS:
        _check_tiers_are_free(draft, book, roster, me, wall_ms)
    equal = [it for it in book.of_kind(draft.kind) if _is_equal(it, draft)]
    if not equal:
        return None
    latest = equal[-1]
    if any(removal.ends(latest) for removal in book.about(draft.addresses, Action.REMOVE)):
        return None
    state = latest.state(wall_ms)
    if state == PayeeState.PENDING:
        return latest if latest.replies.get(me, True) else None
    # The proposer of amounts has the old ones, so an earlier proposal that is in force was undone, or missed it.
    is_added = draft.kind is Action.ADD and state == PayeeState.IN_FORCE
    return latest if is_added and _can_reach_all(latest, roster, wall_ms) else None


def _is_equal(dossier: Dossier, draft: Draft) -> bool:
    if isinstance(dossier.proposal, AmountsProposal):
        return (dossier.wallet_id, dossier.proposal.parts) == (draft.wallet_id, draft.parts)
    is_alike = (dossier.wallet_id, dossier.name) == (draft.wallet_id, draft.name)
    return is_alike and dossier.is_same_payee(draft.addresses)


def _check_name_is_free(draft: Draft, book: PayeeBook, wall_ms: int) -> None:
    for other in book.named(draft.name):
        state = other.state(wall_ms)
        if state in {PayeeState.PENDING, PayeeState.IN_FORCE} and not other.is_same_payee(draft.addresses):
            undo = (
                f"refuse the proposal {other.id.hex()[:16]}"
                if state == PayeeState.PENDING
                else "remove that payee with `assent policy disallow`"
            )
            raise UsageError(
                f"the name {draft.name} is taken by {other.addresses[0]}; choose another, or {undo} first",
                code="payee-name-taken",
            )


def _check_tiers_are_free(draft: Draft, book: PayeeBook, roster: Roster, me: bytes, wall_ms: int) -> None:
    """Refuse a second change of a tier. Once the first takes effect, the second would no longer fit any node."""
    tiers = {part.tier for part in draft.parts}
    for other in book.of_kind(Action.AMOUNTS):
        assert isinstance(other.proposal, AmountsProposal)
        is_rival = other.wallet_id == draft.wallet_id and any(it.tier in tiers for it in other.proposal.parts)
        # An owner's refusal may bind only their own node, so the others can still wait for it.
        is_unapplied = other.is_open_at(me) or other.reports[me].by == me
        is_waiting = is_unapplied and other.state(wall_ms) == PayeeState.PENDING
        if is_rival and is_waiting and not _is_equal(other, draft):
            short_id = other.id.hex()[:16]
            raise UsageError(
                f"a proposal by {roster.name_of(other.proposer)} still waits to change the same tier or limits; wait "
                f"for it, or have it ended with `assent refuse {short_id}` and propose all amounts together",
                code="amounts-pending",
            )


def _can_reach_all(dossier: Dossier, roster: Roster, wall_ms: int) -> bool:
    """Return True if a proposal is in force at every node, or still can be."""
    lacking = {node.identity for node in roster.nodes}.difference(dossier.nodes_in(PayeeState.IN_FORCE))
    return all(dossier.is_open_at(node) and wall_ms < dossier.proposal.expires_at_ms for node in lacking)
