"""Add derivation paths to a PSBT, so that the nodes need not search for them."""

from __future__ import annotations

from contextlib import suppress

from assent._client.events import SearchingAddresses
from assent.events import Progress
from cluster.protocol.wallets.wallet import Wallet
from taproot import FURTHER, PsbtRefused, name_places

__all__ = ["with_derivations"]


def with_derivations(progress: Progress, wallet: Wallet, psbt: bytes) -> bytes:
    """Add the derivation paths of the wallet's own coins to a PSBT. An invalid PSBT is returned unchanged."""
    next_indexes = {"next_receive": wallet.next_receive, "next_change": wallet.next_change}
    with suppress(PsbtRefused):
        psbt, missing = name_places(psbt, wallet.public, **next_indexes)
        if missing:
            progress(SearchingAddresses(FURTHER))
            psbt, _ = name_places(psbt, wallet.public, **next_indexes, further=FURTHER)
    return psbt
