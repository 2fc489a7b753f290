"""What a running node looks at between its steps, and the followers that it starts on demand."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from cluster.errors import StateError
from cluster.features.oracles.feature import ORACLES
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import NodeEndpoint
from cluster.process.driver import Do
from cluster.process.machine_copies import CopyWatch
from cluster.process.party import Party
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.roster.roster import Roster
from cluster.signer.node.node import Node

if TYPE_CHECKING:
    from cluster.features.pairing.process.carrier import NodeCarrier
    from cluster.process.chain_watch import ChainWatch

CARRIER_LOOK_S = 0.3


def polling_watches(
    watch: CopyWatch,
    chain: ChainWatch | None,
    node: Node,
    do: Do,
    looks: Sequence[Callable[[], object]],
) -> Callable[[], None]:
    """Return a callback that tells the node of a VM clone and of new blocks, and calls `looks`."""

    def look() -> None:
        if watch.copied():
            do(node.copied)
        news = None if chain is None else chain.news()
        if news is not None:
            do(partial(node.receive_chain, news))
        for other in looks:  # these come last, since a view of the channels must not be ahead of the coins
            other()

    return look


def link_watch(
    roster: Roster, endpoints: Mapping[bytes, NodeEndpoint], report: Callable[[str, str], None]
) -> Callable[[], bool]:
    """Return a callback that reports each connection's new state, but no retries, and says whether all are up."""
    reported = dict.fromkeys(endpoints, "connecting")

    def look() -> bool:
        for identity, before in reported.items():
            state = endpoints[identity].state.value
            if state != before and (before, state) != ("refused", "connecting"):
                reported[identity] = state
                report(roster.name_of(identity), state)
        return all(state == "connected" for state in reported.values())

    return look


def carrier_watch(
    party: Party,
    node: Node,
    keys: Keys,
    do: Do,
    stack: ExitStack,
) -> Callable[[], None]:
    """Return a callback that exchanges roster changes with a new coordinator, once the owner has named one."""
    carrier: NodeCarrier | None = None
    due_s, file = 0.0, party.datadir.carrier_file

    def look() -> None:
        nonlocal carrier, due_s
        if time.monotonic() < due_s:
            return
        due_s = time.monotonic() + CARRIER_LOOK_S
        if carrier is None and exists(file):
            with suppress(StateError), node.parts.guard():  # after an upgrade on disk, this needs a restart
                from cluster.features.pairing.process import carrier as late

                carrier = late.NodeCarrier(party.datadir, node, keys.transport().secret, party.config.socks)
                stack.callback(carrier.close)
        if carrier is not None:
            carrier.look(do)

    return look


class FollowWhenAsked(Part):
    """Adds the followers of block proofs to a node once a profile says `use: filters`."""

    def __init__(self, node: Node, datadir: DataDir, stack: ExitStack, *, has_backend: bool) -> None:
        self._node, self._datadir, self._stack, self._has_backend = node, datadir, stack, has_backend
        self._is_loaded = False

    def tick(self, turn: Turn) -> None:
        """Load the followers if they are needed. After an upgrade on disk, that needs a restart."""
        if self._is_loaded or ORACLES.name not in self._node.parts.loaded:
            return
        from cluster.features.oracles.signer.part import oracles_of

        oracles = oracles_of(self._node)
        if oracles is not None and (oracles.followed() or (oracles.draft and oracles.draft.by_filters)):
            with suppress(StateError), self._node.parts.guard():
                from cluster.main.wallet_followers import followers_of

                followers = followers_of(self._node, oracles, self._datadir, has_backend=self._has_backend)
                self._node.parts.add(self._stack.enter_context(closing(followers)))
                self._is_loaded = True
