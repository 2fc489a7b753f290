"""Describe a PSBT for display, using what this device knows of its wallets."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.session import requests_for
from assent._client.syncing.present import present_at
from cluster.devices.replaced import signed_before
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.lock_words import Present
from policy.profile.spend_words import Earlier, Unusual, odd_fee
from taproot import Network, PsbtFacts, inspect_psbt

__all__ = ["Inspection", "inspect", "inspect_with_wallets"]


@dataclass(frozen=True, slots=True)
class Inspection:
    """A PSBT's content, and the warnings about it."""

    facts: PsbtFacts
    unusual: Unusual


def inspect(psbt: bytes, network: Network, datadir: DataDir | None, wallet_name: str) -> Inspection:
    """Parse a PSBT for display. Raise PsbtRefused if it is malformed.

    If `datadir` belongs to a client, the result also marks the wallet's own inputs and change outputs. It then
    also lists any transactions signed earlier that spend the same coins.
    """
    replaces, present = tuple[Earlier, ...](), Present(wall_ms=now().wall_ms)
    if datadir is not None and read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            book = wallets_of_client(party)
            entries = (wallet_of(book, wallet_name),) if wallet_name else book.wallets.values()
            wallets = [entry.wallet for entry in entries if entry.wallet is not None]
            facts = inspect_with_wallets(psbt, network, wallets)
            present = present_at(datadir, wallets[0], facts.locktime) if wallets else present
            txids = {bytes.fromhex(coin.outpoint[:64])[::-1] for coin in facts.inputs}
            replaces = signed_before(requests_for(party, book, txids), facts)
    else:
        facts = inspect_psbt(psbt, network)
    fee_warning = "" if facts.fee_sats is None else odd_fee(facts.fee_sats, facts.sent_sats, facts.vsize)
    return Inspection(facts, Unusual(network, facts.locks, fee_warning, replaces, present))


def inspect_with_wallets(psbt: bytes, network: Network, wallets: Iterable[Wallet]) -> PsbtFacts:
    """Parse a PSBT, and mark the inputs and outputs that belong to a wallet.

    The wallet used is the first in `wallets` that owns an input of the PSBT.
    """
    facts = inspect_psbt(psbt, network)
    for wallet in wallets:
        if not any(coin.path for coin in facts.inputs):
            facts = inspect_psbt(
                psbt, network, wallet.public, next_receive=wallet.next_receive, next_change=wallet.next_change
            )
    return facts
