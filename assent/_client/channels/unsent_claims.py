"""Notes on this machine that a loop out's first claim is recorded, and still waits for the state store.

The store may confirm it many blocks later. The note then proves that the preimage is still secret, so the claim can be
given up. It is no record, because a standby cannot know whether the writer went on to broadcast.
"""

from __future__ import annotations

from assent._client.payment_state.ledger import Ledger
from cluster.io.storage.files import fsync_directory, write_private
from cluster.protocol.records.loop_outs import LoopOutRecord

__all__ = ["UnsentNote", "may_be_revealed"]


class UnsentNote:
    """The empty file `unsent-claim-ID`. Change it only under the client's lock."""

    def __init__(self, ledger: Ledger, payment_id: bytes) -> None:
        assert ledger.party is not None  # only a client has loop outs
        self._path = ledger.party.datadir.path / f"unsent-claim-{payment_id.hex()}"

    def exists(self) -> bool:
        """Return True if the note is there."""
        return self._path.exists()

    def write(self) -> None:
        """Write the note, before the claim is recorded."""
        write_private(self._path, b"")

    def delete(self) -> None:
        """Delete the note durably, before the claim is broadcast."""
        if self.exists():
            self._path.unlink()
            fsync_directory(self._path.parent)


def may_be_revealed(ledger: Ledger, loop: LoopOutRecord) -> bool:
    """Return True if a claim of this loop out may have been broadcast."""
    return len(loop.claims) > 1 or (bool(loop.claims) and not UnsentNote(ledger, loop.payment).exists())
