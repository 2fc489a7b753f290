"""What a running coordinator looks at between its steps: whom to notify, and which nodes have come or gone."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from cluster.coordinator.awaited import awaited, peer_verdicts
from cluster.coordinator.coordinator import Coordinator
from cluster.errors import PeerError
from cluster.io.transport import Links
from cluster.process.driver import system_clock
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.kinds import SignedMessage

LOOK_MS = 1_000
"""How often the coordinator checks which members still have to reply to a request, in order to notify them."""


class PhoneLinks(Links, Protocol):
    """The interface through which a coordinator talks to phones, defined here to avoid importing
    `cluster.features.phone.gateway`.
    """

    urls: tuple[str, ...]

    def show(self, messages_for: Callable[[bytes], Sequence[SignedMessage]]) -> None:
        """Send each connected phone the signed messages that `messages_for` returns for its identity key."""

    def facts(self) -> dict[str, object]:
        """Return the gateway's status for `assent status`."""


@dataclass(frozen=True, slots=True)
class PhoneServices:
    """A coordinator's support for phones: the gateway, if any, and `ring`, which notifies awaited approvers."""

    phones: PhoneLinks | None
    ring: Callable[[Mapping[bytes, frozenset[bytes]]], None]


OpenPhones = Callable[
    [Keys, Callable[[bytes], bytes | None], Callable[[bytes, bytes], bytes]],
    AbstractContextManager[PhoneServices],
]
"""Opens the services for phones, given the coordinator's keys, `Relay.answer_phone` and `for_phones`."""


def for_phones(coordinator: Coordinator, call: Callable[[bytes], bytes]) -> Callable[[bytes, bytes], bytes]:
    """Return what passes a phone's request to the wallet service, unless that phone runs another release."""

    def call_service(phone: bytes, request: bytes) -> bytes:
        gate = coordinator.members.gate
        if phone in gate.refused:  # every release's page shows this text in place of the balance
            raise PeerError(gate.text(phone), code="upgrade-needed")
        return call(request)

    return call_service


def notifying(coordinator: Coordinator, beside: PhoneServices) -> Callable[[], None]:
    """Return a periodic callback that notifies awaited approvers and forwards nodes' verdicts to phones."""
    due_ms = 0

    def look() -> None:
        nonlocal due_ms
        now = system_clock()
        if now.monotonic_ms >= due_ms:
            due_ms = now.monotonic_ms + LOOK_MS
            beside.ring(awaited(coordinator, now))
            if beside.phones is not None:
                beside.phones.show(lambda phone: peer_verdicts(coordinator, phone))

    return look


def awaits_nobody(coordinator: Coordinator) -> bool:
    """Return True if `notifying` has nobody to notify, and no verdict to forward."""
    return not any(coordinator.signing.jobs.open()) and not any(awaited(coordinator, system_clock()).values())


def reach_watch(coordinator: Coordinator, report: Callable[[str, str], None]) -> Callable[[], None]:
    """Return a periodic callback that reports the name and the new state of each node that has come or gone."""
    reported, due_ms = dict.fromkeys(coordinator.roster.nodes, "unreachable"), 0

    def look() -> None:
        nonlocal due_ms
        now = system_clock()
        if now.monotonic_ms < due_ms:
            return
        due_ms = now.monotonic_ms + LOOK_MS
        for node, before in reported.items():
            if (reach := coordinator.reach(node.identity, now)) != before:
                reported[node] = reach
                report(node.name, reach)

    return look
