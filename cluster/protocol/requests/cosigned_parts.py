"""Checks and joins the partial signatures of a request that external signers complete."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from cluster.protocol.messages.kinds import Cosigned, SignerPart
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Signed, Subject
from cluster.protocol.wallets.scheme import Signer


def joined(subject: Subject, parts: Iterable[SignerPart], added: Iterable[SignerPart]) -> Signed:
    """Aggregate the nodes' and external signers' partial signatures. Raises BadRequest, or Blame for a bad one.

    `parts` holds the nonces and partial signatures collected so far. `added` holds the external signers' new
    signatures, and must not repeat a signer that has signed in `parts`.
    """
    nodes = subject.route.nodes
    given = {part.participant: part.psigs for part in parts if part.psigs}
    new = {part.participant: part.psigs for part in added if part.participant not in nodes}
    if not new or new.keys() & given.keys():
        raise BadRequest("cosign-parts", "no external signer has added signatures, or one has already signed")
    if any(len(psigs) != subject.count for psigs in new.values()):
        raise BadRequest("cosign-parts", "expected one signature per input")
    quorum = frozenset(given | new)
    if not subject.route.admits(quorum):
        raise BadRequest("cosign-parts", "the signers do not form a quorum")
    pubnonces = {part.participant: part.pubnonces for part in parts}
    signers = tuple(Signer(i, pubnonces.get(i, ())) for i in sorted(quorum))
    if any(len(signer.pubnonces) != subject.nonce_count for signer in signers):
        raise BadRequest("cosign-parts", "a signer did not take part in the nonce round")
    signatures = subject.route.group.aggregate(signers, given | new, subject.tasks(quorum))
    return Signed(signatures, tuple(sorted(quorum)))


def ended(subject: Subject, parts: Sequence[SignerPart], cosigned: Cosigned) -> Signed:
    """Complete signing with the external signers' reply, `cosigned`, and return the final signatures.

    `parts` holds the nonces and partial signatures collected so far. Raises BadRequest or Blame.
    """
    if not cosigned.signatures:
        return joined(subject, parts, cosigned.parts)
    signed = Signed(cosigned.signatures, tuple(part.participant for part in parts))
    subject.finalise(signed)
    return signed


def check_parts(subject: Subject, parts: Sequence[SignerPart]) -> None:
    """Verify nodes' partial signatures before external signers add theirs. Raises Blame, BadRequest or ValueError."""
    participants = frozenset(part.participant for part in parts)
    unique = len(participants) == len(parts)
    if not unique or not subject.route.admits(participants) or not participants - subject.route.nodes:
        raise BadRequest(
            "cosign-parts", "the participants do not form a quorum that includes an external signer"
        )
    signers = tuple(Signer(part.participant, part.pubnonces) for part in parts)
    outside = {signer.participant: signer for signer in subject.outside(participants)}
    for part, signer in zip(parts, signers, strict=True):
        if part.participant in subject.route.nodes and len(part.psigs) != subject.count:
            raise BadRequest("cosign-parts", "a node has not signed every input")
        if part.participant not in subject.route.nodes and outside.get(part.participant) != signer:
            raise BadRequest("cosign-parts", "a cosigner's nonces do not match the PSBT")
        if len(part.pubnonces) != subject.nonce_count or len(part.psigs) not in {0, subject.count}:
            raise BadRequest("cosign-parts", "expected one nonce and one signature per input")
    given = {part.participant: part.psigs for part in parts if part.psigs}
    subject.route.group.check(signers, given, subject.tasks(participants))
