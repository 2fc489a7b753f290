"""Prepares the invitation of a receiver, which is a viewer that may ask for the invoices of one channel wallet."""

from __future__ import annotations

import dataclasses

from assent._device.members.vacancies import check_names
from assent._device.members.voters import NodeVoter, Voter
from assent._device.policies.noted import notes_of_node
from cluster.errors import Refused, UsageError
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import Vacancy
from cluster.protocol.members.board import Board
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.tails import SEAT_RECEIVES, TAIL_REVISION, OneWallet
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["check_nodes_read", "keeping_wallet", "receiver_addition"]


def receiver_addition(name: str, wallet: str, board: Board) -> Vacancy:
    """Return the vacancy for a receiver of this channel wallet, or of the only one. Raise UsageError if none fits."""
    check_names(name)
    return Vacancy((_for_wallet(Seat("viewer", name), _channel_wallet(wallet, board)),))


def keeping_wallet(vacancy: Vacancy, board: Board) -> Vacancy:
    """Return a vacancy in which the successor of a receiver is a receiver of the same wallet."""
    current = board.history.current
    known = {**current.former, **current.members}

    def inherited(seat: Seat) -> Seat:
        wallet = known[seat.replaces].receives_for if seat.replaces in known else None
        return seat if wallet is None else _for_wallet(seat, wallet)

    return dataclasses.replace(vacancy, seats=tuple(map(inherited, vacancy.seats)))


def check_nodes_read(voter: Voter, board: Board, edits: Edits) -> None:
    """Raise Refused if a change adds the first receiver, and a node may run release 14. Only a node can tell.

    That release cannot read the link, so it would also miss every later removal. It publishes no note.
    """
    if not isinstance(voter, NodeVoter) or not any(member.receives_for for member in edits.added):
        return
    if any(member.receives_for for epoch in board.history.current.line() for member in epoch.edits.added):
        return
    noted = {board.me, *notes_of_node(voter.node, board)}
    if older := [node.name for key, node in board.history.current.nodes.present.items() if key not in noted]:
        raise Refused(
            f"a receiver needs release 15 on every machine, and this node has not heard that from {', '.join(older)}; "
            "upgrade and start them and the coordinators (an air-gapped signer answers one bundle), and try again",
            code="version-mismatch",
        )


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


def _for_wallet(seat: Seat, wallet: OneWallet) -> Seat:
    return SEAT_RECEIVES.put(seat, wallet, [TAIL_REVISION])
