"""The holder of a node's secrets: host keys, shares, nonces and key generation state.

No secret key, share or secret nonce leaves the vault, so it could run as a separate process. Shares are
never written to a file, but derived from the seed and recovery data at each start. Nonces and key generation
secrets stay in memory. Only an air-gapped signer stores one more secret, sealed: the randomness of an
unfinished key generation.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from nacl.bindings import (
    crypto_aead_xchacha20poly1305_ietf_decrypt,
    crypto_aead_xchacha20poly1305_ietf_encrypt,
)
from nacl.exceptions import CryptoError

from cluster.protocol.keys.seed import Secrets
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Holders
from cluster.protocol.wallets.charter import Charter, LeafPlan
from cluster.protocol.wallets.frost import FrostShare
from cluster.protocol.wallets.musig2 import Musig2Share
from cluster.protocol.wallets.origin import with_holders
from cluster.protocol.wallets.outputs import participant_keys
from cluster.protocol.wallets.routes import other_ids
from cluster.protocol.wallets.scheme import (
    KeygenError,
    KeygenParticipant,
    Known,
    Nonces,
    Part,
    Share,
    Signer,
    sign_at_once,
)
from cluster.protocol.wallets.scheme_table import secret_scheme_of
from cluster.protocol.wallets.single import SingleShare
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from curve import schnorr_sign, tagged_hash
from frost.keys import KeyShare
from frost.reshare import (
    Contribution,
    KeyEpoch,
    ReshareLink,
    ReshareProposal,
    Transcript,
    accuse,
    certify,
    deal,
    recover_share,
)
from taproot import SigningTask

_SEAL_DOMAIN = b"assent/sealed-record/v1"


class NoncesGone(Exception):
    """The secret nonces for a request are unavailable: they were used, wiped or never generated."""


class ChannelNonces(Protocol):
    """The vault's part for channels, which only a node with a channel wallet loads."""

    def wipe(self, wallet_id: bytes | None = None) -> None:
        """Wipe all nonces, or those of one wallet."""


@dataclass(slots=True)
class _Keygen:
    session_id: bytes
    dealing: KeygenParticipant


@dataclass(slots=True)
class Vault:
    """The secrets of one node.

    Args:
        secrets: returns the two secret keys for a wallet index. The vault keeps only those that it needs.
        sealing_key: the 32-byte key that encrypts private data for storage.
    """

    secrets: Callable[[int], Secrets] = field(repr=False)
    sealing_key: bytes = field(repr=False)
    _shares: dict[bytes, dict[str, Share]] = field(default_factory=dict, repr=False)
    _first_shares: dict[bytes, Share] = field(default_factory=dict, repr=False)
    _nonces: dict[tuple[bytes, bytes], Nonces] = field(default_factory=dict, repr=False)
    _keygens: dict[bytes, _Keygen] = field(default_factory=dict, repr=False)
    _batches: int = field(default=0, repr=False)
    channels: ChannelNonces | None = field(default=None, repr=False)

    @property
    def is_open(self) -> bool:
        """True if the shares are available. On a phone, that is only while the owner has unlocked them."""
        return True

    # Signing.

    def nonces(
        self,
        wallet: Wallet,
        route: str,
        request_id: bytes,
        count: int,
        tasks: Sequence[SigningTask] | None,
        entropy: bytes,
    ) -> tuple[bytes, ...]:
        """Generate nonces for a request, wiping any older ones, and return the public nonces (66 bytes each).

        `route` names the spending path, which must include this node. `count` is the number of signatures
        needed. `tasks` describes what each will sign, or is None if that depends on who the signers are.
        """
        self.forget(wallet.wallet_id, request_id)
        # Defence in depth from BIP 445: the counter differs even if the entropy repeats.
        self._batches += 1
        extra = request_id + self._batches.to_bytes(8, "big")
        batch = self._shares[wallet.wallet_id][route].nonces(count, tasks, extra, entropy)
        self._nonces[(wallet.wallet_id, request_id)] = batch
        return batch.pubnonces

    def sign(
        self, wallet: Wallet, request_id: bytes, signers: Sequence[Signer], tasks: Sequence[SigningTask]
    ) -> tuple[bytes, ...]:
        """Return the partial signatures of one session. The nonces are consumed even if signing fails.

        Raises:
            NoncesGone: the request has no nonces, or the signers and tasks do not form a session with them.
        """
        batch = self._nonces.pop((wallet.wallet_id, request_id), None)
        if batch is None:
            raise NoncesGone
        try:
            return batch.sign(signers, tasks)
        except ValueError:
            raise NoncesGone from None

    def forget(self, wallet_id: bytes, request_id: bytes) -> None:
        """Wipe the nonces of a request, if it has any."""
        batch = self._nonces.pop((wallet_id, request_id), None)
        if batch is not None:
            batch.wipe()

    def forget_channels(self, wallet_id: bytes | None = None) -> None:
        """Wipe the nonces of all channels, or of one wallet's."""
        if self.channels is not None:
            self.channels.wipe(wallet_id)

    def key_share(self, wallet_id: bytes) -> KeyShare:
        """Return the share of a FROST wallet. Only the vault and its part for channels may call this."""
        share = self._shares[wallet_id][""]
        assert isinstance(share, FrostShare)  # only a FROST wallet has an origin or channels
        return share.key_share

    # Air-gapped signing.

    def sign_last(
        self,
        wallet: Wallet,
        route: str,
        me: int,
        others: Sequence[Signer],
        tasks: Sequence[SigningTask],
        entropy: bytes,
    ) -> Part:
        """Return nonces and partial signatures in one step, once all other signers have committed to their
        nonces.

        Raises ValueError if the signers do not form a valid session.
        """
        return self._shares[wallet.wallet_id][route].sign_last(me, others, tasks, entropy)

    def held_pubnonces(self, subject: Subject, entropy: bytes) -> tuple[bytes, ...]:
        """Return the public nonces with which `sign_held` will sign, and keep no secret nonce."""
        batch = self._held(subject, entropy)
        batch.wipe()
        return batch.pubnonces

    def sign_held(
        self,
        subject: Subject,
        me: int,
        others: Sequence[Signer],
        tasks: Sequence[SigningTask],
        entropy: bytes,
    ) -> Part:
        """Sign with the nonces of `held_pubnonces`. A second session with the same `entropy` leaks the share."""
        return sign_at_once(self._held(subject, entropy), me, others, tasks)

    def _held(self, subject: Subject, entropy: bytes) -> Nonces:
        share = self._shares[subject.wallet.wallet_id][subject.route.name]
        return share.nonces(subject.count, subject.fixed_tasks, subject.request_id, entropy)

    # Key generation.

    def keygen_start(self, charter: Charter, session_id: bytes, entropy: bytes, known: Known) -> bytes:
        """Start a ChillDKG session, replacing any older one for the wallet, and return this node's first message."""
        self.keygen_drop(charter)
        dealing = secret_scheme_of(charter).deal(charter, self.secrets(charter.index), entropy, known)
        self._keygens[charter.wallet_id] = _Keygen(session_id, dealing)
        return dealing.message1

    def keygen_second(self, charter: Charter, session_id: bytes, message: bytes, entropy: bytes) -> bytes:
        """Return this node's second ChillDKG message. Raises KeygenError on failure."""
        return self._running(charter, session_id).second(message, entropy)

    def keygen_runs(self, charter: Charter, session_id: bytes) -> bool:
        """Return True if this key generation session's secret state is still in memory."""
        keygen = self._keygens.get(charter.wallet_id)
        return keygen is not None and keygen.session_id == session_id

    def keygen_finish(self, charter: Charter, session_id: bytes, message: bytes) -> bytes:
        """Verify the coordinator's certificate and return the recovery data. Raises KeygenError on failure."""
        return self._running(charter, session_id).finish(message)

    def keygen_investigate(self, charter: Charter, session_id: bytes, message: bytes) -> KeygenError:
        """Find out which participant made key generation fail, from the coordinator's ChillDKG evidence `message`."""
        return self._running(charter, session_id).investigate(message)

    def keygen_drop(self, charter: Charter) -> None:
        """Wipe the secrets of the wallet's key generation session."""
        keygen = self._keygens.pop(charter.wallet_id, None)
        if keygen is not None:
            keygen.dealing.wipe()

    def _running(self, charter: Charter, session_id: bytes) -> KeygenParticipant:
        keygen = self._keygens.get(charter.wallet_id)
        if keygen is None or keygen.session_id != session_id:
            raise KeygenError("keygen-lost")
        return keygen.dealing

    # Existing keys.

    def recover(
        self, charter: Charter, recovery_data: bytes, known: Known, holders: Holders | None = None
    ) -> Wallet:
        """Verify recovery data against a first charter, derive this node's shares and return the wallet.

        If the key has been reshared, the wallet and the share are those of the verified `holders`.
        Raises KeygenError if the data is invalid or this node is not a member.
        """
        wallet = with_holders(read_wallet(charter, recovery_data, known), holders)
        secrets = self.secrets(charter.index)
        host_pubkey, shares = secrets.host_key.point().to_bytes(), dict[str, Share]()
        me = next((i for i, m in enumerate(charter.members) if m.host_pubkey == host_pubkey), None)
        if me is not None:
            main = self._first_shares[charter.wallet_id] = secret_scheme_of(charter).recover(
                charter, secrets, recovery_data
            )
            leaves = {
                plan.name: self._leaf_share(charter, plan, me, secrets, known) for plan in charter.leaves
            }
            shares = {"": main} | {name: share for name, share in leaves.items() if share is not None}
        if holders is not None:
            shares = {"": _later_share(holders, secrets)}
        if not shares:
            raise KeygenError("recovery-data")
        self._shares[charter.wallet_id] = shares
        self.forget_channels(charter.wallet_id)
        self.keygen_drop(charter)
        return wallet

    def _leaf_share(
        self, charter: Charter, plan: LeafPlan, me: int, secrets: Secrets, known: Known
    ) -> Share | None:
        """Return this node's key share for a recovery path (Taproot script leaf), or None if it is not a signer."""
        if plan.kind == "frost":
            other = self._first_shares[plan.wallet]
            assert isinstance(other, FrostShare)  # read_wallet checked that the leaf names a FROST wallet
            return other.under(other_ids(charter, known[plan.wallet]))
        if me not in plan.keys:
            return None
        keys = participant_keys(charter)
        if plan.kind == "musig":
            return Musig2Share(secrets.signing_key, {i: keys[i].public_key for i in plan.keys})
        return SingleShare(secrets.signing_key, keys[me])

    def acknowledge(self, wallet: Wallet, entropy: bytes) -> bytes:
        """Return this member's signed acknowledgement that the recovery data is backed up (64 or 128 bytes)."""
        scheme, secrets = secret_scheme_of(wallet.charter), self.secrets(wallet.charter.index)
        own = scheme.acknowledge(wallet.first_charter, secrets, wallet.recovery_data, entropy)
        aux = tagged_hash("assent/aux", entropy)
        return own + schnorr_sign(secrets.host_key, wallet.acknowledgement, aux)

    # Resharing. Every result is public, and the same whenever it is computed.

    def deal(self, wallet: Wallet, parent: KeyEpoch, proposal: ReshareProposal) -> bytes:
        """Return the contribution that deals this node's share of the epoch `parent` to the proposal's holders."""
        return deal(
            parent, self.key_share(wallet.wallet_id), self.secrets(wallet.charter.index).host_key, proposal
        )

    def certify(
        self, index: int, parent: KeyEpoch, proposal: ReshareProposal, chosen: Sequence[Contribution]
    ) -> tuple[Transcript, bytes]:
        """Check the new share for the host key at `index`, and sign its transcript. Raises BadShare or ValueError."""
        return certify(parent, proposal, chosen, self.secrets(index).host_key)

    def accuse(self, index: int, proposal: ReshareProposal, wrong: Contribution) -> bytes:
        """Return the proof that a contribution has a wrong share for the host key at `index`."""
        return accuse(proposal, wrong, self.secrets(index).host_key)

    # Encryption of stored data.

    def seal(self, wallet_id: bytes, data: bytes, entropy: bytes) -> bytes:
        """Encrypt data for this wallet's records. The result is a 24-byte nonce and XChaCha20-Poly1305 ciphertext."""
        nonce = entropy[:24]
        sealed = crypto_aead_xchacha20poly1305_ietf_encrypt(
            data, _SEAL_DOMAIN + wallet_id, nonce, self.sealing_key
        )
        return nonce + sealed

    def unseal(self, wallet_id: bytes, sealed: bytes) -> bytes:
        """Decrypt data sealed for this wallet. Raises ValueError if it fails authentication."""
        try:
            return crypto_aead_xchacha20poly1305_ietf_decrypt(
                sealed[24:], _SEAL_DOMAIN + wallet_id, sealed[:24], self.sealing_key
            )
        except (CryptoError, ValueError, TypeError):
            raise ValueError(
                "cannot decrypt a sealed record: it was sealed with another seed, or has been altered"
            ) from None


def _later_share(holders: Holders, secrets: Secrets) -> FrostShare:
    try:
        return FrostShare(
            recover_share(holders.key.thresh_pk, ReshareLink.read(holders.link), secrets.host_key)
        )
    except ValueError:
        raise KeygenError("recovery-data") from None


@dataclass(slots=True)
class Batch:
    """Public nonces that were sent but not yet used, and their expiry."""

    pubnonces: tuple[bytes, ...]
    expires_at_ms: int


def nonces_of(request_id: bytes, coordinator: bytes) -> bytes:
    """Return the id under which this node keeps the secret nonces that it made for one request and coordinator."""
    return tagged_hash("assent/request/nonces/v1", request_id, coordinator)


def reserved_for(coordinator: bytes) -> bytes:
    """Return the label that keeps a coordinator's nonces for air-gapped signing apart from its ordinary ones."""
    return b"bundle/" + coordinator
