"""Stops the invoices of a client whose lock has proved false, since each such lock closes a channel.

Only the nodes' owners can end that, by suspending and resuming the client. Any client's request could be the thief's.
"""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.log.suspended_clients import SuspendedClients
from cluster.features.channels.host.shelves import Shelves
from cluster.features.channels.protocol.clients.payments import AddInvoices, SignInvoices
from cluster.features.channels.protocol.false_locks import FALSE_LOCK, MAX_NAMED, false_lock
from cluster.protocol.machine.step import Notice
from lightning.group import Group
from lightning.values import Bytes32, Refusal, Value


class FalseLock(Value, frozen=True):
    """The client that made a false lock, and the members that have reported it as suspended since."""

    client: Bytes32
    suspended_at: tuple[Bytes32, ...] = ()


class FalseLocks:
    """One wallet's false locks, by payment hash. An open one stops its client, and an ended one never counts again."""

    def __init__(self, group: Group, context: Context, shelves: Shelves) -> None:
        self._group = group
        self._context = context
        self._shelf = shelves.add("false-locks", FalseLock)
        self._reported: dict[bytes, Collection[bytes]] = {}

    def __contains__(self, client: bytes) -> bool:
        """Return True if this client's invoices are neither signed nor paid."""
        return any(lock.client == client for lock in self._shelf.open.values())

    def is_false(self, payment_hash: bytes) -> bool:
        """Return True if this invoice's lock has proved false, whether or not its client is still stopped."""
        return self._shelf.get(payment_hash) is not None

    def names(self, suspended: SuspendedClients) -> tuple[str, ...]:
        """Return the stopped clients that the owners have neither suspended nor removed."""
        roster = self._context.roster
        clients = (lock.client for lock in self._shelf.open.values() if lock.client not in suspended)
        return tuple(roster.name_of(client) for client in clients if roster.role_of(client))[:MAX_NAMED]

    def refusal(self, client: bytes) -> Refusal | None:
        """Return why a client can receive nothing, if it is stopped."""
        return false_lock(self._context.roster.name_of(client)) if client in self else None

    def check_request(self, client: bytes, asks: object) -> None:
        """Raise Refusal if a stopped client asks for new invoices."""
        if isinstance(asks, AddInvoices | SignInvoices) and (refusal := self.refusal(client)):
            raise refusal

    def add(self, payment_hash: bytes, client: bytes) -> None:
        """Store that a client has made this false lock, and tell the owner of its first."""
        if self.is_false(payment_hash):
            return
        is_first = client not in self
        self._shelf.put(FalseLock(client), payment_hash, is_open=is_first)
        if is_first:
            context, wallet_id = self._context, self._group.wallet_id
            text = false_lock(context.roster.name_of(client)).reason
            context.turn.notify(
                Notice(wallet_id, context.desk.wallet(wallet_id).charter.name, text, FALSE_LOCK)
            )

    def take_report(self, member: int, suspended: Collection[bytes]) -> None:
        """End a stop once more than f members, and so an honest owner, have suspended its client and resumed it."""
        identity = self._group.members[member]
        self._reported[identity] = suspended
        for payment_hash, lock in list(self._shelf.open.items()):
            if lock.client in suspended and identity not in lock.suspended_at:
                noted = replace(lock, suspended_at=(*lock.suspended_at, identity))
                self._shelf.put(noted, payment_hash, is_open=True)
            elif self._count_resumed(lock) > self._group.f:
                self._shelf.put(lock, payment_hash, is_open=False)

    def _count_resumed(self, lock: FalseLock) -> int:
        reports = (self._reported[key] for key in lock.suspended_at if key in self._reported)
        return sum(lock.client not in suspended for suspended in reports)
