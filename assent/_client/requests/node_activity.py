"""Asks the node beside a client for a wallet's recent signing requests. This needs no key."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial

from assent._client.members.known import node_beside
from assent.node import Node
from cluster.admin.signing.recent_verbs import FetchRecent, ListRecent
from cluster.errors import ClusterError, Waiting
from cluster.process.party import Party
from cluster.protocol.messages.codec import BadMessage, decode
from cluster.protocol.messages.spending.activity import ActivityEntry

__all__ = ["NodeActivity", "NodeAnswer", "ask_own_node"]

_WAIT_S = 1.0
_MAX_FETCHES = 16
_TURN_S = 0.1


class NodeAnswer(Enum):
    """What came of asking the node. UNPROVEN means that it has answered, but has not ruled out a rollback yet."""

    ABSENT = auto()
    SILENT = auto()
    LISTED = auto()
    UNPROVEN = auto()
    QUARANTINED = auto()


@dataclass(slots=True)
class NodeActivity:
    """The node's unverified entries, when it stored each request, and when its quarantine began, or 0."""

    answer: NodeAnswer = NodeAnswer.ABSENT
    entries: list[ActivityEntry] = field(default_factory=list)
    seen_ms: dict[bytes, int] = field(default_factory=dict)
    quarantined_ms: int = 0
    is_complete: bool = False
    has_timed_out: bool = False

    def note_check(self, quarantined_ms: int | None, *, is_settled: bool) -> None:
        """Take over the result of the node's rollback check."""
        if quarantined_ms is None:
            self.answer = NodeAnswer.LISTED if is_settled else NodeAnswer.UNPROVEN
        else:
            self.answer = NodeAnswer.QUARANTINED
            self.quarantined_ms = quarantined_ms


def ask_own_node(
    party: Party,
    wallet_id: bytes,
    is_wanted: Callable[[bytes, bytes], bool],
    *,
    own: bool,
    is_brief: bool = False,
    meanwhile: Callable[[], None] | None = None,
) -> NodeActivity:
    """Return the requests of this client if `own`, and otherwise those of the others.

    `is_wanted` gets a request's id, and its txid or empty bytes if it is unsigned. `is_brief` waits a quarter as long.
    `meanwhile` is called again and again while a reply is awaited.
    """
    activity = NodeActivity()
    try:
        if (datadir := node_beside(party.datadir)) is not None:
            query = ListRecent(wallet_id, party.part.identity, own)
            _ask(Node(datadir), query, is_wanted, activity, _WAIT_S / 4 if is_brief else _WAIT_S, meanwhile)
    except (ClusterError, BadMessage, ValueError) as error:
        activity.has_timed_out = isinstance(error, Waiting)
        if activity.answer is not NodeAnswer.QUARANTINED:
            activity.answer = NodeAnswer.SILENT
    return activity


def _ask(
    node: Node,
    query: ListRecent,
    is_wanted: Callable[[bytes, bytes], bool],
    activity: NodeActivity,
    wait_s: float,
    meanwhile: Callable[[], None] | None,
) -> None:
    listed = _reply_to(partial(node._call, query, wait_s), meanwhile)
    activity.note_check(listed.quarantined_ms, is_settled=listed.is_settled)
    for request_id, txid, at_ms in listed.requests:
        if is_wanted(bytes.fromhex(request_id), bytes.fromhex(txid)):
            activity.seen_ms[bytes.fromhex(request_id)] = at_ms
    for _ in range(_MAX_FETCHES if activity.seen_ms else 0):
        missing = activity.seen_ms.keys() - {entry.request_id for entry in activity.entries}
        fetch = FetchRecent(query.wallet_id, b"".join(missing))
        reply = _reply_to(partial(node._call, fetch, wait_s), meanwhile)
        activity.entries += (decode(bytes.fromhex(entry), ActivityEntry) for entry in reply.entries)
        if not reply.more:
            break
    activity.is_complete = True


def _reply_to[Reply](call: Callable[[], Reply], meanwhile: Callable[[], None] | None) -> Reply:
    if meanwhile is None:
        return call()
    from concurrent.futures import ThreadPoolExecutor, wait  # imported late: only the service needs it

    with ThreadPoolExecutor(1) as thread:
        reply = thread.submit(call)
        while not wait([reply], _TURN_S).done:
            meanwhile()
        return reply.result()
