"""Fetches the payments that a client's log lacks, before a command lists or names them."""

from __future__ import annotations

from assent._client.payments.commands.missed_requests import record_missed
from assent._client.payments.repeats.other_clients import look_at_other_clients
from assent._client.requests.lost_requests import NodeAnswer, find_lost_requests
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet

__all__ = ["look_for_payments"]


def look_for_payments(client: ClientSession | None, wallet: SyncedWallet) -> bool:
    """Ask the own node, and with `client` every coordinator, for all requests that this client's log lacks.

    Return False if the wallet has other clients and neither was there to be asked.
    """
    party = wallet.ledger.party
    if party is None or party.roster is None or party.config.role != "client":
        return True
    lost = find_lost_requests(client, wallet)
    record_missed(wallet.ledger, lost)
    is_asked = lost.node not in (NodeAnswer.ABSENT, NodeAnswer.SILENT) or client is not None
    if is_asked:
        look_at_other_clients(client, wallet)
    return is_asked or not party.roster.has_had_several_clients
