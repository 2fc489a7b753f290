"""What the host needs from its coordinator for payments: their records, and the jobs of those that wait for people."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from cluster.protocol.machine.step import Now
    from cluster.protocol.machine.turn import Turn
    from cluster.protocol.messages.codec import Message
    from cluster.protocol.messages.types import SignedMessage
    from cluster.protocol.wallets.wallet import Wallet


class PaymentRecords(Protocol):
    """The stored payloads about payments, by wallet and request id."""

    def store(
        self, turn: Turn, wallet_id: bytes, ids: Sequence[bytes], payload: bytes, has_ended: bool
    ) -> None:
        """Store a payload about these payments. One that ends them replaces all before."""

    def open(self, wallet_id: bytes) -> Iterable[bytes]:
        """Return the payloads of all payments that have not ended, each payment's oldest first."""

    def ending(self, wallet_id: bytes, request_id: bytes) -> bytes | None:
        """Return the payload that ended a payment, however long ago, or None."""


class Desk(Protocol):
    """The coordinator, as the payer sees it."""

    @property
    def records(self) -> PaymentRecords:
        """The records of payments."""

    def wallet(self, wallet_id: bytes) -> Wallet:
        """Return one of the host's wallets."""

    def is_withdrawn(self, request: Message) -> bool:
        """Return True if the client has closed its request."""

    def freeze_heard_ms(self, node: bytes, wallet_id: bytes) -> int | None:
        """Return the monotonic time of a node's latest heartbeat if that calls a wallet frozen, or else None."""

    def open_job(self, request: Message, turn: Turn) -> bool:
        """Show a request to the members' owners and approvers. Return False if its client is over its quota."""

    def closing_code(self, request_id: bytes) -> str | None:
        """Return the code with which a job has ended, "" while it is open, and None if there is no job."""

    def refusals(self, request_id: bytes) -> Mapping[bytes, Sequence[str]]:
        """Return the codes of each node that refuses a job."""

    def approvals(
        self, request_id: bytes, least: int, without: Container[bytes], now: Now
    ) -> tuple[SignedMessage, ...]:
        """Return the approvals of `least` or more nodes that meet each other's conditions, or ()."""

    def stop_mark(self) -> int:
        """Return a value for `awaits_stops` that stands for the stops which are waiting now."""

    def awaits_stops(self, members: Iterable[bytes], least: int, mark: int, now: Now) -> bool:
        """Return True while `least` members are online, but fewer have confirmed the stops before `mark`."""

    def is_sending(self, request_id: bytes) -> bool:
        """Return True if a payment has an open job that `mark_sending` was called for."""

    def mark_sending(self, request_id: bytes, turn: Turn) -> None:
        """Store that a payment is approved, so that its job, if it has one, no longer asks anybody or expires."""

    def close_job(self, request_id: bytes, is_paid: bool, turn: Turn) -> None:
        """End the job of a payment that has ended, if it has an open one."""
