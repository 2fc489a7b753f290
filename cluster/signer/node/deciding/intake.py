"""Decides whether a node takes a request at all. One that it does not take is answered, and nothing is stored."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from cluster.protocol.machine.turn import About, Turn
from cluster.protocol.messages.codec import Message, open_inner
from cluster.protocol.messages.kinds import (
    NO_ID,
    Busy,
    Decision,
    Kind,
    SignedMessage,
)
from cluster.protocol.requests.bad_request import NOT_A_MEMBER, BadRequest
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.request_store import Purpose
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import PROOFS_UNSUPPORTED, Judge
from cluster.signer.node.deciding.own_refusals import bare_verdict
from cluster.signer.node.deciding.request_stops import RequestStops
from cluster.signer.node.deciding.rescue_gate import check_asker, may_ask
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.requests.ticket import State, TicketTrace
from cluster.signer.node.requests.tickets import Tickets

PROOFS_FEATURE = "proofs"


class Intake:
    """Checks the requests that coordinators propose, and hands the valid ones to `Verdicts`."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        tickets: Tickets,
        verdicts: Verdicts,
        stops: RequestStops,
        load_proofs: Callable[[], bool],
    ) -> None:
        self._roster = roster
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self._tickets = tickets
        self._verdicts = verdicts
        self._stops = stops
        self._load_proofs = load_proofs
        """Loads the code for proofs, and returns False if that fails."""

    def propose(
        self, message: Message, request: SignedMessage, turn: Turn, *, silently: bool = False
    ) -> None:
        """Parse, store and evaluate a new request, and send the verdict unless `silently` is set. For a known
        request, send its verdict again.
        """
        inner = open_inner(request, Kind.REQUEST)
        coordinator = message.header.sender
        if self._roster.standing(inner.header.sender).is_gone:  # the coordinator may not know that yet
            self._send_unstored(inner.header, coordinator, (NOT_A_MEMBER,), turn)
            return
        check_asker(self._roster, inner)
        wallet = self._wallets.get(inner.header.wallet_id)
        if wallet is None and self._roster.first.node(self._me):
            self._send_unstored(inner.header, coordinator, ("request-wallet",), turn)
            return
        if wallet is None or not wallet.may_sign:
            # others may learn first that the wallet is ready, or that this newcomer holds a share of it
            self._busy(inner, coordinator, 2_000, turn)
            return
        known = self._tickets.whole.get(inner.header.request_id)
        if known is not None:
            self._verdicts.judge_again(known, turn)
            self._verdicts.send_verdict(known, coordinator, turn)
            return
        ended = self._tickets.trace(inner.header.request_id)
        if ended is not None:
            self.send_ended(ended, coordinator, turn)
            return
        if inner.header.expires_at_ms < turn.now.wall_ms:
            self._send_unstored(inner.header, coordinator, ("request-expired",), turn)
            return
        if self._tickets.crowded(inner.header.sender, turn.now.wall_ms, Purpose.of(inner)):
            self._busy(inner, coordinator, 60_000, turn)
            return
        try:
            subject = self._parse(wallet, inner)
        except BadRequest as bad:
            self._send_unstored(inner.header, coordinator, (bad.code,), turn)
            return
        ticket = self._tickets.take(subject, inner, turn)
        self._stops.judge_new(ticket, turn)
        if not silently:
            self._verdicts.speak(ticket, coordinator, turn)

    def _parse(self, wallet: Wallet, request: Message) -> Subject:
        """Parse a request. Raise BadRequest if it is invalid, or is not one for this node or from this sender."""
        if carries_proof(request) and not self._load_proofs():
            raise BadRequest(PROOFS_UNSUPPORTED, "this node lacks the code for proofs")
        subject = parse_request(wallet, request)
        if wallet.charter.participant(self._me) not in subject.route.nodes:
            raise BadRequest("request-leaf", "this node has no key in that leaf")
        if not may_ask(self._roster, self._judge, subject):
            raise BadRequest("request-stranger", "a node may request only a rescue")
        return subject

    def send_ended(self, ended: TicketTrace, coordinator: bytes, turn: Turn) -> None:
        """Refuse an ended request, unless it is a booked payment, whose approval other members may need."""
        is_booked = ended.state == State.BOOKED and ended.wallet_id in self._tickets.booked
        codes = self._tickets.booked[ended.wallet_id].codes(ended) if is_booked else ended.codes
        decision = Decision.APPROVE if is_booked and not codes else Decision.REFUSE
        codes = ended.judged if decision is Decision.APPROVE else codes
        self._send_unstored(ended, coordinator, codes, turn, ended.spend_id, ended.policy_digest, decision)

    def _send_unstored(
        self,
        about: About,
        coordinator: bytes,
        codes: tuple[str, ...],
        turn: Turn,
        spend_id: bytes = NO_ID,
        policy_digest: bytes = NO_ID,
        decision: Decision = Decision.REFUSE,
    ) -> None:
        """Answer a request that is invalid, unknown here or already ended, without storing anything."""
        verdict = bare_verdict(decision, codes, spend_id, policy_digest, turn)
        turn.send_about(about, Kind.VERDICT, coordinator, verdict)

    def _busy(self, inner: Message, coordinator: bytes, retry_after_ms: int, turn: Turn) -> None:
        turn.send_about(inner.header, Kind.BUSY, coordinator, Busy(retry_after_ms))
