"""Where the coins of a PSBT are derived: written into it, so that no node has to look for them."""

from __future__ import annotations

from contextlib import suppress

from assent._client.events import SearchingAddresses
from assent.events import Progress
from cluster.wallets.wallet import Wallet
from taproot import FURTHER, PsbtRefused, name_places

__all__ = ["placed"]


def placed(progress: Progress, wallet: Wallet, psbt: bytes) -> bytes:
    """The PSBT with the place of each of the wallet's coins; its reader says what is wrong with it."""
    known = {"next_receive": wallet.next_receive, "next_change": wallet.next_change}
    with suppress(PsbtRefused):
        psbt, missing = name_places(psbt, wallet.public, **known)
        if missing:
            progress(SearchingAddresses(FURTHER))
            psbt, _ = name_places(psbt, wallet.public, **known, further=FURTHER)
    return psbt
