"""Fetches what a wallet needs to receive: missing acknowledgements, and a later client's or viewer's addresses."""

from __future__ import annotations

from dataclasses import replace
from threading import Thread

from assent._client.addresses.lane_request import fetch_lanes
from assent._client.datadir.records import wallets_of_client
from assent._client.new_wallets.wallet_import import complete_wallets, take_common_wallets
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent.events import Progress, ignore
from assent.service.events import WalletCompleted
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys

__all__ = ["start_completing"]

_LONGEST_RETRY_S = 10.0


def start_completing(progress: Progress, datadir: DataDir, keys: Keys) -> None:
    """Start a thread that asks the coordinators again and again, and ends when every wallet can receive."""
    Thread(target=_complete_all, args=(progress, datadir, keys), name="completing", daemon=True).start()


def _complete_all(progress: Progress, datadir: DataDir, keys: Keys) -> None:
    retry = Retry(_LONGEST_RETRY_S)
    while True:
        try:
            if _try_once(progress, datadir, keys):
                return
        except Exception as error:
            retry.report(progress, ServiceTrouble.of("acknowledgements", error))
        retry.postpone()
        retry.wait()


def _try_once(progress: Progress, datadir: DataDir, keys: Keys) -> bool:
    """Return True if every wallet can receive."""
    with opened(datadir, "client") as party:
        book = wallets_of_client(party)
        incomplete = [wallet for wallet in book.by_id.values() if not wallet.may_receive]
        party.leave()
        client = ClientSession(progress, party, keys, book)
        if party.receiver and not book.by_id:  # more of the wallet's nodes may have had to approve it
            return bool(take_common_wallets(client))
        completed = complete_wallets(client) if incomplete else []
        has_lanes = fetch_lanes(replace(client, progress=ignore))
    for name in completed:
        progress(WalletCompleted(name))
    return has_lanes and len(completed) == len(incomplete)
