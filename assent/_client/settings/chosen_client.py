"""Keeps the name of the client whose wallet service this device's owner has chosen, and words the relay's errors."""

from __future__ import annotations

import os
from pathlib import Path

from cluster.errors import ConfigError, PeerError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file, write_private
from cluster.protocol.members.device_members import client_name
from cluster.protocol.requests.service.phone_requests import PhoneRequest, Wish
from cluster.protocol.roster.roster import Roster
from cluster.protocol.roster.serving_client import clients_called, default_client
from policy.profile.wording import shown

__all__ = [
    "RelayError",
    "choose_client",
    "chosen_client",
    "relay_failure",
    "request_for",
    "serving_client",
]


class RelayError(PeerError):
    """A request got no answer from the wallet service. It may have been carried out nevertheless."""


def _file(datadir: DataDir) -> Path:
    return datadir.path / "chosen-client"


def chosen_client(datadir: DataDir) -> str:
    """Return the name of the client that `assent client use` has stored, or ""."""
    file = _file(datadir)
    if not exists(file):
        return ""
    if not (name := read_file(file).decode(errors="replace").strip()):
        raise ConfigError(f"{file} is empty; run `assent client use NAME` again", code="no-serving-client")
    return name


def choose_client(datadir: DataDir, name: str) -> None:
    """Send this device's requests to the client `name` and its successors from now on."""
    write_private(_file(datadir), f"{name}\n".encode())


def serving_client(datadir: DataDir, roster: Roster) -> str:
    """Return the name of the one client whose answers this device accepts. Raise RelayError if there is none."""
    name = chosen_client(datadir) or default_client(roster)
    if not clients_called(roster, name):
        cause = (
            f"the client {shown(name, 40)} is no longer a member"
            if name
            else "this cluster has several clients"
        )
        raise RelayError(
            f"{cause}; name the one whose wallet service this device should ask, with `assent client use NAME`",
            code="no-serving-client",
        )
    return name


def request_for(datadir: DataDir, roster: Roster, wallet_id: bytes, wish: Wish) -> PhoneRequest:
    """Return a new request to the client that serves this device."""
    return PhoneRequest(wallet_id, os.urandom(16), wish, serving_client(datadir, roster))


def relay_failure(state: str, client: str, roster: Roster, host: str = "") -> RelayError:
    """Return the error for a call to `client` that ended in `state`. `sent` means that no coordinator replied.

    `host` is where a coordinator says that the service last ran, which after a takeover is not the client's first.
    """
    there = "there" if host else "there or on a standby that has taken over"
    host = host or _machine(client, roster)
    match state:
        case "sent":
            hosts = " or ".join(_machine(entry.name, roster) for entry in roster.coordinators)
            return RelayError(f"cannot reach {hosts}; run `assent run` there", code="coordinator-unreachable")
        case "unreadable":
            return RelayError(
                f"{host} does not answer this request; upgrade Assent there, or run the command there",
                code="upgrade-needed",
            )
        case "no-service":
            return RelayError(
                f"no coordinator reaches the wallet service on {host}; run `assent run` {there}, or if that computer "
                "is lost, `assent client take-over` on its standby, or else `assent recover`; the last resort, with "
                "which a key can pay twice, is `assent client use NAME` on the other devices",
                code="service-not-running",
            )
        case "answered":
            return RelayError(
                f"the reply is not from the wallet service on {host}; check that it runs",
                code="malformed-reply",
            )
        case _:
            return RelayError(
                f"the wallet service on {host} is busy, syncing or waiting for its state store; try again, "
                "or see `assent status` there",
                code="service-busy",
            )


def _machine(party: str, roster: Roster) -> str:
    """Return the node on whose computer pairing has put a client or coordinator, or else the party's own name."""
    for node in roster.first.nodes:
        if party in {client_name(node.name), f"{node.name}-coordinator"}:
            has_moved = any(entry.name == party for entry in roster.former)
            return party if has_moved else node.name
    return party
