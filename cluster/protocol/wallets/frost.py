"""The FROST scheme: BIP 445 signing with a ChillDKG key. A thin adapter over the `frost` package."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from functools import lru_cache

from cluster.protocol.keys.seed import Secrets
from cluster.protocol.wallets.charter import FROST_SCHEME, Charter
from cluster.protocol.wallets.frost_offline import sign_last
from cluster.protocol.wallets.scheme import Blame, KeygenError, Known, Part, Signer
from curve import Point, SecretScalar, tagged_hash
from frost import (
    CoordinatorSession,
    InvalidContributionError,
    KeyShare,
    ParticipantState2,
    ProtocolError,
    SessionParams,
    SignerSession,
    ThresholdInfo,
    ThresholdKey,
    UnknownFaultyParticipantOrCoordinatorError,
    coordinator_check_msg1,
    coordinator_finalize,
    coordinator_investigate_for,
    coordinator_recover,
    coordinator_step1,
    participant_finalize,
    participant_investigate,
    participant_recover,
    participant_recovery_ack_sign,
    participant_step1,
    participant_step2,
    recovery_ack_verify,
    validate_threshold_info,
)
from frost.nonces import read_pubnonce
from taproot import ExtendedKey, PublicWallet, SigningTask, WalletKey, wallet_chain_code

NAME = FROST_SCHEME
SPEC = "BIP445/0.12.1 ChillDKG/0.3.0"


class FrostNonces:
    """One signer's secret FROST nonces for a transaction, held as one `SignerSession` per input."""

    def __init__(
        self,
        share: KeyShare,
        ids: Mapping[int, int],
        tasks: Sequence[SigningTask],
        extra: bytes,
        entropy: bytes,
    ) -> None:
        self._key = share.key
        self._ids = ids
        self._tasks = tuple(tasks)
        self._sessions = tuple(
            SignerSession.open(
                share,
                tweaks=task.tweaks,
                msg=task.sighash,
                rand=tagged_hash("assent/nonce", entropy, i.to_bytes(4, "big")),
                extra_in=extra,
            )
            for i, task in enumerate(tasks)
        )
        self.pubnonces = tuple(session.pubnonce for session in self._sessions)

    def sign(self, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> tuple[bytes, ...]:
        """Return one partial signature per input and wipe the nonces. Each is verified first, against fault attacks."""
        try:
            if tuple(tasks) != self._tasks:
                raise ValueError("the nonces were generated for different signing tasks")
            if any(len(signer.pubnonces) != len(self._sessions) for signer in signers):
                raise ValueError("expected one nonce for each signature to make")
            chosen = self._key.signers([self._ids[signer.participant] for signer in signers])
            return tuple(
                session.sign(
                    chosen, {self._ids[signer.participant]: signer.pubnonces[i] for signer in signers}
                )
                for i, session in enumerate(self._sessions)
            )
        except (ProtocolError, KeyError) as error:
            raise ValueError(f"invalid signing session: {error}") from None
        finally:
            self.wipe()

    def wipe(self) -> None:
        """Wipe all unused nonces."""
        for session in self._sessions:
            session.wipe()


class FrostShare:
    """A secret share that was verified against its public share.

    Args:
        ids: maps the wallet's participant indexes to FROST ids. The default is the identity mapping.
    """

    def __init__(self, share: KeyShare, ids: Mapping[int, int] | None = None) -> None:
        self._share = share
        self._ids = {i: i for i in range(share.key.n)} if ids is None else ids

    def nonces(
        self, count: int, tasks: Sequence[SigningTask] | None, extra: bytes, entropy: bytes
    ) -> FrostNonces:
        """Generate a secret nonce for each transaction input in `tasks`. `entropy` must be fresh random bytes."""
        if tasks is None or len(tasks) != count:
            raise ValueError("FROST needs all signing tasks before it generates nonces")
        return FrostNonces(self._share, self._ids, tasks, extra, entropy)

    def sign_last(
        self, me: int, others: Sequence[Signer], tasks: Sequence[SigningTask], entropy: bytes
    ) -> Part:
        """Sign as the last signer, given all the other signers' public nonces, so that no secret nonce is stored."""
        return sign_last(self._share, self._ids, others, tasks, entropy)

    @property
    def key_share(self) -> KeyShare:
        """The share itself, for dealing it to new holders."""
        return self._share

    def under(self, ids: Mapping[int, int]) -> FrostShare:
        """Return this share for signing another wallet's leaf. `ids` maps that wallet's signer indexes to FROST ids."""
        return FrostShare(self._share, ids)


class FrostKeygenParticipant:
    """A participant's state between the steps of ChillDKG."""

    def __init__(self, charter: Charter, host_key: SecretScalar, entropy: bytes) -> None:
        params = _params(charter)
        self._host_key = host_key
        self._state1, self.message1 = participant_step1(host_key, params, entropy)
        self._state2: ParticipantState2 | None = None
        self._error: UnknownFaultyParticipantOrCoordinatorError | None = None

    def second(self, message: bytes, entropy: bytes) -> bytes:
        """Return this participant's second ChillDKG message. Once it is sent, the key may come into use without us."""
        try:
            self._state2, answer = participant_step2(self._host_key, self._state1, message, entropy)
        except UnknownFaultyParticipantOrCoordinatorError as error:
            self._error = error if error.inv_data is not None else None
            raise KeygenError("keygen-investigate", investigate=self._error is not None) from None
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("keygen-message", error) from None
        return answer

    def finish(self, message: bytes) -> bytes:
        """Run ChillDKG `participant_finalize` and return the recovery data, from which the share is derived later."""
        if self._state2 is None:
            raise KeygenError("keygen-lost")
        try:
            output, recovery_data = participant_finalize(self._state2, message)
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("keygen-certificate", error) from None
        output.secshare.wipe()
        return bytes(recovery_data)

    def investigate(self, message: bytes) -> KeygenError:
        """Run ChillDKG `participant_investigate` and return the error that identifies the faulty party."""
        if self._error is None:
            return KeygenError("keygen-nothing-to-investigate")
        try:
            participant_investigate(self._error, message)
        except (ProtocolError, ValueError) as error:
            return _keygen_error("keygen-investigated", error)

    def wipe(self) -> None:
        """Wipe the session state. The host key belongs to the caller and is left intact."""
        if self._state2 is not None:
            self._state2.wipe()
        if self._error is not None and self._error.inv_data is not None:
            self._error.inv_data.wipe()
        self._state2, self._error = None, None


class FrostKeygenCoordinator:
    """The coordinator's side of a ChillDKG session. Its state is public and can be rebuilt from the messages."""

    def __init__(self, charter: Charter, messages: Sequence[bytes]) -> None:
        self._params = _params(charter)
        self._messages = tuple(messages)
        try:
            for participant, message in enumerate(messages):
                coordinator_check_msg1(message, self._params, participant)
            self._state, self._message = coordinator_step1(messages, self._params)
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("keygen-first-message", error) from None

    def message(self, participant: int) -> bytes:
        """Return the coordinator's first message, which in ChillDKG is the same for every participant."""
        del participant
        return self._message

    def finish(self, messages: Sequence[bytes]) -> tuple[bytes, bytes]:
        """Run ChillDKG `coordinator_finalize` and return the certificate and the recovery data."""
        try:
            certificate, _, recovery_data = coordinator_finalize(self._state, messages)
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("keygen-second-message", error) from None
        return certificate, bytes(recovery_data)

    def investigation(self, participant: int) -> bytes:
        """Return the ChillDKG `coordinator_investigate` message for one participant."""
        return coordinator_investigate_for(self._messages, self._params, participant)


@lru_cache(maxsize=4096)
def _points(pubnonce: bytes) -> tuple[Point, Point]:
    """Parse a public nonce. Results are cached, because a nonce is parsed on receipt and again for aggregation."""
    return read_pubnonce(pubnonce, 0)


def _read_once(pubnonce: bytes, signer_id: int) -> tuple[Point, Point]:
    try:
        return _points(pubnonce)
    except InvalidContributionError:
        raise InvalidContributionError("pubnonce", culprits=(signer_id,)) from None


class FrostGroup:
    """Verifies and aggregates FROST partial signatures for one key. `ids` maps participant indexes to FROST ids."""

    uses_nonces = True

    def __init__(self, key: ThresholdKey, ids: Mapping[int, int]) -> None:
        self._key = key
        self._ids = ids

    def point(self, participants: Sequence[int]) -> Point:
        """Return the threshold public key, which is the same for every set of signers."""
        del participants
        return self._key.thresh_pk

    def nonces_valid(self, pubnonces: Sequence[bytes]) -> bool:
        """Return True if each public nonce parses as two curve points. The aggregate nonce is not checked."""
        try:
            for pubnonce in pubnonces:
                _points(pubnonce)
        except ProtocolError:
            return False
        return True

    def check(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> None:
        """Verify each partial signature in `psigs`. Raise Blame for invalid ones."""
        for i, session in enumerate(self._sessions(signers, tasks)):
            self._add(session, psigs, i)
            wrong = tuple(p for p in sorted(psigs) if not session.verify(self._ids[p]))
            if wrong:
                raise Blame(wrong)

    def aggregate(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> tuple[tuple[bytes, ...], ...]:
        """Combine partial signatures into one verified signature per input. Raise Blame if a signer's is invalid."""
        signatures = []
        for i, session in enumerate(self._sessions(signers, tasks)):
            self._add(session, psigs, i)
            try:
                signatures.append((session.aggregate(),))
            except InvalidContributionError as error:
                raise self._blame(error) from None
        return tuple(signatures)

    def _sessions(
        self, signers: Sequence[Signer], tasks: Sequence[SigningTask]
    ) -> Iterator[CoordinatorSession]:
        chosen = self._key.signers([self._ids[signer.participant] for signer in signers])
        for i, task in enumerate(tasks):
            pubnonces = {self._ids[signer.participant]: signer.pubnonces[i] for signer in signers}
            try:
                yield CoordinatorSession.open(
                    chosen, tweaks=task.tweaks, msg=task.sighash, pubnonces=pubnonces, read=_read_once
                )
            except InvalidContributionError as error:
                raise self._blame(error) from None

    def _add(self, session: CoordinatorSession, psigs: Mapping[int, Sequence[bytes]], i: int) -> None:
        for participant, parts in psigs.items():
            try:
                session.add(self._ids[participant], parts[i])
            except ValueError:  # wrong length
                raise Blame((participant,)) from None
            except InvalidContributionError as error:
                raise self._blame(error) from None

    def _blame(self, error: InvalidContributionError) -> Blame:
        return Blame(tuple(p for p, own in self._ids.items() if own in error.culprits))


# A wallet service reads its wallets again for each commit of new payments.
_verified_recovery = lru_cache(maxsize=64)(coordinator_recover)


class FrostKey:
    """The public part of a finished FROST key, validated once so that signing sessions need not repeat the checks."""

    def __init__(self, charter: Charter, recovery_data: bytes) -> None:
        try:
            public, params = _verified_recovery(recovery_data)
            if (params.t, params.hostpubkeys) != (charter.t, _params(charter).hostpubkeys):
                raise ValueError(
                    "the recovery data has different members or a different threshold than the charter"
                )
            self._key = validate_threshold_info(ThresholdInfo(charter.t, public.thresh_pk, public.pubshares))
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("recovery-data", error) from None
        self._params = params
        self._recovery_data = recovery_data
        # Exclude the certificate: the transcript is unique, but more than one set of signatures is valid for
        # it.
        transcript = recovery_data[: -64 * charter.n]
        chain_code = wallet_chain_code(public.thresh_pk, transcript)
        self.wallet_key = WalletKey(ExtendedKey(public.thresh_pk, chain_code))
        self.members = tuple(member.identity for member in charter.members)
        self.threshold = charter.t

    @property
    def threshold_key(self) -> ThresholdKey:
        """The validated threshold key, needed to construct a `KeyShare`."""
        return self._key

    def reshared(self, charter: Charter, key: ThresholdKey) -> FrostKey:
        """Return the same key with the members of a later charter, whose verified public shares are in `key`."""
        later = copy(self)
        later._key, later.threshold = key, charter.t
        later.members = tuple(member.identity for member in charter.members)
        return later

    def group(self, ids: Mapping[int, int]) -> FrostGroup:
        """Return an object that verifies and combines partial signatures. `ids` maps signer indexes to FROST ids."""
        return FrostGroup(self._key, ids)

    def check(self, public: PublicWallet) -> None:
        """Do nothing. Only a MuSig2 key's backup contains a descriptor that must be compared with `public`."""

    def acknowledged_by(self, participant: int, ack: bytes) -> bool:
        """Return True if `ack` is the participant's valid ChillDKG recovery acknowledgement."""
        return recovery_ack_verify(self._params, self._recovery_data, participant, ack)


class Frost:
    """The FROST implementation of `Scheme` and `SecretScheme`."""

    name = NAME
    spec = SPEC

    def gathering(self, charter: Charter, messages: Sequence[bytes], known: Known) -> FrostKeygenCoordinator:
        """Start coordinating key generation from each participant's first message, or raise KeygenError."""
        del known
        return FrostKeygenCoordinator(charter, messages)

    def read_key(self, charter: Charter, recovery_data: bytes) -> FrostKey:
        """Validate recovery data against the charter and return the public key, or raise KeygenError."""
        return FrostKey(charter, recovery_data)

    def deal(
        self, charter: Charter, secrets: Secrets, entropy: bytes, known: Known
    ) -> FrostKeygenParticipant:
        """Start a participant's side of key generation, or raise KeygenError. `entropy` is 32 fresh random bytes."""
        del known
        try:
            return FrostKeygenParticipant(charter, secrets.host_key, entropy)
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("keygen-start", error) from None

    def recover(self, charter: Charter, secrets: Secrets, recovery_data: bytes) -> FrostShare:
        """Derive this participant's share from its host key and the recovery data, or raise KeygenError."""
        key, host_key = FrostKey(charter, recovery_data), secrets.host_key
        try:
            output, params = participant_recover(host_key, recovery_data)
            participant = params.participant_id(host_key.point().to_bytes())
            return FrostShare(KeyShare(key.threshold_key, participant, output.secshare))
        except (ProtocolError, ValueError) as error:
            raise _keygen_error("recovery-data", error) from None

    def acknowledge(self, charter: Charter, secrets: Secrets, recovery_data: bytes, entropy: bytes) -> bytes:
        """Sign this participant's 64-byte acknowledgement that the recovery data is backed up."""
        return participant_recovery_ack_sign(secrets.host_key, recovery_data, _params(charter), entropy)


FROST = Frost()
"""The shared, stateless instance of the FROST scheme."""


def _params(charter: Charter) -> SessionParams:
    return SessionParams([member.host_pubkey for member in charter.members], charter.t)


def _keygen_error(code: str, error: ProtocolError | ValueError) -> KeygenError:
    """Wrap a ChillDKG error as KeygenError `code`, adding `-or-coordinator` if the coordinator may be the culprit."""
    if not isinstance(error, ProtocolError):
        return KeygenError(code)
    return KeygenError(f"{code}-or-coordinator" if error.unsure else code, error.culprits)
