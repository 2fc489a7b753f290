"""Makes another coordinator the host of a channel wallet, and gives a host what it has lost."""

from __future__ import annotations

import os
import time
from dataclasses import dataclass, replace

from msgspec import Struct

from assent._client.channels.following import poll_pause_s
from assent._client.channels.host_link import HostLink, host_link, refusal_error
from assent._client.channels.host_search import known_change, known_host
from assent._client.channels.invoices.receiving import ask_about_all
from assent._client.channels.opening.books import restore_books
from assent._client.channels.route_hints import restore_hints
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import Event, Level
from cluster.errors import UsageError, Waiting, one_line
from cluster.features.channels.protocol.clients.host_requests import AskHost, HostAnswer, NameHost
from cluster.features.channels.protocol.clients.requests import UNLESS_RESTORED, Status
from cluster.features.channels.protocol.members.hosts import REQUEST_LIFE_MS, HostChange
from cluster.process.device_connection import now
from cluster.protocol.roster.roster import CoordinatorEntry, Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["HostInfo", "change_host", "repair_host"]

POLL_S, FIRST_ANSWER_S = 0.25, 10.0
_NOT_CHANGED = "the host was not changed"


class HostInfo(Struct, frozen=True):
    """A wallet's host after its repair. `lacking_books` are the ids of the channels that can only be closed."""

    wallet: str
    host: str
    node_id: str
    channels: int
    lacking_books: tuple[str, ...]
    lacking_addresses: tuple[str, ...]


class OwnersAsked(Event, frozen=True):
    """The members show a change of the host to their owners."""

    host: str
    approved: tuple[str, ...]
    threshold: int

    def describe(self) -> str:
        """Return who has approved, and what the other owners must do."""
        return (
            f"{len(self.approved)} of the {self.threshold} owners that it takes have approved"
            f"{': ' if self.approved else ''}{', '.join(self.approved)}; each runs "
            f"`assent channel host {self.host} --this-node` on their member"
        )


class HostWarned(Event, frozen=True):
    """Something that a change of the host does not mend."""

    level = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return the warning."""
        return self.text


def change_host(client: ClientSession, known: KnownWallet, name: str, wait_s: float) -> HostInfo:
    """Ask the owners to make a coordinator the host, wait until it is, and repair it. A repeat continues.

    Raises:
        Waiting: too few owners have approved, or the coordinator has yet to take over.
        Refused: the coordinator cannot host this wallet.
    """
    with host_link(client, known.wallet) as link:
        entry = _coordinator(link.roster, name)
        _Change(client, replace(link, stand_in=entry), entry).run(time.monotonic() + wait_s)
    return repair_host(client, known)


def repair_host(client: ClientSession, known: KnownWallet) -> HostInfo:
    """Give the present host this client's books, route hints and unpaid invoices, where it lacks them."""
    with host_link(client, known.wallet) as link:
        status = _current_status(link)
        lacking = restore_books(link, status, client.party.datadir, client.progress)
        answer, host = link.ask_about_host(AskHost()), link.host()
    for text in restore_hints(client, known.wallet, status):
        client.progress(HostWarned(text))
    with open_wallet(client.progress, client.party.datadir, known, client.party) as wallet:
        ask_about_all(client, wallet)
    if answer.trouble is not None:
        client.progress(HostWarned(one_line(answer.trouble.reason)))
    live = {channel.id for channel in status.state.channels if channel.stage in ("funding", "funded")}
    silent = (each.note.channel for each in answer.channels if not each.note.address)
    return HostInfo(
        known.wallet.charter.name,
        host.name,
        status.node_id.hex(),
        len(live),
        tuple(channel_id.hex() for channel_id in lacking if channel_id in live),
        tuple(channel_id.hex() for channel_id in silent if channel_id in live),
    )


def _current_status(link: HostLink) -> Status:
    """Return the host's status once it has the channels that the members have notes of, or has had the time to."""
    end_s = time.monotonic() + FIRST_ANSWER_S
    while True:
        answer, status = link.ask_about_host(AskHost()), link.demand()
        is_read = all(each.note.channel in status.state.used_ids for each in answer.channels)
        if (is_read and answer.node_id and any(status.node_id)) or time.monotonic() >= end_s:
            return status
        link.connection.wait(lambda: False, POLL_S)


def _coordinator(roster: Roster, name: str) -> CoordinatorEntry:
    for entry in roster.coordinators:
        if entry.name == name:
            return entry
    names = ", ".join(entry.name for entry in roster.coordinators)
    raise UsageError(
        f"{one_line(name[:40])} is not a coordinator of the cluster ({names}); add one with `assent member add`",
        code="unknown-coordinator",
    )


@dataclass(slots=True)
class _Change:
    client: ClientSession
    link: HostLink
    entry: CoordinatorEntry
    _told: OwnersAsked | None = None

    def run(self, deadline_s: float) -> None:
        answer = self.link.ask_about_host(AskHost())
        if not self._is_named() or (answer.is_host and answer.trouble is not None):
            self._warn_of_other_wallets()
            asks = NameHost(HostChange(now().wall_ms, self.entry.identity))
            answer = self.link.ask_about_host(asks, os.urandom(32), REQUEST_LIFE_MS)
            if answer.refused is not None:
                raise refusal_error(answer.refused, _NOT_CHANGED)
        started = time.monotonic()
        least_s = started + FIRST_ANSWER_S
        while not (self._is_named() and answer.is_host and answer.asked is None):
            if answer.trouble is not None and answer.trouble.tag == "channel-node-id" and not answer.is_host:
                raise refusal_error(answer.trouble, f"{self.entry.name} cannot take over")
            self._report(answer)
            is_shown = len(answer.shown) >= self.link.wallet.charter.t
            if time.monotonic() >= (deadline_s if is_shown else max(deadline_s, least_s)):
                raise self._waiting(answer)
            self.link.connection.wait(lambda: False, poll_pause_s(started))
            answer = self.link.ask_about_host(AskHost())
        if answer.node_id is None and self.link.ask().state.channels:
            self.client.progress(HostWarned(_NO_KEY))

    def _is_named(self) -> bool:
        return known_host(self.link.connection, self.link.wallet) == self.entry

    def _warn_of_other_wallets(self) -> None:
        link, book = self.link, self.client.book
        old = known_host(link.connection, link.wallet)
        for other in book.by_id.values():
            is_other = other.wallet_id != link.wallet.wallet_id and is_channel_wallet(other.charter)
            if is_other and old != self.entry and known_host(link.connection, other) == old:
                name = other.charter.name
                text = (
                    f"wallet {name} has the same node id, and a peer keeps one connection for it; move it too"
                )
                self.client.progress(HostWarned(f"{text}, with `--wallet {name}`"))

    def _report(self, answer: HostAnswer) -> None:
        charter = self.link.wallet.charter
        names = tuple(
            self.link.roster.name_of(charter.members[i].identity) for i in answer.approved if i < charter.n
        )
        if answer.shown and (asked := OwnersAsked(self.entry.name, names, charter.t)) != self._told:
            self._told = asked
            self.client.progress(asked)

    def _waiting(self, answer: HostAnswer) -> Waiting:
        if answer.asked is None and known_change(self.link.connection, self.link.wallet) and self._is_named():
            why = one_line(answer.trouble.reason) if answer.trouble else "it has yet to hear from the members"
        elif len(answer.shown) < self.link.wallet.charter.t:
            why = "too few members know of the request; they must be running, and not have suspended either"
        else:
            why = "the owners have a day to approve"
        return Waiting(
            f"{self.entry.name} is not the host yet: {why}; run this command again to continue",
            code="channel-waiting",
        )


_NO_KEY = (
    "the old host never gave the members its node key, so the peers do not know this one; close the earlier "
    f"channels with `assent channel close ID --force`, {UNLESS_RESTORED}"
)
