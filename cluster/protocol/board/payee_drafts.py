"""Signs what an owner or approver asks for as a proposal to all nodes, or finds the same one among the earlier."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice

from cluster.errors import UsageError
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_names import payees_named
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import (
    MAX_ADDRESSES,
    ChangedPart,
    PayeeState,
    ProposedAmounts,
    ProposedPayee,
)
from cluster.protocol.messages.codec import encode
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.amount_changes import check_parts, is_lowering
from cluster.protocol.requests.changes.payee_proposals import MAX_OPEN, Action, check_proposal, lacks_consents
from curve import tagged_hash
from policy.profile.named_wallets import NamedWallet
from taproot import Network

__all__ = ["Draft", "propose", "same_as"]

MAX_NAMED = 2_048
"""The most stops that a proposal names. It prefers those that nodes have asked for, and then the latest."""

_MAX_ADDRESS_CHARS = 1_000


@dataclass(frozen=True, slots=True)
class Draft:
    """What somebody wants to propose."""

    kind: Action
    addresses: tuple[str, ...] = ()
    name: str = ""
    wallet_id: bytes = NO_WALLET
    parts: tuple[ChangedPart, ...] = ()

    @property
    def is_stop(self) -> bool:
        """True for a removal or a lowering. The amounts must have been checked."""
        return self.kind is Action.REMOVE or (self.kind is Action.AMOUNTS and is_lowering(self.parts))

    def with_wallet_ids(self, known: KnownWallets) -> Draft:
        """Return the draft with each wallet by its id alone. Raise UsageError if it adds one that is not ours."""

        def by_id(address: str) -> str:
            if (typed := NamedWallet.read(address)) is None:
                return address
            wallet = typed if self.kind is Action.REMOVE and typed.has_id else known.resolve(typed)
            return str(NamedWallet(wallet.id))

        try:
            return replace(self, addresses=tuple(map(by_id, self.addresses)))
        except ValueError as error:
            raise UsageError(str(error), code="invalid-payee") from None


def propose(draft: Draft, book: PayeeBook, turn: Turn) -> Dossier:
    """Sign a proposal, or return the same one if it is pending. Raise UsageError if it cannot be made."""
    board, wall_ms = book.board, turn.now.wall_ms
    kind, body = _statement_for(draft, board.roster().network)
    if (same := same_as(draft, book, wall_ms)) is not None:
        return same
    if not draft.is_stop and _waiting(book, wall_ms) >= MAX_OPEN:
        raise UsageError(
            f"{MAX_OPEN} of your proposals wait for consents; let some be answered, or propose on another device",
            code="too-many-proposals",
        )
    unsigned = _unsigned(draft, book)
    subject = tagged_hash("assent/policy/proposed", encode(sorted(unsigned.subjects)))
    after = () if draft.is_stop else islice(dict.fromkeys(_overridden(unsigned, book)), MAX_NAMED)
    try:
        kept = board.sign(turn, kind, subject, body, wallet_id=draft.wallet_id, after=after)
    except ValueError as error:
        raise UsageError(str(error), code="too-many-proposals") from None
    return book.dossiers[kept.id]


def _statement_for(draft: Draft, network: str) -> tuple[StatementKind, ProposedPayee | ProposedAmounts]:
    try:
        if draft.kind is Action.AMOUNTS:
            check_parts(draft.parts)
            kind = StatementKind.LOWERING if is_lowering(draft.parts) else StatementKind.AMOUNTS_PROPOSAL
            return kind, ProposedAmounts(draft.parts)
        _check_sizes(draft.addresses)
        kind = StatementKind.REMOVAL if draft.kind is Action.REMOVE else StatementKind.PAYEE_PROPOSAL
        payee = ProposedPayee(draft.addresses, draft.name)
        check_proposal(kind, payee, network)
    except ValueError as error:
        code = "invalid-amount" if draft.kind is Action.AMOUNTS else "invalid-payee"
        raise UsageError(str(error), code=code) from None
    return kind, payee


def _check_sizes(addresses: tuple[str, ...]) -> None:
    if not 0 < len(addresses) <= MAX_ADDRESSES or max(map(len, addresses)) > _MAX_ADDRESS_CHARS:
        raise ValueError(
            f"give 1 to {MAX_ADDRESSES} addresses of at most {_MAX_ADDRESS_CHARS:,} characters each"
        )


def _unsigned(draft: Draft, book: PayeeBook) -> Dossier:
    return Dossier(
        id=b"",
        wallet_id=draft.wallet_id,
        proposer=book.board.me,
        kind=draft.kind,
        made_at_ms=0,
        until_ms=0,
        expires_at_ms=0,
        addresses=draft.addresses,
        parts=draft.parts,
        network=Network(book.board.roster().network),
    )


def _overridden(permit: Dossier, book: PayeeBook) -> Iterator[bytes]:
    """Yield the ids that a new permit comes after."""
    for earlier in reversed(book.of_kind(permit.kind)):
        if earlier.proposer == permit.proposer and earlier.subjects == permit.subjects:
            yield from (key for report in earlier.reports.values() for key in report.unnamed)
    stops = [stop for stop in reversed(book.stops_on(permit)) if stop.statement is not None]
    # A thief's flood must not crowd out the stops that count, once he is suspended.
    yield from (stop.id for stop in sorted(stops, key=lambda stop: bool(stop.suspenders(stop.proposer))))
    yield from (
        rival.id for rival in reversed(_rivals(permit.parts, permit.wallet_id, book)) if not rival.is_stop
    )


def _waiting(book: PayeeBook, wall_ms: int) -> int:
    """Count this machine's permits that no node reports to have all its consents."""
    own = (it for it in book.dossiers.values() if it.proposer == book.board.me and not it.is_stop)
    return sum(
        dossier.state(wall_ms) == PayeeState.PENDING and all(map(lacks_consents, dossier.waiting().values()))
        for dossier in own
    )


def same_as(draft: Draft, book: PayeeBook, wall_ms: int) -> Dossier | None:
    """Return the proposal that makes a new one needless. Raise UsageError if the draft conflicts with another."""
    # A permit that this device has not received may name an earlier removal.
    if draft.kind is Action.REMOVE:
        return None
    if draft.kind is Action.ADD:
        _check_name_is_free(draft, book, wall_ms)
    elif not draft.is_stop:
        _check_tiers_are_free(draft, book, wall_ms)
    equal = [it for it in book.of_kind(draft.kind) if it.statement is not None and _is_equal(it, draft)]
    if not equal or _is_stopped(latest := equal[-1], book):
        return None
    if latest.state_at(book.board.me) not in {PayeeState.PENDING, PayeeState.IN_FORCE}:
        return None  # it may wait elsewhere, but can no longer take effect here
    state = latest.state(wall_ms)
    if state == PayeeState.PENDING:
        return latest if latest.replies.get(book.board.me, True) else None
    # The proposer of amounts has the old ones, so an earlier proposal that is in force was undone, or missed it.
    is_added = draft.kind is Action.ADD and state == PayeeState.IN_FORCE
    return latest if is_added and _can_reach_all(latest, book, wall_ms) else None


def _is_stopped(dossier: Dossier, book: PayeeBook) -> bool:
    """Return True if a permit fails to name a stop, or a permit names a lowering."""
    if dossier.is_stop:
        return bool(book.board.naming(dossier.id))
    return bool(book.unnamed_by(dossier)) or any(report.unnamed for report in dossier.reports.values())


def _is_equal(dossier: Dossier, draft: Draft) -> bool:
    is_alike = (dossier.wallet_id, dossier.name, dossier.parts) == (draft.wallet_id, draft.name, draft.parts)
    return is_alike and dossier.is_same_payee(draft.addresses)


def _check_name_is_free(draft: Draft, book: PayeeBook, wall_ms: int) -> None:
    owners = [
        (other.addresses, f"refuse the proposal {other.id.hex()[:16]}")
        for other in book.named(draft.name)
        if other.state(wall_ms) == PayeeState.PENDING
    ]
    # One node can sign any name, so its word alone takes none.
    enough = min(2, len(book.board.roster().nodes))
    owners += [
        (payee.addresses, "remove that payee with `assent policy disallow`")
        for payee in payees_named(book.board, draft.name)
        if len(payee.listed_at) >= enough and len(payee.listed_at) > len(payee.dropped_at)
    ]
    for addresses, undo in owners:
        if set(addresses) != set(draft.addresses):
            raise UsageError(
                f"the name {draft.name} is taken by {addresses[0]}; choose another, or {undo} first",
                code="payee-name-taken",
            )


def _rivals(parts: tuple[ChangedPart, ...], wallet_id: bytes, book: PayeeBook) -> list[Dossier]:
    tiers = {part.tier for part in parts}
    others = (
        it for it in book.of_kind(Action.AMOUNTS) if it.statement is not None and it.wallet_id == wallet_id
    )
    return [other for other in others if any(part.tier in tiers for part in other.parts)]


def _check_tiers_are_free(draft: Draft, book: PayeeBook, wall_ms: int) -> None:
    """Refuse a second change of a tier. Once the first takes effect, the second would no longer fit any node."""
    me = book.board.me
    for other in _rivals(draft.parts, draft.wallet_id, book):
        # An owner's refusal may bind only their own node, so the others can still wait for it.
        is_unapplied = other.is_open_at(me) or other.reports[me].by == me
        is_waiting = is_unapplied and other.state(wall_ms) == PayeeState.PENDING
        if is_waiting and not _is_equal(other, draft):
            short_id = other.id.hex()[:16]
            raise UsageError(
                f"a proposal by {book.board.roster().name_of(other.proposer)} still waits to change the same tier or "
                f"limits; wait for it, or have it ended with `assent refuse {short_id}` and propose all amounts "
                "together",
                code="amounts-pending",
            )


def _can_reach_all(dossier: Dossier, book: PayeeBook, wall_ms: int) -> bool:
    """Return True if a proposal is in force at every node, or still can be."""
    lacking = {node.identity for node in book.board.roster().nodes}
    lacking.difference_update(dossier.nodes_in(PayeeState.IN_FORCE))
    return all(dossier.is_open_at(node) and not dossier.has_expired(wall_ms) for node in lacking)
