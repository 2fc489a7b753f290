"""The wallets that were proposed to a coordinator, one making each, and those that exist.

Stages: `proposed` > `running` (all owners said yes) > `second` (all first messages are here and written down) >
`made` (certificate) > `complete` (every member acknowledged); or `failed`. A restart loses nothing that a member
has answered to: consents are asked for again, and from `second` on everything that was sent or received is on disk.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from cluster.messages.codec import Message, decode, header_of
from cluster.messages.kinds import NO_ID, Kind, SignedMessage, WalletShown
from cluster.messages.people import MAX_LISTED_WALLETS
from cluster.records.held import WalletHeld
from cluster.records.journal import (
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
from cluster.records.log import Body
from cluster.roster.roster import Roster, RosterError, digest
from cluster.wallets.charter import Charter, check_charter
from cluster.wallets.scheme import Gathering
from cluster.wallets.scheme_table import check_new, gather
from cluster.wallets.wallet import Wallet, check_named_wallets, finished, known_keys, read_wallet

NOBODYS_MESSAGE = SignedMessage(b"", bytes(64))
"""Stands where it is not known who proposed a wallet."""

MAX_PROPOSED = 16
"""How many wallets may be in the making at once."""

MAX_MAKINGS = 1024
"""How many proposals are kept at all; a client that fills this is to be taken off the roster."""


class Stage(StrEnum):
    """How far the making of a wallet is; letters and the owner's commands say it in these words."""

    PROPOSED = "proposed"
    RUNNING = "running"
    SECOND = "second"
    MADE = "made"
    COMPLETE = "complete"
    FAILED = "failed"


@dataclass(slots=True)
class Keygen:
    """One proposed wallet as the coordinator sees it; `unfinished` says why a member has no key after all."""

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
    """The first messages that offline members gave with their consents."""
    investigating: set[int] = field(default_factory=set)
    seconds: dict[int, bytes] = field(default_factory=dict)
    gathering: Gathering | None = None
    certificate: bytes = b""
    recovery_data: bytes = b""
    acks: dict[int, bytes] = field(default_factory=dict)
    culprits: set[int] = field(default_factory=set)
    declined: dict[bytes, str] = field(default_factory=dict)
    unfinished: dict[int, str] = field(default_factory=dict)
    said_at_ms: dict[tuple[Kind, bytes], int] = field(default_factory=dict)

    @property
    def awaited(self) -> tuple[bytes, ...]:
        """The members whose word this stage lacks."""
        members = [member.identity for member in self.charter.members]
        if self.stage == Stage.PROPOSED:
            return tuple(one for one in members if one not in self.consents)
        given = {Stage.RUNNING: self.firsts, Stage.SECOND: self.seconds, Stage.MADE: self.acks}.get(
            self.stage
        )
        return () if given is None else tuple(one for i, one in enumerate(members) if i not in given)

    @property
    def digest(self) -> bytes:
        """What letters call it."""
        return digest(self.exact)


class Keygens:
    """Everything that was proposed to one coordinator, and the wallets that came of it."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self.all: dict[bytes, Keygen] = {}
        self._wallets: dict[bytes, Wallet] = {}
        self.wallets: Mapping[bytes, Wallet] = self._wallets

    def borrow(self, wallet: Wallet) -> None:
        """Know a wallet without a record of it: a rescue's coordinator keeps none."""
        self._wallets[wallet.wallet_id] = wallet

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change by one record: as it is written, and again when a restart reads it."""
        match entry:
            case CharterRecord(charter=exact, request=request):
                header = header_of(request.letter)
                self.all[digest(exact)] = Keygen(
                    decode(exact, Charter), exact, request, header.sender, header.expires_at_ms
                )
            case KeygenStarted():
                making = self.all[entry.charter_digest]
                making.stage, making.session_id, making.started = (
                    Stage.SECOND,
                    entry.session_id,
                    entry.consents,
                )
                making.firsts, making.seconds = dict(enumerate(entry.messages)), {}
                making.gathering = gather(making.charter, entry.messages, known_keys(self.wallets))
            case KeygenSecond(charter_digest=subject, participant=participant, message=message):
                self.all[subject].seconds[participant] = message
            case KeygenFailed(charter_digest=subject, code=code):
                self.all[subject].stage, self.all[subject].code = Stage.FAILED, code
            case WalletRecord(charter=exact, recovery_data=recovery_data):
                self._make(self.all[digest(exact)], recovery_data)
            case WalletHeld():
                self._take(entry)
            case WalletComplete(acks=acks):
                making = self.of_wallet(wallet_id)
                making.stage, making.acks = Stage.COMPLETE, dict(enumerate(acks))
                self._wallets[wallet_id] = self.wallets[wallet_id].with_acks()
            case CopyConfirmed(ack=ack) if wallet_id in self.wallets:
                self._acknowledged(wallet_id, ack)
            case FinalRecord() | UsedRecord():
                used = self.wallets[wallet_id].having_used(entry.next_receive, entry.next_change)
                self._wallets[wallet_id] = used
            case _:
                pass

    def _make(self, making: Keygen, recovery_data: bytes) -> None:
        making.stage, making.code, making.recovery_data = Stage.MADE, "", recovery_data
        if making.gathering is not None and len(making.seconds) == making.charter.n:
            making.certificate = making.gathering.finish(
                [making.seconds[i] for i in range(making.charter.n)]
            )[0]
        self._wallets[making.charter.wallet_id] = read_wallet(
            making.charter, recovery_data, known_keys(self.wallets)
        )

    def _acknowledged(self, wallet_id: bytes, ack: bytes) -> None:
        """One of those by whose word a wallet was taken; the others are asked until all have acknowledged it."""
        wallet, making = self.wallets[wallet_id], self.of_wallet(wallet_id)
        for participant in wallet.acknowledging([ack]):
            making.acks[participant] = ack
            self._wallets[wallet_id] = wallet.with_acks(participant)

    def _take(self, entry: WalletHeld) -> None:
        """A wallet that nodes gave back; its proposer may not be known any more."""
        subject = digest(entry.charter)
        charter = decode(entry.charter, Charter)
        making = self.all.get(subject) or Keygen(charter, entry.charter, NOBODYS_MESSAGE, NO_ID, 0)
        for request in entry.request:
            making.request, making.client = request, header_of(request.letter).sender
        self.all[subject] = making
        self._make(making, entry.recovery_data)

    def of_wallet(self, wallet_id: bytes) -> Keygen:
        """The making of a wallet that exists."""
        charter = self.wallets[wallet_id].charter
        return next(
            making for making in self.all.values() if making.charter == charter and making.recovery_data
        )

    def listed(self, *, whole: bool) -> tuple[bytes, ...]:
        """The newest wallets that may be spent from, by id; `whole`: those that every member has acknowledged."""
        made = (one for one in self.all.values() if one.stage in {Stage.MADE, Stage.COMPLETE})
        wallets = [self.wallets[one.charter.wallet_id] for one in made]
        good = [one.wallet_id for one in wallets if one.may_receive or (one.may_sign and not whole)]
        return tuple(good[-MAX_LISTED_WALLETS:])

    def shown(self, wallet_id: bytes) -> WalletShown:
        """Everything public of a wallet that exists, and what proves it."""
        making, wallet = self.of_wallet(wallet_id), self.wallets[wallet_id]
        acks = tuple(making.acks[participant] for participant in sorted(wallet.acked))
        return WalletShown(making.exact, making.recovery_data, acks, *wallet.next_indexes)

    def check(self, exact: bytes, message: Message) -> None:
        """Check that a proposed charter makes sense; RosterError or ValueError says why it does not."""
        charter = decode(exact, Charter)
        check_charter(charter, self._roster)
        check_new(charter)
        check_named_wallets(charter, known_keys(finished(self.wallets)))
        if message.header.request_id != digest(exact) or message.header.wallet_id != charter.wallet_id:
            raise RosterError("the letter's ids are not the charter's")
        if any(making.charter.wallet_id == charter.wallet_id for making in self.all.values()):
            raise RosterError("its wallet id is in use")
        count = sum(making.stage not in {Stage.FAILED, Stage.COMPLETE} for making in self.all.values())
        if count >= MAX_PROPOSED or len(self.all) >= MAX_MAKINGS:
            raise RosterError("too many wallets are in the making")
