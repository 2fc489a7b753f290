"""Verifies and combines the members' partial signatures. Everything here is public.

The funding key signs by nested MuSig2, and every other key of a channel by BIP 445. Nonces and parts come as members
send them: one sequence for each signer, in the order of the signers' ids, with one item for each signature.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

from curve import Scalar, Tweak
from frost.errors import InvalidContributionError
from frost.keys import ThresholdKey
from frost.nested import NestedSession
from frost.nonces import read_pubnonce
from frost.session import CoordinatorSession
from lightning.keys import KeyPath

KeyTask = tuple[KeyPath, bytes]
"""The path of a key, and the digest that it signs by BIP 445."""

BySigner = Sequence[Sequence[bytes]]

read_nonce = lru_cache(maxsize=512)(read_pubnonce)
"""Parses a public nonce once, for its check and for its signature."""


def scaled_key(key: ThresholdKey, factor: Scalar | None) -> ThresholdKey:
    """Return the threshold key whose shares are those of `key` times `factor`, as a revocation key needs it."""
    if factor is None:
        return key
    if not factor:
        raise ValueError("a key's factor cannot be zero")
    pubshares = tuple(None if pubshare is None else factor * pubshare for pubshare in key.pubshares)
    return ThresholdKey(key.t, key.n, factor * key.thresh_pk, pubshares)


def check_nonces(signers: Sequence[int], nonces: BySigner, count: int) -> None:
    """Raise InvalidContributionError, naming a culprit, unless each signer sent `count` well-formed nonces."""
    _check_counts("pubnonce", signers, nonces, count)
    for signer_id, pubnonces in zip(signers, nonces, strict=True):
        for pubnonce in pubnonces:
            read_nonce(pubnonce, signer_id)


def combine_signatures(
    key: ThresholdKey, signers: Sequence[int], tasks: Sequence[KeyTask], nonces: BySigner, parts: BySigner
) -> tuple[bytes, ...]:
    """Return a verified BIP 340 signature (64 bytes) for each task.

    Raises:
        InvalidContributionError: a nonce or a part is invalid or missing. It names the culprits.
        ValueError: the signers are no quorum of the key, or there is not one sequence for each.
    """
    _check_counts("pubnonce", signers, nonces, len(tasks))
    _check_counts("psig", signers, parts, len(tasks))
    signatures = []
    for position, (path, digest) in enumerate(tasks):
        session = CoordinatorSession.open(
            scaled_key(key, path.factor).signers(signers),
            tweaks=path.tweaks,
            msg=digest,
            pubnonces={i: sent[position] for i, sent in zip(signers, nonces, strict=True)},
            read=read_nonce,
        )
        for signer_id, sent in zip(signers, parts, strict=True):
            session.add(signer_id, sent[position])
        signatures.append(session.aggregate())
    return tuple(signatures)


def combine_funding(
    key: ThresholdKey,
    session: NestedSession,
    tweaks: Sequence[Tweak],
    nonces: BySigner,
    parts: BySigner,
    tasks: Sequence[KeyTask] = (),
) -> tuple[bytes, tuple[bytes, ...]]:
    """Return our verified partial signature or pre-signature by the funding key, and the signatures of `tasks`.

    `tweaks` lead to the funding key. Each signer's first nonce and part are for `session`, and the rest for `tasks`.
    Raises as `combine_signatures` does.
    """
    ids = session.signers
    _check_counts("pubnonce", ids, nonces, 1 + len(tasks))
    _check_counts("psig", ids, parts, 1 + len(tasks))
    funding_parts = [sent[0] for sent in parts]
    try:
        psig = session.combine(funding_parts, tweaks)
    except ValueError:
        check_nonces(ids, nonces, 1 + len(tasks))
        if culprits := session.culprits(key.signers(ids), [sent[0] for sent in nonces], funding_parts):
            raise InvalidContributionError("psig", culprits=culprits) from None
        raise
    return psig, combine_signatures(
        key, ids, tasks, [sent[1:] for sent in nonces], [sent[1:] for sent in parts]
    )


def _check_counts(contribution: str, signers: Sequence[int], by_signer: BySigner, count: int) -> None:
    if len(by_signer) != len(signers):
        raise ValueError(f"{len(signers)} signers are named, but {len(by_signer)} sent a {contribution}")
    if culprits := tuple(i for i, sent in zip(signers, by_signer, strict=True) if len(sent) != count):
        raise InvalidContributionError(contribution, culprits=culprits)
