"""The workflow of `assent member connect`: reach a new coordinator that is not in this device's roster."""

from __future__ import annotations

import time
from collections.abc import Callable

from assent._client.members.roster_stores import known_roster_store
from assent._device.newcomers.pending import require_member
from assent.node import Node
from cluster.errors import ConfigError, PeerError
from cluster.features.pairing.process.carrier import ONION_REPLY_S, carry, name_carrier
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import check_endpoint, is_onion
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.carrying import is_awaited
from cluster.protocol.members.roster_store import RosterStore

__all__ = ["connect_coordinator", "later_coordinators"]

CONNECT_S = 25.0


def connect_coordinator(
    datadir: DataDir, address: CoordinatorAddress, unlock: Callable[[DataDir], Seed]
) -> None:
    """Fetch the changes that a coordinator has, and keep using it for them until its own link counts.

    Raises PeerError if it does not answer with a change that adds it.
    """
    check_endpoint(address.endpoint)
    role = read_config(datadir).role
    if role == "coordinator":
        raise ConfigError(
            "a coordinator learns changes from the nodes; run this on a node", code="wrong-role"
        )
    if role == "node" and not exists(datadir.pending_file):
        Node(datadir).members()  # a stopped process is reported here
    name_carrier(datadir, address)
    if exists(datadir.pending_file):
        require_member(datadir, unlock)
    elif role == "node":
        _await_node(datadir, address)
    else:
        seed = unlock(datadir)
        with opened(datadir) as party:
            carry(party, party.keys(seed))
    if not _knows(known_roster_store(datadir), address):
        datadir.carrier_file.unlink(missing_ok=True)
        raise PeerError(
            f"no new coordinator of this cluster answers at {address.endpoint}; check that `assent run` is running "
            "there, and that this device can reach it",
            code="coordinator-unreachable",
        )


def later_coordinators(datadir: DataDir) -> dict[str, CoordinatorAddress]:
    """Return by name the coordinators that a device with only the first roster does not know."""
    roster = known_roster_store(datadir).roster
    first = {entry.transport for entry in roster.first.coordinators}
    later = (entry for entry in roster.coordinators if entry.transport not in first)
    return {entry.name: CoordinatorAddress(entry.endpoint, entry.transport) for entry in later}


def _await_node(datadir: DataDir, address: CoordinatorAddress) -> None:
    Node(datadir).members()  # a node at rest looks for the file only when it wakes
    deadline = time.monotonic() + (ONION_REPLY_S if is_onion(address.endpoint) else CONNECT_S)
    while not _knows(known_roster_store(datadir), address) and time.monotonic() < deadline:
        time.sleep(0.2)


def _knows(roster_store: RosterStore, address: CoordinatorAddress) -> bool:
    return is_awaited(roster_store, address.key) or any(
        c.transport == address.key for c in roster_store.roster.coordinators
    )
