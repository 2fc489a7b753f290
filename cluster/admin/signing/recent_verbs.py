"""The read-only requests with which a client asks the node beside it for a wallet's recent signing requests.

The client first gets the ids, and then fetches only those that are new to it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct

from cluster.admin.control.request_fields import Flag, Hex, Id, Json
from cluster.admin.control.requests import Request
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.payment_orders import carries_order
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.recent import RecentRequest
from taproot.txids import txid_of

if TYPE_CHECKING:
    from cluster.signer.node.node import Node

__all__ = ["FetchRecent", "ListRecent", "RecentEntries", "RecentIds", "answer_request"]

MAX_OPEN = 256
"""How many of the newest unsigned requests are listed."""

REPLY_BYTES = 2 * 1024 * 1024
"""No entry is added to a reply that has this size."""


class RecentIds(Struct, frozen=True):
    """Each request's id, its txid (internal order, "" while unsigned) and when the node stored it.

    `is_settled` is False until the node knows that its own log is no old copy. `quarantined_ms` is when it
    found that it is one.
    """

    requests: list[tuple[str, str, int]]
    quarantined_ms: int | None
    is_settled: bool


class RecentEntries(Struct, frozen=True):
    """Encoded `ActivityEntry` values in hex. `more` is True if some were left out for their size."""

    entries: list[str]
    more: bool


class ListRecent(Request[RecentIds], frozen=True, tag="list-recent"):
    """List a wallet's open and recently signed on-chain requests: with `own` those of `client`, else all others."""

    wallet_id: Id
    client: Id
    own: Flag


class FetchRecent(Request[RecentEntries], frozen=True, tag="fetch-recent"):
    """Get listed requests by their concatenated ids."""

    wallet_id: Id
    ids: Hex


def answer_request(node: Node, json: Json, now: Now) -> Struct:
    """Parse and answer one of the requests above."""
    if json["do"] == ListRecent.verb():
        return _list(node, ListRecent.from_json(json), now)
    return _fetch(node, FetchRecent.from_json(json), now)


def _list(node: Node, query: ListRecent, now: Now) -> RecentIds:
    recent = [
        item for item in _recent(node, query.wallet_id, now) if (item.client == query.client) == query.own
    ]
    rows = [(item.request_id.hex(), "", item.at_ms) for item in recent if item.final is None][-MAX_OPEN:]
    rows += (
        (item.request_id.hex(), txid_of(item.final.transaction).hex(), item.at_ms)
        for item in recent
        if item.final is not None
    )
    quarantine = node.heads.quarantine
    return RecentIds(rows, None if quarantine is None else quarantine.at_ms, node.heads.settled)


def _fetch(node: Node, query: FetchRecent, now: Now) -> RecentEntries:
    wanted = {query.ids[start : start + 32] for start in range(0, len(query.ids), 32)}
    entries: list[str] = []
    size = 0
    for item in _recent(node, query.wallet_id, now):
        if item.request_id in wanted:
            if size >= REPLY_BYTES:
                return RecentEntries(entries, more=True)
            entries.append(encode(item.entry()).hex())
            size += len(entries[-1])
    return RecentEntries(entries, more=False)


def _recent(node: Node, wallet_id: bytes, now: Now) -> list[RecentRequest]:
    tickets = node.signing.tickets
    unsigned = (
        RecentRequest(ticket.request_id, ticket.letter.header.sender, ticket.made_at_ms, ticket.request)
        for ticket in tickets.live()
        if ticket.wallet_id == wallet_id
        and ticket.expires_at_ms >= now.wall_ms
        and not carries_order(ticket.letter)
        and not carries_proof(ticket.letter)
    )
    return [*tickets.recently_signed.of(wallet_id), *unsigned]
