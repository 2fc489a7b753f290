"""Limits on a rescue coordinator, which may coordinate only a rescue: a sweep of all funds to the rescue
address.

A rescue must work when none of the roster's coordinators is left. A node's owner may therefore name another
roster member to coordinate, and the node accepts that member's messages for rescues only.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, open_inner
from cluster.protocol.messages.kinds import (
    Busy,
    Gone,
    Hello,
    Kind,
    NonceRequest,
    PersonRelay,
    Propose,
    SignedMessage,
)
from cluster.protocol.messages.spending.offline import BundleReply, Reserve
from cluster.protocol.messages.spending.signing import Final, Order
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.tickets import Tickets
from policy.judging.rescuing import is_rescue
from taproot import Spend

_NODE_RELAY_KINDS = frozenset(
    {
        Kind.CLOCK_RELAY,
        Kind.BEATS,
        Kind.HEAD_RELAY,
        Kind.ACTIVITY,
        Kind.MEMBERS,
        Kind.BOARD,
    }
)
"""Kinds that only relay other members' signed messages, which a rescue coordinator may also send."""


def may_rescue(judge: Judge, wallet_id: bytes, spend: Spend) -> bool:
    """Return True if the spend is a sweep to the policy's rescue address. That alone does not approve it."""
    profile = judge.profiles.profile_for(wallet_id)
    return profile is not None and is_rescue(profile, spend)


def check_asker(roster: Roster, inner: Message) -> None:
    """Raise BadMessage unless the request is for this cluster and its sender is a client or node in the roster."""
    if roster.role_of(inner.header.sender) not in {"client", "node"}:
        raise WrongParty(
            "request-stranger", "the request is not from an enrolled client", inner.header.sender
        )
    if inner.header.cluster_id != roster.cluster_id:
        raise BadMessage("letter-cluster", "the request belongs to another cluster")


def may_ask(roster: Roster, judge: Judge, subject: Subject) -> bool:
    """Return True if the sender may make this request. A client may request any spend, and a node only a sweep
    to the rescue address (in case all clients are lost).
    """
    return roster.client(subject.client) is not None or may_rescue(
        judge, subject.wallet.wallet_id, subject.spend
    )


class RescueGate:
    """Filters the messages of a stand-in coordinator that may only coordinate a sweep to the rescue address."""

    def __init__(self, judge: Judge, wallets: Mapping[bytes, Wallet], tickets: Tickets) -> None:
        self._judge = judge
        self._wallets = wallets
        self._tickets = tickets

    def check(self, message: Message) -> None:
        """Raise BadMessage if a rescue-only coordinator sends more than an emergency sweep needs."""
        if message.header.kind in _NODE_RELAY_KINDS:
            return
        match message.body:
            case Hello() | Busy() | Gone() | BundleReply():
                return
            case Propose(request=request):
                self._check_proposal(request)
            case NonceRequest() | Order() | Final() | PersonRelay() | Reserve():
                self._check_request(message.header.request_id)
            case _:
                raise _refusal(f"a {message.header.kind.name} message")

    def _check_proposal(self, request: SignedMessage) -> None:
        inner = open_inner(request, Kind.REQUEST)
        wallet = self._wallets.get(inner.header.wallet_id)
        if wallet is None:
            return  # the request is refused later for its unknown wallet
        try:
            spend = parse_request(wallet, inner).spend
        except BadRequest as bad:
            raise _refusal(f"an invalid request ({bad.code})") from None
        if not may_rescue(self._judge, wallet.wallet_id, spend):
            raise _refusal("a spend other than an emergency sweep to the policy's rescue address")

    def _check_request(self, request_id: bytes) -> None:
        ticket = self._tickets.whole.get(request_id)
        if ticket is None:
            return  # unknown or ended, so nothing can be signed
        subject = ticket.subject
        if not may_rescue(self._judge, subject.wallet.wallet_id, subject.spend):
            raise _refusal("a message about a spend other than an emergency sweep to the rescue address")


def _refusal(what: str) -> BadMessage:
    return BadMessage("rescue-only", f"a rescue coordinator may not send {what}")
