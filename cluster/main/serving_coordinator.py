"""Assembles a coordinator from its data directory and runs it."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.admin.control.verbs import query
from cluster.admin.coordinator_handler import CoordinatorHandler
from cluster.admin.status.evidence import EvidenceHandler, WalletWithBackup
from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.wallets.keygens import Stage
from cluster.errors import StateError
from cluster.features.channels.process.host import ChannelHost
from cluster.features.oracles.coordinator import router_of
from cluster.features.oracles.process.prover_thread import ProverThread
from cluster.features.pairing.process.relay import Relay, RelayingLinks
from cluster.io.storage.archive import Archive
from cluster.io.transport import BothLinks, CoordinatorEndpoint, Links, listening_at
from cluster.main.channel_history import host_work
from cluster.main.coordinator_features import COORDINATOR_FEATURES
from cluster.process.committing import CommitPipeline
from cluster.process.coordinator_watches import OpenPhones, awaits_nobody, for_phones, notifying, reach_watch
from cluster.process.driver import Driver
from cluster.process.idle import index_or_snapshot, verify_rest
from cluster.process.late_imports import LateImports
from cluster.process.ownership import HOME, PACKAGES
from cluster.process.party import Party
from cluster.process.service_calls import ServiceCalls
from cluster.process.service_router import ServiceRouter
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
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.parts import RESTART_NEEDED
from cluster.protocol.machine.step import Notice
from cluster.protocol.members.statements import Member
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Record
from cluster.protocol.wallets.backup import backup_of

if TYPE_CHECKING:  # imported late, so that a coordinator loads no unused feature
    from cluster.features.oracles.process.links import OracleLinks

__all__ = ["serve_coordinator"]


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
    process = _CoordinatorProcess(party, keys, _Reports(on_record, on_reach, on_notice), transcript, beside)
    with process.imports.serving():
        return run_until_stopped(party, process.assemble, ready)


@dataclass(frozen=True, slots=True)
class _Reports:
    record: Callable[[Sequence[Record]], None]
    reach: Callable[[str, str], None]
    notice: Callable[[Notice], None]


class _CoordinatorProcess:
    """Assembles a coordinator and its connections: at the start, and after each change of the roster."""

    def __init__(
        self, party: Party, keys: Keys, reports: _Reports, transcript: Path | None, beside: OpenPhones | None
    ) -> None:
        self._party, self._keys, self._reports = party, keys, reports
        self._transcript, self._beside = transcript, beside
        self.imports = LateImports(HOME, PACKAGES)
        self._relay = Relay()  # invitations outlast a change of the roster

    def assemble(self, stack: ExitStack) -> Assembled:
        """Build everything for the current roster. Closing `stack` releases it."""
        party = self._party
        archive = stack.enter_context(closing(Archive(party.store)))
        coordinator = self._coordinator(archive)
        dismissed = coordinator.dismissed.members.values()
        endpoint = stack.enter_context(closing(self._endpoint(dismissed)))
        calls, router = _service_calls(party, coordinator, stack)
        call_service = for_phones(coordinator, router.call)
        services = (
            None
            if self._beside is None
            else stack.enter_context(self._beside(self._keys, self._relay.answer_phone, call_service))
        )
        gateway = None if services is None else services.phones
        links: Links = RelayingLinks(endpoint, coordinator.roster_store, self._relay, dismissed)
        links = links if gateway is None else BothLinks(gateway, links)
        oracles = _standalone_oracles(party, coordinator, stack)
        looks = [] if services is None else [notifying(coordinator, services)]
        looks.append(reach_watch(coordinator, self._reports.reach))
        driver = self._driver(coordinator, archive, links, calls, oracles, looks, stack)

        def counters() -> dict[str, object]:
            traffic = {name: getattr(endpoint.counters, name) for name in endpoint.counters.__slots__}
            asked = {} if oracles is None else {"oracle_links": oracles.status()}
            return {"traffic": traffic, **asked, **({} if gateway is None else {"door": gateway.facts()})}

        verbs = CoordinatorHandler(coordinator, coordinator.me, party.roster_exact)
        evidence = _evidence_of_coordinator(party, coordinator)
        verbs.add([query("evidence", lambda request, now: evidence.handle(request))])
        where = (endpoint.address, *(() if gateway is None else gateway.urls))
        started = Ready("coordinator", party.config.name, coordinator.roster.network, where)
        handler = answers(driver, verbs, counters, self.imports.guarded)
        return Assembled(driver, handler, started, lambda: coordinator.next_roster is not None)

    def _coordinator(self, archive: Archive) -> Coordinator:
        party = self._party
        with checked_replay(party):
            coordinator = Coordinator(
                roster=party.need_roster(),
                roster_digest=party.roster_digest,
                identity=self._keys.identity(),
                boot_id=os.urandom(16),
                records=archive,
                features=COORDINATOR_FEATURES,
                guard=self.imports.guarded,
            )
        set_quota(coordinator.signing.jobs, party)
        return coordinator

    def _endpoint(self, dismissed: Collection[Member]) -> CoordinatorEndpoint:
        party, roster = self._party, self._party.need_roster()
        entry = roster.coordinator(party.part.identity)
        assert entry is not None  # own_entry() checked this when the roster was loaded
        peers = (peer for peer in roster.reachable if peer not in roster.coordinators)
        return CoordinatorEndpoint(
            party.config.bind or listening_at(entry.endpoint),
            self._keys.transport().secret,
            {peer.transport: peer.name for peer in peers} | {gone.transport: gone.name for gone in dismissed},
            endpoint=entry.endpoint,
            shared=[client.transport for client in (*roster.clients, *roster.viewers)]
            + [gone.transport for gone in dismissed],
        )

    def _driver(
        self,
        coordinator: Coordinator,
        archive: Archive,
        links: Links,
        calls: ServiceCalls,
        oracles: OracleLinks | None,
        looks: Sequence[Callable[[], None]],
        stack: ExitStack,
    ) -> Driver:
        """Start the threads and the connections to Lightning peers, and return the event loop that serves them."""
        party, on_notice = self._party, self._reports.notice
        memory = CommitPipeline(party.store, self._reports.record)
        prover = stack.enter_context(closing(ProverThread(coordinator, party.datadir, calls.wake)))
        channels = stack.enter_context(
            closing(ChannelHost(coordinator, party, self._keys, calls.wake, on_notice))
        )

        def on_carried() -> None:
            memory.tell()
            calls.start_new()
            channels.carry_out()

        def on_turn() -> None:
            _require_features(coordinator)
            calls.deliver(driver.do)
            prover.deliver(driver.do)
            if oracles is not None:
                oracles.deliver(coordinator, driver.do)
            channels.deliver(driver.do)
            for look in looks:
                look()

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
                host_work(party, archive, coordinator, lambda act: driver.do(act)),  # noqa: PLW0108
            ),
            transcript=transcript_at(self._transcript, coordinator.me, stack),
        )
        if oracles is None:
            driver.is_at_rest = lambda: channels.is_at_rest and awaits_nobody(coordinator)
        return driver


def _service_calls(
    party: Party, coordinator: Coordinator, stack: ExitStack
) -> tuple[ServiceCalls, ServiceRouter]:
    def call(request: bytes) -> bytes:
        return router.call(request)

    calls = stack.enter_context(closing(ServiceCalls(coordinator, call)))
    router: ServiceRouter = ServiceRouter(coordinator, party.datadir, calls.in_loop)
    return calls, router


def _require_features(coordinator: Coordinator) -> None:
    """Stop a coordinator that lacks a feature's code, since it would otherwise leave that feature's peers waiting."""
    if missing := coordinator.parts.missing_text():
        raise StateError(missing, code=RESTART_NEEDED)


def _standalone_oracles(party: Party, coordinator: Coordinator, stack: ExitStack) -> OracleLinks | None:
    """Connect to the oracles that config.yaml lists, if any."""
    if not party.config.oracles:
        return None
    from cluster.features.oracles.process.links import OracleLinks

    oracles = stack.enter_context(closing(OracleLinks(party.config.oracles, party.config.socks)))
    router_of(coordinator).ask_outside = oracles.ask
    return oracles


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
