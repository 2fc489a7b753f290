"""What a bundle says about other nodes' refusals, and what an air-gapped signer's own refusal achieves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from cluster.protocol.board.votes import Votes, is_owners_refusal
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, Decision, Kind, Propose, SignedMessage, Verdict
from cluster.protocol.messages.spending.activity import Activity
from cluster.protocol.messages.spending.offline import Bundle, Reserved
from cluster.protocol.requests.fewest_acts import Stance, fewest_acts
from cluster.protocol.requests.precedents import labelled
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from policy.quorum import NO_DEMANDS

__all__ = ["asks_for_proof", "others_can_sign", "refusal_warnings"]


def asks_for_proof(messages: Iterable[Message]) -> bool:
    """Return True if the request among a bundle's messages is to sign a text."""
    requests = (message.body.request for message in messages if isinstance(message.body, Propose))
    with suppress(BadMessage):
        return any(carries_proof(open_inner(request, Kind.REQUEST)) for request in requests)
    return False


def refusal_warnings(
    request_id: bytes, bundle: Bundle, messages: Sequence[Message], roster: Roster
) -> tuple[str, ...]:
    """Return a line for each node whose owner, by the bundle's signed verdicts, refused its payment or a payee."""
    refused: dict[str, str] = {}
    with suppress(BadMessage):
        for message in (open_inner(signed, Kind.VERDICT) for signed in _verdicts(bundle, messages)):
            verdict, sender = message.body, roster.node(message.header.sender)
            assert isinstance(verdict, Verdict)
            if sender is None or message.header.request_id != request_id:
                continue
            if is_owners_refusal(verdict):
                refused[sender.name] = "this text" if asks_for_proof(messages) else "this payment"
            parties = tuple(refusal.party for refusal in verdict.report.refusals)
            for name in (node.name for node in roster.nodes if node.identity.startswith(parties)):
                refused.setdefault(name, "an earlier payment to the same payee")
    return tuple(labelled("elsewhere", f"{what} was refused on {name}") for name, what in refused.items())


def _verdicts(bundle: Bundle, messages: Iterable[Message]) -> Iterator[SignedMessage]:
    for body in (message.body for message in messages):
        if isinstance(body, Activity) and body.entries:
            yield from body.entries[0].verdicts
    for report in (open_inner(signed, Kind.RESERVED).body for signed in bundle.reserved):
        if isinstance(report, Reserved) and report.entry is not None:
            yield report.entry.verdict


def others_can_sign(subject: Subject, votes: Votes, roster: Roster, me: bytes) -> bool:
    """Return True if the other nodes' refusals and conditions leave a quorum without the node `me`."""
    stances = {name: Stance.of(verdict) for name, verdict in votes.verdicts(0).items()}
    stances[roster.name_of(me)] = Stance(Decision.REFUSE, (), NO_DEMANDS, NO_ID)
    still = fewest_acts(subject, roster, stances, ())
    return still is not None and not still.is_blocked and not still.names("suspended")
