"""The proof that we have revoked a commitment, which a peer gives when our records are older than its own (BOLT 2)."""

from __future__ import annotations

from lightning.bolt3 import commitment, scripts
from lightning.bolt3.tx import Tx
from lightning.book import BOOK_TAG, ProvenLock, Purpose, check_proven
from lightning.duties import our_commitment
from lightning.log.commitments import point_of_secret
from lightning.log.state import Channel
from lightning.values import Bytes32, Refusal, Value

STATE_OLD = "channel-state-old"
"""The tag of a refusal to use a commitment that is proven revoked."""


class RevocationProof(Value, frozen=True, tag="revocation-proof"):
    """A per-commitment secret of ours with its lock. It is not secret: members open it only to give it to the peer."""

    channel: Bytes32
    secret: Bytes32
    proven: ProvenLock

    @property
    def number(self) -> int:
        """The number of the commitment. That one and all before it are revoked."""
        return self.proven.lock.number


def check_proof(key: bytes, channel: Channel, proof: RevocationProof) -> None:
    """Raise Refusal unless the secret is that of its commitment in the channel's book. `key` is the wallet's."""
    check_proven(channel.proposal.book, key, Purpose.SECRET, proof.proven)
    if point_of_secret(proof.secret) != proof.proven.lock.data[:33]:
        raise Refusal(BOOK_TAG, f"this is not the secret of commitment {proof.number}")


def is_outdated(channel: Channel, proof: RevocationProof | None) -> bool:
    """Return True if the proof revokes every commitment of ours in this version of the channel."""
    return proof is not None and all(ours.number <= proof.number for ours in channel.ours)


def is_revoked(channel: Channel, proof: RevocationProof | None, tx: Tx) -> bool:
    """Return True if a spend of the funding coin is a commitment of ours that the proof revokes."""
    if proof is None or channel.terms is None:
        return False
    number = commitment.number_of(channel.terms, tx)
    if number is None or number > proof.number:
        return False
    pays_peer_at_once = tx.find(scripts.to_remote_of(channel.terms.theirs.keys.payment).script) is not None
    return pays_peer_at_once or our_commitment(channel, tx.txid()) is not None
