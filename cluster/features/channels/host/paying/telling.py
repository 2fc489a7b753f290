"""Sends clients the news of their payments, in as few messages as their size allows."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.paying.pending import Pending
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, PaymentNews
from cluster.protocol.messages.codec import Message
from lightning.log.steps import CertifiedEntry
from lightning.values import encode

Proven = tuple[CertifiedEntry, Sequence[PaymentNews]]
"""An entry, and the news of payments that end in it. They travel in one message."""

_MAX_PROOF_BYTES = 512 * 1024


class Teller:
    """Collects changes until `flush`. A client that misses one gets it when it repeats its request."""

    def __init__(
        self,
        wallet: WalletParts,
        stuck: Callable[[], set[bytes]],
        jammed: Callable[[bytes], tuple[bytes, ...]],
    ) -> None:
        self._wallet, self._stuck, self._jammed = wallet, stuck, jammed
        self._changed: dict[bytes, Pending] = {}

    def note(self, pending: Pending) -> None:
        """Note that a payment's news has changed."""
        self._changed[pending.id] = pending

    def forget(self, payment_id: bytes) -> None:
        """Drop the unsent news of a payment that has ended."""
        self._changed.pop(payment_id, None)

    def flush(self) -> None:
        """Send the changes."""
        changed, self._changed = self._changed.values(), {}
        for client in dict.fromkeys(pending.client for pending in changed):
            self.send(
                client, [pending.news(self._stuck()) for pending in changed if pending.client == client]
            )

    def send(self, to: Message | bytes, plain: Sequence[PaymentNews], proven: Sequence[Proven] = ()) -> None:
        """Answer a message, or tell the client with this identity. At least one message is sent."""
        payments: list[PaymentNews] = []
        proofs: list[CertifiedEntry] = []
        size = 0
        pieces: list[tuple[CertifiedEntry | None, Sequence[PaymentNews]]] = [(None, [news]) for news in plain]
        pieces += [(p, news[i : i + MAX_BATCH]) for p, news in proven for i in range(0, len(news), MAX_BATCH)]
        for proof, news in pieces:
            more = len(encode(proof))
            if payments and (len(payments) + len(news) > MAX_BATCH or size + more > _MAX_PROOF_BYTES):
                self._send(to, payments, proofs)
                payments, proofs, size = [], [], 0
            payments += news
            proofs += [proof] if proof is not None else []
            size += more
        self._send(to, payments, proofs)

    def _send(self, to: Message | bytes, payments: list[PaymentNews], proofs: list[CertifiedEntry]) -> None:
        jammed = self._jammed(to if isinstance(to, bytes) else to.header.sender)
        news = replace(
            blank_news(self._wallet), payments=tuple(payments), proofs=tuple(proofs), jammed=jammed
        )
        send_news(self._wallet, to, news)
