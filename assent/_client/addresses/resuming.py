"""Lets programs use a wallet of a recovered client or a successor; see `assent._client.held_programs`."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from assent._client.addresses.addresses import gap_start
from assent._client.held_programs import is_held
from assent._client.records import wallet_of, wallets_of_client
from assent._client.state import KnownWallet, synced_wallet
from assent.events import Progress
from cluster.errors import Refused, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.journal import AddressRecord
from cluster.protocol.records.own import ProgramsResumed
from taproot import RECEIVE

__all__ = ["Resumed", "resume_programs"]


class Resumed(Struct, frozen=True):
    """Programs may use `wallet`, and get no address below `next_index`. `still_held` names those that they may not."""

    wallet: str
    next_index: int
    still_held: tuple[str, ...]


def resume_programs(
    progress: Progress, datadir: DataDir, name: str, next_index: int, confirm: Callable[[], bool]
) -> Resumed:
    """Store that the addresses below `next_index` were handed out, and let programs go on. This can be repeated.

    `confirm` asks the owner to accept that earlier keys are forgotten. Raise Refused if the owner does not, and
    UsageError if the index is beyond the gap limit.
    """
    with opened(datadir, "client") as party:
        entry = wallet_of(wallets_of_client(party), name)
        with synced_wallet(progress, datadir, KnownWallet.of(entry), party) as wallet:
            ledger, book = wallet.ledger, wallet.book
            end = book.wallet.gap_end(RECEIVE, next_receive=gap_start(entry, book))
            if next_index > end:
                wallet.online()  # without a sync, the gap starts too early
                raise UsageError(
                    f"--next-index {next_index} is beyond the gap limit, which ends at {end}; if that many "
                    f"addresses were handed out, first run `assent address --used {next_index}`",
                    code="index-beyond-gap",
                )
            if is_held(ledger.client_wallets(), ledger.wallet_id) and not confirm():
                raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
            skipped = [AddressRecord(ledger.now_ms(), next_index - 1)] if next_index else []
            ledger.append([*skipped, ProgramsResumed(ledger.now_ms())])
            with book.writing():
                book.scans.recheck_handed_out()
            wallets, first = ledger.client_wallets(), max(ledger.used.next_address, book.next_index(RECEIVE))
    held = (other for other, known in wallets.wallets.items() if is_held(wallets, known.charter.wallet_id))
    return Resumed(entry.charter.name, first, tuple(held))
