"""Follows the changes of a channel wallet's host. Any coordinator can prove one, by the owners' signatures."""

from __future__ import annotations

import math
import os
import time
from contextlib import suppress

from cluster.devices.queries.host_call import HostCall
from cluster.errors import PeerError
from cluster.features.channels.protocol.clients.host_requests import AskHost, HostAnswer
from cluster.features.channels.protocol.clients.requests import UNLESS_RESTORED, Request
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.hosts import Appointment, HostChange, newest_appointment
from cluster.process.device_connection import ClientConnection, now
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.roster.roster import CoordinatorEntry, Roster
from cluster.protocol.wallets.channel_shape import host_in
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.wallet import Wallet
from lightning.values import decode, encode

__all__ = ["HostSearch", "host_of", "known_change", "known_host", "note_appointment"]

_ASK_EVERY_S, _ANSWER_S = 10.0, 5.0


def host_of(wallet: Wallet, roster: Roster, change: HostChange | None = None) -> CoordinatorEntry:
    """Return the host that `change` names, or else the charter's. Raise PeerError if it has left the roster."""
    if (host := _entry(wallet, roster, change)) is None:
        raise PeerError(
            f"the host of wallet {wallet.charter.name} has left the cluster; name another coordinator with "
            "`assent channel host NAME`, or close the channels with `assent channel close ID --force`, "
            f"{UNLESS_RESTORED}",
            code="channel-host-gone",
        )
    return host


def known_change(connection: ClientConnection, wallet: Wallet) -> HostChange | None:
    """Return the newest change of the host that this client has verified, or None."""
    named = connection.client.book.hosts.get(wallet.wallet_id)
    return None if named is None else HostChange(*named)


def known_host(connection: ClientConnection, wallet: Wallet) -> CoordinatorEntry | None:
    """Return the host as far as this client knows, or None if that has left the roster."""
    return _entry(wallet, connection.client.roster, known_change(connection, wallet))


def note_appointment(connection: ClientConnection, wallet: Wallet, shown: Appointment | None) -> None:
    """Store an appointment if it is valid, and newer than the known one."""
    if (change := _newer(connection, wallet, shown)) is not None:
        connection.send(
            connection.client.note_host(wallet.wallet_id, change.at_ms, change.host, now(), os.urandom(32))
        )


class HostSearch:
    """Asks all coordinators now and then, beside the requests to the host, so that a dead one delays nothing."""

    def __init__(self) -> None:
        self._call: HostCall | None = None
        self._ask_at, self._is_needed = 0.0, True
        self._read: set[bytes] = set()
        self._found: dict[HostChange, Appointment] = {}

    @property
    def due_at(self) -> float:
        """The monotonic time of the next question, as of the last `step`."""
        return self._ask_at if self._is_needed else math.inf

    def host(self, connection: ClientConnection, wallet: Wallet) -> CoordinatorEntry:
        """Return the newest known host. Wait only if that has left the roster, and raise PeerError for no other."""
        self.step(connection, wallet)
        if known_host(connection, wallet) is None and (call := self._call) is not None:
            connection.wait(lambda: self.has_moved(connection, wallet) or not call.awaited, _ANSWER_S)
            self.step(connection, wallet)
        return host_of(wallet, connection.client.roster, known_change(connection, wallet))

    def step(self, connection: ClientConnection, wallet: Wallet) -> None:
        """Store what the answers prove, and ask again if that is due."""
        self.has_moved(connection, wallet)
        while self._found:
            note_appointment(connection, wallet, self._found.popitem()[1])
        keys = tuple(entry.identity for entry in connection.client.roster.coordinators)
        self._is_needed = len(keys) != 1 or not known_host(connection, wallet)
        if time.monotonic() < self.due_at:
            return
        if self._call is not None:
            self._call.end()
        topic, asks = Topic(wallet.wallet_id, NO_ID), encode(Request(AskHost()))
        self._call = HostCall(topic, os.urandom(32), keys, asks)
        self._ask_at, self._read = time.monotonic() + _ASK_EVERY_S, set()
        connection.send(connection.client.call_host(self._call, now(), os.urandom(32)))

    def has_moved(self, connection: ClientConnection, wallet: Wallet) -> bool:
        """Return True if an answer proves a change that is not stored yet."""
        replies = {} if self._call is None else self._call.replies
        for coordinator in replies.keys() - self._read:
            self._read.add(coordinator)
            with suppress(ValueError):
                shown = decode(replies[coordinator], HostAnswer).appointment
                if shown is not None and (change := _newer(connection, wallet, shown)):
                    self._found[change] = shown
        return bool(self._found)


def _entry(wallet: Wallet, roster: Roster, change: HostChange | None) -> CoordinatorEntry | None:
    if change is not None:
        return roster.coordinator(change.host)
    spec = channel_spec(wallet.charter)
    return None if spec is None else host_in(roster, spec)


def _newer(connection: ClientConnection, wallet: Wallet, shown: Appointment | None) -> HostChange | None:
    known = known_change(connection, wallet)
    if shown is None or shown.change == known:
        return None
    proven = newest_appointment(group_of(wallet), shown.approvals)
    return proven.change if proven is not None and (known is None or proven.change > known) else None
