"""A node's storage of the data needed to refund Lightning swaps, so that a refund survives the loss of a client."""

from __future__ import annotations

from itertools import islice

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message, WrongParty, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.swaps import PAGE, SwapsAsk, SwapsRelay, SwapsReply
from cluster.protocol.requests.query_limit import QueryLimit
from cluster.protocol.requests.request_store import HasQuota
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import NO_REPLIES, Judge


def store_swaps(judge: Judge, subject: Subject, turn: Turn, *, is_signed: bool) -> None:
    """Store the refund data of a request's Lightning swaps and, if `is_signed`, mark their invoices as used."""
    if subject.spend.swaps:
        facts, wallet_id = judge.facts(subject, NO_REPLIES, turn.now), subject.wallet.wallet_id
        for entry in judge.swaps.new_records(facts, wallet_id, turn.now.wall_ms, is_signed=is_signed):
            turn.store(entry, wallet_id)


class SwapHandler:
    """Answers clients' queries for swap refund data, with an hourly rate limit per client."""

    def __init__(self, roster: Roster, judge: Judge, request_store: HasQuota) -> None:
        self._roster, self._judge, self._tries = roster, judge, QueryLimit(request_store)

    def receive(self, message: Message, turn: Turn) -> None:
        """Reply to a relayed query with one page of swap terms."""
        assert isinstance(message.body, SwapsRelay)
        inner = open_inner(message.body.letter, Kind.SWAPS_ASK)
        header, query = inner.header, inner.body
        assert isinstance(query, SwapsAsk)
        if self._roster.client(header.sender) is None or header.cluster_id != self._roster.cluster_id:
            raise WrongParty("request-stranger", "the query is not from an enrolled client", header.sender)
        if self._judge.suspensions.fault(header.sender, header.wallet_id):
            return
        if header.expires_at_ms < turn.now.wall_ms or not self._tries.try_acquire(
            header.sender, turn.now.wall_ms
        ):
            return
        terms = islice(self._judge.swaps.terms_of(header.wallet_id), query.skip, query.skip + PAGE)
        reply = SwapsReply(header.sender, query.skip, tuple(terms))
        turn.send_about(header, Kind.SWAPS_SAID, message.header.sender, reply)
