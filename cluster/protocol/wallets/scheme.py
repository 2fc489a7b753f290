"""The interfaces that FROST, MuSig2 and plain single-key signing implement, so that callers treat them alike.

`Scheme` needs no secrets, so coordinators and clients use it too. `KeygenParticipant` and `Share` hold secrets
and exist only in a node's key vault. For who may sign together, see `cluster.protocol.wallets.routes`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from cluster.protocol.keys.seed import Secrets
from cluster.protocol.wallets.charter import Charter
from curve import Point, tagged_hash
from taproot import PublicWallet, SigningTask, WalletKey


class Blame(Exception):
    """Some partial signatures are invalid. `culprits` holds their signers' participant indexes."""

    def __init__(self, culprits: tuple[int, ...]) -> None:
        super().__init__(f"invalid partial signatures from participants {culprits}")
        self.culprits = culprits


class KeygenError(Exception):
    """A key generation step failed. `culprits` holds the indexes of the participants at fault, if known.

    `investigate` is True if an extra message from the coordinator can reveal who is at fault.
    """

    def __init__(self, code: str, culprits: tuple[int, ...] = (), *, investigate: bool = False) -> None:
        super().__init__(code)
        self.code = code
        self.culprits = culprits
        self.investigate = investigate


class Signer(Struct, frozen=True):
    """A signer in a session: its participant index and one 66-byte public nonce per transaction input.

    `pubnonces` is empty if the scheme needs no nonce exchange.
    """

    participant: int
    pubnonces: tuple[bytes, ...]


Part = tuple[tuple[bytes, ...], tuple[bytes, ...]]
"""One signer's contribution to a session: its public nonces and its partial signatures."""


class Nonces(Protocol):
    """A batch of secret nonces, used in one session and then wiped."""

    @property
    def pubnonces(self) -> tuple[bytes, ...]:
        """One 66-byte public nonce per transaction input, or none if the scheme needs no nonce exchange."""

    def sign(self, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> tuple[bytes, ...]:
        """Return one partial signature per transaction input. The nonces are wiped even if signing fails.

        Raises:
            ValueError: the signers, nonces or tasks do not form a valid session, or the nonces were already
            wiped.
        """

    def wipe(self) -> None:
        """Wipe the nonces without using them."""


class Share(Protocol):
    """One participant's secret share of one key."""

    def nonces(self, count: int, tasks: Sequence[SigningTask] | None, extra: bytes, entropy: bytes) -> Nonces:
        """Generate fresh nonces for signing `count` transaction inputs (`tasks`).

        Args:
            tasks: the tasks to bind the nonces to, or None if they depend on who signs.
            extra: a value that is unique to this batch.
            entropy: 32 fresh random bytes.
        """

    def sign_last(
        self, me: int, others: Sequence[Signer], tasks: Sequence[SigningTask], entropy: bytes
    ) -> Part:
        """Sign in one step, given the public nonces of all `others`. Raise ValueError for an invalid session."""


def sign_at_once(nonces: Nonces, me: int, others: Sequence[Signer], tasks: Sequence[SigningTask]) -> Part:
    """Sign immediately with freshly generated nonces, and return the public nonces and partial signatures."""
    return nonces.pubnonces, nonces.sign((*others, Signer(me, nonces.pubnonces)), tasks)


def session_binding(others: Sequence[Signer], tasks: Sequence[SigningTask]) -> bytes:
    """Return a hash of the signing session to mix into the last signer's nonce, in case its randomness repeats."""
    committed = (item.participant.to_bytes(4) + b"".join(item.pubnonces) for item in others)
    signed = (task.sighash + b"".join(item.tweak for item in task.tweaks) for task in tasks)
    return tagged_hash("assent/last", *(len(part).to_bytes(4) + part for part in (*committed, *signed)))


class KeygenParticipant(Protocol):
    """A participant's secret state during key generation. Each step can run only once."""

    @property
    def message1(self) -> bytes:
        """The participant's first message to the coordinator."""

    def second(self, message: bytes, entropy: bytes) -> bytes:
        """Return the reply to the coordinator's first message, or raise KeygenError."""

    def finish(self, message: bytes) -> bytes:
        """Process the coordinator's second message and return the recovery data, or raise KeygenError."""

    def investigate(self, message: bytes) -> KeygenError:
        """Use the coordinator's investigation message to identify who caused the second step to fail."""

    def wipe(self) -> None:
        """Wipe the secret state."""


class KeygenCoordinator(Protocol):
    """The coordinator's state during key generation."""

    def message(self, participant: int) -> bytes:
        """Return the coordinator's first message for one participant."""

    def finish(self, messages: Sequence[bytes]) -> tuple[bytes, bytes]:
        """Return (final message, data to back up) from the participants' second messages, or raise KeygenError."""

    def investigation(self, participant: int) -> bytes:
        """Return the message that lets a participant identify the faulty party."""


class Group(Protocol):
    """The operations on a shared key that need no secret: verifying and aggregating partial signatures."""

    @property
    def uses_nonces(self) -> bool:
        """True if signers exchange nonces before signing, False if each signs independently."""

    def point(self, participants: Sequence[int]) -> Point:
        """Return the untweaked key that exactly these participants sign with. Raise ValueError if there is none."""

    def nonces_valid(self, pubnonces: Sequence[bytes]) -> bool:
        """Return True if all the public nonces are well formed. A malformed nonce would abort its signing session."""

    def check(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> None:
        """Verify each partial signature in `psigs`. Raise Blame for invalid ones."""

    def aggregate(
        self, signers: Sequence[Signer], psigs: Mapping[int, Sequence[bytes]], tasks: Sequence[SigningTask]
    ) -> tuple[tuple[bytes, ...], ...]:
        """Combine `psigs` into the final signatures for each input. Raise Blame if a partial signature is invalid."""


class Key(Protocol):
    """The public part of a finished wallet key."""

    @property
    def wallet_key(self) -> WalletKey:
        """The wallet's extended public key, from which each address's Taproot internal key is derived."""

    @property
    def members(self) -> tuple[bytes, ...]:
        """The members' identity keys, in participant order."""

    @property
    def threshold(self) -> int:
        """The minimum number of signers."""

    def group(self, ids: Mapping[int, int]) -> Group:
        """Return an object that verifies and combines partial signatures. `ids` maps signers to this key's members."""

    def check(self, public: PublicWallet) -> None:
        """Raise KeygenError if the descriptor stored in this key's backup, if any, differs from that of `public`."""

    def acknowledged_by(self, participant: int, ack: bytes) -> bool:
        """Return True if `ack` is valid as the FROST or MuSig2 part of a member's receipt that it stored the backup."""


class Scheme(Protocol):
    """The operations of a multi-party signature scheme that need no secret, as coordinators and clients use them."""

    @property
    def name(self) -> str:
        """The scheme's name in charters."""

    @property
    def spec(self) -> str:
        """The versions of the standards that this scheme implements, such as BIP 445. All signers must use the same."""

    def gathering(self, charter: Charter, messages: Sequence[bytes], known: Known) -> KeygenCoordinator:
        """Start coordinating key generation from each participant's first message, or raise KeygenError."""

    def read_key(self, charter: Charter, recovery_data: bytes) -> Key:
        """Validate recovery data against the charter and return the public key, or raise KeygenError."""


class SecretScheme(Protocol):
    """The operations of a signature scheme that handle secrets. Only a node's key vault uses them."""

    def deal(self, charter: Charter, secrets: Secrets, entropy: bytes, known: Known) -> KeygenParticipant:
        """Start a participant's side of key generation, or raise KeygenError. `entropy` is 32 fresh random bytes."""

    def recover(self, charter: Charter, secrets: Secrets, recovery_data: bytes) -> Share:
        """Derive this participant's share from its keys and the recovery data, or raise KeygenError."""

    def acknowledge(self, charter: Charter, secrets: Secrets, recovery_data: bytes, entropy: bytes) -> bytes:
        """Return the scheme's part of a member's receipt that it stored the backup. It is empty in MuSig2."""


Known = Mapping[bytes, Key]
"""The keys of the finished FROST wallets that a leaf may refer to, by wallet id."""
