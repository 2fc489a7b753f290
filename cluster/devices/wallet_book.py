"""The wallets of a client, from its own records. What it asked for is read when it matters (`asked.py`)."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster.machine.restoring import sense_made_of
from cluster.messages.codec import decode, encode, open_inner
from cluster.messages.kinds import Kind, SignedMessage
from cluster.records.drills import DrillPassed
from cluster.records.held import WalletHeld
from cluster.records.journal import (
    AddressRecord,
    CharterRecord,
    CopyConfirmed,
    FinalRecord,
    KeygenFailed,
    UsedRecord,
    WalletBorn,
    WalletComplete,
    WalletRecord,
    read,
)
from cluster.records.log import Body, Record
from cluster.roster.roster import digest
from cluster.wallets.charter import Charter
from cluster.wallets.scheme import Known
from cluster.wallets.wallet import Wallet, known_keys, read_wallet

__all__ = ["Proposed", "WalletBook", "full_name"]

NOBODYS_MESSAGE = SignedMessage(b"", bytes(64))
"""Stands where this client did not propose a wallet, and took it from a backup."""

_NOT_OF_WALLETS = frozenset({"request", "cosigning", "closed"})
"""Kinds of records that change no wallet; those with a PSBT are among them."""


def full_name(charter: Charter) -> str:
    """What tells a wallet from another of its name: with the beginning of its charter's digest."""
    return f"{charter.name}@{digest(encode(charter)).hex()[:16]}"


@dataclass(slots=True)
class Proposed:
    """One wallet that this client proposed: its letter, and how it ended, if it has; `failed` is a code.

    `made_ms` is 0 where nobody here knows when that was.
    """

    charter: Charter
    exact: bytes
    request: SignedMessage
    expires_at_ms: int
    failed: str = ""
    wallet: Wallet | None = None
    acks: tuple[bytes, ...] = ()
    next_address: int = 0
    drilled_ms: int | None = None
    made_ms: int = 0

    @property
    def stage(self) -> str:
        """How far a finished wallet is, in a node's words: `complete`, or `copied` while some member lacks a copy."""
        return "complete" if self.wallet is not None and self.wallet.may_receive else "copied"


@dataclass(slots=True)
class WalletBook:
    """All of them, by the charter's digest; records alone change it, as they are written and at a start."""

    proposed: dict[bytes, Proposed] = field(default_factory=dict)

    @classmethod
    def of(cls, records: Iterable[Record]) -> WalletBook:
        """Read a client's records; ValueError when one makes no sense."""
        book = cls()
        for height, record in enumerate(records):
            if record.kind not in _NOT_OF_WALLETS:
                with sense_made_of(record, height):
                    book.apply(read(record), record.wallet_id)
        return book

    @property
    def wallets(self) -> dict[str, Proposed]:
        """The finished wallets by name; the first of a name keeps it, and any other is called `NAME@CHARTER`."""
        found: dict[str, Proposed] = {}
        for one in self.proposed.values():
            if one.wallet is not None:
                found[full_name(one.charter) if one.charter.name in found else one.charter.name] = one
        return found

    @property
    def by_id(self) -> dict[bytes, Wallet]:
        """The finished wallets by wallet id."""
        return {p.wallet.wallet_id: p.wallet for p in self.proposed.values() if p.wallet is not None}

    @property
    def known(self) -> Known:
        """The keys that leaves of further wallets may name."""
        return known_keys(self.by_id)

    @property
    def thresholds(self) -> dict[bytes, int]:
        """How many must sign in each finished wallet, by wallet id."""
        return {wallet_id: wallet.charter.t for wallet_id, wallet in self.by_id.items()}

    @property
    def spent_indexes(self) -> set[int]:
        """The nodes' host keys that a proposal of ours may have used up.

        A key generation that failed half-way may have been signed by some members, and a host key signs only one.
        """
        unused = {"keygen-declined", "keygen-busy", "keygen-rejected"}
        return {p.charter.index for p in self.proposed.values() if p.failed not in unused}

    def of_wallet(self, wallet_id: bytes) -> Proposed:
        """The wallet of this id; LookupError when there is none."""
        return [p for p in self.proposed.values() if p.charter.wallet_id == wallet_id][-1]

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take one record into account."""
        match entry:
            case CharterRecord(charter=exact, request=request):
                expires = open_inner(request, Kind.KEYGEN_REQUEST).header.expires_at_ms
                proposed = Proposed(decode(exact, Charter), exact, request, expires, made_ms=entry.at_ms)
                self.proposed[digest(exact)] = proposed
            case KeygenFailed(charter_digest=subject, code=code):
                self.proposed[subject].failed = code
            case WalletRecord(charter=exact, recovery_data=recovery_data):
                proposed = self.proposed[digest(exact)]
                # Two commands that waited for it have both written it down; what was used since must not be forgotten.
                if proposed.wallet is None:
                    proposed.wallet = read_wallet(proposed.charter, recovery_data, self.known)
                    self._put_last(proposed)
            case WalletHeld(charter=exact, recovery_data=recovery_data):
                known = self.proposed.get(digest(exact))
                if known is None or known.wallet is None:
                    charter = decode(exact, Charter)
                    wallet = read_wallet(charter, recovery_data, self.known)
                    self._put_last(Proposed(charter, exact, NOBODYS_MESSAGE, 0, wallet=wallet))
            case WalletBorn(made_ms=made_ms):
                self.of_wallet(wallet_id).made_ms = made_ms
            case CopyConfirmed(ack=ack):
                proposed = self.of_wallet(wallet_id)
                assert proposed.wallet is not None  # the record before says it
                for participant in proposed.wallet.acknowledging([ack]):
                    proposed.wallet = proposed.wallet.with_acks(participant)
            case WalletComplete(acks=acks):
                proposed = self.of_wallet(wallet_id)
                assert proposed.wallet is not None  # the record before says it
                proposed.wallet, proposed.acks = proposed.wallet.with_acks(), acks
            case AddressRecord(index=index):
                proposed = self.of_wallet(wallet_id)
                proposed.next_address = max(proposed.next_address, index + 1)
            case DrillPassed(at_ms=at_ms):
                self.of_wallet(wallet_id).drilled_ms = at_ms
            case FinalRecord() | UsedRecord():
                self._used(wallet_id, entry.next_receive, entry.next_change)
            case _:
                pass

    def _put_last(self, finished: Proposed) -> None:
        """After all that were finished before it, which keep their names."""
        self.proposed.pop(digest(finished.exact), None)
        self.proposed[digest(finished.exact)] = finished

    def _used(self, wallet_id: bytes, next_receive: int, next_change: int) -> None:
        proposed = self.of_wallet(wallet_id)
        assert proposed.wallet is not None  # it was asked of it
        proposed.wallet = proposed.wallet.having_used(next_receive, next_change)
