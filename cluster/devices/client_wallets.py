"""The wallets that a client knows, rebuilt from its record log. See `asked.py` for its signing requests."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster.protocol.machine.restoring import replaying
from cluster.protocol.members.roster_store import later_roster
from cluster.protocol.messages.codec import decode, encode, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.records.channel.channels import HostNamed
from cluster.protocol.records.client.moves import MoveRecord, Retirement, RetirementRecord
from cluster.protocol.records.client.own import (
    BehindSign,
    ClientBehind,
    ClientSucceeded,
    ProgramsHeld,
    ProgramsResumed,
    WithdrawalsSigned,
)
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import (
    AddressRecord,
    CharterRecord,
    CopyConfirmed,
    FinalRecord,
    KeygenFailed,
    UsedRecord,
    WalletComplete,
    WalletCreationTime,
    WalletRecord,
)
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.members import LaneRecord
from cluster.protocol.records.signer.drills import DrillPassed
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.channel_wallet import meant
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.lanes import Lane
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.scheme import Known
from cluster.protocol.wallets.wallet import Wallet, known_keys, read_wallet

__all__ = ["NO_REQUEST", "ClientWallets", "Proposed", "full_name"]

NO_REQUEST = SignedMessage(b"", bytes(64))
"""The placeholder request of a wallet that this client imported from a backup instead of proposing it."""

_NOT_OF_WALLETS = frozenset(
    {"request", "cosigning", "closed", "payment", "payment-attempt", "payment-stop", "payment-settled"}
)
"""Record kinds that change no wallet and are skipped. They include all those that hold a PSBT."""


def full_name(charter: Charter) -> str:
    """Return a wallet's unambiguous name, `NAME@DIGEST`, where DIGEST is the start of its charter's hash."""
    return f"{charter.name}@{digest(encode(charter)).hex()[:16]}"


@dataclass(slots=True)
class Proposed:
    """A wallet that this client proposed or imported, and its outcome so far.

    `charter` is the first charter, and `wallet.charter` has the present members. `failed` is the failure code, if
    any. `made_ms` is the creation time, or 0 if unknown. `lane` has the address indexes that this party was given, or
    has kept. `successors` has the ids of the wallets that were chosen to take over its coins, oldest first, and
    `is_moved` is True once one of them has.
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
    lane: Lane | None = None
    is_lane_unannounced: bool = False
    successors: tuple[bytes, ...] = ()
    is_moved: bool = False
    is_marked: bool = False
    """True once this client has seen that the nodes have marked the wallet as moved."""
    owners_choice: Retirement | None = None
    declared_used: tuple[int, int] = (0, 0)
    """The indexes below which the owner has declared addresses as used. No peer can move these."""

    @property
    def stage(self) -> str:
        """The wallet's setup stage: `complete` if every member has confirmed its backup, otherwise `copied`."""
        return "complete" if self.wallet is not None and self.wallet.may_receive else "copied"

    @property
    def is_imported(self) -> bool:
        """True if the wallet existed before this client's record log knew of it."""
        return self.request == NO_REQUEST

    @property
    def refuses_deposits(self) -> bool:
        """True if no address may be handed out, because the wallet has been moved here or elsewhere."""
        if self.owners_choice is not None:
            return self.owners_choice is Retirement.BY_OWNER
        return self.is_moved or self.is_marked

    def apply(self, entry: AddressRecord | LaneRecord | MoveRecord | RetirementRecord | DrillPassed) -> None:
        """Update what this client has done with the wallet."""
        match entry:
            case AddressRecord(index=index):
                self.next_address = max(self.next_address, index + 1)
            case LaneRecord(slot=slot, count=count, start=start):
                self.lane = Lane(slot, count, start)
                self.is_lane_unannounced = entry.is_unannounced
            case MoveRecord(successor=successor, is_finished=is_finished):
                self.successors += (successor,)
                self.is_moved |= is_finished
                if is_finished:
                    self.owners_choice = None
            case RetirementRecord(retirement=Retirement.BY_NODES):
                # Several processes may store this, and a late one must not undo what the owner has overridden.
                if not self.is_marked and self.owners_choice is Retirement.OVERRIDDEN:
                    self.owners_choice = None
                self.is_marked = True
            case RetirementRecord(retirement=choice):
                self.owners_choice = choice
            case DrillPassed(at_ms=at_ms):
                self.drilled_ms = at_ms


@dataclass(slots=True)
class ClientWallets:
    """The wallets that a client has proposed or imported. They change only when a log record is applied."""

    proposed: dict[bytes, Proposed] = field(default_factory=dict)
    hosts: dict[bytes, tuple[int, bytes]] = field(default_factory=dict)
    """By wallet id, the time and the identity of the newest change of a channel wallet's host."""
    has_forgotten: bool = False
    """True for a client that was recovered, newly enabled or replaces another, which happened at `forgotten_ms`."""
    forgotten_ms: int = 0
    behind: BehindSign | None = None
    """What last showed that the client is an old copy. `behind_in` has the ids of the wallets that it had then."""
    behind_in: frozenset[bytes] = frozenset()
    resumed: dict[bytes, int] = field(default_factory=dict)
    """By wallet id, when the owner has since let programs use the wallet all the same."""
    predecessors: frozenset[bytes] = frozenset()
    """The identity keys whose log this client has continued."""
    withdrawals_signed_by: frozenset[bytes] = frozenset()
    """The identity keys that have signed the withdrawals from before them."""

    @classmethod
    def of(cls, records: Iterable[Record]) -> ClientWallets:
        """Replay a client's records. Raise ValueError if one is invalid."""
        book, records = cls(), list(records)
        for height, record in enumerate(records):
            if record.kind not in _NOT_OF_WALLETS:
                with replaying(record, height):
                    book.apply(read(record), record.wallet_id)
        if roster := later_roster(records):
            book.follow(roster)
        return book

    def follow(self, roster: Roster) -> None:
        """Give each wallet the members and threshold that it has in this roster."""
        for proposed in self.proposed.values():
            if proposed.wallet is not None:
                proposed.wallet = as_in(roster, proposed.wallet)

    @property
    def wallets(self) -> dict[str, Proposed]:
        """The finished wallets by name. If names collide, the first keeps its name and the others use their
        `full_name`.
        """
        by_name: dict[str, Proposed] = {}
        for proposed in self.proposed.values():
            if proposed.wallet is not None:
                by_name[
                    full_name(proposed.charter) if proposed.charter.name in by_name else proposed.charter.name
                ] = proposed
        return by_name

    @property
    def unnamed(self) -> list[Proposed]:
        """The finished wallets that a command can mean if it names none. A channel wallet must be named."""
        return meant("", self.wallets.values(), lambda entry: (entry.charter.name, entry.charter.spec))

    @property
    def default(self) -> Proposed | None:
        """The wallet of a command that names none: the only finished one whose coins have not been moved away."""
        in_use = [entry for entry in self.unnamed if not entry.is_moved]
        return in_use[0] if len(in_use) == 1 else None

    @property
    def by_id(self) -> dict[bytes, Wallet]:
        """The finished wallets by wallet id."""
        return {p.wallet.wallet_id: p.wallet for p in self.proposed.values() if p.wallet is not None}

    @property
    def known(self) -> Known:
        """The public keys of this client's FROST wallets, which a new wallet may use in a recovery script."""
        return known_keys(self.by_id)

    @property
    def thresholds(self) -> dict[bytes, int]:
        """The threshold of each finished wallet, by wallet id."""
        return {wallet_id: wallet.charter.t for wallet_id, wallet in self.by_id.items()}

    @property
    def spent_indexes(self) -> set[int]:
        """The derivation indexes of ChillDKG host keys that this client's wallet proposals may have used up.

        A host key may sign only one key generation. Most failed proposals count too, because some members may
        have signed before the failure.
        """
        unused = {"keygen-declined", "keygen-busy", "keygen-rejected"}
        return {p.charter.index for p in self.proposed.values() if p.failed not in unused}

    def of_wallet(self, wallet_id: bytes) -> Proposed:
        """Return the wallet with this id. Raise LookupError if there is none."""
        return [p for p in self.proposed.values() if p.charter.wallet_id == wallet_id][-1]

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the client's wallets and wallet proposals from one record of its log."""
        match entry:
            case CharterRecord(charter=exact, request=request):
                expires = open_inner(request, Kind.KEYGEN_REQUEST).header.expires_at_ms
                proposed = Proposed(decode(exact, Charter), exact, request, expires, made_ms=entry.at_ms)
                self.proposed[digest(exact)] = proposed
            case KeygenFailed(charter_digest=subject, code=code):
                self.proposed[subject].failed = code
            case WalletRecord(charter=exact, recovery_data=recovery_data):
                proposed = self.proposed[digest(exact)]
                # Two commands that waited for the wallet may both have stored it. Keep the address use recorded
                # since the first.
                if proposed.wallet is None:
                    proposed.wallet = read_wallet(proposed.charter, recovery_data, self.known)
                    self._put_last(proposed)
            case WalletHeld(charter=exact, recovery_data=recovery_data):
                known = self.proposed.get(digest(exact))
                if known is None or known.wallet is None:
                    charter = decode(exact, Charter)
                    wallet = read_wallet(charter, recovery_data, self.known)
                    self._put_last(Proposed(charter, exact, NO_REQUEST, 0, wallet=wallet))
            case WalletCreationTime(made_ms=made_ms):
                self.of_wallet(wallet_id).made_ms = made_ms
            case CopyConfirmed(ack=ack):
                proposed = self.of_wallet(wallet_id)
                assert proposed.wallet is not None  # an earlier record stored the wallet
                for participant in proposed.wallet.acknowledging([ack]):
                    proposed.wallet = proposed.wallet.with_acks(participant)
            case WalletComplete(acks=acks):
                proposed = self.of_wallet(wallet_id)
                assert proposed.wallet is not None  # an earlier record stored the wallet
                proposed.wallet, proposed.acks = proposed.wallet.with_acks(), acks
            case AddressRecord() | LaneRecord() | MoveRecord() | RetirementRecord() | DrillPassed():
                self.of_wallet(wallet_id).apply(entry)
            case HostNamed(since_ms=since_ms, host=host):
                self.hosts[wallet_id] = max((since_ms, host), self.hosts.get(wallet_id, (0, b"")))
            case _:
                self._apply_use(entry, wallet_id)

    def _apply_use(self, entry: Body, wallet_id: bytes) -> None:
        match entry:
            case FinalRecord():
                self._used(wallet_id, entry.next_receive, entry.next_change)
            case UsedRecord():
                self._used(wallet_id, entry.next_receive, entry.next_change)
                proposed = self.of_wallet(wallet_id)
                proposed.declared_used = entry.declared(proposed.declared_used)
            case ProgramsHeld():
                self.has_forgotten = True
                self.forgotten_ms = entry.at_ms
            case ClientBehind(sign=sign):
                self.behind = sign
                self.behind_in = frozenset(self.by_id)
                self.resumed.clear()
            case ClientSucceeded(predecessor=predecessor):
                self.predecessors |= {predecessor}
            case WithdrawalsSigned(identity=identity):
                self.withdrawals_signed_by |= {identity}
            case ProgramsResumed():
                self.resumed[wallet_id] = entry.at_ms

    def _put_last(self, finished: Proposed) -> None:
        """Move a newly created wallet to the end of `proposed`. If two wallets share a name, the earlier keeps it."""
        self.proposed.pop(digest(finished.exact), None)
        self.proposed[digest(finished.exact)] = finished

    def _used(self, wallet_id: bytes, next_receive: int, next_change: int) -> None:
        proposed = self.of_wallet(wallet_id)
        assert proposed.wallet is not None  # only a finished wallet has used addresses
        proposed.wallet = proposed.wallet.with_used(next_receive, next_change)
