"""Carries clients' invoice requests to the issuers of offers, and their replies back. It stores and relays nothing."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import islice

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.news import blank_news, send_news
from cluster.features.channels.host.paying.planning import hoped_for
from cluster.features.channels.host.peers import partners_in
from cluster.features.channels.host.troubles import quoted, shown
from cluster.features.channels.protocol.clients.payments import FETCH_MS, PayTrouble
from cluster.protocol.messages.codec import Message
from curve import SecretScalar
from lightning.invoice_requests import error_text, offer_asked
from lightning.onion import messages as onion
from lightning.routing.blinded import entered
from lightning.routing.message_ways import Way, ways_to
from lightning.values import Refusal
from lightning.wire.features import relays_messages
from lightning.wire.messages import OnionMessage
from taproot.lightning.blinded_paths import BlindedPath
from taproot.lightning.offer_invoices import ASKED
from taproot.lightning.tlv import Reader

MAX_FETCHES = 64
"""The most unanswered requests of one client."""

WAYS, RETRY_MS = 3, 3_000
"""How many ways are tried to each path, and how long after one the next. A late reply still counts."""

PACE_MS, BURST = 600, 6
"""The rate of requests to one offer. LDK's replies take 32 KiB: lnd relays seven at once, then two a second."""

_REPLY_MS = 5_000
"""The least time that a payee gets to answer."""

_LARGE = b"large"
"""Large requests to all offers also share one pace, or they would fill a channel's connection."""

_REMEMBERED_OFFERS = 256
_Try = tuple[BlindedPath, Way]


class FetchTrouble(StrEnum):
    """Why a client gets no invoice."""

    NO_PEER = "fetch-no-peer"
    LOADING = "fetch-graph-loading"
    NO_WAY = "fetch-no-way"
    NO_ANSWER = "fetch-no-answer"
    DECLINED = "fetch-declined"


@dataclass(slots=True)
class _Fetch:
    message: Message
    request: bytes
    due_ms: int
    end_ms: int
    offer_id: bytes = b""
    unsent: _Try | None = None
    """A try that needs a large packet, and waits for its turn."""
    tries: Iterator[_Try | None] = field(init=False)
    path_keys: list[bytes] = field(default_factory=list)


class InvoiceFetcher:
    """The unanswered requests of one wallet, by client and request."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._context = wallet, wallet.context
        self.fetches: dict[tuple[bytes, bytes], _Fetch] = {}
        self._awaited: dict[bytes, tuple[_Fetch, bytes, _Try]] = {}
        """By the path key with which a reply will arrive: its fetch, its path id, and where the request went."""
        self._answered: dict[bytes, _Try] = {}
        self._paced_until_ms: dict[bytes, int] = {}

    def ask(self, request: bytes, message: Message) -> None:
        """Begin to fetch, unless this is a repeat. Raise Refusal if the client has too many open requests."""
        client, now_ms = message.header.sender, self._context.now_ms
        if known := self.fetches.get((client, request)):
            known.message = message
        elif sum(sender == client for sender, _ in self.fetches) >= MAX_FETCHES:
            raise Refusal(
                PayTrouble.BUSY, f"this client already waits for {MAX_FETCHES} invoices", "try again shortly"
            )
        elif self._context.is_settled or self._peers():  # otherwise the client asks again
            fetch = self.fetches[client, request] = _Fetch(message, request, now_ms, now_ms + FETCH_MS)
            fetch.tries = self._tries(fetch)

    def take(self, message: OnionMessage) -> None:
        """Pass on a reply. Only the first message with an awaited path key is decrypted, so a flood is cheap."""
        awaited, key = self._awaited.pop(message.path_key, None), self._context.key
        if awaited is None or key is None:
            return
        fetch, path_id, tried = awaited
        if (records := onion.read_message(key, message, path_id)) is None:
            return
        if len(message.packet) < onion.LARGE_ROOM_BYTES:
            self._paced_until_ms.pop(fetch.offer_id, None)
        self._answered = dict([*self._answered.items(), (fetch.offer_id, tried)][-_REMEMBERED_OFFERS:])
        reason = "the payee's reply has no invoice that Assent can pay; ask the payee for a BOLT 11 invoice"
        if onion.INVOICE_ERROR in records:
            said = quoted(error_text(records[onion.INVOICE_ERROR]).encode())
            reason = f"the payee refuses, and says {said}; check the amount, or ask the payee"
            most_msat = sum(hop.spendable_msat for hop in hoped_for(self._wallet, self._wallet.records.state))
            if most_msat < int.from_bytes(dict(Reader(fetch.request).records()).get(ASKED, b"")):
                reason = f"the channels can send only {most_msat // 1000:,} sat, and {reason}"
        self._end(fetch, records.get(onion.INVOICE) or Refusal(FetchTrouble.DECLINED, reason))

    def run(self) -> list[int]:
        """Take at most one step, so that payments get their turns. Return the times at which further ones are due."""
        fetch = min(self.fetches.values(), key=self._due_ms, default=None)
        if fetch is not None and self._due_ms(fetch) <= self._context.now_ms:
            try:
                self._step(fetch)
            except Refusal as refusal:
                self._answered.pop(fetch.offer_id, None)
                self._end(fetch, refusal)
            except ValueError:
                reason = "the offer is invalid, or too long for an onion message; ask the payee for another"
                self._end(fetch, Refusal(PayTrouble.BAD_REQUEST, reason))
        return [self._due_ms(each) for each in self.fetches.values()]

    def _due_ms(self, fetch: _Fetch) -> int:
        free_ms = max(self._free_ms(fetch.offer_id), self._free_ms(_LARGE) if fetch.unsent else 0)
        return min(max(fetch.due_ms, free_ms), fetch.end_ms)

    def _free_ms(self, pace: bytes) -> int:
        return self._paced_until_ms.get(pace, 0) - (BURST - 1) * PACE_MS

    def _step(self, fetch: _Fetch) -> None:
        now_ms = self._context.now_ms
        if not fetch.path_keys and now_ms >= fetch.end_ms - _REPLY_MS:
            raise Refusal(PayTrouble.BUSY, "too many requests for invoices wait", "pay fewer at once")
        if now_ms >= fetch.end_ms:
            reason = f"the payee did not answer within {FETCH_MS // 1000} s, and may be offline"
            raise Refusal(FetchTrouble.NO_ANSWER, f"{reason}", "try again later")
        fetch.due_ms, unsent, fetch.unsent = fetch.end_ms, fetch.unsent, None
        for tried in [unsent] if unsent else islice(fetch.tries, 1):
            is_sent = tried is not None and self._send(fetch, *tried)
            fetch.due_ms = now_ms + is_sent * RETRY_MS

    def _tries(self, fetch: _Fetch) -> Iterator[_Try | None]:
        """Yield the way that answered last, and then the ways to each path in turn. None sends nothing."""
        offer, graph, tried = offer_asked(fetch.request), self._context.graph, list[_Try]()
        fetch.offer_id = offer.offer_id
        yield None  # its pace is known only now
        if last := self._answered.get(offer.offer_id):
            yield last
        peers, key = self._peers(), self._context.key
        paths = offer.paths or [onion.path_along([offer.issuer_id], b"", self._key())[0]]
        starts = [entered(path, graph, key, self._wallet.peer_at) for path in paths if key]
        searches = [
            (it, ways_to(graph, peers, it.first)) for it, ours in starts if not ours or it.first in peers
        ]
        for path, ways in searches * WAYS:
            tried += [(path, way)] if (way := next(ways, ())) else []
            yield (path, way) if way else None
        yield from (tried * WAYS)[len(tried) : WAYS]  # a busy relay may have dropped it
        if not fetch.path_keys:
            raise self._no_way()

    def _send(self, fetch: _Fetch, path: BlindedPath, way: Way) -> bool:
        connection = self._wallet.peers.connection(way[0])
        if connection is None or not relays_messages(connection.features):
            return False
        # A payee searches no way for its reply, and can reach the first node of its own path.
        path_id = self._context.turn.random()
        back, path_key = onion.path_along([*reversed(way), self._context.node_id], path_id, self._key())
        content = {onion.REPLY_PATH: back.to_bytes(), onion.REQUEST: fetch.request}
        message = onion.write_message(onion.joined(way, path, self._key()), content, self._key())
        is_large, now_ms = len(message.packet) > onion.LARGE_ROOM_BYTES, self._context.now_ms
        if is_large and self._free_ms(_LARGE) > now_ms:
            fetch.unsent = path, way
            return False
        connection.send(message)
        paced = self._paced_until_ms = {id_: ms for id_, ms in self._paced_until_ms.items() if ms > now_ms}
        for pace in [fetch.offer_id] + [_LARGE] * is_large:
            paced[pace] = paced.get(pace, now_ms) + PACE_MS
        self._awaited[path_key] = fetch, path_id, (path, way)
        fetch.path_keys.append(path_key)
        return True

    def _end(self, fetch: _Fetch, result: bytes | Refusal) -> None:
        del self.fetches[fetch.message.header.sender, fetch.request]
        for path_key in fetch.path_keys:
            self._awaited.pop(path_key, None)
        reply, refused = (result, None) if isinstance(result, bytes) else (b"", shown(result))
        news = replace(blank_news(self._wallet), offer_reply=reply, refused=refused)
        send_news(self._wallet, fetch.message, news)

    def _no_way(self) -> Refusal:
        graph = self._context.graph
        if not self._peers():
            reason = "no connected peer of a channel relays onion messages (bit 39 or 67); see `assent channel list`"
            return Refusal(FetchTrouble.NO_PEER, reason)
        if graph.loading or graph.awaits_nodes:
            reason = (
                graph.loading.describe() if graph.loading else "the host is still loading the Lightning graph"
            )
            return Refusal(FetchTrouble.LOADING, f"{reason}", "try again in a few minutes")
        reason = "no way of nodes that relay onion messages leads to the payee; ask the payee for a BOLT 11 invoice"
        return Refusal(FetchTrouble.NO_WAY, reason)

    def _peers(self) -> list[bytes]:
        connections = map(self._wallet.peers.connection, sorted(partners_in([self._wallet.records.state])))
        return [each.peer for each in connections if each and relays_messages(each.features)]

    def _key(self) -> SecretScalar:
        return SecretScalar.from_bytes_reduced(self._context.turn.random())
