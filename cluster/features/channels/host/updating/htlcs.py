"""How the part that pays invoices adds HTLCs to channels, and learns what becomes of them.

The log's leader asks for steps and HTLCs when it builds an entry, so nothing waits in a queue and goes stale. An
HTLC is known by the hash of its onion, which is in the log as `Htlc.onion_hash`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.protocol.clients.payments import AskNeeds, AskPayments, AskQuote, PayInvoices
from cluster.features.channels.protocol.reports import Report
from cluster.protocol.messages.codec import Message
from lightning.log.state import Channel, State
from lightning.log.steps import CertifiedEntry, Verdict
from lightning.terms import Htlc
from lightning.values import Refusal

Usable = Callable[[], Sequence[Channel]]
"""Returns the channels to which the next entry can add HTLCs. It looks at all, so call it only when needed."""


@dataclass(frozen=True, slots=True)
class Outgoing:
    """An HTLC to add to `channel`, as a part of the payment with the id `payment`. With `verdicts`, of a forward."""

    channel: bytes
    payment: bytes
    msat: int
    payment_hash: bytes
    expiry: int
    onion: bytes
    verdicts: tuple[Verdict, ...] = ()


class PayerSide(Protocol):
    """The part that pays invoices, as the rest of the host sees it. Only the wallet's host calls it."""

    @property
    def is_busy(self) -> bool:
        """True while it waits for members or for a short timer."""

    def answer(self, asks: AskQuote | AskNeeds | PayInvoices | AskPayments, message: Message) -> None:
        """Take a client's request, and answer it. A `Refusal` is sent as the answer to the whole request."""

    def run(self, now_ms: int) -> bool:
        """Do what is due, and return True if anything moved. It is called several times in every turn."""

    def take_report(self, member: int, report: Report) -> None:
        """Take a member's report."""

    def fill(self, entry: NextEntry, usable: Usable) -> Sequence[Outgoing]:
        """Add `Pay` and `End` steps to the next entry, and return the HTLCs to add in it.

        The entry already has the peers' commitments and revocations, and known preimages. `usable` are the channels
        that can take HTLCs in it. It is called after each certified entry, and after `LogLeader.wake`.
        """

    def dropped(self, htlc: Outgoing, refusal: Refusal) -> None:
        """Learn that an HTLC of the last `fill` is not in the entry. All others are stored with it in this turn."""

    def certified(self, before: State, proof: CertifiedEntry | None) -> None:
        """Learn that the stored state has replaced `before`, in the turn that stores it.

        `proof` is None if the state came from members. The host's own entry may then have been lost, with its HTLCs.
        """

    def fulfilled(self, payment_hash: bytes, preimage: bytes) -> None:
        """Learn a verified preimage from the peer or the chain. It is stored, and will enter the log."""

    def failed(self, channel: bytes, htlc: Htlc, reason: bytes, code: int) -> None:
        """Learn the peer's encrypted `reason`, or its `code` if it calls the onion malformed.

        It may come twice, or be lost in a restart. The part has failed only when it leaves the state.
        """
