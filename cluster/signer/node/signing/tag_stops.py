"""Makes a node obey its clients' revocations and withdrawals, in the requests that are open."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.requests.precedents import coins_in
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.requests.stopped_tags import STOP_CODES, stop_codes
from cluster.signer.node.requests.tickets import Tickets


def obey_tag_stops(board: Board, tickets: Tickets, verdicts: Verdicts) -> None:
    """Judge the open requests again whenever a new stop names one of their tags."""

    def refuse_stopped(stops: Sequence[Kept], turn: Turn) -> None:
        for ticket in tickets.live():
            subject = ticket.subject
            codes = stop_codes(board, subject.client, subject.tags, turn.now)
            if codes and ticket.judgement.decision is not Decision.REFUSE:
                verdicts.again(ticket, turn, codes[0])
            if codes and ticket.signed:  # an air-gapped signer has counted it
                tickets.paid_payees.note_stopped(coins_in(subject.spend), ticket.wallet_id, turn)

    board.watch(STOP_CODES, refuse_stopped)
