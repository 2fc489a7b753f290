"""Notes on this machine that a loop out's first claim is recorded, and still waits for the state store.

The store may confirm it many blocks later. The note then proves that the preimage is still secret, so the claim can be
given up. It is no record, because a standby cannot know whether the writer went on to broadcast.
"""

from __future__ import annotations

from contextlib import closing

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import open_loops
from assent._client.payments.all_wallets import AllWallets
from cluster.io.presence import exists, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import fsync_directory, write_private
from cluster.process.party import opened
from cluster.protocol.records.client.loop_outs import LoopOutRecord

__all__ = ["UnsentNote", "delete_unsent_notes", "has_claims_out", "may_be_revealed", "must_follow_claims"]


class UnsentNote:
    """The empty file `unsent-claim-ID`. Change it only under the client's lock."""

    def __init__(self, ledger: Ledger, payment_id: bytes) -> None:
        assert ledger.party is not None  # only a client has loop outs
        self._path = ledger.party.datadir.path / f"unsent-claim-{payment_id.hex()}"

    def is_written(self) -> bool:
        """Return True if the note is there."""
        return exists(self._path)

    def write(self) -> None:
        """Write the note, before the claim is recorded."""
        write_private(self._path, b"")

    def delete(self) -> None:
        """Delete the note durably, before the claim is broadcast."""
        if self.is_written():
            self._path.unlink()
            fsync_directory(self._path.parent)


def may_be_revealed(ledger: Ledger, loop: LoopOutRecord) -> bool:
    """Return True if a claim of this loop out may have been broadcast."""
    return len(loop.claims) > 1 or (bool(loop.claims) and not UnsentNote(ledger, loop.payment).is_written())


def has_claims_out(ledger: Ledger) -> bool:
    """Return True if a claim may need a higher fee, so that whoever drives it must not wait for the state store."""
    return any(may_be_revealed(ledger, loop) and not loop.returned for loop in open_loops(ledger.book))


def must_follow_claims(datadir: DataDir) -> bool:
    """Return True if `has_claims_out` holds for any wallet of a client."""
    with opened(datadir, "client") as party, closing(AllWallets(party, wallets_of_client(party))) as wallets:
        return any(has_claims_out(ledger) for _, ledger in wallets)


def delete_unsent_notes(datadir: DataDir) -> None:
    """Delete all notes because the log was replaced. Another writer may have broadcast those claims."""
    for path in paths_in(datadir.path, "unsent-claim-*"):
        path.unlink()
        fsync_directory(datadir.path)
