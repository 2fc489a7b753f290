"""Broadcasts a transaction over P2P, and waits for evidence that a peer accepted it.

Bitcoin Core sends no reply when it rejects a transaction, so we request the transaction back until a peer
serves or announces it. That needs a separate connection with relay on, because Core ignores `getdata` for
transactions if `relay=0`. Core serves a new transaction only after its next round of announcements, five
seconds later on average.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass

from btclib.p2p import GetData, Inv, Inventory, InventoryType, Message, Reject, TxPayload
from btclib.tx import Tx

from chain.connection import Address, PeerConnection, parsing_reply
from chain.source import ChainFault, NoEvidence, NotTaken, Reporter

EVIDENCE_WAIT_S = 30.0
REPEAT_WAIT_S = 2.0

_PEERS = 2
_ASK_EVERY_S = 1.0
_DELIVERY_WAIT_S = 5.0
_POLL_S = 0.05
_REPORT_AFTER_S = 2.0


@dataclass(slots=True)
class _Offer:
    """One attempt to relay the transaction to one peer. `outcome` is set once the attempt has failed."""

    peer: PeerConnection
    tx: Tx
    asks_first: bool
    reject_reason: str | None = None
    outcome: ChainFault | None = None
    has_answered: bool = False
    _ask_at: float = 0.0
    _is_sent: bool = False
    _is_repeated: bool = False
    _sent_again: bool = False

    def _start(self) -> None:
        self._is_sent = True
        self.peer.send(TxPayload(self.tx, True))
        # For a node that takes only transactions that it asked for.
        self.peer.send(Inv([Inventory(InventoryType.MSG_TX, self.tx.id)]))

    def has_evidence(self) -> bool:
        """Poll the peer briefly. Return True if it served or announced the transaction."""
        try:
            if time.monotonic() >= self._ask_at:
                if not self._is_sent and (self._ask_at or not self.asks_first):
                    self._start()
                elif self._is_sent and not self._is_repeated and self.reject_reason is None:
                    self._is_repeated = True  # btcd can drop what arrives right after the handshake
                    self.peer.send(TxPayload(self.tx, True))
                self._ask_at = time.monotonic() + _ASK_EVERY_S
                self.peer.send(GetData([Inventory(InventoryType.MSG_WITNESS_TX, self.tx.id)]))
            message = self.peer.poll("tx", "inv", "getdata", "notfound", "reject", wait_s=_POLL_S)
            with parsing_reply(self.peer.where):
                return message is not None and self._handle(message)
        except ChainFault as fault:
            self.outcome = fault
            return False

    def _handle(self, message: Message) -> bool:
        if message.command == "notfound" and not self._is_sent:
            self._ask_at = time.monotonic()  # the peer lacks it, so send it now
            return False
        self.has_answered |= message.command in ("tx", "notfound")
        if message.command == "tx":
            return bool(Tx.parse(message.payload).id == self.tx.id)
        if message.command == "inv":
            return self._is_among(Inv.parse(message.payload).items)
        if message.command == "getdata" and not self._sent_again:
            if self._is_among(GetData.parse(message.payload).items):
                self._sent_again = True
                self.peer.send(TxPayload(self.tx, True))
        elif message.command == "reject" and self.reject_reason is None:
            self.reject_reason = Reject.parse(message.payload).reason[:160]
        elif message.command == "notfound" and self.reject_reason is not None:
            # Wait for `notfound`, because btcd also rejects a transaction that it already has, and then serves
            # it.
            raise NotTaken(f"the network refuses the transaction: {self.reject_reason}")
        return False

    def _is_among(self, items: Iterable[Inventory]) -> bool:
        kinds = (InventoryType.MSG_TX, InventoryType.MSG_WITNESS_TX)
        return any(item.type_code in kinds and item.hash == self.tx.id for item in items)

    def explain(self) -> str:
        """Return a message that says why this peer gave no evidence of accepting the transaction."""
        peer = self.peer
        if isinstance(self.outcome, NotTaken):
            return f"{peer.where} rejects it ({self.reject_reason})"
        if self.outcome is not None or peer.takes_no_transactions:
            return peer.takes_no_transactions or str(self.outcome)
        filter_note = (
            f" (its feefilter is {peer.fee_filter_kvb / 1000:g}sat/vB)" if peer.fee_filter_kvb else ""
        )
        return f"{peer.where} did not have it in time{filter_note}"


def broadcast(
    raw: bytes,
    addresses: Iterable[Address],
    connect: Callable[[Address], PeerConnection],
    reporter: Reporter,
    *,
    is_repeat: bool = False,
) -> None:
    """Broadcast a transaction to two peers, and return once either shows that it accepted the transaction.

    A peer shows this by announcing the transaction or by sending it back on request. With `is_repeat`, a peer is
    first asked whether it has the transaction, and the wait for evidence is short.

    Raises:
        NotTaken: every peer rejected the transaction, with a reason.
        NoEvidence: the transaction was sent, but no peer showed that it was accepted.
        ChainFault: the transaction could not be sent to any peer.
    """
    tx, offers, skipped = Tx.parse(raw), list[_Offer](), list[str]()
    with ExitStack() as stack:
        for address in addresses:
            try:
                peer = stack.enter_context(closing(connect(address)))
            except ChainFault as fault:
                skipped.append(str(fault))
                continue
            if peer.takes_no_transactions:  # Bitcoin Core would disconnect us for sending one
                skipped.append(peer.takes_no_transactions)
                continue
            offers.append(_Offer(peer, tx, asks_first=is_repeat))
            if len(offers) == _PEERS:
                break
        if not offers:
            raise ChainFault("; ".join(skipped[:3]))
        wait_s = REPEAT_WAIT_S if is_repeat else EVIDENCE_WAIT_S
        if (witness := _await_evidence(offers, wait_s, reporter)) is not None:
            _await_delivery(
                [offer for offer in offers if offer is not witness], min(wait_s, _DELIVERY_WAIT_S)
            )
            return
    rejections = [offer.outcome for offer in offers if isinstance(offer.outcome, NotTaken)]
    if len(rejections) == len(offers):
        raise rejections[0]
    raise NoEvidence("; ".join([*(offer.explain() for offer in offers), *skipped[:1]]))


def _await_evidence(offers: Sequence[_Offer], wait_s: float, reporter: Reporter) -> _Offer | None:
    began, reported = time.monotonic(), False
    while (waiting := [offer for offer in offers if offer.outcome is None]) and (
        waited_s := time.monotonic() - began
    ) < wait_s:
        for offer in waiting:
            if offer.has_evidence():
                return offer
        if waited_s > _REPORT_AFTER_S and not reported:
            reported = True
            reporter.warn(f"waiting up to {wait_s:g} s for a peer to show that it has the transaction")
    return None


def _await_delivery(offers: Sequence[_Offer], wait_s: float) -> None:
    """Give the remaining peers a few seconds to process the transaction before we disconnect.

    One peer has already accepted the transaction, but that peer might not relay it.
    """
    end = time.monotonic() + wait_s
    for offer in offers:
        while offer.outcome is None and not offer.has_answered and time.monotonic() < end:
            offer.has_evidence()
