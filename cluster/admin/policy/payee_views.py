"""Summarize proposals to all nodes for a node's owner and for an approver."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from msgspec.structs import asdict, replace

from cluster.admin.control.pending import (
    AmountShown,
    AmountsProposed,
    PayeeAtNode,
    PayeeProposed,
    RemovalProposed,
)
from cluster.admin.control.status_replies import Alarm
from cluster.admin.dates import local_date
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_words import (
    addresses_shown,
    amounts_shown,
    describe_payee,
    describe_standing,
    missing_at,
    node_lines,
    shape_of,
    stopped_before,
    tiers_of,
    title,
    unnamed_lines,
)
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.payees import LIFE_MS
from cluster.protocol.requests.changes.amount_changes import AmountChange, amount_warnings
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from cluster.devices.approver.person import Person
    from cluster.signer.node.node import Node

__all__ = [
    "amount_shown",
    "current_at_approver",
    "is_open",
    "lifted_alarms",
    "title_of",
    "payee_at_approver",
    "payee_shown",
    "shown_at_approver",
    "shown_at_node",
]

MAX_SHOWN = 48
"""The most proposals in a node's reply. Those that wait for its owner come first."""

_MAX_ALARMS = 8


def is_open(payee: PayeeProposed) -> bool:
    """Return True if a proposal belongs in a list of what waits."""
    return payee.is_asked or payee.state == PayeeState.PENDING or bool(payee.open_at)


def title_of(proposal: PayeeProposed) -> str:
    """Return how a sentence names a proposal."""
    kinds = {RemovalProposed: Action.REMOVE, AmountsProposed: Action.AMOUNTS}
    return title(kinds.get(type(proposal), Action.ADD), proposal.id)


def amount_shown(change: AmountChange) -> AmountShown:
    """Return a changed amount as replies carry it."""
    return AmountShown(
        change.name, change.label, change.old, change.new, change.is_raised, change.old_sats, change.new_sats
    )


def shown_at_node(node: Node, wall_ms: int, prefix: str | None = None) -> list[PayeeProposed]:
    """Return a node's open proposals and those that an upgrade has ended, or else all whose id starts with `prefix`."""
    if (handler := node.policies.payees) is None:
        return []
    listless = {key for key, it in node.notes.by_node.items() if it.note.policy and not it.note.policy.payees}
    if prefix is not None:
        found = [it for it in handler.dossiers.values() if it.id.hex().startswith(prefix)]
    else:
        asked = handler.asked(wall_ms)
        elsewhere = [it for it in handler.dossiers.values() if _open_at(it, node.roster, wall_ms, listless)]
        listed = (*asked, *handler.pending(), *reversed(elsewhere), *_upgraded(handler.book, wall_ms))
        found = list({it.id: it for it in listed}.values())
    wallets = node.keygen.wallets.values()
    return [
        replace(
            payee_shown(dossier, node.roster, handler.wallet_name(dossier), wall_ms, wallets),
            state=handler.state_of(dossier),
            can=handler.rights(dossier, wall_ms),
            is_asked=handler.is_asked(dossier, wall_ms),
            lines=handler.lines(dossier, wall_ms, local_date),
            warnings=[*_warnings(dossier, handler.book, wallets), *handler.own_amounts(dossier)],
            unnamed=unnamed_lines(dossier, handler.book, local_date),
            timed_by=handler.timed_by(dossier),
            open_at=_open_at(dossier, node.roster, wall_ms, listless),
        )
        for dossier in found[:MAX_SHOWN]
    ]


def _upgraded(book: PayeeBook, wall_ms: int) -> Iterator[Dossier]:
    """Yield the proposals that an upgrade has ended at this node, until they expire or are proposed again."""
    for ended in book.dossiers.values():
        if ended.state_at(book.board.me) == PayeeState.UPGRADED and not ended.has_expired(wall_ms):
            later = (it for it in book.of_kind(ended.kind) if it.statement is not None)
            if not any(it.subjects == ended.subjects and it.concerns(ended.wallet_id) for it in later):
                yield ended


def shown_at_approver(person: Person, wall_ms: int) -> list[PayeeProposed]:
    """Return the open proposals that an approver's device has fetched, oldest first."""
    current = current_at_approver(person, wall_ms)
    return list(filter(is_open, (payee_at_approver(person, dossier, wall_ms) for dossier in current)))


def current_at_approver(person: Person, wall_ms: int) -> list[Dossier]:
    """Return the proposals of the last 30 days, and the older stops that a node reports as pending."""
    dossiers = person.payees.book.dossiers.values()
    return [it for it in dossiers if it.expires_at_ms > wall_ms or (it.is_stop and it.waiting())]


def payee_at_approver(person: Person, dossier: Dossier, wall_ms: int) -> PayeeProposed:
    """Summarize one proposal, in any state, for an approver."""
    wallet, roster = person.wallets.get(dossier.wallet_id), person.roster
    name = dossier.wallet_id.hex()[:16] if wallet is None else wallet.charter.name
    can = person.payees.rights(dossier, roster, wall_ms)
    is_asked = "consent" in can and (not dossier.reports or dossier.awaits(person.payees.me, roster, wall_ms))
    shown = payee_shown(
        dossier, roster, None if dossier.wallet_id == NO_WALLET else name, wall_ms, person.wallets.values()
    )
    warnings = _warnings(dossier, person.payees.book, person.wallets.values())
    lines, unnamed = [*shown.lines, *warnings], unnamed_lines(dossier, person.payees.book, local_date)
    return replace(shown, can=can, is_asked=is_asked, lines=lines, warnings=warnings, unnamed=unnamed)


def _warnings(dossier: Dossier, book: PayeeBook, wallets: Collection[Wallet]) -> list[str]:
    stops = stopped_before(dossier, book, local_date)
    return [*amount_warnings(dossier.parts, shape_of(dossier.wallet_id, wallets)), *stops]


def lifted_alarms(node: Node) -> list[Alarm]:
    """Return an alarm for each stop that this node obeys and the others have lifted, with the command that mends it."""
    handler = node.policies.payees
    assert handler is not None
    advice = dict.fromkeys(_mending(stop, handler.wallet_name(stop)) for stop in handler.lifted_elsewhere())
    return [Alarm("stop-lifted", node.roster.name_of(node.me), text) for text in advice][:_MAX_ALARMS]


def _mending(stop: Dossier, wallet: str | None) -> str:
    option = "" if wallet is None else f" --wallet {shlex.quote(wallet)}"
    if stop.kind is Action.REMOVE:
        commands = (f"`assent policy allow {shlex.quote(address)}{option}`" for address in stop.addresses)
        return (
            f"it has removed a payee that the others list again; to follow them, run {' and '.join(commands)}"
        )
    pairs = " ".join(f"{change.name}=AMOUNT" for change in amounts_shown(stop))
    return (
        "it has lowered an amount that the others have raised again; to follow them, run "
        f"`assent policy amounts {pairs}{option}` here"
    )


def payee_shown(
    dossier: Dossier, roster: Roster, wallet: str | None, wall_ms: int, wallets: Collection[Wallet] = ()
) -> PayeeProposed:
    """Summarize one proposal, without what a device may do about it."""
    nodes = []
    for node in roster.nodes:
        report = dossier.reports.get(node.identity)
        state, due_ms = ("unknown", 0) if report is None else (report.state, report.due_ms)
        why = "" if report is None or report.why == "none" else report.why
        nodes.append(
            PayeeAtNode(node.name, state, missing_at(dossier, node.identity, roster), due_ms or None, why)
        )
    is_old_stop = dossier.is_stop and dossier.expires_at_ms <= wall_ms  # no screen may take it for expired
    shown = PayeeProposed(
        id=dossier.id.hex(),
        wallet=wallet,
        state=str(dossier.state(wall_ms)),
        proposer=roster.name_of(dossier.proposer),
        name=dossier.name,
        addresses=addresses_shown(dossier),
        expires_at_ms=wall_ms + LIFE_MS if is_old_stop else dossier.expires_at_ms,
        consents=sorted(map(roster.name_of, dossier.said(yes=True))),
        missing=list(dict.fromkeys(text for node in nodes for text in node.missing)),
        takes_effect_at_ms=max((node.takes_effect_at_ms or 0 for node in nodes), default=0) or None,
        nodes=nodes,
        can=[],
        is_asked=False,
        lines=describe_payee(dossier, roster, wallet, wall_ms, local_date, wallets),
        standing=describe_standing(dossier, roster, wall_ms, local_date),
        made_at_ms=dossier.made_at_ms,
        refusals=sorted(map(roster.name_of, dossier.said(yes=False))),
        tiers=tiers_of(dossier),
        at_nodes=list(node_lines(dossier, roster, wall_ms, local_date)),
        open_at=_open_at(dossier, roster, wall_ms),
    )
    if dossier.kind is Action.AMOUNTS:
        return AmountsProposed(
            **asdict(shown),
            amounts=list(map(amount_shown, amounts_shown(dossier, wallets))),
            is_lowering=dossier.is_lowering,
        )
    if dossier.kind is Action.REMOVE:
        unconfirmed = [node.node for node in nodes if node.state != PayeeState.IN_FORCE]
        return RemovalProposed(
            **asdict(shown), unconfirmed=unconfirmed, is_enough=_is_enough(dossier, roster, wallets)
        )
    return shown


def _open_at(dossier: Dossier, roster: Roster, wall_ms: int, listless: Collection[bytes] = ()) -> list[str]:
    """Name the nodes whose part is open. A silent one without a list of payees, as a spare, has none in an addition."""
    if dossier.statement is None and not dossier.is_stop:  # from before the board, so it waits nowhere
        return []
    if dossier.expires_at_ms <= wall_ms:
        return [it.name for it in roster.nodes if dossier.is_stop and it.identity in dossier.waiting()]
    exempt = set(listless).difference(dossier.reports) if dossier.kind is Action.ADD else set()
    return [it.name for it in roster.nodes if dossier.is_open_at(it.identity) and it.identity not in exempt]


def _is_enough(removal: Dossier, roster: Roster, wallets: Collection[Wallet]) -> bool:
    """Return True if every quorum has a node that no longer lists a removed payee."""
    lacking = {node.identity for node in roster.nodes}.difference(removal.nodes_in(PayeeState.IN_FORCE))
    charters = [it.charter for it in wallets if removal.wallet_id in {NO_WALLET, it.wallet_id}]
    counts = ((sum(member.identity in lacking for member in it.members), it.t) for it in charters)
    return not lacking or (bool(charters) and all(count < t for count, t in counts))
