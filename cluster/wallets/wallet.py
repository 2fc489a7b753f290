"""The public state of a generated wallet: its charter, its key and its members' acknowledgements."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from cluster.messages.codec import encode
from cluster.roster.roster import RosterError, digest
from cluster.wallets.charter import Charter
from cluster.wallets.frost import FROST
from cluster.wallets.outputs import public_wallet
from cluster.wallets.routes import Route, routes_of
from cluster.wallets.scheme import Key, KeygenError, Known, Signer
from cluster.wallets.scheme_table import scheme_of
from curve import schnorr_verify, tagged_hash
from taproot import FURTHER, PublicWallet, SigningTask, WalletPath

__all__ = [
    "Wallet",
    "check_named_wallets",
    "finished",
    "known_keys",
    "read_wallet",
]

FIRST_ADDRESSES = 3
"""The number of addresses per branch that every member acknowledges before any address is shown."""

_ACK_BYTES = 64


@dataclass(frozen=True, slots=True)
class Wallet:
    """A wallet whose key has been generated. `acked` holds the indexes of the members that confirmed their backup.

    `next_receive` and `next_change` are one past the highest indexes known to be used. Scripts up to the gap
    limit beyond them count as the wallet's own.
    """

    charter: Charter
    recovery_data: bytes = field(repr=False)
    key: Key = field(repr=False, compare=False)
    public: PublicWallet = field(repr=False, compare=False)
    routes: Mapping[str, Route] = field(repr=False, compare=False)
    acked: frozenset[int] = frozenset()
    next_receive: int = 0
    next_change: int = 0

    @property
    def wallet_id(self) -> bytes:
        """The charter's random id, 32 bytes."""
        return self.charter.wallet_id

    @property
    def may_sign(self) -> bool:
        """True if the wallet may be spent from, because at least one backup acknowledgement has been recorded.

        A node records a confirmation when its own owner has a backup, a coordinator when enough members to sign
        have one, and a client when all members do.
        """
        return bool(self.acked)

    @property
    def may_receive(self) -> bool:
        """True if addresses may be shown, because every member has acknowledged that it has a backup."""
        return len(self.acked) == self.charter.n

    def with_acks(self, *participants: int) -> Wallet:
        """Return a copy with these participants' backup acknowledgements added, or all members' if none is given."""
        return replace(self, acked=self.acked.union(participants or range(self.charter.n)))

    @property
    def next_indexes(self) -> tuple[int, int]:
        """The next unused index of each branch."""
        return self.next_receive, self.next_change

    def with_used(self, next_receive: int, next_change: int) -> Wallet:
        """Return a copy in which all addresses below these indexes count as used."""
        if next_receive <= self.next_receive and next_change <= self.next_change:
            return self
        return replace(
            self,
            next_receive=max(next_receive, self.next_receive),
            next_change=max(next_change, self.next_change),
        )

    def with_claimed_use(self, next_receive: int, next_change: int) -> Wallet:
        """Return a copy with the next unused address indexes that a user gave. Raise ValueError if implausibly high."""
        for known, claimed in zip(self.next_indexes, (next_receive, next_change), strict=True):
            if claimed > known + FURTHER:
                raise ValueError(
                    f"{claimed} is too high: {known} addresses are known to be used, "
                    f"and at most {FURTHER:_} are added at a time"
                )
        return self.with_used(next_receive, next_change)

    def session_id(self, request_id: bytes, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> bytes:
        """Return the id of a signing session: a hash of everything that its partial signatures depend on."""
        parts = [
            _sized(f"{self.charter.scheme} {self.charter.spec}".encode()),
            self.wallet_id,
            request_id,
            len(signers).to_bytes(4, "big"),
        ]
        for signer in sorted(signers, key=lambda signer: signer.participant):
            parts.append(signer.participant.to_bytes(4, "big"))
            parts.append(_sized(b"".join(signer.pubnonces)))
        parts.append(len(tasks).to_bytes(4, "big"))
        for task in tasks:
            parts.append(task.index.to_bytes(4, "big"))
            parts.append(task.sighash)
            tweaks = b"".join(tweak.tweak + bytes([tweak.is_xonly]) for tweak in task.tweaks)
            parts.append(_sized(tweaks))
            parts.append(_sized(task.leaf_hash))
        return tagged_hash("assent/session", *parts)

    @property
    def acknowledgement(self) -> bytes:
        """The hash of charter, recovery data, descriptor and addresses that a member signs to confirm its backup."""
        paths = [WalletPath(branch, i) for branch in (0, 1) for i in range(FIRST_ADDRESSES)]
        return tagged_hash(
            "assent/wallet-ack",
            digest(encode(self.charter)),
            _sized(self.recovery_data),
            _sized(self.public.descriptor().encode()),
            *(_sized(self.public.address(path).encode()) for path in paths),
        )

    def acknowledged_by(self, participant: int, ack: bytes) -> bool:
        """Return True if `ack` is the participant's valid signed confirmation that it has backed up this wallet.

        An ack is the scheme-specific part followed by the host key's BIP 340 signature of `acknowledgement`.
        """
        own, signature = ack[:-_ACK_BYTES], ack[-_ACK_BYTES:]
        host_pubkey = self.charter.members[participant].host_pubkey
        return (
            len(signature) == _ACK_BYTES
            and self.key.acknowledged_by(participant, own)
            and schnorr_verify(host_pubkey[1:], self.acknowledgement, signature)
        )

    def acknowledging(self, acks: Sequence[bytes]) -> frozenset[int]:
        """Return the members who signed the backup confirmations `acks`, or none if any is invalid or out of order."""
        remaining, signers = iter(range(self.charter.n)), []
        for ack in acks:
            signers += [next((i for i in remaining if self.acknowledged_by(i, ack)), -1)]
        return frozenset() if -1 in signers else frozenset(signers)

    def acknowledged(self, acks: Sequence[bytes]) -> bool:
        """Return True if `acks` holds a valid signed backup confirmation from every member, in charter order."""
        return len(acks) == self.charter.n == len(self.acknowledging(acks))


def known_keys(wallets: Mapping[bytes, Wallet]) -> Known:
    """Return the keys of the FROST wallets, which are those that a recovery leaf may refer to."""
    return {key: wallet.key for key, wallet in wallets.items() if wallet.charter.scheme == FROST.name}


def finished(wallets: Mapping[bytes, Wallet]) -> dict[bytes, Wallet]:
    """Return the wallets for which every member has confirmed that it has a backup."""
    return {wallet_id: wallet for wallet_id, wallet in wallets.items() if wallet.may_receive}


def check_named_wallets(charter: Charter, known: Known) -> None:
    """Raise RosterError unless every `frost` leaf matches a known FROST wallet's key and members.

    This runs before any owner is asked, because key generation could never finish for such a charter.
    """
    members = sorted(member.identity for member in charter.members)
    for leaf in charter.leaves:
        if leaf.kind != "frost":
            continue
        other = known.get(leaf.wallet)
        if other is None:
            raise RosterError(f"leaf {leaf.name} refers to a FROST wallet that is unknown or unfinished here")
        if other.wallet_key.key.public_key != leaf.thresh_pk:
            raise RosterError(f"leaf {leaf.name} has the wrong key for the wallet that it refers to")
        if sorted(other.members) != members:
            raise RosterError(f"leaf {leaf.name} refers to a wallet with different members")


def read_wallet(charter: Charter, recovery_data: bytes, known: Known) -> Wallet:
    """Validate recovery data against the charter and build the wallet, or raise KeygenError."""
    key = scheme_of(charter).read_key(charter, recovery_data)
    others = {wallet_id: other.wallet_key for wallet_id, other in known.items()}
    try:
        public = public_wallet(charter, key.wallet_key, others)
        routes = routes_of(charter, key, public, known)
    except ValueError:
        raise KeygenError("wallet-leaf") from None
    key.check(public)
    return Wallet(charter, recovery_data, key, public, routes)


def _sized(data: bytes) -> bytes:
    return len(data).to_bytes(4, "big") + data
