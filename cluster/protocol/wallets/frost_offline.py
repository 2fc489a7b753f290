"""FROST signing in one exchange with an air-gapped signer, which signs last or shared its nonce in advance."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster.protocol.wallets.scheme import Part, Signer
from curve import tagged_hash, tweaked_key
from frost import KeyShare, ProtocolError, SignerSession, deterministic_sign, nonce_agg, nonce_gen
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


class PregeneratedNonce:
    """A FROST nonce that an air-gapped signer generates before the message is known. It signs once."""

    def __init__(self, share: KeyShare, ids: Mapping[int, int], seed: bytes) -> None:
        self._share = share
        self._ids = ids
        self._secnonce, pubnonce = nonce_gen(seed, secshare=share.secshare, signer_id=share.signer_id)
        self.pubnonces = (pubnonce,)

    def sign(self, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> tuple[bytes, ...]:
        """Return the partial signature for the single transaction input in `tasks`, and wipe the nonce."""
        try:
            [task], key = tasks, self._share.key
            pubnonces = {self._ids[signer.participant]: signer.pubnonces[0] for signer in signers}
            tweaked = tweaked_key(key.thresh_pk, task.tweaks)
            session = SignerSession(self._share, tweaked, task.sighash, self._secnonce)
            return (session.sign(key.signers(list(pubnonces)), pubnonces),)
        except (ProtocolError, KeyError) as error:
            raise ValueError(f"invalid signing session: {error}") from None
        finally:
            self.wipe()

    def wipe(self) -> None:
        """Wipe the secret nonce."""
        self._secnonce.wipe()
