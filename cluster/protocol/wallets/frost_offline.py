"""FROST signing in one exchange with an air-gapped signer, which signs last."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster.protocol.wallets.scheme import Part, Signer
from curve import tagged_hash
from frost import KeyShare, ProtocolError, deterministic_sign, nonce_agg
from taproot import SigningTask


def sign_last(
    share: KeyShare,
    ids: Mapping[int, int],
    others: Sequence[Signer],
    tasks: Sequence[SigningTask],
    entropy: bytes,
) -> Part:
    """Sign each input as the last signer (BIP 445 DeterministicSign). Raise ValueError for an invalid session."""
    if any(len(other.pubnonces) != len(tasks) for other in others):
        raise ValueError("expected one nonce for each signature to make")
    try:
        theirs = [ids[other.participant] for other in others]
        signers = share.key.signers([*theirs, share.signer_id])
        signed = [
            deterministic_sign(
                share.secshare,
                share.signer_id,
                nonce_agg([other.pubnonces[i] for other in others], theirs) if others else None,
                signers,
                task.tweaks,
                task.sighash,
                tagged_hash("assent/aux", entropy, i.to_bytes(4)),
            )
            for i, task in enumerate(tasks)
        ]
    except (ProtocolError, KeyError) as error:
        raise ValueError(f"invalid signing session: {error}") from None
    return tuple(pubnonce for pubnonce, _ in signed), tuple(psig for _, psig in signed)
