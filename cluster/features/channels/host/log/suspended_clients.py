"""The clients that more than f members report as suspended, and what the host still does for them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.shelves import Shelves
from cluster.features.channels.protocol.clients import payments
from cluster.features.channels.protocol.clients.host_requests import AskHost, RecoverChannels
from cluster.features.channels.protocol.clients.requests import CloseChannel, Query
from cluster.features.channels.protocol.kept_orders import AskKeptOrder
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from lightning.group import Group
from lightning.values import Refusal
from policy.judging.lightning.channel_tags import CLIENT

RESUME_AFTER_MS = 10_000
"""How long the stored list only grows after a change, so that a member's changing reports cannot fill the disk."""

_KEY = b"clients"

_StillServed = (
    Query
    | AskHost
    | RecoverChannels
    | ShowReturn
    | AskKeptOrder
    | payments.AskPayments
    | payments.AskInvoices
    | payments.AskReceipts
    | payments.AskForwards
    | payments.ConfirmBooked
    | payments.PayInvoices
)
"""What gives results or brings coins back. A client follows a payment by repeating it, so the payer checks new ones."""


class SuspendedClients:
    """One wallet's list. It is stored, since a client could else act between a start and the first reports."""

    def __init__(self, group: Group, context: Context, shelves: Shelves) -> None:
        self._group, self._context = group, context
        self._shelf = shelves.add("suspended", tuple[bytes, ...])
        self._reported: dict[int, set[bytes]] = {}
        self._resume_at_ms = 0

    def __contains__(self, client: bytes) -> bool:
        """Return True if the host ignores this client."""
        return client in self._shelf.open.get(_KEY, ())

    def take_report(self, member: int, suspended: Iterable[bytes]) -> None:
        """Take a member's list. One that has not reported since the start counts for those already stored."""
        self._reported[member] = set(suspended)
        group, now_ms = self._group, self._context.now_ms
        stored = set(self._shelf.open.get(_KEY, ()))
        counts = Counter(dict.fromkeys(stored, group.n - len(self._reported)))
        counts.update(key for keys in self._reported.values() for key in keys)
        agreed = {key for key, count in counts.items() if count > group.f}
        if now_ms < self._resume_at_ms:
            agreed |= stored
        if agreed != stored:
            self._shelf.put(tuple(sorted(agreed)), _KEY, is_open=True)
            self._resume_at_ms = now_ms + RESUME_AFTER_MS

    def check_request(self, client: bytes, asks: object) -> None:
        """Raise Refusal if the client is suspended, unless it asks for a result or a forced close."""
        if not isinstance(asks, _StillServed) and not (isinstance(asks, CloseChannel) and asks.force):
            self.check(client)

    def check(self, client: bytes) -> None:
        """Raise Refusal if the client is suspended."""
        if client in self:
            reason = f"{self._context.roster.name_of(client)} is suspended at the wallet's members"
            raise Refusal(CLIENT, f"{reason}", "use another client, or end that with `assent member resume`")
