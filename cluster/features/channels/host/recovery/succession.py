"""Learns from the members who hosts a wallet, takes over when the owners name this coordinator, and steps down."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.log.rounds import Answers
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members import hosts
from cluster.features.channels.protocol.members.hosts import (
    Appointment,
    AskIdentity,
    HostChange,
    Hosting,
    KeepNotes,
    ShowHost,
)
from cluster.features.channels.protocol.members.orders import Opening
from cluster.protocol.machine.step import Notice
from cluster.protocol.messages.types import SignedMessage
from frost.locks import BODY_SIZE
from lightning.node_key import NodeKey, check_identity_lock, unlock_identity
from lightning.values import LockBytes, Refusal, Value

ASK_EVERY_MS = 2_000
"""How often a member is asked for its account at most, since a hostile one can report a change each time."""

HOST_CHANGED = "channel-host-changed"

_KEY = b"term"


class Term(Value, frozen=True):
    """The newest appointment. If it names this coordinator, that leads once it `has_begun`.

    `sealed_key` is the wallet's node key, locked to this coordinator's own, unless the two are the same.
    It is stored as a lock so that the secret never leaves libsecp256k1.
    """

    appointment: Appointment | None = None
    has_begun: bool = False
    sealed_key: LockBytes | None = None
    asked: HostChange | None = None
    request: SignedMessage | None = None


class Succession:
    """One coordinator's part in the changes of one wallet's host. `accounts` has each member's last."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._is_first = wallet, wallet.log.leads
        self.other_key: Callable[[], NodeKey | None] = lambda: None
        """Returns the node key that the coordinator's other wallets use, or None if it hosts no other."""
        self._shelf = wallet.shelves.add("term", Term)
        self.accounts: dict[int, Hosting] = {}
        self._marks: dict[int, bytes] = {}
        self._asked_ms: dict[int, int] = {}
        self._unsealed: tuple[bytes, NodeKey] | None = None
        self.reader, self.taker = Worker(self._reading_due), Worker(self._taking_due)

    @property
    def term(self) -> Term:
        """What is stored."""
        return self._shelf.open.get(_KEY) or _FIRST

    @property
    def is_named(self) -> bool:
        """True if the members should obey this coordinator."""
        appointment = self.term.appointment
        return (
            self._is_first
            if appointment is None
            else appointment.change.host == self._wallet.context.identity
        )

    @property
    def asked(self) -> HostChange | None:
        """The change that names this coordinator, while it waits for the owners."""
        asked = self.term.asked
        is_open = asked and self._wallet.context.turn.now.wall_ms <= asked.at_ms + hosts.REQUEST_LIFE_MS
        return asked if is_open else None

    def follow(self) -> None:
        """Let the log's leader know whether it leads. Call it after each new or replayed record."""
        term = self.term
        self._wallet.log.lead(self.is_named and (term.appointment is None or term.has_begun))

    def adopted_key(self) -> NodeKey | None:
        """Return the wallet's node key if this coordinator has it from an earlier host, or else None."""
        sealed, own = self.term.sealed_key, self._wallet.context.own_key
        if sealed is None or own is None:
            return None
        if self._unsealed is None or self._unsealed[0] != sealed:
            self._unsealed = sealed, own.unseal(sealed)
        return self._unsealed[1]

    def ask_owners(self, change: HostChange, request: SignedMessage) -> None:
        """Store a client's request that names this coordinator. Raise Refusal if it cannot be the host."""
        context, appointment = self._wallet.context, self.term.appointment
        if change.host != context.identity:
            raise Refusal(Trouble.BAD_REQUEST, "the request names another coordinator")
        if abs(change.at_ms - context.turn.now.wall_ms) > 600_000 or (
            appointment and change <= appointment.change
        ):
            raise Refusal(Trouble.BAD_REQUEST, "the client's clock is wrong", "correct it, and try again")
        self._check_node_id(self.identity())
        # A request that no member takes, as that of a suspended client, must not block the next one.
        if self.asked is None or len(self.knowing(self.asked)) <= self._wallet.group.f:
            self._store(replace(self.term, asked=change, request=request))

    def knowing(self, change: HostChange) -> list[int]:
        """Return the members that show a change to their owners."""
        return [member for member, account in sorted(self.accounts.items()) if change in account.asked]

    def identity(self) -> bytes | None:
        """Return a lock with a node id that more than f members hold, or None. It may not open."""
        locks = self._locks()
        ids = [lock[:33] for lock in locks]
        return next((lock for lock in locks if ids.count(lock[:33]) > self._wallet.group.f), None)

    def _locks(self) -> list[bytes]:
        """Return the members' locks, the most common first. Honest locks of one key differ only in their proof."""
        locks = [account.kept.identity for account in self.accounts.values() if account.kept.identity]
        bodies = Counter(lock[:BODY_SIZE] for lock in locks)
        return sorted(locks, key=lambda lock: -bodies[lock[:BODY_SIZE]])

    def take_account(self, member: int, account: Hosting) -> bool:
        """Keep a member's account, and store an appointment that it completes. Return False if it is invalid."""
        group = self._wallet.group
        try:
            if account.kept.identity is not None:
                check_identity_lock(group.key, account.kept.identity)
        except ValueError:
            return False
        self.accounts[member], self._marks[member] = account, hosts.mark_of(account)
        approvals = [approval for each in self.accounts.values() for approval in _approvals_in(each)]
        newest, known = hosts.newest_appointment(group, approvals), self.term.appointment
        if newest is not None and hosts.is_newer(newest, known):
            self._appoint(newest)
        elif newest and known and newest.change == known.change and self._has_left_signer(known):
            self._store(replace(self.term, appointment=newest))
        self.taker.hurry()
        return True

    # Reading.

    def _reading_due(self) -> Action | None:
        now_ms, reports = self._wallet.context.now_ms, self._wallet.members.reports()
        changed = [member for member in reports if self._is_due(member, reports[member].hosting)]
        due = [
            member
            for member in (self._wallet.members.reports() if changed else ())
            if member in changed and now_ms - self._asked_ms.get(member, -ASK_EVERY_MS) >= ASK_EVERY_MS
        ]
        return partial(self._read, due) if due else None

    def _is_due(self, member: int, mark: bytes) -> bool:
        if mark != self._marks.get(member, b""):
            return True
        account, term = self.accounts.get(member) or _BLANK, self.term
        is_unshown = term.asked is not None and term.asked not in account.asked and self.asked is not None
        return is_unshown or hosts.is_newer(term.appointment, account.kept.appointment)

    def _read(self, members: list[int]) -> Job[None]:
        self._asked_ms |= dict.fromkeys(members, self._wallet.context.now_ms)
        order = ShowHost(self.term.appointment, self.term.request if self.asked else None)
        yield from self._wallet.rounds.ask(
            order, Hosting, need=len(members), members=members, is_valid=self.take_account
        )

    def _has_left_signer(self, appointment: Appointment) -> bool:
        return any(approval.member not in self._wallet.group.members for approval in appointment.approvals)

    def _appoint(self, appointment: Appointment) -> None:
        term, context, had_led = self.term, self._wallet.context, self._wallet.log.leads
        is_open = term.asked is not None and term.asked > appointment.change
        self._store(
            Term(appointment, asked=term.asked, request=term.request) if is_open else Term(appointment)
        )
        if had_led and not self.is_named:
            name = context.roster.name_of(appointment.change.host)
            self._tell(
                f"this coordinator is no longer the host of the channels: the owners have named {name}"
            )

    # Taking over.

    def _taking_due(self) -> Action | None:
        context, term = self._wallet.context, self.term
        if not self.is_named or (own := context.own_key) is None:
            return None
        if term.appointment is not None and not term.has_begun:
            return partial(self._take_over, term.appointment, own)
        # A new wallet shares the key of this coordinator's others, and must keep it when those move on.
        if term.sealed_key is None and (other := self.other_key()) and other.node_id != own.node_id:
            return partial(self._store, replace(term, sealed_key=own.seal(other, context.turn.random())))
        return None

    def _take_over(self, appointment: Appointment, own: NodeKey) -> Job[None]:
        """Get the node key. The members hear of the appointment first, so that the old host gets no further entry."""
        wallet, members = self._wallet, list(self._wallet.members.reports())
        group = wallet.group
        answers = yield from wallet.rounds.ask(
            ShowHost(appointment), Hosting, need=len(members), members=members, is_valid=self.take_account
        )
        lock, good = self.identity(), answers.good
        is_disputed = lock is None and any(account.kept.identity for account in good.values())
        if len(good) < (need := group.n if is_disputed else group.t):
            raise wallet.members.too_few(need, good)
        self._check_node_id(lock)
        key = self.other_key() or own
        if lock is not None and lock[:33] != key.node_id:
            key = yield from self._unlock(lock, members)
            self._check_node_id(lock)
        if self.term.appointment is not None and self.term.appointment.change == appointment.change:
            sealed = None if key.node_id == own.node_id else own.seal(key, wallet.context.turn.random())
            self._store(replace(self.term, has_begun=True, sealed_key=sealed))
            wallet.log.prefer_held_entry()
            self._tell(f"this coordinator now hosts the channels, as node {key.node_id.hex()}")

    def _unlock(self, lock: bytes, members: list[int]) -> Job[NodeKey]:
        rounds, group = self._wallet.rounds, self._wallet.group
        # An earlier host can give a member a lock with this point that does not open. Openings fit them all.
        locks = {each[:BODY_SIZE]: each for each in self._locks() if each[:33] == lock[:33]}.values()

        def key_in(answers: Answers[Opening]) -> NodeKey | None:
            openings = {i: it.point for i, it in answers.good.items()}
            keys = (unlock_identity(group.t, group.key, each, openings) for each in locks)
            return next(filter(None, keys), None)

        rounds.tell(members, KeepNotes(lock))
        answers = yield from rounds.ask(
            AskIdentity(), Opening, need=group.t, members=members, is_enough=lambda it: bool(key_in(it))
        )
        if len(answers.good) < group.t:
            raise rounds.failure(answers, group.t)
        if (key := key_in(answers)) is None:
            raise Refusal(
                Trouble.MEMBER_FAULT, "the lock of the node key does not open", "wake another member"
            )
        return key

    def _check_node_id(self, lock: bytes | None) -> None:
        other = self.other_key()
        if lock is not None and other is not None and other.node_id != lock[:33]:
            raise Refusal(
                Trouble.NODE_ID,
                "this coordinator hosts another wallet under another node id, and a coordinator has only one",
                "name another coordinator, or add one with `assent member add`",
            )

    def _store(self, term: Term) -> None:
        self._shelf.put(term, _KEY, is_open=True)

    def _tell(self, text: str) -> None:
        context, wallet_id = self._wallet.context, self._wallet.group.wallet_id
        context.turn.notify(
            Notice(wallet_id, context.desk.wallet(wallet_id).charter.name, text, HOST_CHANGED)
        )


_FIRST, _BLANK = Term(), Hosting()


def _approvals_in(account: Hosting) -> Iterable[hosts.Approval]:
    appointment = account.kept.appointment
    return (*account.approvals, *(appointment.approvals if appointment else ()))
