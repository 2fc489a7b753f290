"""A client's inquiries: searches for wallets, swaps and activity, and calls to services and hosts."""

from __future__ import annotations

import math
from collections.abc import Callable, Container
from typing import TYPE_CHECKING, Unpack

from cluster.devices.device import Device, Enrolled
from cluster.devices.greetings import Greetings
from cluster.devices.queries.activity import ActivitySearch, OwnRequestSearch
from cluster.devices.queries.host_call import HostCall
from cluster.protocol.machine.courier import Courier
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.protocol.records.channel.channels import HostNamed
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from cluster.devices.queries.host_news import HostNews
    from cluster.devices.queries.service_call import ServiceCall
    from cluster.devices.queries.swap_search import SwapSearch
    from cluster.devices.queries.wallet_search import WalletSearch

SEARCH_LIFE_MS = 60_000
"""How long a process retries an activity query. This includes connecting, and every page on a slow link."""

PER_ROUND = 16
"""The most queries and calls that are repeated at once."""

Exchange = ActivitySearch | HostCall


class InquiringDevice(Device):
    """A device that searches the cluster and calls its services. `Client` passes the replies to these inquiries."""

    def __init__(self, **enrolled: Unpack[Enrolled]) -> None:
        super().__init__(**enrolled)
        self.courier = Courier()
        self.search: WalletSearch | None = None
        self.host_news: HostNews | None = None
        self._swaps: SwapSearch | None = None
        self._call: ServiceCall | None = None
        self._backoff = Backoff(longest_ms=ATTENDED_PAUSE_MS)
        self._exchanges = Exchanges(self._greetings)

    def look_for_wallets(self, now: Now, entropy: bytes) -> tuple[WalletSearch, Step]:
        """Ask every coordinator for the cluster's wallets. The returned `WalletSearch` collects the replies."""
        turn = self._turn(now, entropy)
        from cluster.devices.queries.wallet_search import WalletSearch  # imported late: few commands search

        self.search = WalletSearch(self.roster_store, turn.random(), self._turning.all)
        self.search.ask(turn)
        return self.search, self._said(turn)

    def look_for_swaps(self, wallet: Wallet, now: Now, entropy: bytes) -> tuple[SwapSearch, Step]:
        """Ask every node, through every coordinator, for the Lightning swaps of a wallet."""
        turn = self._turn(now, entropy)
        from cluster.devices.queries.swap_search import SwapSearch

        self._swaps = SwapSearch(wallet, turn.random())
        self._swaps.ask(self._turning.all, turn)
        self._backoff.reset()
        self._backoff.sent(now.monotonic_ms)
        return self._swaps, self._said(turn)

    def call_service(self, request: bytes, now: Now, entropy: bytes) -> tuple[ServiceCall, Step]:
        """Send a signed request to the wallet service beside each coordinator. The returned call has the replies."""
        turn = self._turn(now, entropy)
        from cluster.devices.queries.service_call import ServiceCall

        self._call = ServiceCall(turn.random(), request, self._turning.all)
        self._call.ask(turn)
        self._backoff.reset()
        self._backoff.sent(now.monotonic_ms, len(request))
        return self._call, self._said(turn)

    def carry(self, ask: BundleAsk, now: Now, entropy: bytes) -> Step:
        """Ask a coordinator to export a file for an air-gapped signer, or import its reply. See `self.courier`."""
        turn = self._turn(now, entropy)
        self.courier.ask(ask, self._turning.all, turn)
        return self._said(turn)

    def look_at_activity(self, wallet_id: bytes, now: Now, entropy: bytes) -> tuple[ActivitySearch, Step]:
        """Ask every coordinator for the other clients' requests. The returned search collects the replies."""
        turn = self._turn(now, entropy)
        search = ActivitySearch(wallet_id, turn.random(), self._turning.all)
        self._begin(search, turn)
        return search, self._said(turn)

    def look_for_own_requests(
        self,
        wallet_id: bytes,
        is_lost: Callable[[bytes], bool],
        now: Now,
        entropy: bytes,
        earlier: OwnRequestSearch | None = None,
    ) -> tuple[OwnRequestSearch, Step]:
        """Ask every coordinator for this client's requests. The returned search collects those that are lost."""
        turn = self._turn(now, entropy)
        search = OwnRequestSearch(wallet_id, turn.random(), self._turning.all, is_lost)
        if earlier is not None:
            search.continue_from(earlier)
        self._begin(search, turn)
        return search, self._said(turn)

    def call_host(self, call: HostCall, now: Now, entropy: bytes) -> Step:
        """Send a request about a channel wallet, and repeat it until `call` has its replies or is ended."""
        turn = self._turn(now, entropy)
        self._begin(call, turn)
        return self._said(turn)

    def note_host(self, wallet_id: bytes, since_ms: int, host: bytes, now: Now, entropy: bytes) -> Step:
        """Record a verified change of a channel wallet's host."""
        turn = self._turn(now, entropy)
        turn.store(HostNamed(now.wall_ms, since_ms, host), wallet_id)
        return self._said(turn)

    def ask_host_news(self, now: Now, entropy: bytes) -> Step:
        """Ask for the verdicts that `host_news` follows, without waiting for the next repeat."""
        turn = self._turn(now, entropy)
        if self.host_news is not None:
            self.host_news.ask(turn)
        return self._said(turn)

    def _begin(self, exchange: Exchange, turn: Turn) -> None:
        for coordinator in self._exchanges.begin(exchange, turn):
            self._greet(turn, coordinator)

    def _reconnected(self) -> None:
        self._backoff.reset()
        self._exchanges.reset()
        if self.search is not None:
            self.search.reset()
        if self.host_news is not None:
            self.host_news.polling.reset()
            self.host_news.reconnections += 1

    def _repeat_inquiries(self, turn: Turn) -> None:
        if self.search is not None:
            self.search.ask(turn)
        if self._backoff.is_due(turn.now.monotonic_ms):
            self._backoff.sent(turn.now.monotonic_ms, len(self._call.request) if self._call else 0)
            if self._swaps is not None:
                self._swaps.ask(self._turning.all, turn)
            if self._call is not None:
                self._call.ask(turn)
        if self.host_news is not None:
            self.host_news.ask(turn)
        for coordinator in self._exchanges.repeat(turn):
            self._greet(turn, coordinator)

    def _questions(self) -> list[bytes]:
        """Return the request ids under which the replies to the searches and to the call arrive."""
        return [search.question for search in (self.search, self._swaps, self._call) if search is not None]


# Runs a client's activity queries and requests about channels.
#
# Each is sent to a coordinator once that has greeted, and never to one of another release.


class Exchanges:
    """A client's unfinished exchanges, each with the monotonic time at which it is given up."""

    def __init__(self, greetings: Greetings) -> None:
        self._greetings = greetings
        self._until_ms: dict[Exchange, float] = {}
        self._backoffs: dict[Exchange, Backoff] = {}
        self._sent_to: dict[Exchange, set[bytes]] = {}

    def begin(self, exchange: Exchange, turn: Turn) -> list[bytes]:
        """Start an exchange. Return the coordinators that must be greeted first."""
        self._until_ms[exchange] = turn.now.monotonic_ms + _life_ms(exchange)
        self._backoffs[exchange] = Backoff(longest_ms=ATTENDED_PAUSE_MS)
        self._sent_to[exchange] = set()
        return self._send(turn)

    def repeat(self, turn: Turn) -> list[bytes]:
        """Resend the unanswered messages. Return the coordinators that must be greeted first."""
        now_ms = turn.now.monotonic_ms
        self._backoffs = backoffs = {
            item: backoff for item, backoff in self._backoffs.items() if item in self._until_ms
        }
        self._sent_to = {item: self._sent_to[item] for item in backoffs}
        due = [item for item in backoffs if item.awaited and backoffs[item].is_due(now_ms)]
        due.sort(key=lambda item: backoffs[item].due_ms)
        chosen = due[:PER_ROUND]
        for exchange in chosen:
            backoffs[exchange].sent(now_ms, _size(exchange))
        return self._send(turn, again=chosen)

    def reset(self) -> None:
        """End the pauses after a reconnection."""
        for backoff in self._backoffs.values():
            backoff.reset()

    def receive(self, message: Message, turn: Turn) -> None:
        """Pass a coordinator's greeting or reply to every exchange, and send what can be sent next."""
        for exchange in self._until_ms:
            exchange.receive(message)
        self._send(turn)

    def _send(self, turn: Turn, *, again: Container[Exchange] = ()) -> list[bytes]:
        now_ms, silent = turn.now.monotonic_ms, dict[bytes, None]()
        self._until_ms = {item: ms for item, ms in self._until_ms.items() if item.awaited and ms > now_ms}
        for exchange in self._until_ms:
            for coordinator in exchange.awaited:
                if self._greetings.is_refused(coordinator):
                    exchange.skip(coordinator)
                elif not self._greetings.has_greeted(coordinator):
                    silent[coordinator] = None
                else:
                    exchange.send(coordinator, turn, again=exchange in again)
                    self._note_first(exchange, coordinator, now_ms)
        return list(silent)

    def _note_first(self, exchange: Exchange, coordinator: bytes, now_ms: int) -> None:
        """Begin the pause with the first message to a coordinator, which may have waited for its greeting."""
        if coordinator not in self._sent_to[exchange]:
            self._sent_to[exchange].add(coordinator)
            self._backoffs[exchange].reset()
            self._backoffs[exchange].sent(now_ms, _size(exchange))


def _life_ms(exchange: Exchange) -> float:
    if isinstance(exchange, HostCall):
        return math.inf  # only its caller ends it, and may send no other until it is answered
    return SEARCH_LIFE_MS


def _size(exchange: Exchange) -> int:
    return len(exchange.payload) if isinstance(exchange, HostCall) else 0
