"""Runs a new node until its link counts. It asks the coordinators for links, and stores nothing before then."""

from __future__ import annotations

import signal
import time
from collections.abc import Mapping
from contextlib import ExitStack, closing

from msgspec import to_builtins

from cluster.admin.control.member_requests import ExportMembers, ImportMembers
from cluster.admin.members.member_files import read_members_file, roster_store_copy
from cluster.admin.members.member_views import members_shown
from cluster.errors import ClusterError
from cluster.features.pairing.process.carrier import Carrier
from cluster.features.pairing.process.pending import (
    NODE_RUNS,
    coordinators_to_ask,
    enter_roster,
    load_pending,
    still_pending,
)
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress
from cluster.features.pairing.protocol.admission.plan import Pending
from cluster.process.control_socket import ControlServer, Reply
from cluster.process.party import Party
from cluster.process.serving import Ready, Serving
from cluster.protocol.keys.seed import Keys
from cluster.protocol.members.exchange import Offer, accept

__all__ = ["wait_until_admitted"]

POLL_S = 0.1
LOOK_S = 1.0
"""How often the coordinators are asked. One that refuses this node is connected to less often."""


class _PendingNode:
    def __init__(self, party: Party, pending: Pending, keys: Keys, stack: ExitStack) -> None:
        self.roster_store = pending.plan.roster_store(party.part.identity)
        self._party, self._pending, self._keys, self._stack = party, pending, keys, stack
        self._carriers: dict[CoordinatorAddress, Carrier] = {}

    @property
    def is_admitted(self) -> bool:
        return self.roster_store.me in self.roster_store.history.current.nodes.present

    def addresses(self) -> list[CoordinatorAddress]:
        return coordinators_to_ask(self._party, self._pending, self.roster_store)

    def look(self) -> None:
        for address in self.addresses():
            if address not in self._carriers:
                try:
                    carrier = Carrier(
                        address, self.roster_store, self._keys.transport().secret, self._party.config.socks
                    )
                except ClusterError:
                    continue  # one unusable address must not keep this node from the others
                self._carriers[address] = self._stack.enter_context(closing(carrier))
            for offer in self._carriers[address].poll():
                self._take(offer)

    def handle(self, request: Mapping[str, object]) -> Reply:
        if request.get("do") == ExportMembers.verb():
            return dict(to_builtins(roster_store_copy(self.roster_store)))
        if request.get("do") == ImportMembers.verb():
            self._take(read_members_file(ImportMembers.from_json(request).file, self.roster_store))
            return dict(to_builtins(members_shown(self.roster_store, None)))
        raise still_pending(self._party.datadir, NODE_RUNS)

    def _take(self, offer: Offer) -> None:
        accept(self.roster_store, Offer(offer.links), time.time_ns() // 1_000_000, self.roster_store.apply)


def wait_until_admitted(party: Party, keys: Keys, on_ready: Serving) -> int:
    """Wait until this node's link counts, store its first records and return 0. If stopped, return the signal."""
    pending = load_pending(party.datadir)
    if pending is None:
        raise still_pending(party.datadir)
    signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, frame: signals.append(number))
    with ExitStack() as stack:
        node = _PendingNode(party, pending, keys, stack)
        control = stack.enter_context(closing(ControlServer(party.datadir.control_socket, node.handle)))
        where = tuple(dict.fromkeys(address.endpoint for address in node.addresses()))
        on_ready(Ready("node", party.config.name, party.config.network, where, has_policy=True))
        due_s = 0.0
        while not signals and party.roster is None and not node.is_admitted:
            if time.monotonic() >= due_s:
                node.look()
                due_s = time.monotonic() + LOOK_S
            control.service()
            time.sleep(POLL_S)
        if not signals and not enter_roster(party, pending, node.roster_store):
            raise still_pending(party.datadir)
    signal.signal(signal.SIGTERM, signal.SIG_IGN if signals else signal.SIG_DFL)
    return next(iter(signals), 0)
