"""The MuSig2 scheme: BIP 327 signing with the nodes' own keys. A thin adapter over the `musig2` package.

No key needs generating, because the keys are in the roster and the charter determines the rest. The members
still run the key generation rounds, to confirm that they all computed the same descriptor and addresses.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster.protocol.keys.seed import Secrets
from cluster.protocol.wallets.charter import MUSIG2_SCHEME, Charter
from cluster.protocol.wallets.outputs import aggregate_key, participant_keys, public_wallet, quorums
from cluster.protocol.wallets.scheme import (
    Blame,
    KeygenError,
    Known,
    Part,
    Signer,
    session_binding,
    sign_at_once,
)
from curve import Point, SecretScalar, tagged_hash
from musig2 import (
    AggregateKey,
    CoordinatorSession,
    InvalidContributionError,
    KeyShare,
    ProtocolError,
    SignerSession,
    key_sort,
    read_pubnonce,
)
from taproot import PublicWallet, SigningTask, WalletKey

NAME = MUSIG2_SCHEME
SPEC = "BIP327/1.0.3 BIP328 BIP390"


class Musig2Keys:
    """The participants' public signing keys, with a cache of the aggregate key of each signer set."""

    def __init__(self, pubkeys: Mapping[int, bytes]) -> None:
        self._pubkeys = dict(pubkeys)
        self._known: dict[frozenset[int], tuple[AggregateKey, tuple[int, ...]]] = {}

    @property
    def everybody(self) -> AggregateKey:
        """The aggregate key of all participants."""
        return self.of([Signer(participant, ()) for participant in self._pubkeys])[0]

    def of(self, signers: Sequence[Signer]) -> tuple[AggregateKey, tuple[int, ...]]:
        """Return (aggregate key, signer indexes in key order). Raise ValueError for unknown or repeated signers."""
        chosen = frozenset(signer.participant for signer in signers)
        if chosen not in self._known:
            unknown = chosen - self._pubkeys.keys()
            if unknown or len(chosen) != len(signers):
                raise ValueError("a signer is not a participant of this key, or is listed twice")
            by_key = {self._pubkeys[participant]: participant for participant in chosen}
            ordered = key_sort(list(by_key))
            self._known[chosen] = AggregateKey.of(ordered), tuple(by_key[key] for key in ordered)
        return self._known[chosen]


def ordered_nonces(signers: Sequence[Signer], order: Sequence[int], i: int) -> list[bytes]:
    """Return each signer's public nonce for transaction input `i`, in the order of the keys in the aggregate key."""
    by_participant = {signer.participant: signer.pubnonces for signer in signers}
    return [by_participant[participant][i] for participant in order]


class Musig2Nonces:
    """One signer's secret MuSig2 nonces, one for each input of a transaction.

    In an n-of-n wallet, nonce generation also mixes in the aggregate key and sighash. A t-of-n wallet cannot do
    that, because both depend on which signers take part, and that is not yet known.
    """

    def __init__(
        self,
        share: KeyShare,
        keys: Musig2Keys,
        count: int,
        tasks: Sequence[SigningTask] | None,
        extra: bytes,
        entropy: bytes,
    ) -> None:
        self._keys = keys
        key = None if tasks is None else keys.everybody
        self._sessions = tuple(
            SignerSession.open(
                share,
                rand=tagged_hash("assent/nonce", entropy, i.to_bytes(4, "big")),
                extra_in=tagged_hash("assent/nonce-extra", extra, i.to_bytes(4, "big")),
                key=key,
                tweaks=() if tasks is None else tasks[i].tweaks,
                msg=None if tasks is None else tasks[i].sighash,
            )
            for i in range(count)
        )
        self.pubnonces = tuple(session.pubnonce for session in self._sessions)

    def sign(self, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> tuple[bytes, ...]:
        """Return one verified partial signature per transaction input, and wipe the nonces."""
        try:
            counts = {len(tasks), *(len(signer.pubnonces) for signer in signers)}
            if counts != {len(self._sessions)}:
                raise ValueError("expected one nonce for each signature to make")
            key, order = self._keys.of(signers)
            return tuple(
                session.sign(key, ordered_nonces(signers, order, i), tweaks=task.tweaks, msg=task.sighash)
                for i, (session, task) in enumerate(zip(self._sessions, tasks, strict=True))
            )
        except ProtocolError as error:
            raise ValueError(f"invalid signing session: {error}") from None
        finally:
            self.wipe()

    def wipe(self) -> None:
        """Wipe all unused nonces."""
        for session in self._sessions:
            session.wipe()


class Musig2Share:
    """A participant's secret signing key, usable in any aggregate key that includes it."""

    def __init__(self, secret: SecretScalar, pubkeys: Mapping[int, bytes]) -> None:
        self._share = KeyShare(secret)
        self._keys = Musig2Keys(pubkeys)

    def nonces(
        self, count: int, tasks: Sequence[SigningTask] | None, extra: bytes, entropy: bytes
    ) -> Musig2Nonces:
        """Generate secret nonces for `count` transaction inputs. `entropy` must be fresh random bytes."""
        return Musig2Nonces(self._share, self._keys, count, tasks, extra, entropy)

    def sign_last(
        self, me: int, others: Sequence[Signer], tasks: Sequence[SigningTask], entropy: bytes
    ) -> Part:
        """Sign as the last signer, using nonces that are generated for this call and never stored."""
        return sign_at_once(
            self.nonces(len(tasks), None, session_binding(others, tasks), entropy), me, others, tasks
        )


class Musig2Group:
    """Verifies and aggregates MuSig2 partial signatures. Each allowed signer set has its own aggregate key."""

    uses_nonces = True

    def __init__(self, pubkeys: Mapping[int, bytes]) -> None:
        self._keys = Musig2Keys(pubkeys)

    def point(self, participants: Sequence[int]) -> Point:
        """Return the aggregate public key of exactly these participants."""
        return self._keys.of([Signer(participant, ()) for participant in participants])[0].point

    def nonces_valid(self, pubnonces: Sequence[bytes]) -> bool:
        """Return True if every public nonce is two valid points."""
        try:
            for pubnonce in pubnonces:
                read_pubnonce(pubnonce)
        except (ProtocolError, ValueError):
            return False
        return True

    def check(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> None:
        """Verify each partial signature in `psigs`. Raise Blame for invalid ones."""
        for i, task in enumerate(tasks):
            session, order = self._session(signers, task, i)
            self._add(session, order, psigs, i)
            wrong = tuple(p for p in order if p in psigs and not session.verify(order.index(p)))
            if wrong:
                raise Blame(tuple(sorted(wrong)))

    def aggregate(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> tuple[tuple[bytes, ...], ...]:
        """Combine partial signatures into one verified signature per input. Raise Blame if a signer's is invalid."""
        signatures = []
        for i, task in enumerate(tasks):
            session, order = self._session(signers, task, i)
            self._add(session, order, psigs, i)
            try:
                signatures.append((session.aggregate(),))
            except InvalidContributionError as error:
                raise _blame(error, order) from None
        return tuple(signatures)

    def _session(
        self, signers: Sequence[Signer], task: SigningTask, i: int
    ) -> tuple[CoordinatorSession, tuple[int, ...]]:
        key, order = self._keys.of(signers)
        try:
            session = CoordinatorSession.open(
                key, tweaks=task.tweaks, msg=task.sighash, pubnonces=ordered_nonces(signers, order, i)
            )
        except InvalidContributionError as error:
            raise _blame(error, order) from None
        return session, order

    def _add(
        self,
        session: CoordinatorSession,
        order: tuple[int, ...],
        psigs: Mapping[int, Sequence[bytes]],
        i: int,
    ) -> None:
        for participant, parts in psigs.items():
            try:
                session.add(order.index(participant), parts[i])
            except (InvalidContributionError, ValueError):
                raise Blame((participant,)) from None


class Musig2KeygenParticipant:
    """A member's side of key generation: it sends the hash of its descriptor and checks that all others match."""

    def __init__(self, descriptor: str, n: int) -> None:
        """Prepare the first message. `n` is the number of members."""
        self._descriptor = descriptor.encode()
        self._n = n
        self.message1 = _descriptor_hash(self._descriptor)

    def second(self, message: bytes, entropy: bytes) -> bytes:
        """Check that all members sent the same descriptor hash, and return that hash again."""
        del entropy
        self._compare(message)
        return self.message1

    def finish(self, message: bytes) -> bytes:
        """Check the members' hashes again and return the descriptor, which serves as the recovery data."""
        self._compare(message)
        return self._descriptor

    def _compare(self, message: bytes) -> None:
        # Otherwise a malicious coordinator could cause thousands of culprits, too many to report in one
        # message.
        if len(message) != 32 * self._n:
            raise KeygenError("keygen-descriptor-or-coordinator")
        others = tuple(i for i in range(self._n) if message[32 * i : 32 * i + 32] != self.message1)
        if others:
            raise KeygenError("keygen-descriptor-or-coordinator", others)

    def investigate(self, message: bytes) -> KeygenError:
        """Return a "nothing to investigate" error. MuSig2 set-up identifies a faulty member without an extra round."""
        del message
        return KeygenError("keygen-nothing-to-investigate")

    def wipe(self) -> None:
        """Do nothing, as this object holds no secrets."""


class Musig2KeygenCoordinator:
    """The coordinator's side of key generation: it compares each member's descriptor hash with its own."""

    def __init__(self, descriptor: str, messages: Sequence[bytes]) -> None:
        self._descriptor = descriptor.encode()
        self._joined = self._join(messages)

    def _join(self, messages: Sequence[bytes]) -> bytes:
        wanted = _descriptor_hash(self._descriptor)
        others = tuple(i for i, message in enumerate(messages) if message != wanted)
        if others:
            raise KeygenError("keygen-descriptor", others)
        return b"".join(messages)

    def message(self, participant: int) -> bytes:
        """Return the concatenated descriptor hashes of all members."""
        del participant
        return self._joined

    def finish(self, messages: Sequence[bytes]) -> tuple[bytes, bytes]:
        """Check the members' second messages, and return their concatenation and the descriptor."""
        return self._join(messages), self._descriptor

    def investigation(self, participant: int) -> bytes:
        """Return b"", because MuSig2 set-up needs no extra round to find out which participant caused a failure."""
        del participant
        return b""


class Musig2Key:
    """The public part of a MuSig2 wallet's key."""

    def __init__(self, charter: Charter, recovery_data: bytes) -> None:
        self._charter = charter
        self._recovery_data = recovery_data
        self.wallet_key = main_key(charter)
        self.members = tuple(member.identity for member in charter.members)
        self.threshold = charter.t

    def group(self, ids: Mapping[int, int]) -> Musig2Group:
        """Return an object that verifies and combines partial signatures. `ids` maps signers to charter indexes."""
        keys = participant_keys(self._charter)
        return Musig2Group({participant: keys[own].public_key for participant, own in ids.items()})

    def check(self, public: PublicWallet) -> None:
        """Raise KeygenError unless the recovery data equals the wallet's descriptor byte for byte."""
        if self._recovery_data != public.descriptor().encode():
            raise KeygenError("recovery-data")

    def acknowledged_by(self, participant: int, ack: bytes) -> bool:
        """Return True if `ack`, the scheme's part of a member's backup receipt, is empty, as it must be for MuSig2."""
        del participant
        return not ack


class Musig2:
    """The MuSig2 implementation of `Scheme` and `SecretScheme`."""

    name = NAME
    spec = SPEC

    def gathering(self, charter: Charter, messages: Sequence[bytes], known: Known) -> Musig2KeygenCoordinator:
        """Start coordinating wallet set-up, given each member's descriptor hash. Raise KeygenError if one differs."""
        return Musig2KeygenCoordinator(_descriptor(charter, known), messages)

    def read_key(self, charter: Charter, recovery_data: bytes) -> Musig2Key:
        """Return the public key, or raise KeygenError. The recovery data is validated later, by `Musig2Key.check`."""
        return Musig2Key(charter, recovery_data)

    def deal(
        self, charter: Charter, secrets: Secrets, entropy: bytes, known: Known
    ) -> Musig2KeygenParticipant:
        """Start a member's side of key generation, or raise KeygenError."""
        del secrets, entropy
        return Musig2KeygenParticipant(_descriptor(charter, known), charter.n)

    def recover(self, charter: Charter, secrets: Secrets, recovery_data: bytes) -> Musig2Share:
        """Return this member's signing key as its share. Raise KeygenError if the key is not in the charter."""
        del recovery_data
        keys = participant_keys(charter)
        share = Musig2Share(secrets.signing_key, {i: keys[i].public_key for i in charter.cosigners})
        if secrets.signing_key.point().to_bytes() not in {m.signing_pubkey for m in charter.members}:
            raise KeygenError("recovery-data")
        return share

    def acknowledge(self, charter: Charter, secrets: Secrets, recovery_data: bytes, entropy: bytes) -> bytes:
        """Return b"". A member's signed receipt that it stored the backup has extra data only in FROST wallets."""
        del charter, secrets, recovery_data, entropy
        return b""


MUSIG2 = Musig2()
"""The shared, stateless instance of the MuSig2 scheme."""


def main_key(charter: Charter) -> WalletKey:
    """Return a MuSig2 wallet's Taproot internal key: the aggregate key of the signers that use the key path."""
    keys = participant_keys(charter)
    return aggregate_key(tuple(keys[i] for i in sorted(quorums(charter)[0])))


def _descriptor(charter: Charter, known: Known) -> str:
    others = {wallet_id: key.wallet_key for wallet_id, key in known.items()}
    try:
        return public_wallet(charter, main_key(charter), others).descriptor()
    except ValueError:
        raise KeygenError("keygen-start") from None


def _descriptor_hash(descriptor: bytes) -> bytes:
    return tagged_hash("assent/musig2/descriptor", descriptor)


def _blame(error: InvalidContributionError, order: tuple[int, ...]) -> Blame:
    return Blame(tuple(sorted(order[index] for index in error.culprits)))
