"""Warns a client's user if the members of a channel wallet cannot do without a coordinator."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import ClassVar

from assent._client.channels.host_link import HostLink, host_link
from assent._client.session import ClientSession
from assent.events import Event, Level, Progress
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.requests import Status
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.addresses import Standing, standing_by
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["HostNeeded", "check_new_wallet", "warn_if_host_needed"]

SPREAD_S = 6.0
"""How long the members of a new wallet get to state their addresses and to connect."""

_ASK_EVERY_S = 0.3


class HostNeeded(Event, frozen=True):
    """By the members' signed statements, as the host shows them, too few listen or not all know them."""

    level: ClassVar[Level] = Level.WARNING
    advice: str

    def describe(self) -> str:
        """Return what is lacking and what to do."""
        return f"warning: {self.advice}"


def warn_if_host_needed(link: HostLink, status: Status, progress: Progress) -> bool:
    """Report `HostNeeded` and return True, unless `status` shows that the wallet can do without its host."""
    if advice := _standing(link, status).advice(link.roster.name_of):
        progress(HostNeeded(advice))
    return bool(advice)


def check_new_wallet(client: ClientSession, wallet: Wallet) -> None:
    """Give the addresses a moment to spread, and then warn. The wallet is made, so a silent host is no error."""
    deadline = time.monotonic() + SPREAD_S
    with suppress(ClusterError), host_link(client, wallet) as patient:
        link = HostLink(patient.connection, wallet, SPREAD_S)
        while _may_improve(_standing(link, status := link.ask())) and time.monotonic() < deadline:
            link.connection.wait(lambda: False, _ASK_EVERY_S)
        warn_if_host_needed(link, status, client.progress)


def _standing(link: HostLink, status: Status) -> Standing:
    return standing_by(group_of(link.newest).of_epoch(status.state.epoch), status.addresses)


def _may_improve(standing: Standing) -> bool:
    is_spreading = bool(standing.silent) or len(standing.listeners) >= standing.need
    return is_spreading and not standing.can_do_without_host
