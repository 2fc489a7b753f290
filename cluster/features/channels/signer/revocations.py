"""What a member refuses once it is shown that commitments of ours are revoked.

Any host has true secrets to show a member that slept. So a proof bars only commitments, and never the channel.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from lightning.claim_fees import Held
from lightning.log.validator import known_channel
from lightning.revocation import STATE_OLD, RevocationProof, check_proof, is_outdated, is_revoked
from lightning.values import Refusal
from lightning.views import ClaimKind

OUTDATED = (
    "this node's state of the channel is revoked, and publishing it would lose the whole balance",
    "do not use --force, and keep the host and all members running until this node catches up or the peer closes",
)


def keep_proof(membership: Membership, proof: RevocationProof, turn: Turn) -> None:
    """Store a proof that revokes more than the stored one. Raise Refusal if it is false."""
    stored = membership.revocations.get(proof.channel)
    if stored is None or proof.number > stored.number:
        # An entry that is not certified could name another book for the channel.
        check_proof(membership.group.key, known_channel(membership.state, proof.channel), proof)
        membership.store(proof, turn)


def outdating(membership: Membership) -> list[RevocationProof]:
    """Return the proof for each channel in which the member has no later commitment."""
    return [proof for key, proof in membership.revocations.items() if _lacks_later(membership, key)]


def check_current(membership: Membership, channel_id: bytes) -> None:
    """Raise Refusal while every commitment that the member has in the channel is revoked."""
    if channel_id in membership.revocations and _lacks_later(membership, channel_id):
        raise Refusal(STATE_OLD, *OUTDATED)


def without_revoked(membership: Membership, channel_id: bytes, held: Sequence[Held]) -> tuple[Held, ...]:
    """Return a channel's held transactions, less our revoked commitments and the children signed for them."""
    channel, proof = membership.channel(channel_id), membership.revocations.get(channel_id)
    if channel is None or proof is None:
        return tuple(held)
    revoked = {item.tx.txid() for item in held if item.kind is None and is_revoked(channel, proof, item.tx)}
    kept = (it for it in held if it.tx.txid() not in revoked and not (revoked and it.is_remote_anchor))
    return tuple(it for it in kept if it.kind is not ClaimKind.ANCHOR or it.tx.inputs[0].txid not in revoked)


def _lacks_later(membership: Membership, channel_id: bytes) -> bool:
    versions = [channel for state in membership.possible if (channel := state.channel(channel_id))]
    return bool(versions) and all(is_outdated(each, membership.revocations[channel_id]) for each in versions)
