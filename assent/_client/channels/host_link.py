"""Finds a client's channel wallet, and sends requests to its host."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from msgspec.structs import replace

from assent._client.channels.fetching import StatusReader
from assent._client.channels.host_search import HostSearch, host_of, note_appointment
from assent._client.channels.listing import ChannelList, channel_list, invalid_account, knows_members
from assent._client.datadir.records import wallet_of
from assent._client.datadir.wallets import require_complete
from assent._client.session import ClientSession
from cluster.devices.client_wallets import ClientWallets, Proposed
from cluster.devices.queries.host_call import HostCall
from cluster.errors import ClusterError, ConfigError, Misbehaviour, NoQuorum, PeerError, Refused, one_line
from cluster.features.channels.protocol.clients.host_requests import HostAnswer, HostAsks
from cluster.features.channels.protocol.clients.requests import BookPiece, PieceTaken, Query, Request, Status
from cluster.features.channels.protocol.members.orders import Refused as HostRefusal
from cluster.process.device_connection import ClientConnection, now
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.requests.service.channel_results import Channel
from cluster.protocol.roster.roster import CoordinatorEntry, Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.wallet import Wallet
from lightning.values import decode, encode

__all__ = [
    "HOST_AWAY",
    "run_call",
    "HostLink",
    "channel_wallet",
    "host_link",
    "host_of",
    "refusal_error",
]

ANSWER_S = 20.0
"""How long the host gets to answer one request."""

HOST_AWAY = frozenset(
    {"channel-host-gone", "channel-host-unreachable", "coordinator-unreachable", "coordinator-not-running"}
)
"""The codes of the errors which say that the host cannot be asked."""

_QUERY = Request(Query())


def channel_wallet(book: ClientWallets, name: str) -> Proposed:
    """Return the channel wallet called `name`, or the only one if `name` is empty. Raise ConfigError otherwise."""
    names = [key for key, entry in book.wallets.items() if is_channel_wallet(entry.charter)]
    if not name and len(names) > 1:
        raise ConfigError(
            f"this client has several channel wallets ({', '.join(names)})", code="ambiguous-wallet"
        )
    if not name and not names:
        raise ConfigError(
            "this client has no channel wallet; make one with `assent channel setup`, or fetch the cluster's with "
            "`assent wallet take`",
            code="no-channel-wallet",
        )
    entry = wallet_of(book, name or names[0])
    if not is_channel_wallet(entry.charter):
        advice = f"use {' or '.join(names)}" if names else "make one with `assent channel setup`"
        raise ConfigError(f"wallet {name} is not a channel wallet; {advice}", code="no-channel-wallet")
    require_complete(entry.wallet)
    return entry


def refusal_error(refusal: HostRefusal, lead: str) -> ClusterError:
    """Return the error for what the host, the members or the peer refused. `lead` says what did not happen."""
    text = f"{lead}: {one_line(refusal.reason)} ({refusal.tag})"
    if refusal.tag.startswith("peer-"):
        return PeerError(text, code="channel-peer-failed")
    if "asleep" in refusal.tag:
        return NoQuorum(text, code="channel-members-asleep")
    return Refused(text, code="channel-refused")


@dataclass(frozen=True, slots=True)
class HostLink:
    """A client's connection for requests about one channel wallet. Every state that it returns is certified."""

    connection: ClientConnection
    wallet: Wallet
    answer_s: float = ANSWER_S
    stand_in: CoordinatorEntry | None = None
    """Another coordinator to ask instead of the host. It can only list channels and close them by force."""
    search: HostSearch = field(default_factory=HostSearch)
    reader: StatusReader = field(default_factory=StatusReader)

    @property
    def roster(self) -> Roster:
        """The client's newest roster."""
        return self.connection.client.roster

    @property
    def newest(self) -> Wallet:
        """The wallet with the members that it has in that roster."""
        return as_in(self.roster, self.wallet)

    def host(self) -> CoordinatorEntry:
        """Return the coordinator that is asked. Raise PeerError if the host has left the roster."""
        return self.stand_in or self.search.host(self.connection, self.wallet)

    def ask(
        self, request: Request = _QUERY, request_id: bytes = NO_ID, life_ms: int = MESSAGE_LIFE_MS
    ) -> Status:
        """Send a request to the host and return its status, which may say that the request was refused.

        Raises:
            PeerError: the host does not answer, or runs another release.
            Misbehaviour: its answer is invalid.
        """
        payload = self._call(request, request_id, life_ms)
        # The status may come before the links that prove a change of members.
        if not knows_members(self.newest, payload):
            self.connection.wait(lambda: knows_members(self.newest, payload), self.answer_s)
        result = self.reader.begin(self.newest, payload)
        while isinstance(result, Request):
            result = self.reader.add(self.newest, self._call(result, NO_ID, MESSAGE_LIFE_MS))
        return result

    def ask_about_host(
        self, asks: HostAsks, request_id: bytes = NO_ID, life_ms: int = MESSAGE_LIFE_MS
    ) -> HostAnswer:
        """Send a request about the host, and store the appointment that the answer proves. Raise as `ask` does."""
        try:
            answer = decode(self._call(Request(asks), request_id, life_ms), HostAnswer)
        except ValueError as fault:
            raise Misbehaviour(
                f"the coordinator's account of the host is invalid ({one_line(str(fault))}); check that machine",
                code="channel-host-invalid",
            ) from None
        note_appointment(self.connection, self.wallet, answer.appointment)
        return answer

    def send_piece(self, piece: BookPiece, lead: str) -> int:
        """Send a piece of a book without asking for the status, and return the next offset. Raise as `demand` does."""
        payload = self._call(Request(replace(piece, brief=True)), NO_ID, MESSAGE_LIFE_MS)
        try:
            taken = decode(payload, PieceTaken)
        except ValueError as fault:
            raise invalid_account(fault) from None
        if taken.refused is not None:
            raise refusal_error(taken.refused, lead)
        return taken.book_bytes

    def _call(self, request: Request, request_id: bytes, life_ms: int) -> bytes:
        """Return the host's reply. If another host has taken over meanwhile, ask that one."""
        topic = Topic(self.wallet.wallet_id, request_id)
        while True:
            host = self.host()
            call = HostCall(topic, os.urandom(32), (host.identity,), encode(request), life_ms)
            run_call(self.connection, call, self.answer_s, self._has_moved)
            if not self._has_moved():
                break
        if call.refused:
            raise self.connection.release_error(host.identity)
        if not call.replies:
            raise PeerError(
                f"coordinator {host.name} did not answer about the channels; check that it runs (`assent run`), and "
                "run this command again; if it is lost, see `assent pages recover-channels#name-a-new-host`",
                code="channel-host-unreachable",
            )
        return call.replies[host.identity]

    def _has_moved(self) -> bool:
        return self.stand_in is None and self.search.has_moved(self.connection, self.wallet)

    def demand(
        self,
        request: Request = _QUERY,
        lead: str = "the host does not show the channels",
        request_id: bytes = NO_ID,
        life_ms: int = MESSAGE_LIFE_MS,
    ) -> Status:
        """Send a request as `ask` does, and raise the error that starts with `lead` if it is refused."""
        status = self.ask(request, request_id, life_ms)
        if status.refused is not None:
            raise refusal_error(status.refused, lead)
        return status

    def listing(self, status: Status) -> ChannelList:
        """Describe a status of this wallet."""
        return channel_list(self.newest, self.roster, status)

    def channel(self, status: Status, channel_id: bytes) -> Channel | None:
        """Describe one channel of a status, or return None if it has none with this id."""
        return next((info for info in self.listing(status).channels if info.id == channel_id.hex()), None)


def run_call(
    connection: ClientConnection, call: HostCall, timeout_s: float, is_over: Callable[[], bool] = bool
) -> None:
    """Send a call, and wait until all its coordinators have answered, the time is up, or it `is_over`."""
    connection.send(connection.client.call_host(call, now(), os.urandom(32)))
    try:
        connection.wait(lambda: not call.awaited or is_over(), timeout_s)
    finally:
        call.end()


@contextmanager
def host_link(client: ClientSession, wallet: Wallet) -> Iterator[HostLink]:
    """Connect to the coordinators for a `with` block."""
    with client.line() as connection:
        yield HostLink(connection, wallet)
