"""A device's connection to a coordinator that is not in its roster, for changes of the roster only.

Only the owner's command names such a coordinator, so a proposal alone cannot make a device connect anywhere.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

from cluster.errors import ClusterError
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.io.transport import NodeEndpoint, is_onion
from cluster.io.transport.connector import LinkState
from cluster.io.transport.polling import Polling
from cluster.io.transport.profile import LARGEST_MESSAGE_S
from cluster.process.party import Party
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.carrying import is_awaited, members_for
from cluster.protocol.members.exchange import Offer, Store, accept
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.members import Held
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.unsigned import UNSIGNED, Carried, read_unsigned
from cluster.signer.node.owner_commands import MembersImported

if TYPE_CHECKING:
    from cluster.signer.node.node import Node

__all__ = ["Carrier", "NodeCarrier", "carry", "ONION_REPLY_S", "named_carrier", "name_carrier"]

ASK_EVERY_S = 0.3
REPLY_S = 5.0
ONION_REPLY_S = 65.0


def name_carrier(datadir: DataDir, address: CoordinatorAddress) -> None:
    """Make a device use this coordinator for changes of the roster, until its link counts."""
    write_private(datadir.carrier_file, f"{address}\n".encode())


def named_carrier(datadir: DataDir) -> CoordinatorAddress | None:
    """Return the address that `name_carrier` stored, or None if there is no valid one."""
    try:
        return CoordinatorAddress.read(read_private(datadir.carrier_file).decode(errors="replace"))
    except ClusterError:
        return None


class Carrier:
    """Exchanges a roster store's links, proposals and votes with one coordinator."""

    def __init__(
        self, address: CoordinatorAddress, roster_store: RosterStore, secret_key: bytes, socks: str
    ) -> None:
        self.address, self._roster_store = address, roster_store
        self.inventory: frozenset[Held] | None = None
        """What the coordinator holds, or None until it has replied."""
        self._endpoint = NodeEndpoint(address.endpoint, address.key, secret_key, socks=socks)
        self._polling = Polling(ASK_EVERY_S)

    def poll(self) -> list[Offer]:
        """Send what the coordinator lacks if that is due, and return the unverified items of its replies."""
        offers = []
        for frame in self._endpoint.receive():
            if isinstance(reply := read_unsigned(frame.letter, frame.signature), Carried):
                self._polling.note_reply()
                self.inventory = frozenset(reply.members.inventory)
                offers.append(Offer(reply.members.links, reply.members.statements))
        if self._endpoint.connected() and self._polling.take_turn(
            self._endpoint.handshakes, time.monotonic()
        ):
            self._endpoint.send(encode(Carried(members_for(self._roster_store, self.inventory))), UNSIGNED)
        return offers

    def exchange(self, store: Store) -> None:
        """Exchange items until neither side gains any, or the coordinator is silent or refuses this device."""
        patience_s = ONION_REPLY_S if is_onion(self.address.endpoint) else REPLY_S
        deadline, before = time.monotonic() + patience_s, None
        while self._may_answer(deadline):
            for offer in self.poll():
                accept(self._roster_store, offer, time.time_ns() // 1_000_000, store)
                if before == (self._roster_store.version, self.inventory):
                    return
                if before is None or before[0] != self._roster_store.version:
                    deadline = time.monotonic() + patience_s
                before = (self._roster_store.version, self.inventory)
            time.sleep(0.02)

    def _may_answer(self, deadline: float) -> bool:
        if self._endpoint.connected() or self._endpoint.is_dialling():
            deadline += LARGEST_MESSAGE_S
        return time.monotonic() < deadline and self._endpoint.state is not LinkState.REFUSED

    @property
    def is_connected(self) -> bool:
        """True while the connection is up."""
        return self._endpoint.connected()

    def close(self) -> None:
        """Close the connection."""
        self._endpoint.close()


def carry(party: Party, keys: ConnectionKeys) -> frozenset[Held] | None:
    """Exchange a device's changes with its named coordinator, and return that one's inventory, or None if silent."""
    address, roster_store = named_carrier(party.datadir), party.need_roster_store()
    if address is None:
        return None
    with closing(Carrier(address, roster_store, keys.transport().secret, party.config.socks)) as carrier:
        carrier.exchange(party.append_to_roster)
    if not is_awaited(roster_store, address.key):
        party.datadir.carrier_file.unlink(missing_ok=True)
    return carrier.inventory


class NodeCarrier:
    """Keeps a running node connected to the coordinator that `name_carrier` has named, if any."""

    def __init__(self, datadir: DataDir, node: Node, secret_key: bytes, socks: str) -> None:
        self._datadir, self._node = datadir, node
        self._connect = partial(
            Carrier, roster_store=node.members.roster_store, secret_key=secret_key, socks=socks
        )
        self._carrier: Carrier | None = None
        self._was_awaited = False

    def look(self, do: Callable[[Callable[[Now, bytes], Step]], object]) -> None:
        """Give the node what has arrived, without waiting. `do` is `Driver.do`."""
        carrier, sync = self._current(), self._node.members.sync
        if carrier is None:
            return
        for offer in carrier.poll():
            if offer != Offer() or sync.carried != carrier.inventory:
                sync.carried = carrier.inventory
                do(partial(self._node.answer, MembersImported(offer)))
        if self._is_over(carrier):
            self._datadir.carrier_file.unlink(missing_ok=True)
            self.close()

    def close(self) -> None:
        """Close the connection, if there is one."""
        if self._carrier is not None:
            self._carrier.close()
        self._carrier = self._node.members.sync.carried = None
        self._was_awaited = False

    def _is_over(self, carrier: Carrier) -> bool:
        """Return True once the coordinator is in the roster, or its change has ended and it could be told so."""
        members, key = self._node.members, carrier.address.key
        if is_awaited(members.roster_store, key):
            self._was_awaited = True
            return False
        is_listed = any(entry.transport == key for entry in members.roster_store.roster.coordinators)
        return is_listed or members.sync.is_carried or (self._was_awaited and not carrier.is_connected)

    def _current(self) -> Carrier | None:
        address = named_carrier(self._datadir)
        if self._carrier is not None and self._carrier.address != address:
            self.close()
        if self._carrier is None and address is not None:
            try:
                self._carrier = self._connect(address)
            except ClusterError:
                return None  # an edited file must not stop the node
        return self._carrier
