"""Prepares the invitation of a receiver, which is a viewer that may ask for the invoices of one channel wallet."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from msgspec import structs

from assent._device.members.vacancies import check_names
from assent._device.members.voters import NodeVoter, Voter
from assent._device.policies.noted import notes_of_node
from cluster.errors import Refused, UsageError
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import Vacancy
from cluster.protocol.members.board import Board
from cluster.protocol.members.quorum import majority, quorum_of
from cluster.protocol.members.statements import Edits, OneWallet
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter

__all__ = ["check_nodes_read", "check_proposer", "keeping_wallet", "receiver_addition", "receiver_warnings"]


def receiver_addition(name: str, wallet: str, board: Board) -> Vacancy:
    """Return the vacancy for a receiver of this channel wallet, or of the only one. Raise UsageError if none fits."""
    check_names(name)
    return Vacancy((Seat("viewer", name, receives_for=_channel_wallet(wallet, board)),))


def keeping_wallet(vacancy: Vacancy, board: Board) -> Vacancy:
    """Return a vacancy in which the successor of a receiver is a receiver of the same wallet."""
    current = board.history.current
    known = {**current.former, **current.members}

    def inherited(seat: Seat) -> Seat:
        wallet = known[seat.replaces].receives_for if seat.replaces in known else None
        return seat if wallet is None else structs.replace(seat, receives_for=wallet)

    return dataclasses.replace(vacancy, seats=tuple(map(inherited, vacancy.seats)))


def check_nodes_read(voter: Voter, board: Board, edits: Edits) -> None:
    """Raise Refused if a change adds the first receiver, and a node may run release 14. Only a node can tell.

    That release cannot read the link, so it would also miss every later removal. It publishes no note.
    """
    if not isinstance(voter, NodeVoter) or not _adds_first(board, edits):
        return
    noted = {board.me, *notes_of_node(voter.node, board)}
    if older := [node.name for key, node in board.history.current.nodes.present.items() if key not in noted]:
        raise Refused(
            f"a receiver needs release 15 on every machine, and this node has not heard that from {', '.join(older)}; "
            "upgrade and start them and the coordinators (an air-gapped signer answers one bundle), and try again",
            code="version-mismatch",
        )


def check_proposer(voter: Voter, board: Board, edits: Edits) -> None:
    """Raise UsageError if a device that cannot run `check_nodes_read` proposes the first receiver."""
    if _adds_first(board, edits) and not isinstance(voter, NodeVoter):
        raise UsageError(
            "only a node knows whether all nodes can read this change; add the first receiver on a node",
            code="wrong-role",
        )


def receiver_warnings(board: Board, edits: Edits) -> Iterator[str]:
    """Yield what the proposer of a receiver must know."""
    if not any(member.receives_for for member in edits.added):
        return
    yield (
        "a receiver cannot spend, but it learns its wallet's descriptor: it can see that wallet's on-chain "
        "transactions for ever, even after its removal"
    )
    if exposed := _proving_wallets(board):
        yield (
            f"it can also learn the addresses of wallet {', '.join(exposed)}, since a change of members that no "
            "majority of the nodes signs carries that wallet as proof"
        )
    if _adds_first(board, edits):
        names = ", ".join(member.name for member in board.history.current.members.values())
        yield (
            f"check that these run version 0.15 or later: {names}; an older one would miss this change of members and "
            "all later ones, also removals, until it is upgraded"
        )


def _adds_first(board: Board, edits: Edits) -> bool:
    earlier = (member for epoch in board.history.current.line() for member in epoch.edits.added)
    return any(it.receives_for for it in edits.added) and not any(it.receives_for for it in earlier)


def _proving_wallets(board: Board) -> list[str]:
    """Return the wallets that a link has as its proof, or that a later one could have."""
    roster = board.history.current.roster
    proofs = (link.wallet for link in board.history.links.values() if link.wallet is not None)
    names = {decode(proof.charter, Charter).name for proof in proofs}
    names.update(it.name for it in board.current_charters() if quorum_of(it, roster) < majority(roster))
    return sorted(names)


def _channel_wallet(name: str, board: Board) -> OneWallet:
    charters = [charter for charter in board.charters.values() if is_channel_wallet(charter)]
    names = ", ".join(charter.name for charter in charters)
    fitting = [charter for charter in charters if name in {"", charter.name}]
    if not charters:
        raise UsageError(
            "a receiver needs a channel wallet, and this device has none; make one with `assent channel setup`, or "
            "run this on one of its nodes",
            code="no-channel-wallet",
        )
    if not fitting:
        raise UsageError(f"--wallet must name a channel wallet: {names}", code="no-channel-wallet")
    if len(fitting) > 1:
        raise UsageError(f"choose the receiver's wallet with --wallet: {names}", code="ambiguous-wallet")
    return fitting[0].name, digest(encode(fitting[0]))
