"""Assembles a node from its data directory and runs it."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.admin.control.channel_requests import SettingsTaken, UseSettings
from cluster.admin.control.member_requests import OpenInvitation
from cluster.admin.control.verbs import Proof, Result, Verb, VerbTable, query
from cluster.admin.node_handler import NodeHandler
from cluster.errors import StateError
from cluster.features.channels.process.member_watch import MemberWatch
from cluster.io.presence import exists
from cluster.io.storage.archive import Archive
from cluster.io.transport import BothLinks, NodeEndpoint, NodeLinks
from cluster.io.transport.connector import LinkState
from cluster.main.loading_node import always_asking_judge, anchor_of, node_of, policy_judge, terminals
from cluster.main.node_watches import FollowWhenAsked, carrier_watch, link_watch, polling_watches
from cluster.process.backup_files import CHANGES_BACKUPS, refresh_backups
from cluster.process.committing import CommitPipeline, NoMirror, anchor_updater
from cluster.process.driver import Driver
from cluster.process.idle import index_or_snapshot, verify_rest
from cluster.process.late_imports import LateImports
from cluster.process.machine_copies import CopyWatch
from cluster.process.ownership import HOME, PACKAGES
from cluster.process.party import Party, active_policies
from cluster.process.serving import (
    Assembled,
    Ready,
    Serving,
    address_lookahead,
    answers,
    first_of,
    run_until_stopped,
    set_quota,
    transcript_at,
)
from cluster.process.settings.config import Config
from cluster.process.settings.kept_configs import config_watch
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now, Step
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Record
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import backup_of
from cluster.signer.node.node import Node
from curve import blind

if TYPE_CHECKING:  # imported late, so that a node loads no unused feature
    from cluster.admin.control.news_requests import News
    from cluster.admin.status.evidence import EvidenceHandler
    from cluster.io.state_store.mirror import Mirror
    from cluster.process.chain_watch import ChainWatch
    from cluster.protocol.records.past import RecordLog
    from cluster.signer.judge.judgement import Judge

    JudgeOf = Callable[[Roster, bytes, RecordLog], Judge]

__all__ = ["serve_node"]

NOBODY: Mapping[bytes, str] = {}
"""The default for `rescuers`: no member of the roster is coordinating an emergency sweep."""


def serve_node(
    party: Party,
    keys: Keys,
    ready: Serving,
    *,
    judge_of: JudgeOf = policy_judge,
    rescuers: Mapping[bytes, str] = NOBODY,
    on_question: Callable[[ApprovalPrompt], None] = lambda question: None,
    on_notice: Callable[[Notice], None] = lambda notice: None,
    on_record: Callable[[Sequence[Record]], None] = lambda records: None,
    on_store: Callable[[str], None] = lambda text: None,
    on_link: Callable[[str, str], None] = lambda coordinator, state: None,
    on_backup: Callable[[str, str], None] = lambda wallet, text: None,
    on_oracle: Callable[[str], None] = lambda text: None,
    transcript: Path | None = None,
) -> int:
    """Run a node until it is stopped, and return the signal number, or 0.

    If `transcript` is given, every message sent or received is appended to that file. `rescuers` maps the
    identity key of each member that coordinates an emergency sweep to that member's endpoint. `judge_of`
    creates the object that evaluates requests against the policy, and tests may replace it.
    """
    blind(os.urandom(32))
    party.need_roster()
    reports = _Reports(on_question, on_notice, on_record, on_store, on_link, on_backup, on_oracle)
    process = _NodeProcess(party, keys, judge_of, rescuers, reports, transcript)
    with process.imports.serving():
        return run_until_stopped(party, process.assemble, ready)


@dataclass(frozen=True, slots=True)
class _Reports:
    question: Callable[[ApprovalPrompt], None]
    notice: Callable[[Notice], None]
    record: Callable[[Sequence[Record]], None]
    store: Callable[[str], None]
    link: Callable[[str, str], None]
    backup: Callable[[str, str], None]
    oracle: Callable[[str], None]


class _NodeProcess:
    """Assembles a node, its storage and its connections: at the start, and for a new roster or new settings."""

    _driver: Driver

    def __init__(
        self,
        party: Party,
        keys: Keys,
        judge_of: JudgeOf,
        rescuers: Mapping[bytes, str],
        reports: _Reports,
        transcript: Path | None,
    ) -> None:
        self._party, self._keys, self._judge_of, self._rescuers = party, keys, judge_of, rescuers
        self._reports, self._transcript = reports, transcript
        self._anchor = anchor_of(party, keys)
        self.imports = LateImports(HOME, PACKAGES)
        self._previous: Node | None = None
        self._config = party.config

    def assemble(self, stack: ExitStack) -> Assembled:
        """Build everything for the current roster. Closing `stack` releases it."""
        party, keys, reports = self._party, self._keys, self._reports
        _take_config(party, self._config, keys)
        archive = stack.enter_context(closing(Archive(party.store)))
        node = self._node(archive)
        endpoints = _connected(party, self._rescuers, keys, stack)
        links, mirror = NodeLinks(endpoints), _mirror(party, keys, stack, reports.store)
        memory = self._memory(node, mirror)
        copies = stack.enter_context(closing(CopyWatch()))
        node.parts.add(FollowWhenAsked(node, party.datadir, stack, has_backend=bool(party.config.chain)))
        chain = _watch(party, node, stack)
        oracle_status = _oracle(party, keys, node, chain, stack, reports.oracle)
        channels = MemberWatch(
            party, node, keys.transport().secret, self._do, stack, chain, copies.pollables()
        )
        are_up, carrier_file = link_watch(node.roster, endpoints, reports.link), party.datadir.carrier_file
        looks = (
            are_up,
            carrier_watch(party, node, keys, self._do, stack),
            channels.look,
            config_watch(party.datadir, node.settings),
        )
        self._driver = Driver(
            node,
            memory,
            BothLinks(links, channels),
            on_turn=polling_watches(copies, chain, node, self._do, looks),
            on_question=reports.question,
            on_notice=reports.notice,
            on_carried=memory.tell,
            idle=self._idle_work(node, archive, mirror),
            transcript=transcript_at(self._transcript, node.me, stack),
        )
        self._driver.is_at_rest = lambda: channels.is_at_rest() and are_up() and not exists(carrier_file)

        def status() -> dict[str, object]:
            return {
                "links": _link_states(node, endpoints),
                "state_store": mirror.facts(party.store.height),
                **oracle_status(),
                "machine_copies_heard": copies.listens,
                **_trouble(chain, channels),
                **({"is_replaced": True} if self.imports.is_replaced() else {}),
            }

        handler = answers(self._driver, self._verbs(node, links), status, self.imports.guarded)
        where = (*(entry.endpoint for entry in party.coordinators), *self._rescuers.values())
        started = Ready("node", party.config.name, node.roster.network, where, bool(active_policies(party)))
        return Assembled(
            self._driver,
            handler,
            started,
            lambda: node.next_roster is not None or self._config is not party.config,
        )

    def _do(self, act: Callable[[Now, bytes], Step]) -> None:
        self._driver.do(act)

    def _node(self, archive: Archive) -> Node:
        party = self._party
        judge_of = always_asking_judge if party.config.always_ask else self._judge_of
        judge = judge_of(party.need_roster(), party.part.identity, archive)
        node = node_of(
            party, self._keys, judge, self._rescuers, self._anchor, archive, guard=self.imports.guarded
        )
        if self._previous is not None:
            node.take_over(self._previous)
        self._previous = node
        node.notes.device = Device.ASKING if party.config.always_ask else Device.COMPUTER
        set_quota(node.signing.tickets, party)
        return node

    def _memory(self, node: Node, mirror: Mirror | NoMirror) -> CommitPipeline:
        """Bring the backup files up to date, and return the pipeline that commits records and keeps them so."""
        refresh = partial(refresh_backups, self._party, node, node.judge, self._reports.backup)
        refresh()
        notes = node.notes.signed

        def on_committed(records: Sequence[Record]) -> None:
            nonlocal notes
            self._reports.record(records)
            if notes != node.notes.signed or any(record.kind in CHANGES_BACKUPS for record in records):
                notes = node.notes.signed
                refresh()

        return CommitPipeline(self._party.store, on_committed, mirror, anchor_updater(self._anchor, node))

    def _idle_work(self, node: Node, archive: Archive, mirror: Mirror | NoMirror) -> Callable[[], bool]:
        store, deleting = self._party.store, []
        if self._party.config.keep_channel_history_ms:
            from cluster.main.channel_history import member_work

            deleting.append(member_work(self._party, archive, node, self._do, mirror))
        return first_of(
            lambda: mirror.fill(store),
            address_lookahead(node.keygen.wallets),
            lambda: not node.parts.failed and index_or_snapshot(archive, node, self._driver),
            lambda: verify_rest(store, lambda what: self._do(partial(node.damaged, what))),
            *deleting,
        )

    def _verbs(self, node: Node, links: NodeLinks) -> VerbTable:
        party, invite = self._party, partial(_open_invitation, node, links)
        verbs = NodeHandler(
            node, party.roster_exact, node.judge, lambda: party.records, terminals(party, self._keys)
        )
        verbs.add(
            [
                query("evidence", lambda request, now: _evidence_of_node(party, node).handle(request)),
                query("news", partial(_news, party, node)),
                Verb(OpenInvitation, Proof.NONE, invite),
                Verb(UseSettings, Proof.OWNER, self._use_settings),
            ]
        )
        return verbs

    def _use_settings(self, request: UseSettings, now: Now, entropy: bytes) -> Result:
        from cluster.process.live_settings import next_config

        if self.imports.is_replaced():  # assembling would then end the process
            raise StateError("Assent was upgraded since the node started; restart it", code="restart-needed")
        config = next_config(self._party.datadir, self._config, request.digest)
        if is_new := config != self._config:
            self._config = config
        return SettingsTaken(is_new), None


def _link_states(node: Node, endpoints: Mapping[bytes, NodeEndpoint]) -> dict[str, str]:
    """Return the state of each coordinator's connection. One to another release is up, but counts as refused."""
    states = {key: endpoint.state for key, endpoint in endpoints.items()}
    for key in node.members.sync.gate.refused:
        if states.get(key) is LinkState.CONNECTED:
            states[key] = LinkState.REFUSED
    return {node.roster.name_of(key): state.value for key, state in states.items()}


def _open_invitation(
    node: Node, links: NodeLinks, request: OpenInvitation, now: Now, entropy: bytes
) -> Result:
    from cluster.features.pairing.process.inviting import open_invitation

    return open_invitation(node.members.sync, links, request), None


def _trouble(chain: ChainWatch | None, channels: MemberWatch) -> dict[str, object]:
    """Return the `chain_trouble` status field if the chain backend is failing."""
    trouble = ("" if chain is None else chain.trouble) or channels.trouble
    return {"chain_trouble": trouble} if trouble else {}


def _connected(
    party: Party, rescuers: Mapping[bytes, str], keys: Keys, stack: ExitStack
) -> dict[bytes, NodeEndpoint]:
    """Connect to every coordinator, including those of emergency sweeps. Return the connections by identity key."""
    secret = keys.transport().secret
    transports = {peer.identity: peer.transport for peer in party.need_roster().reachable}
    addresses = {entry.identity: entry.endpoint for entry in party.coordinators} | dict(rescuers)
    endpoints = {}
    for identity, endpoint in addresses.items():
        endpoints[identity] = NodeEndpoint(endpoint, transports[identity], secret, socks=party.config.socks)
        stack.callback(endpoints[identity].close)
    return endpoints


def _news(party: Party, node: Node, request: Mapping[str, object], now: Now) -> News:
    from cluster.admin.control.news_requests import GetNews
    from cluster.admin.status.news import news_at  # imported late: only a notifier asks

    return news_at(node, party.store.read, GetNews.from_json(request), now)


def _evidence_of_node(party: Party, node: Node) -> EvidenceHandler:
    """Return the handler that exports proof of a peer's misbehaviour from the node's records."""
    from cluster.admin.status.evidence import EvidenceHandler, WalletWithBackup

    def held(wallet_id: bytes) -> WalletWithBackup | None:
        wallets = node.keygen.wallets
        for plan in node.keygen.plans.values():
            if wallet_id in {NO_ID, plan.charter.wallet_id} and plan.acks:
                wallet = wallets[plan.charter.wallet_id]
                backup = backup_of(party.roster_exact, wallet, plan.exact, plan.acks, wallets.values())
                return WalletWithBackup(wallet, backup)
        return None

    return EvidenceHandler(lambda: party.records, party.need_roster(), held)


def _take_config(party: Party, config: Config, keys: Keys) -> None:
    if config.state_store is not None and config.state_store != party.config.state_store:
        from cluster.process.state_mirror import marks_of

        marks_of(party, config.state_store, keys).forget()  # the new store has confirmed nothing
    party.config = config


def _mirror(party: Party, keys: Keys, stack: ExitStack, report: Callable[[str], None]) -> Mirror | NoMirror:
    """Start uploading the node's records to its remote backup (state store), if config.yaml names one."""
    if party.config.state_store is None:
        return NoMirror()
    from cluster.process.state_mirror import start_mirror

    return start_mirror(party, party.config.state_store, keys, stack, report)


def _oracle(
    party: Party,
    keys: Keys,
    node: Node,
    chain: ChainWatch | None,
    stack: ExitStack,
    report: Callable[[str], None],
) -> Callable[[], dict[str, object]]:
    """Make the node an oracle if config.yaml says so. Return a callback for the status fields that this adds."""
    if not party.config.oracle or chain is None:
        return dict
    from cluster.features.oracles.process.node import NodeOracle

    return NodeOracle(party, keys, node, chain, stack, report).status


def _watch(party: Party, node: Node, stack: ExitStack) -> ChainWatch | None:
    """Start a thread that follows the blockchain, or return None if config.yaml names no chain backend."""
    if not party.config.chain:
        return None
    from cluster.process.chain_watch import start_chain_watch

    return start_chain_watch(party, node, stack)
