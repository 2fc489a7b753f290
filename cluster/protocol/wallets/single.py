"""Script leaves with plain keys, where each signer independently makes a BIP 340 signature with its child key."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster.protocol.wallets.scheme import Blame, Part, Signer, sign_at_once
from curve import Point, SecretScalar, schnorr_sign, schnorr_verify, tagged_hash, tweaked_secret
from taproot import ExtendedKey, SigningTask, TapLeaf, WalletKey


class SingleNonces:
    """Signs once with a plain BIP 340 key. It implements `Nonces`, although such signers exchange no nonces."""

    pubnonces: tuple[bytes, ...] = ()

    def __init__(self, secret: SecretScalar, key: WalletKey, entropy: bytes) -> None:
        self._secret = secret
        self._key = key
        self._entropy = entropy

    def sign(self, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> tuple[bytes, ...]:
        """Return one complete 64-byte signature per input, made with this signer's child key in the script leaf."""
        del signers
        entropy, self._entropy = self._entropy, b""
        if not entropy:
            raise ValueError("this nonce batch was already used")
        return tuple(self._sign(task, entropy) for task in tasks)

    def _sign(self, task: SigningTask, entropy: bytes) -> bytes:
        child, tweaks = self._key.child(task.path)
        if child.xonly() not in _leaf(task).keys:
            raise ValueError("the signing key is not in the leaf")
        secret = tweaked_secret(self._secret, tweaks)
        try:
            return schnorr_sign(
                secret, task.sighash, tagged_hash("assent/aux", entropy, task.index.to_bytes(4, "big"))
            )
        finally:
            secret.wipe()

    def wipe(self) -> None:
        """Discard the auxiliary randomness."""
        self._entropy = b""


class SingleShare:
    """A node's signing key, for leaves that list it as a plain key."""

    def __init__(self, secret: SecretScalar, key: ExtendedKey) -> None:
        if secret.point().to_bytes() != key.public_key:
            raise ValueError("the secret key does not match the participant's public key")
        self._secret = secret
        self._key = WalletKey(key)

    def nonces(
        self, count: int, tasks: Sequence[SigningTask] | None, extra: bytes, entropy: bytes
    ) -> SingleNonces:
        """Return a single-use signer for one transaction. A plain key has no nonces to exchange, unlike FROST."""
        del count, tasks
        return SingleNonces(self._secret, self._key, tagged_hash("assent/single", extra, entropy))

    def sign_last(
        self, me: int, others: Sequence[Signer], tasks: Sequence[SigningTask], entropy: bytes
    ) -> Part:
        """Return complete signatures, which do not depend on the other signers."""
        return sign_at_once(self.nonces(len(tasks), tasks, b"last", entropy), me, others, tasks)


class SingleGroup:
    """Verifies signatures for a script leaf in which each participant signs separately with its own key."""

    uses_nonces = False

    def __init__(self, keys: Mapping[int, ExtendedKey]) -> None:
        self._keys = {participant: WalletKey(key) for participant, key in keys.items()}

    def point(self, participants: Sequence[int]) -> Point:
        """Always raise ValueError, because the signers have no joint key."""
        raise ValueError(f"participants {list(participants)} have no joint key; each signs with its own")

    def nonces_valid(self, pubnonces: Sequence[bytes]) -> bool:
        """Return True if `pubnonces` is empty, as plain keys exchange no nonces."""
        return not pubnonces

    def check(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> None:
        """Verify each signature in `psigs` against its signer's key. Raise Blame for invalid ones."""
        del signers
        wrong = tuple(
            participant
            for participant, parts in sorted(psigs.items())
            if not all(
                self._verifies(participant, task, part) for task, part in zip(tasks, parts, strict=True)
            )
        )
        if wrong:
            raise Blame(wrong)

    def _verifies(self, participant: int, task: SigningTask, signature: bytes) -> bool:
        key = self._keys[participant].child(task.path)[0].xonly()
        return (
            len(signature) == 64 and key in _leaf(task).keys and schnorr_verify(key, task.sighash, signature)
        )

    def aggregate(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> tuple[tuple[bytes, ...], ...]:
        """Return each input's signatures in script order, with b"" for non-signers. Raise Blame if one is bad."""
        self.check(signers, psigs, tasks)
        return tuple(self._in_key_order(psigs, task, i) for i, task in enumerate(tasks))

    def _in_key_order(
        self, psigs: Mapping[int, Sequence[bytes]], task: SigningTask, i: int
    ) -> tuple[bytes, ...]:
        placed = {self._keys[p].child(task.path)[0].xonly(): parts[i] for p, parts in psigs.items()}
        return tuple(placed.get(key, b"") for key in _leaf(task).keys)


def _leaf(task: SigningTask) -> TapLeaf:
    if task.leaf is None:
        raise ValueError("plain keys can sign only in script leaves")
    return task.leaf
