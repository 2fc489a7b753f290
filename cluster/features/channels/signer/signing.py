"""A member's nonces and partial signatures for commitments and mutual closes, and its openings of revoked secrets."""

from __future__ import annotations

from cluster.features.channels.protocol.members.orders import AskSecret, Opening
from cluster.features.channels.protocol.members.signing_orders import (
    AskExitNonce,
    AskNonces,
    Draft,
    Nonces,
    Parts,
    Place,
    SignClose,
    SignCommitment,
    SignerNonces,
)
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.revocations import check_current
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.machine.turn import Turn
from cluster.signer.node.vault import NoncesGone
from lightning.book import Purpose
from lightning.log import promises, sessions
from lightning.log.mutual import Offer
from lightning.log.signers import check_signer_ids
from lightning.log.tags import Tag
from lightning.log.validator import known_channel
from lightning.values import Refusal


class ChannelSigner:
    """Signs for one wallet's channels what the log has released. The caller checks that the member is ready."""

    def __init__(self, membership: Membership, secrets: ChannelSecrets) -> None:
        self._membership = membership
        self._group = membership.group
        self._secrets = secrets

    def exit_nonce(self, order: AskExitNonce) -> Nonces:
        """Return the nonce that this member made when it acknowledged the entry that names an exit lock."""
        pubnonce = self._secrets.exit_nonce(self._group, order.channel, order.lock)
        if pubnonce is None:
            raise NoncesGone
        return Nonces((pubnonce,))

    def draft(self, order: Draft) -> Parts:
        """Return this member's part of the pre-signature of our next commitment."""
        membership, offered = self._membership, order.offered
        check_current(membership, offered.channel)
        channel, session = promises.presign(
            self._group, membership.promises, membership.index, order.before, offered
        )
        return Parts(
            (self._secrets.presign(self._group, channel.id, session, order.nonces, offered.peer_psig),)
        )

    def secret(self, order: AskSecret) -> Opening:
        """Open the secret of a commitment of ours whose revocation w members have vouched for."""
        held = self._membership.promises
        channel, lock = promises.secret_to_release(self._group, held, order.channel, order.number)
        return Opening(self._secrets.opening(self._group, Purpose.SECRET, channel.proposal.book.id, lock))

    def nonces(self, order: AskNonces, turn: Turn) -> Nonces:
        """Replace the nonces of one place. The channel may be one that only the pending entry has."""
        membership = self._membership
        channel = membership.promises.current(order.channel) or known_channel(membership.state, order.channel)
        check_signer_ids(self._group, order.signers)
        if membership.index not in order.signers:
            raise Refusal(Tag.SIGNERS, "this member is not one of the named signers")
        if order.htlcs and order.place is not Place.THEIR_COMMITMENT:
            raise Refusal(Tag.MUTUAL_NO_HTLCS, "a mutual close has no HTLC outputs to sign")
        index, entropy = channel.proposal.index, turn.random()
        return Nonces(
            self._secrets.nonces(
                self._group, channel.id, order.place, index, order.signers, order.htlcs, entropy
            )
        )

    def commitment(self, order: SignCommitment) -> Parts:
        """Sign the peer's newest commitment in the certified state, and its HTLC transactions."""
        group, place = self._group, Place.THEIR_COMMITMENT
        check_current(self._membership, order.channel)
        channel = known_channel(self._membership.state, order.channel)
        signers, sums = self._secrets.signers(group, channel.id, place), _funding_sums(order.nonces)
        session = sessions.their_session(group, channel, order.number, signers, sums, order.peer_nonce)
        tasks = [(session.htlc_path, digest) for digest in session.htlc_digests]
        return Parts(self._secrets.sign(group, channel.id, place, session.funding, order.nonces, tasks))

    def close(self, order: SignClose, turn: Turn) -> Parts:
        """Sign a mutual close, and store that this member has. The caller judges the request for an offer of ours."""
        group, membership = self._group, self._membership
        check_current(membership, order.channel)
        offer = Offer(
            order.fee_sats,
            order.locktime,
            order.their_script,
            order.has_their_output,
            order.peer_nonce,
            order.peer_psig,
        )
        place = Place.CLOSER if offer.is_ours else Place.CLOSEE
        signers, sums = self._secrets.signers(group, order.channel, place), _funding_sums(order.nonces)
        signed, session = promises.close(group, membership.promises, order.channel, offer, signers, sums)
        parts = self._secrets.sign(
            group, order.channel, place, session.funding, order.nonces, (), order.peer_psig
        )
        if order.channel not in membership.promises.closing:
            membership.store(signed, turn)
        return Parts(parts)


def _funding_sums(nonces: SignerNonces) -> bytes:
    return sessions.nonce_sums([pubnonces[0] for pubnonces in nonces])
