"""The idle work of a node or a coordinator whose config.yaml sets `keep_channel_history`."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from cluster.features.channels.process.history import HistorySweep, Rules
from cluster.io.storage.archive import Archive
from cluster.process.party import Party
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.records.log import Body

if TYPE_CHECKING:
    from cluster.coordinator.coordinator import Coordinator
    from cluster.io.state_store.mirror import Mirror
    from cluster.process.committing import NoMirror
    from cluster.signer.node.node import Node

_Do = Callable[[Callable[[Now, bytes], Step]], object]

FIRST_AFTER_MS = 60_000
"""The wait after a start, in which members report to the host, and peers can show a rollback."""


def member_work(
    party: Party, archive: Archive, node: Node, do: _Do, mirror: Mirror | NoMirror
) -> Callable[[], bool]:
    """Return a function that deletes some of a node's old records, and returns False if nothing is due."""
    from cluster.features.channels.signer.history import MemberHistory

    step = _stepper(party, archive, node, do, lambda _: MemberHistory(node))
    return lambda: node.heads.settled and step(mirror.copied)


def host_work(party: Party, archive: Archive, coordinator: Coordinator, do: _Do) -> Callable[[], bool]:
    """Return the same for a coordinator."""
    if not party.config.keep_channel_history_ms:
        return lambda: False
    from cluster.features.channels.coordinator import host_of
    from cluster.features.channels.host.history import HostHistory

    step = _stepper(party, archive, coordinator, do, lambda now_ms: HostHistory(host_of(coordinator), now_ms))
    return partial(step, None)


def _stepper(
    party: Party, archive: Archive, machine: Node | Coordinator, do: _Do, rules: Callable[[int], Rules]
) -> Callable[[int | None], bool]:
    keep_ms = party.config.keep_channel_history_ms
    first_s = time.monotonic() + min(keep_ms, FIRST_AFTER_MS) / 1000

    def commit(deletion: Body) -> None:
        do(partial(machine.visited, lambda turn: turn.store(deletion)))

    def step(copied: int | None) -> bool:
        now_ms = time.time_ns() // 1_000_000
        return time.monotonic() >= first_s and sweep.step(rules(now_ms), now_ms, copied)

    sweep = HistorySweep(party.store, archive, keep_ms, commit)
    return step
