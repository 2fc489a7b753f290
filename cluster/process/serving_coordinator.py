"""Assembles a coordinator from its data directory and runs it."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from cluster.admin.evidence import EvidenceHandler, WalletWithBackup
from cluster.coordinator.keygens import Stage
from cluster.errors import StateError
from cluster.keys.seed import Keys
from cluster.machine.step import Notice
from cluster.messages.kinds import NO_ID, SignedMessage
from cluster.process.committing import CommitPipeline
from cluster.process.driver import Driver, system_clock
from cluster.process.idle import index_or_snapshot, verify_rest
from cluster.process.party import Party
from cluster.process.serving import (
    Assembled,
    Ready,
    Serving,
    address_lookahead,
    answers,
    checked_replay,
    first_of,
    run_until_stopped,
    set_quota,
    transcript_at,
)
from cluster.records.log import Record
from cluster.storage.archive import Archive
from cluster.transport import (
    BothLinks,
    CoordinatorEndpoint,
    Links,
    listening_at,
)
from cluster.wallets.backup import backup_of

if TYPE_CHECKING:  # imported late, so that a process loads neither another role's machine nor unused features
    from cluster.coordinator.coordinator import Coordinator
    from cluster.process.oracle_links import OracleLinks

__all__ = ["OpenPhones", "PhoneServices", "PhoneLinks", "serve_coordinator"]


LOOK_MS = 1_000
"""How often the coordinator checks which members still have to reply to a request, in order to notify them."""


class PhoneLinks(Links, Protocol):
    """The interface through which a coordinator talks to phones, defined here to avoid importing `cluster.gateway`."""

    where: str

    def show(self, messages_for: Callable[[bytes], Sequence[SignedMessage]]) -> None:
        """Send each connected phone the signed messages that `messages_for` returns for its identity key."""

    def facts(self) -> dict[str, object]:
        """Return the gateway's status for `assent status`."""


@dataclass(frozen=True, slots=True)
class PhoneServices:
    """A coordinator's support for phones: the gateway, if any, and `ring`, which notifies awaited approvers."""

    phones: PhoneLinks | None
    ring: Callable[[Mapping[bytes, frozenset[bytes]]], None]


OpenPhones = Callable[[Callable[[bytes], bytes | None]], AbstractContextManager[PhoneServices]]
"""Opens the services for phones. Its argument answers an invited phone's encrypted message (`Relay.answer_phone`)."""


def serve_coordinator(
    party: Party,
    keys: Keys,
    ready: Serving,
    *,
    on_record: Callable[[Sequence[Record]], None] = lambda records: None,
    on_reach: Callable[[str, str], None] = lambda node, reach: None,
    on_notice: Callable[[Notice], None] = lambda notice: None,
    transcript: Path | None = None,
    beside: OpenPhones | None = None,
) -> int:
    """Run a coordinator until it is stopped, and return the signal number, or 0.

    If `transcript` is given, every message sent or received is appended to that file. `beside` opens the
    optional gateway and notifier.
    """
    from cluster.admin.coordinator_handler import CoordinatorHandler
    from cluster.process.channel_host import ChannelHost
    from cluster.process.prover_thread import ProverThread
    from cluster.process.relay import Relay, RelayingLinks
    from cluster.process.service_calls import ServiceCalls, call_service

    relay = Relay()  # invitations outlast a change of the roster

    def assemble(stack: ExitStack) -> Assembled:
        roster = party.need_roster()
        entry = roster.coordinator(party.part.identity)
        assert entry is not None  # own_entry() checked this when the roster was loaded
        peers = {peer.identity: peer for peer in roster.reachable if peer not in roster.coordinators}
        archive = stack.enter_context(closing(Archive(party.store)))
        coordinator = _coordinator(party, keys, archive)
        set_quota(coordinator.signing.jobs, party)
        admin = CoordinatorHandler(coordinator, entry.identity, party.roster_exact)
        endpoint = CoordinatorEndpoint(
            party.config.bind or listening_at(entry.endpoint),
            keys.transport().secret,
            {peer.transport: peer.name for peer in peers.values()},
            endpoint=entry.endpoint,
            shared=[client.transport for client in (*roster.clients, *roster.viewers)],
        )
        stack.callback(endpoint.close)
        links: Links = RelayingLinks(endpoint, coordinator.board, relay)
        services = None if beside is None else stack.enter_context(beside(relay.answer_phone))
        gateway = None if services is None else services.phones
        if gateway is not None:
            links = BothLinks(gateway, links)
        oracles = _standalone_oracles(party, coordinator, stack)
        memory = CommitPipeline(party.store, on_record)
        calls = stack.enter_context(closing(ServiceCalls(coordinator, partial(call_service, party.datadir))))
        prover = stack.enter_context(closing(ProverThread(coordinator, party.datadir, calls.wake)))
        channels = stack.enter_context(closing(ChannelHost(coordinator, party, keys, calls.wake, on_notice)))
        notify: Callable[[], None] = (lambda: None) if services is None else _notifying(coordinator, services)
        look_at_nodes = _reach_watch(coordinator, on_reach)

        def on_carried() -> None:
            memory.tell()
            calls.start_new()
            channels.carry_out()

        def on_turn() -> None:
            calls.deliver(driver.do)
            prover.deliver(driver.do)
            if oracles is not None:
                oracles.deliver(coordinator, driver.do)
            channels.deliver(driver.do)
            notify()
            look_at_nodes()

        driver = Driver(
            coordinator,
            memory,
            BothLinks(BothLinks(links, channels), calls if oracles is None else BothLinks(calls, oracles)),
            on_carried=on_carried,
            on_notice=on_notice,
            on_turn=on_turn,
            idle=first_of(
                address_lookahead(coordinator.keygen.wallets),
                lambda: index_or_snapshot(archive, coordinator, driver),
                lambda: verify_rest(party.store, _stop),
            ),
            transcript=transcript_at(transcript, entry.identity, stack),
        )

        def counters() -> dict[str, object]:
            traffic = {name: getattr(endpoint.counters, name) for name in endpoint.counters.__slots__}
            asked = {} if oracles is None else {"oracle_links": oracles.status()}
            return {"traffic": traffic, **asked, **({} if gateway is None else {"door": gateway.facts()})}

        others = {"evidence": _evidence_of_coordinator(party, coordinator).handle}
        handler = answers(driver, admin, counters, others)
        where = (endpoint.address, *(() if gateway is None else (gateway.where,)))
        started = Ready("coordinator", party.config.name, roster.network, where)
        return Assembled(driver, handler, started, lambda: coordinator.next_roster is not None)

    return run_until_stopped(party, assemble, ready)


def _standalone_oracles(party: Party, coordinator: Coordinator, stack: ExitStack) -> OracleLinks | None:
    """Connect to the oracles that config.yaml lists, if any."""
    if not party.config.oracles:
        return None
    from cluster.process.oracle_links import OracleLinks

    oracles = stack.enter_context(closing(OracleLinks(party.config.oracles, party.config.socks)))
    coordinator.oracles.ask_outside = oracles.ask
    return oracles


def _notifying(coordinator: Coordinator, beside: PhoneServices) -> Callable[[], None]:
    """Return a periodic callback that notifies awaited approvers and forwards nodes' verdicts to phones."""
    from cluster.coordinator.awaited import awaited, peer_verdicts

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


def _reach_watch(coordinator: Coordinator, report: Callable[[str, str], None]) -> Callable[[], None]:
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


def _coordinator(party: Party, keys: Keys, archive: Archive) -> Coordinator:
    """Create the coordinator machine and replay its records."""
    from cluster.coordinator.coordinator import Coordinator

    with checked_replay(party):
        return Coordinator(
            roster=party.need_roster(),
            roster_digest=party.roster_digest,
            identity=keys.identity(),
            boot_id=os.urandom(16),
            records=archive,
        )


def _stop(reason: str) -> None:
    """Stop the coordinator by raising StateError, because its record log was found to be altered."""
    raise StateError(reason)


def _evidence_of_coordinator(party: Party, coordinator: Coordinator) -> EvidenceHandler:
    """Return the handler that exports proof of a peer's misbehaviour from the coordinator's records."""

    def held(wallet_id: bytes) -> WalletWithBackup | None:
        wallets = coordinator.keygen.wallets
        for making in coordinator.keygen.makings.values():
            if wallet_id in {NO_ID, making.charter.wallet_id} and making.stage == Stage.COMPLETE:
                acks = tuple(making.acks[i] for i in range(making.charter.n))
                wallet = wallets[making.charter.wallet_id]
                backup = backup_of(party.roster_exact, wallet, making.exact, acks, wallets.values())
                return WalletWithBackup(wallet, backup)
        return None

    return EvidenceHandler(lambda: party.records, party.need_roster(), held)
