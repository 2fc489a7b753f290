"""The names of added payees. Each node signs them by itself, so that they outlast their proposals and reach clients."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cluster.protocol.board.board import Board
from cluster.protocol.inputs.proposed_payees import check_name
from cluster.protocol.inputs.text import name_key
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeName, PayeeState
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.wallets.charter import Charter
from curve import tagged_hash

if TYPE_CHECKING:
    from cluster.protocol.board.payee_dossier import Dossier

__all__ = ["AddedPayee", "added_names", "added_payees", "payees_named", "removed_addresses", "sign_name"]


@dataclass(slots=True)
class AddedPayee:
    """A payee that a proposal has added, with the nodes that still list it and those that no longer do."""

    wallet_id: bytes
    addresses: tuple[str, ...]
    name: str
    listed_at: set[bytes] = field(default_factory=set)
    dropped_at: set[bytes] = field(default_factory=set)
    is_removed: bool = False

    def concerns(self, wallet_id: bytes) -> bool:
        """Return True unless it was added for another wallet. `NO_WALLET` stands for all."""
        return len({self.wallet_id, wallet_id} - {NO_WALLET}) < 2


def sign_name(board: Board, wallet_id: bytes, name: PayeeName, turn: Turn) -> None:
    """Sign a node's name for a payee, unless it has. Raise ValueError if its quota is full."""
    subject = tagged_hash("assent/policy/payee-name", wallet_id, encode((name.addresses, name.name)))
    signed = board.on(StatementKind.PAYEE_NAME, subject)
    if not any(kept.author == board.me and kept.body == name for kept in signed):
        board.sign(turn, StatementKind.PAYEE_NAME, subject, name, wallet_id=wallet_id)


def added_payees(board: Board) -> list[AddedPayee]:
    """Return the payees that any present node has added, oldest first."""
    roster = board.roster()
    payees: dict[tuple[bytes, tuple[str, ...], str], AddedPayee] = {}
    for kept in sorted(board.of_kind(StatementKind.PAYEE_NAME), key=lambda kept: kept.statement.signed_ms):
        body = kept.read(PayeeName)
        if roster.node(kept.author) is not None:
            key = kept.statement.wallet_id, body.addresses, body.name
            payee = payees.setdefault(key, AddedPayee(*key))
            (payee.listed_at if body.is_listed else payee.dropped_at).add(kept.author)
            payee.is_removed |= body.is_removed
    return [payee for payee in payees.values() if _is_plain(payee)]


def payees_named(board: Board, name: str) -> list[AddedPayee]:
    """Return the added payees with this name, in any case. No payee has the empty name."""
    return [payee for payee in added_payees(board) if name and name_key(payee.name) == name_key(name)]


def added_names(board: Board, charter: Charter) -> dict[str, str]:
    """Return the name of each address that t of a wallet's nodes list. The first name of each counts."""
    names: dict[str, str] = {}
    for payee in _listed(board, charter):
        if payee.name:
            on_chain = (address for address in payee.addresses if address.isalnum())  # no descriptor or node
            names = dict.fromkeys(on_chain, payee.name) | names
    return names


def removed_addresses(
    board: Board, charter: Charter, removals: Iterable[Dossier] | None = None
) -> tuple[str, ...]:
    """Return the addresses that a node reports as removed from any wallet, unless t nodes list them for this one.

    A client has no `removals`, and so knows only those of payees that a proposal had added.
    """
    if removals is None:
        groups = [payee.addresses for payee in added_payees(board) if payee.is_removed]
    else:
        groups = [removal.addresses for removal in removals if removal.nodes_in(PayeeState.IN_FORCE)]
    removed = {address for addresses in groups for address in addresses if address.isalnum()}
    for payee in _listed(board, charter) if removed else ():
        removed.difference_update(payee.addresses)
    return tuple(sorted(removed))


def _listed(board: Board, charter: Charter) -> list[AddedPayee]:
    members = {member.identity for member in charter.members}
    concerning = (payee for payee in added_payees(board) if payee.concerns(charter.wallet_id))
    return [payee for payee in concerning if len(members & payee.listed_at) >= charter.t]


def _is_plain(payee: AddedPayee) -> bool:
    """Return False for what a lying node must not put on a screen."""
    try:
        check_name(payee.name)
    except ValueError:
        return False
    return all(text.isascii() and text.isprintable() and " " not in text for text in payee.addresses)
