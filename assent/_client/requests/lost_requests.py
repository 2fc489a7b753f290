"""Finds the requests that this client's key has signed and that its log lacks, as after a restore from a backup.

It asks every coordinator, since the first to answer may be a spare that has seen nothing. It stops at the first page
that has nothing new, so an intact client fetches one page.
"""

from __future__ import annotations

from dataclasses import dataclass

from assent._client.payment_state.database.listed_spends import ListedSpend, store_missed_notes
from assent._client.requests.activity import (
    TimedQuestion,
    WalletActivity,
    fetch_own_requests,
    scanned_wallet,
    verified,
)
from assent._client.requests.node_activity import NodeAnswer, ask_own_node
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.devices.queries.activity import ListedRequest

__all__ = ["LostRequests", "NodeAnswer", "find_lost_requests"]


@dataclass(frozen=True, slots=True)
class LostRequests:
    """The verified on-chain requests, open or signed, oldest first. `answered` and `silent` name coordinators."""

    requests: tuple[ListedRequest, ...]
    answered: tuple[str, ...]
    silent: tuple[str, ...]
    node: NodeAnswer
    quarantined_ms: int = 0
    """When the node's quarantine began, or 0."""


def find_lost_requests(
    client: ClientSession | None, wallet: SyncedWallet, timed: TimedQuestion | None = None
) -> LostRequests:
    """Ask the node beside the client and, if `client` is given, every coordinator. A silent one raises nothing.

    The requests that can still be mined are stored, so that their coins are avoided and the signed ones are listed.
    """
    ledger, party = wallet.ledger, wallet.ledger.party
    assert party is not None  # only a client makes requests
    roster, scanned = party.need_roster(), scanned_wallet(wallet)

    def is_lost(request_id: bytes) -> bool:
        return not wallet.book.rows("SELECT 1 FROM payment_request WHERE id = ?", request_id)

    listed = WalletActivity((), is_complete=False, silent=tuple(entry.name for entry in roster.coordinators))
    if client is not None:
        listed = fetch_own_requests(client, scanned, is_lost, timed, wallet.meanwhile)
    node = ask_own_node(
        party,
        ledger.wallet_id,
        lambda request_id, _: is_lost(request_id),
        own=True,
        meanwhile=wallet.meanwhile,
    )
    requests = [*listed.requests, *verified(node.entries, scanned, roster, node.seen_ms, wallet.meanwhile)]
    requests.sort(key=lambda request: request.transaction is not None)  # the last one of each id counts
    own = {it.subject.request_id: it for it in requests if it.subject.client == party.part.identity}
    lost: list[ListedRequest] = []
    if own:
        with ledger.locked():  # this indexes what another command has stored and sent meanwhile
            lost = sorted((own[key] for key in own if is_lost(key)), key=lambda request: request.seen_ms)
    now_ms = ledger.now_ms()
    spends = [ListedSpend.of(request, roster.name_of(party.part.identity), now_ms) for request in lost]
    store_missed_notes(wallet.book, spends)
    ledger.index.listed.store(spends, now_ms, has_all_unsigned=listed.is_complete and not listed.silent)
    answered = tuple(entry.name for entry in roster.coordinators if entry.name not in listed.silent)
    return LostRequests(tuple(lost), answered, listed.silent, node.answer, node.quarantined_ms)
