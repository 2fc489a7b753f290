"""A wallet that exists: its charter, its key, and who has acknowledged what (the public half)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from cluster.messages.codec import encode
from cluster.roster.roster import RosterError, digest
from cluster.wallets.charter import Charter
from cluster.wallets.frost import FROST
from cluster.wallets.outputs import public_wallet
from cluster.wallets.routes import Route, routes_of
from cluster.wallets.scheme import Key, KeygenTrouble, Known, Signer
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
"""So many addresses of each branch every member acknowledges before one is shown."""

_ACK_BYTES = 64


@dataclass(frozen=True, slots=True)
class Wallet:
    """A wallet whose key exists, and which of its members have acknowledged it (`acked`, by participant).

    `next_receive` and `next_change` follow the highest addresses that are known to be used: a script counts as
    the wallet's own up to the gap limit beyond them.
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
        """Whether it may be spent from: a party that this machine believes has acknowledged it.

        For a node that is its own owner, for a coordinator as many members as sign, for a device all of them.
        """
        return bool(self.acked)

    @property
    def may_receive(self) -> bool:
        """Whether its addresses may be shown: every member has a copy of what it takes to come back."""
        return len(self.acked) == self.charter.n

    def with_acks(self, *participants: int) -> Wallet:
        """The wallet once these have acknowledged it too; without any named, all."""
        return replace(self, acked=self.acked.union(participants or range(self.charter.n)))

    @property
    def next_indexes(self) -> tuple[int, int]:
        """The next unused index of each branch."""
        return self.next_receive, self.next_change

    def having_used(self, next_receive: int, next_change: int) -> Wallet:
        """The wallet with all addresses below these indexes counted as used."""
        if next_receive <= self.next_receive and next_change <= self.next_change:
            return self
        return replace(
            self,
            next_receive=max(next_receive, self.next_receive),
            next_change=max(next_change, self.next_change),
        )

    def said_used(self, next_receive: int, next_change: int) -> Wallet:
        """As `having_used`, when somebody says so; ValueError for a leap that a slip of the finger would make."""
        for known, said in zip(self.next_indexes, (next_receive, next_change), strict=True):
            if said > known + FURTHER:
                raise ValueError(
                    f"{said}: {known} addresses are known to be used, and at most {FURTHER:_} are added"
                )
        return self.having_used(next_receive, next_change)

    def session_id(self, request_id: bytes, signers: Sequence[Signer], tasks: Sequence[SigningTask]) -> bytes:
        """What one session is called: a hash over everything that decides what its psigs mean."""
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
        """What every member signs once its owner has a copy: charter, recovery data, descriptor, first addresses."""
        paths = [WalletPath(branch, i) for branch in (0, 1) for i in range(FIRST_ADDRESSES)]
        return tagged_hash(
            "assent/wallet-ack",
            digest(encode(self.charter)),
            _sized(self.recovery_data),
            _sized(self.public.descriptor().encode()),
            *(_sized(self.public.address(path).encode()) for path in paths),
        )

    def acknowledged_by(self, participant: int, ack: bytes) -> bool:
        """Whether this is that participant's acknowledgement of exactly this wallet.

        It is what the scheme wants said, and then a BIP 340 signature of `acknowledgement` by the host key.
        """
        own, signature = ack[:-_ACK_BYTES], ack[-_ACK_BYTES:]
        host_pubkey = self.charter.members[participant].host_pubkey
        return (
            len(signature) == _ACK_BYTES
            and self.key.acknowledged_by(participant, own)
            and schnorr_verify(host_pubkey[1:], self.acknowledgement, signature)
        )

    def acknowledging(self, acks: Sequence[bytes]) -> frozenset[int]:
        """Whose acknowledgements these are, in the charter's order; nobody's, where one of them is none."""
        left, found = iter(range(self.charter.n)), []
        for ack in acks:
            found += [next((i for i in left if self.acknowledged_by(i, ack)), -1)]
        return frozenset() if -1 in found else frozenset(found)

    def acknowledged(self, acks: Sequence[bytes]) -> bool:
        """Whether these are all members' acknowledgements, in the charter's order."""
        return len(acks) == self.charter.n == len(self.acknowledging(acks))


def known_keys(wallets: Mapping[bytes, Wallet]) -> Known:
    """The keys that leaves of further wallets may name: those of FROST wallets."""
    return {key: wallet.key for key, wallet in wallets.items() if wallet.charter.scheme == FROST.name}


def finished(wallets: Mapping[bytes, Wallet]) -> dict[bytes, Wallet]:
    """Those whose every member has acknowledged."""
    return {wallet_id: wallet for wallet_id, wallet in wallets.items() if wallet.may_receive}


def check_named_wallets(charter: Charter, known: Known) -> None:
    """Raises RosterError unless each wallet that a leaf names is a FROST wallet known here, as the leaf has it.

    Asked before any owner is: a key whose wallet nobody can read would end its ceremony nowhere.
    """
    members = sorted(member.identity for member in charter.members)
    for leaf in charter.leaves:
        if leaf.kind != "frost":
            continue
        other = known.get(leaf.wallet)
        if other is None:
            raise RosterError(f"leaf {leaf.name} names no FROST wallet that is finished here")
        if other.wallet_key.key.public_key != leaf.thresh_pk:
            raise RosterError(f"leaf {leaf.name} names a wallet with another key than it has")
        if sorted(other.members) != members:
            raise RosterError(f"leaf {leaf.name} names a wallet of other members")


def read_wallet(charter: Charter, recovery_data: bytes, known: Known) -> Wallet:
    """The wallet that recovery data stands for, checked whole against its charter. Raises KeygenTrouble."""
    key = scheme_of(charter).read_key(charter, recovery_data)
    others = {wallet_id: other.wallet_key for wallet_id, other in known.items()}
    try:
        public = public_wallet(charter, key.wallet_key, others)
        routes = routes_of(charter, key, public, known)
    except ValueError:
        raise KeygenTrouble("wallet-leaf") from None
    key.check(public)
    return Wallet(charter, recovery_data, key, public, routes)


def _sized(data: bytes) -> bytes:
    return len(data).to_bytes(4, "big") + data
