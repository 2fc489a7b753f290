"""The coordinator's state for each proposed wallet's key generation, and the wallets that resulted.

The stages are `proposed`, `running` (all owners approved), `second` (all first messages are stored), `made`
(the certificate exists) and `complete` (every member acknowledged), or `failed`. A restart loses nothing that a
member has committed to: consents are requested again, and from `second` on every message is on disk.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.codec import Message, decode, header_of
from cluster.protocol.messages.kinds import NO_ID, Kind, SignedMessage, WalletShown
from cluster.protocol.messages.spending.people import MAX_LISTED_WALLETS
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import (
    CharterRecord,
    CopyConfirmed,
    FinalRecord,
    KeygenFailed,
    KeygenSecond,
    KeygenStarted,
    UsedRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.roster.roster import Roster, RosterError, digest
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.scheme import KeygenCoordinator
from cluster.protocol.wallets.scheme_table import check_new, gather
from cluster.protocol.wallets.wallet import Wallet, check_named_wallets, finished, known_keys, read_wallet

NO_REQUEST = SignedMessage(b"", bytes(64))
"""The placeholder request of a wallet whose proposer is unknown."""

MAX_PROPOSED = 16
"""The maximum number of key generations in progress at once."""

MAX_KEYGENS = 1024
"""The maximum number of wallet proposals ever stored. A client that uses them up should be removed from the roster."""


class Stage(StrEnum):
    """The stage of a key generation. The values appear in messages and command output."""

    PROPOSED = "proposed"
    RUNNING = "running"
    SECOND = "second"
    MADE = "made"
    COMPLETE = "complete"
    FAILED = "failed"


@dataclass(slots=True)
class Keygen:
    """The coordinator's record of one wallet's key generation: its charter, its stage and the members'
    messages.

    `unfinished` holds the error code of each member that ended up without a key.
    """

    charter: Charter
    exact: bytes
    request: SignedMessage
    client: bytes
    expires_at_ms: int
    stage: Stage = Stage.PROPOSED
    code: str = ""
    session_id: bytes = NO_ID
    ends_at_ms: int = 0
    consents: dict[bytes, SignedMessage] = field(default_factory=dict)
    started: tuple[SignedMessage, ...] = ()
    firsts: dict[int, bytes] = field(default_factory=dict)
    ahead: dict[int, bytes] = field(default_factory=dict)
    """The first messages that air-gapped members sent together with their consents."""
    investigating: set[int] = field(default_factory=set)
    seconds: dict[int, bytes] = field(default_factory=dict)
    gathering: KeygenCoordinator | None = None
    certificate: bytes = b""
    recovery_data: bytes = b""
    acks: dict[int, bytes] = field(default_factory=dict)
    culprits: set[int] = field(default_factory=set)
    declined: dict[bytes, str] = field(default_factory=dict)
    unfinished: dict[int, str] = field(default_factory=dict)
    repeats: dict[tuple[Kind, bytes], Backoff] = field(default_factory=dict)

    @property
    def awaited(self) -> tuple[bytes, ...]:
        """The identity keys of the members that have not replied in this stage."""
        members = [member.identity for member in self.charter.members]
        if self.stage == Stage.PROPOSED:
            return tuple(one for one in members if one not in self.consents)
        given = {Stage.RUNNING: self.firsts, Stage.SECOND: self.seconds, Stage.MADE: self.acks}.get(
            self.stage
        )
        return () if given is None else tuple(one for i, one in enumerate(members) if i not in given)

    @property
    def digest(self) -> bytes:
        """The charter's digest, which is the request id in this key generation's messages."""
        return digest(self.exact)


class Keygens:
    """All wallet proposals that a coordinator has received, and the wallets generated from them."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self.all: dict[bytes, Keygen] = {}
        self._wallets: dict[bytes, Wallet] = {}
        self.wallets: Mapping[bytes, Wallet] = self._wallets

    def borrow(self, wallet: Wallet) -> None:
        """Add a wallet without storing it on disk, for an emergency coordinator that runs with no database."""
        self._wallets[wallet.wallet_id] = as_in(self._roster, wallet)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the proposals and wallets from one record, either newly written or replayed at start."""
        match entry:
            case CharterRecord(charter=exact, request=request):
                header = header_of(request.letter)
                self.all[digest(exact)] = Keygen(
                    decode(exact, Charter), exact, request, header.sender, header.expires_at_ms
                )
            case KeygenStarted():
                keygen = self.all[entry.charter_digest]
                keygen.stage, keygen.session_id, keygen.started = (
                    Stage.SECOND,
                    entry.session_id,
                    entry.consents,
                )
                keygen.firsts, keygen.seconds = dict(enumerate(entry.messages)), {}
                keygen.gathering = gather(keygen.charter, entry.messages, known_keys(self.wallets))
            case KeygenSecond(charter_digest=subject, participant=participant, message=message):
                self.all[subject].seconds[participant] = message
            case KeygenFailed(charter_digest=subject, code=code):
                self.all[subject].stage, self.all[subject].code = Stage.FAILED, code
            case WalletRecord(charter=exact, recovery_data=recovery_data):
                self._make(self.all[digest(exact)], recovery_data)
            case WalletHeld():
                self._take(entry)
            case WalletComplete(acks=acks):
                keygen = self.of_wallet(wallet_id)
                keygen.stage, keygen.acks = Stage.COMPLETE, dict(enumerate(acks))
                self._wallets[wallet_id] = self.wallets[wallet_id].with_acks()
            case CopyConfirmed(ack=ack) if wallet_id in self.wallets:
                self._acknowledged(wallet_id, ack)
            case FinalRecord() | UsedRecord():
                used = self.wallets[wallet_id].with_used(entry.next_receive, entry.next_change)
                self._wallets[wallet_id] = used
            case _:
                pass

    def _make(self, keygen: Keygen, recovery_data: bytes) -> None:
        keygen.stage, keygen.code, keygen.recovery_data = Stage.MADE, "", recovery_data
        if keygen.gathering is not None and len(keygen.seconds) == keygen.charter.n:
            keygen.certificate = keygen.gathering.finish(
                [keygen.seconds[i] for i in range(keygen.charter.n)]
            )[0]
        self._wallets[keygen.charter.wallet_id] = as_in(
            self._roster, read_wallet(keygen.charter, recovery_data, known_keys(self.wallets))
        )

    def _acknowledged(self, wallet_id: bytes, ack: bytes) -> None:
        """Add one member's signed acknowledgement to a wallet that was restored from the nodes. The coordinator
        keeps asking the remaining members for theirs.
        """
        wallet, keygen = self.wallets[wallet_id], self.of_wallet(wallet_id)
        for participant in wallet.acknowledging([ack]):
            keygen.acks[participant] = ack
            self._wallets[wallet_id] = wallet.with_acks(participant)

    def _take(self, entry: WalletHeld) -> None:
        """Add a wallet that the coordinator recovered from a node's copy, even if the proposing client is unknown."""
        subject = digest(entry.charter)
        charter = decode(entry.charter, Charter)
        keygen = self.all.get(subject) or Keygen(charter, entry.charter, NO_REQUEST, NO_ID, 0)
        for request in entry.request:
            keygen.request, keygen.client = request, header_of(request.letter).sender
        self.all[subject] = keygen
        self._make(keygen, entry.recovery_data)

    def of_wallet(self, wallet_id: bytes) -> Keygen:
        """Return the key generation that produced an existing wallet."""
        charter = self.wallets[wallet_id].first_charter
        return next(
            keygen for keygen in self.all.values() if keygen.charter == charter and keygen.recovery_data
        )

    def listed(self, *, whole: bool) -> tuple[bytes, ...]:
        """Return the ids of the newest wallets that can sign. `whole` requires every member's backup receipt too."""
        made = (item for item in self.all.values() if item.stage in {Stage.MADE, Stage.COMPLETE})
        wallets = [self.wallets[item.charter.wallet_id] for item in made]
        usable = [item.wallet_id for item in wallets if item.may_receive or (item.may_sign and not whole)]
        return tuple(usable[-MAX_LISTED_WALLETS:])

    def shown(self, wallet_id: bytes) -> WalletShown:
        """Return the public data from which a client or approver can verify this wallet and derive its addresses."""
        keygen, wallet = self.of_wallet(wallet_id), self.wallets[wallet_id]
        acks = tuple(keygen.acks[participant] for participant in sorted(wallet.acked))
        return WalletShown(keygen.exact, keygen.recovery_data, acks, *wallet.next_indexes)

    def check(self, encoded: bytes, message: Message) -> None:
        """Validate a proposed charter. Raise RosterError or ValueError, with the reason, if it cannot be accepted."""
        charter = decode(encoded, Charter)
        check_charter(charter, self._roster)
        check_new(charter)
        check_named_wallets(charter, known_keys(finished(self.wallets)))
        if message.header.request_id != digest(encoded) or message.header.wallet_id != charter.wallet_id:
            raise RosterError("the message's ids do not match the charter")
        if any(keygen.charter.wallet_id == charter.wallet_id for keygen in self.all.values()):
            raise RosterError("the wallet id is already in use")
        count = sum(keygen.stage not in {Stage.FAILED, Stage.COMPLETE} for keygen in self.all.values())
        if count >= MAX_PROPOSED or len(self.all) >= MAX_KEYGENS:
            raise RosterError("too many wallets have been proposed")
