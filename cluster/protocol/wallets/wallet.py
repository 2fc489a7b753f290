"""A wallet's public state after key generation: its charter, its key, and which members confirmed their backup."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import Holders, RosterError, digest
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.frost import FROST
from cluster.protocol.wallets.outputs import public_wallet
from cluster.protocol.wallets.routes import Route, routes_of
from cluster.protocol.wallets.scheme import Key, KeygenError, Known, Signer
from cluster.protocol.wallets.scheme_table import scheme_of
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

    After resharing, `charter`, `key` and `routes` are those of the later `holders`, and `first` is the wallet as it
    was made. `recovery_data` and `acked` always belong to that.
    """

    charter: Charter
    recovery_data: bytes = field(repr=False)
    key: Key = field(repr=False, compare=False)
    public: PublicWallet = field(repr=False, compare=False)
    routes: Mapping[str, Route] = field(repr=False, compare=False)
    acked: frozenset[int] = frozenset()
    next_receive: int = 0
    next_change: int = 0
    first: Wallet | None = field(default=None, repr=False, compare=False)
    holders: Holders | None = field(default=None, repr=False)

    @property
    def origin(self) -> Wallet:
        """This wallet with the members and threshold that it was made with."""
        if self.first is None:
            return self
        return replace(
            self.first, acked=self.acked, next_receive=self.next_receive, next_change=self.next_change
        )

    @property
    def first_charter(self) -> Charter:
        """The charter of key generation. Only that one is ever encoded, in records, messages and backups."""
        return self.charter if self.first is None else self.first.charter

    @property
    def wallet_id(self) -> bytes:
        """The charter's random id, 32 bytes."""
        return self.charter.wallet_id

    @property
    def may_sign(self) -> bool:
        """True if this party has seen enough backup confirmations from the members to allow spending.

        A node needs its own owner's confirmation, a coordinator needs a signing quorum's, and a client needs
        every member's. `acked` stays empty until then. Only a finished wallet is reshared, so that needs none.
        """
        return bool(self.acked) or self.holders is not None

    @property
    def may_receive(self) -> bool:
        """True if addresses may be shown, because every member has acknowledged that it has a backup."""
        return len(self.acked) == self.first_charter.n

    def with_acks(self, *participants: int) -> Wallet:
        """Return a copy in which `participants` (by default all members) have confirmed that they hold a backup."""
        return replace(self, acked=self.acked.union(participants or range(self.first_charter.n)))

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

    def check_claimed_use(self, next_receive: int, next_change: int) -> None:
        """Raise ValueError if the address counts that somebody claims are in use are implausibly high."""
        for known, claimed in zip(self.next_indexes, (next_receive, next_change), strict=True):
            if claimed > known + FURTHER:
                raise ValueError(
                    f"{claimed} is too high: {known} addresses are known to be used, "
                    f"and at most {FURTHER:_} are added at a time"
                )

    def session_id(self, request_id: bytes, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> bytes:
        """Return the id of a signing session: a hash of everything that its partial signatures depend on."""
        parts = [
            _sized(f"{self.charter.scheme} {self.charter.spec}".encode()),
            self.wallet_id if self.holders is None else self.holders.id,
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
        """The digest of this wallet that a member signs to confirm that it has stored and verified the backup."""
        paths = [WalletPath(branch, i) for branch in (0, 1) for i in range(FIRST_ADDRESSES)]
        return tagged_hash(
            "assent/wallet-ack",
            digest(encode(self.first_charter)),
            _sized(self.recovery_data),
            _sized(self.public.descriptor().encode()),
            *(_sized(self.public.address(path).encode()) for path in paths),
        )

    def acknowledged_by(self, participant: int, ack: bytes) -> bool:
        """Return True if `ack` is a valid receipt by which `participant` confirms that it has backed up this
        wallet.

        A receipt is scheme-specific data, followed by the member's BIP 340 host key signature of
        `acknowledgement`.
        """
        own, signature = ack[:-_ACK_BYTES], ack[-_ACK_BYTES:]
        host_pubkey = self.first_charter.members[participant].host_pubkey
        return (
            len(signature) == _ACK_BYTES
            and self.key.acknowledged_by(participant, own)
            and schnorr_verify(host_pubkey[1:], self.acknowledgement, signature)
        )

    def acknowledging(self, acks: Sequence[bytes]) -> frozenset[int]:
        """Return the indexes of the members that signed the backup receipts `acks` (none if bad or misordered)."""
        remaining, signers = iter(range(self.first_charter.n)), []
        for ack in acks:
            signers += [next((i for i in remaining if self.acknowledged_by(i, ack)), -1)]
        return frozenset() if -1 in signers else frozenset(signers)

    def acknowledged(self, acks: Sequence[bytes]) -> bool:
        """Return True if `acks` holds a valid signed backup confirmation from every member, in charter order."""
        return len(acks) == self.first_charter.n == len(self.acknowledging(acks))


def known_keys(wallets: Mapping[bytes, Wallet]) -> Known:
    """Return the public keys of the FROST wallets, by wallet id. Another wallet's recovery leaf may use these keys.

    A leaf is always signed with the first shares, since its wallet has the first members. Channel wallets are left out,
    so that a flaw in channels cannot reach another wallet's coins.
    """
    return {
        key: wallet.origin.key
        for key, wallet in wallets.items()
        if wallet.charter.scheme == FROST.name and not is_channel_wallet(wallet.charter)
    }


def finished(wallets: Mapping[bytes, Wallet]) -> dict[bytes, Wallet]:
    """Return the wallets for which every member has confirmed that it has a backup."""
    return {wallet_id: wallet for wallet_id, wallet in wallets.items() if wallet.may_receive}


def check_named_wallets(charter: Charter, known: Known) -> None:
    """Raise RosterError if a recovery leaf uses another wallet that is unknown, or has other members or another
    key.

    Key generation would fail for such a charter, so check this before asking any owner to approve it.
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
    """Build a wallet from its charter and `recovery_data` (key generation's public output), or raise KeygenError."""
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
