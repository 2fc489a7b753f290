"""Broadcasts transactions over P2P, and waits for evidence that a peer accepted each of them.

Bitcoin Core sends no reply when it rejects a transaction, so we request the transaction back until a peer
serves or announces it. That needs a separate connection with relay on, because Core ignores `getdata` for
transactions if `relay=0`. Core serves a new transaction only after its next round of announcements, five
seconds later on average.

A hostile peer can serve a transaction without relaying it, so only a confirmation is proof. Transactions that share a
connection show the peer that they have one sender. Separate connections would hide little, since they would reach the
same peers within seconds. Two wallets never share one.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass

from btclib.p2p import GetData, Inv, Inventory, InventoryType, Message, NotFound, Reject, TxPayload
from btclib.tx import Tx

from chain.connection import PeerConnection, parsing_reply
from chain.dialing import NotEncrypted
from chain.source import SILENT, ChainFault, NoEvidence, NotTaken, Reporter

EVIDENCE_WAIT_S = 30.0
REPEAT_WAIT_S = 2.0

_PEERS = 2
_FIRST_PAUSE_S, _LONGEST_PAUSE_S = 0.25, 1.0
_DELIVERY_WAIT_S = 5.0
_POLL_S = 0.05
_REPORT_AFTER_S = 2.0

_SLOW_BYTES_PER_S = 50_000
_MOST_EXTRA_WAIT_S = 10.0
"""The short wait grows by a handshake's time and by a slow link's time for the transactions, up to this."""


@dataclass(slots=True)
class _Offer:
    """What one peer has been sent of one transaction, and what it has answered."""

    tx: Tx
    times_sent: int = 0
    was_requested: bool = False
    has_answered: bool = False
    has_evidence: bool = False
    reject_reason: str | None = None
    is_rejected: bool = False


class _Relay:
    """Relays transactions to one peer. `offers` is by txid, and `fault` is set once the connection has failed."""

    def __init__(self, peer: PeerConnection, txs: Mapping[bytes, Tx], *, asks_first: bool) -> None:
        self.offers = {txid: _Offer(tx) for txid, tx in txs.items()}
        self.fault: ChainFault | None = None
        self._peer = peer
        self._asks_first = asks_first
        self._ask_at = 0.0
        self._pause_s = _FIRST_PAUSE_S

    def undecided(self) -> list[bytes]:
        """Return the txids that the peer may still accept or reject, in the order of sending."""
        offers = self.offers.items() if self.fault is None else ()
        return [txid for txid, offer in offers if not offer.has_evidence and not offer.is_rejected]

    def poll(self) -> None:
        """Send what is due, and handle the peer's messages for a moment."""
        try:
            if time.monotonic() >= self._ask_at:
                self._send_and_ask()
            end = time.monotonic() + _POLL_S
            while self.undecided() and (left_s := min(end, self._ask_at) - time.monotonic()) > 0:
                message = self._peer.poll("tx", "inv", "getdata", "notfound", "reject", wait_s=left_s)
                if message is not None:
                    with parsing_reply(self._peer.where):
                        self._handle(message)
        except ChainFault as fault:
            self.fault = fault

    def _send_and_ask(self) -> None:
        txids = self.undecided()
        if self._asks_first:
            self._asks_first = False
            self._ask_at = time.monotonic() + _LONGEST_PAUSE_S
        else:
            self._send(txids)
            self._ask_at = time.monotonic() + self._pause_s
            self._pause_s = min(2 * self._pause_s, _LONGEST_PAUSE_S)
        self._peer.send(GetData([Inventory(InventoryType.MSG_WITNESS_TX, txid) for txid in txids]))

    def _send(self, txids: Sequence[bytes]) -> None:
        new = [txid for txid in txids if not self.offers[txid].times_sent]
        for offer in (self.offers[txid] for txid in txids):
            # Each is sent twice, because btcd can drop what arrives right after the handshake.
            if offer.times_sent < 2 and offer.reject_reason is None:
                offer.times_sent += 1
                self._peer.send(TxPayload(offer.tx, True))
        if new:  # for a node that takes only transactions that it asked for
            self._peer.send(Inv([Inventory(InventoryType.MSG_TX, txid) for txid in new]))

    def _handle(self, message: Message) -> None:
        match message.command:
            case "tx":
                if served := self.offers.get(Tx.parse(message.payload).id):
                    served.has_evidence = True
            case "inv":
                for offer in self._named(Inv.parse(message.payload).items):
                    offer.has_evidence = True
            case "getdata":
                for offer in self._named(GetData.parse(message.payload).items):
                    self._serve(offer)
            case "notfound":
                for offer in self._named(NotFound.parse(message.payload).items):
                    self._note_missing(offer)
            case _:
                self._note_rejection(Reject.parse(message.payload))

    def _named(self, items: Iterable[Inventory]) -> list[_Offer]:
        kinds = (InventoryType.MSG_TX, InventoryType.MSG_WITNESS_TX)
        return [
            self.offers[item.hash] for item in items if item.type_code in kinds and item.hash in self.offers
        ]

    def _serve(self, offer: _Offer) -> None:
        if not offer.was_requested:
            offer.was_requested = True
            self._peer.send(TxPayload(offer.tx, True))

    def _note_missing(self, offer: _Offer) -> None:
        if offer.times_sent:
            offer.has_answered = True
            # A rejection counts only now, because btcd also rejects a transaction that it has, and then serves it.
            offer.is_rejected = offer.reject_reason is not None
        elif not offer.has_evidence:
            self._ask_at = 0.0  # the peer lacks it, so send it now

    def _note_rejection(self, reject: Reject) -> None:
        offer = self.offers.get(reject.data)
        if offer is not None and offer.times_sent and offer.reject_reason is None:
            offer.reject_reason = reject.reason[:160]

    def explain(self, txid: bytes) -> str:
        """Return a message that says why this peer gave no evidence of accepting a transaction."""
        peer = self._peer
        if self.offers[txid].is_rejected:
            return f"{peer.where} rejects it ({self.offers[txid].reject_reason})"
        if self.fault is not None or peer.takes_no_transactions:
            return peer.takes_no_transactions or str(self.fault)
        filter_note = (
            f" (its feefilter is {peer.fee_filter_kvb / 1000:g}sat/vB)" if peer.fee_filter_kvb else ""
        )
        return f"{peer.where} did not have it in time{filter_note}"


@dataclass(frozen=True, slots=True)
class PeerSender:
    """A `chain.source.Sender` over P2P. `dial` yields new connections with relay on."""

    dial: Callable[[], Iterable[PeerConnection | ChainFault]]
    reporter: Reporter

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction, and wait for evidence."""
        [fault] = _broadcast([raw], self.dial(), self.reporter)
        if fault is not None:
            raise fault

    def offer(self, raw: bytes) -> None:
        """Rebroadcast a transaction to the peers that lack it, and wait briefly for evidence."""
        [fault] = self.offer_many([raw])
        if fault is not None:
            raise fault

    def offer_many(self, raws: Sequence[bytes]) -> list[ChainFault | None]:
        """Offer transactions over one connection to each peer, and wait once for the evidence of all."""
        return _broadcast(raws, self.dial(), SILENT, is_repeat=True)

    def offer_package(self, parent: bytes, child: bytes) -> None:
        """Raise NotTaken, because P2P has no message for a package."""
        raise NotTaken("a Bitcoin peer takes no packages")


def _broadcast(
    raws: Sequence[bytes],
    peers: Iterable[PeerConnection | ChainFault],
    reporter: Reporter,
    *,
    is_repeat: bool = False,
) -> list[ChainFault | None]:
    """Broadcast transactions in order to two peers, over one connection to each.

    A peer shows that it accepted a transaction by announcing it or by sending it back on request. With `is_repeat`,
    a peer is first asked which transactions it has, and the wait for evidence is short.

    Returns:
        for each transaction, None if either peer showed that it accepted it, NotTaken if every peer rejected it with
        a reason, a plain ChainFault if no peer could be reached, and otherwise NoEvidence.
    """
    parsed = [(tx.id, tx) for tx in map(Tx.parse, raws)]
    relays: list[_Relay] = []
    skipped: list[str] = []
    handshake_s = 0.0
    with ExitStack() as stack:
        for peer in peers:
            if isinstance(peer, NotEncrypted) and not relays:
                return [peer] * len(raws)
            if isinstance(peer, NotEncrypted):
                break
            if isinstance(peer, ChainFault):
                skipped.append(str(peer))
                continue
            stack.enter_context(closing(peer))
            if peer.takes_no_transactions:  # Bitcoin Core would disconnect us for sending one
                skipped.append(peer.takes_no_transactions)
                continue
            handshake_s = max(handshake_s, peer.handshake_s)
            relays.append(_Relay(peer, dict(parsed), asks_first=is_repeat))
            if len(relays) == _PEERS:
                break
        extra_s = handshake_s + 2 * sum(map(len, raws)) / _SLOW_BYTES_PER_S
        wait_s = REPEAT_WAIT_S + min(extra_s, _MOST_EXTRA_WAIT_S) if is_repeat else EVIDENCE_WAIT_S
        _await_evidence(relays, wait_s, reporter)
        _await_delivery(relays, min(wait_s, _DELIVERY_WAIT_S))
    return [_result(txid, relays, skipped) for txid, _ in parsed]


def _accepted(relays: Sequence[_Relay]) -> set[bytes]:
    return {txid for relay in relays for txid, offer in relay.offers.items() if offer.has_evidence}


def _await_evidence(relays: Sequence[_Relay], wait_s: float, reporter: Reporter) -> None:
    began, reported = time.monotonic(), False
    while (waited_s := time.monotonic() - began) < wait_s:
        accepted = _accepted(relays)
        waiting = [relay for relay in relays if not accepted.issuperset(relay.undecided())]
        if not waiting:
            return
        if waited_s > _REPORT_AFTER_S and not reported:
            reported = True
            reporter.warn(f"waiting up to {wait_s:g} s for a peer to show that it has the transaction")
        for relay in waiting:
            relay.poll()


def _await_delivery(relays: Sequence[_Relay], wait_s: float) -> None:
    """Give each peer a few seconds to process what the other has accepted, because that one might not relay it."""
    end = time.monotonic() + wait_s
    accepted = _accepted(relays)

    def is_behind(relay: _Relay) -> bool:
        return any(txid in accepted and not relay.offers[txid].has_answered for txid in relay.undecided())

    while (behind := list(filter(is_behind, relays))) and time.monotonic() < end:
        for relay in behind:
            relay.poll()


def _result(txid: bytes, relays: Sequence[_Relay], skipped: Sequence[str]) -> ChainFault | None:
    offers = [relay.offers[txid] for relay in relays]
    if not offers:
        return ChainFault("; ".join(skipped[:3]))
    if any(offer.has_evidence for offer in offers):
        return None
    if all(offer.is_rejected for offer in offers):
        return NotTaken(f"the network refuses the transaction: {offers[0].reject_reason}")
    return NoEvidence("; ".join([*(relay.explain(txid) for relay in relays), *skipped[:1]]))
