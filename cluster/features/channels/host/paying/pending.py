"""A client's payment, from its request until its end is certified."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass, field

from cluster.features.channels.host.jobs import LONGEST_PAUSE_MS
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.clients.payments import PaymentNews, PayTrouble, Progress
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.subjects import payment_of
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.messages.codec import Message
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.wallets.wallet import Wallet
from lightning.log.state import Payment
from lightning.log.steps import PaymentVerdict
from lightning.values import Refusal
from taproot.spend import ChannelPayment, Invoice

TRY_FOR_MS = 60_000
"""How long the host asks members for verdicts, and then how long it starts new attempts."""


@dataclass(slots=True, eq=False)
class Pending:
    """Only `request` and `stop` are stored. A restart finds the rest in the log, or asks for it again."""

    request: Message
    payment: Payment
    ordered: ChannelPayment
    progress: Progress = Progress.JUDGING
    verdicts: tuple[PaymentVerdict, ...] = ()
    preimage: bytes | None = None
    trouble: Refused | None = None
    """Why it waits."""
    stop: Refused | None = None
    """Why it gets no further HTLC. It ends when none is open."""
    started_ms: int = 0
    """When the host took it on, on the monotonic clock, or 0 if that was before a restart."""
    until_ms: int = 0
    """When its present stage is given up, on the monotonic clock."""
    ask_at_ms: int | None = 0
    """When members may be asked about it next, or None while they are."""
    stop_mark: int | None = None
    """While its question to the members is held back, the stops that they must confirm first."""
    backoff: Backoff = field(default_factory=lambda: Backoff(longest_ms=LONGEST_PAUSE_MS))
    times_requested: int = 0
    """After its first repeat the client's pauses grow, so it is told of the approval without asking."""
    refusers: set[bytes] = field(default_factory=set)
    """The members that approved its job, and then gave no verdict."""
    channel: bytes = b""
    """The channel that it last used or waited for, if the wallet has several."""

    @property
    def invoice(self) -> Invoice:
        """The invoice that it pays."""
        return self.ordered.invoice

    @property
    def id(self) -> bytes:
        """The id of the request and of the payment."""
        return self.payment.id

    @property
    def client(self) -> bytes:
        """The identity key of the client."""
        return self.request.header.sender

    def pause(self, now_ms: int) -> None:
        """Put off the next question to the members, for longer each time."""
        self.backoff.sent(now_ms)
        self.ask_at_ms = self.backoff.due_ms

    def end_pause(self) -> None:
        """Go back to the shortest pause."""
        self.backoff.reset()
        if self.ask_at_ms:
            self.ask_at_ms = min(self.ask_at_ms, self.backoff.due_ms)

    def news(self, held: Container[bytes]) -> PaymentNews:
        """Return what its client is told. `held` has the payments that leave their places to others."""
        trouble = None if self.preimage else self.stop or self.trouble
        return PaymentNews(self.id, self.progress, self.preimage, trouble, is_held=self.id in held)


def read_pending(wallet: Wallet, request: Message) -> Pending:
    """Parse a request whose signature is verified. Raise Refusal unless it orders a payment of this wallet."""
    try:
        subject = parse_request(wallet, request)
        payment = payment_of(subject)
    except BadRequest as bad:
        raise Refusal(PayTrouble.BAD_REQUEST, f"the request is no valid order to pay: {bad}") from None
    assert subject.spend.channel_payment is not None
    return Pending(request, payment, subject.spend.channel_payment)


def trouble(tag: str, reason: str) -> Refused:
    """Return a reason as one escaped line for a client."""
    return shown(Refusal(tag, reason))
