"""Assembles a node from its data directory and runs it."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.errors import StateError
from cluster.keys.seed import Keys
from cluster.machine.step import ApprovalPrompt, Notice, Now, Step
from cluster.machine.turn import Turn
from cluster.messages.kinds import NO_ID
from cluster.process.committing import CommitPipeline, NoMirror, anchor_updater
from cluster.process.control_socket import Reply
from cluster.process.driver import Driver
from cluster.process.idle import index_or_snapshot, verify_rest
from cluster.process.late_imports import LateImports
from cluster.process.machine_copies import CopyWatch
from cluster.process.member_watch import MemberWatch
from cluster.process.ownership import HOME, PACKAGES
from cluster.process.party import Party, active_policies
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
from cluster.records.log import Anchored, Record
from cluster.roster.roster import Roster
from cluster.settings.files import profile_of_texts
from cluster.storage.anchor import Anchor
from cluster.storage.archive import Archive
from cluster.storage.datadir import DataDir
from cluster.transport import BothLinks, NodeEndpoint, NodeLinks
from cluster.wallets.backup import backup_of
from curve import blind

if TYPE_CHECKING:  # imported late, so that a process loads neither another role's machine nor unused features
    from cluster.admin.evidence import EvidenceHandler
    from cluster.judge.judgement import Judge
    from cluster.judge.policy_judge import PolicyJudge
    from cluster.node.node import Node
    from cluster.node.vault import Vault
    from cluster.process.carrier import NodeCarrier
    from cluster.process.chain_watch import ChainWatch
    from cluster.records.past import RecordLog
    from cluster.state_store.mirror import Mirror

    JudgeOf = Callable[[Roster, bytes, RecordLog], Judge]

__all__ = ["anchor_of", "follow_when_asked", "node_of", "policy_judge", "serve_node"]

CARRIER_LOOK_S = 0.3

NOBODY: Mapping[bytes, str] = {}
"""The default for `rescuers`: no member of the roster is coordinating an emergency sweep."""


def policy_judge(roster: Roster, me: bytes, chain: RecordLog) -> PolicyJudge:
    """Return the default evaluator of signing requests, which applies the node's stored policy."""
    from cluster.judge.policy_judge import PolicyJudge

    return PolicyJudge(roster, me, profile_of_texts, chain)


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
    from cluster.admin.node_handler import NodeHandler
    from cluster.process.backup_files import refresh_backups
    from cluster.process.lending import lending, terminals

    blind(os.urandom(32))
    party.need_roster()
    anchor = anchor_of(party, keys)

    previous: Node | None = None

    def assemble(stack: ExitStack) -> Assembled:
        nonlocal previous
        roster = party.need_roster()
        archive = stack.enter_context(closing(Archive(party.store)))
        judge = judge_of(roster, party.part.identity, archive)
        node = node_of(party, keys, judge, rescuers, anchor, archive)
        if previous is not None:
            node.take_over(previous)
        previous = node
        set_quota(node.signing.tickets, party)
        sessions = terminals(party, keys)
        admin = NodeHandler(node, party.roster_exact, judge, lambda: party.records, sessions)
        endpoints = _connected(party, rescuers, keys, stack)
        links = NodeLinks(endpoints)
        mirror = _mirror(party, keys, stack, on_store)
        refresh_backups(party, node, judge, on_backup)

        def on_committed(records: Sequence[Record]) -> None:
            on_record(records)
            if any(record.kind in {"wallet-complete", "roster-link", "channel-notes"} for record in records):
                refresh_backups(party, node, judge, on_backup)

        memory = CommitPipeline(party.store, on_committed, mirror, anchor_updater(anchor, node))
        idle = first_of(
            lambda: mirror.fill(party.store),
            address_lookahead(node.keygen.wallets),
            lambda: index_or_snapshot(archive, node, driver),
            lambda: verify_rest(party.store, lambda what: driver.do(partial(node.damaged, what))),
        )
        watch = CopyWatch()
        stack.callback(watch.close)

        follow_when_asked(node, party.datadir, stack, has_backend=bool(party.config.chain))
        chain = _watch(party, node, stack)
        oracle_status = _oracle(party, keys, node, chain, stack, on_oracle)

        def do(act: Callable[[Now, bytes], Step]) -> None:
            driver.do(act)

        channels = MemberWatch(party, node, keys.transport().secret, do, stack)
        looks = (
            _link_watch(roster, endpoints, on_link),
            _carrier_watch(party, node, keys, do, stack),
            channels.look,
        )

        driver = Driver(
            node,
            memory,
            BothLinks(links, channels),
            on_turn=_polling_watches(watch, chain, node, do, looks),
            on_question=on_question,
            on_notice=on_notice,
            on_carried=memory.tell,
            idle=idle,
            transcript=transcript_at(transcript, node.me, stack),
        )

        def connections() -> dict[str, object]:
            states = {roster.name_of(identity): end.state.value for identity, end in endpoints.items()}
            store = {"state_store": mirror.facts(party.store.height), **oracle_status()}
            return {
                "links": states,
                **store,
                "machine_copies_heard": watch.listens,
                **_trouble(chain, channels),
            }

        others: dict[str, Callable[[Mapping[str, object]], Reply]] = {
            "evidence": lambda request: _evidence_of_node(party, node).handle(request),
            "open-invitation": partial(_open_invitation, node, links),
            "open-further-invitation": partial(_open_invitation, node, links),
            **lending(sessions),
        }
        handler = answers(driver, admin, connections, others)
        where = (*(entry.endpoint for entry in party.coordinators), *rescuers.values())
        started = Ready("node", party.config.name, roster.network, where, bool(active_policies(party)))
        return Assembled(driver, handler, started, lambda: node.next_roster is not None)

    return run_until_stopped(party, assemble, ready)


def _polling_watches(
    watch: CopyWatch,
    chain: ChainWatch | None,
    node: Node,
    do: Callable[[Callable[[Now, bytes], Step]], object],
    looks: Sequence[Callable[[], None]],
) -> Callable[[], None]:
    """Return a callback that calls `looks`, and tells the node of a VM clone and of new blocks."""

    def look() -> None:
        for other in looks:
            other()
        if watch.copied():
            do(node.copied)
        news = None if chain is None else chain.news()
        if news is not None:
            do(partial(node.receive_chain, news))

    return look


def _link_watch(
    roster: Roster, endpoints: Mapping[bytes, NodeEndpoint], report: Callable[[str, str], None]
) -> Callable[[], None]:
    """Return a callback that reports each connection's new state, but not each retry of one that is refused."""
    reported = dict.fromkeys(endpoints, "connecting")

    def look() -> None:
        for identity, before in reported.items():
            state = endpoints[identity].state.value
            if state != before and (before, state) != ("refused", "connecting"):
                reported[identity] = state
                report(roster.name_of(identity), state)

    return look


def _carrier_watch(
    party: Party,
    node: Node,
    keys: Keys,
    do: Callable[[Callable[[Now, bytes], Step]], object],
    stack: ExitStack,
) -> Callable[[], None]:
    """Return a callback that exchanges roster changes with a new coordinator, once the owner has named one."""
    carrier: NodeCarrier | None = None
    due_s, imports = 0.0, LateImports(HOME, PACKAGES)

    def look() -> None:
        nonlocal carrier, due_s
        if time.monotonic() < due_s:
            return
        due_s = time.monotonic() + CARRIER_LOOK_S
        if carrier is None and party.datadir.carrier_file.exists():
            with suppress(StateError), imports.guarded():  # after an upgrade on disk, this needs a restart
                from cluster.process import carrier as late

                carrier = late.NodeCarrier(party.datadir, node, keys.transport().secret, party.config.socks)
                stack.callback(carrier.close)
        if carrier is not None:
            carrier.look(do)

    return look


def follow_when_asked(node: Node, datadir: DataDir, stack: ExitStack, *, has_backend: bool) -> None:
    """Load the follower of block proofs once a profile says `use: filters`."""
    imports, is_loaded = LateImports(HOME, PACKAGES), False

    def look(turn: Turn) -> None:
        nonlocal is_loaded
        if not is_loaded and node.oracles is not None and node.oracles.followed():
            with suppress(StateError), imports.guarded():  # after an upgrade on disk, this needs a restart
                from cluster.process.followers import Followers

                followers, is_loaded = Followers(node, node.oracles, datadir, has_backend=has_backend), True
                node.timers.append(stack.enter_context(closing(followers)).tick)

    node.timers.append(look)


def _open_invitation(node: Node, links: NodeLinks, request: Mapping[str, object]) -> Reply:
    from cluster.process.inviting import open_invitation

    return open_invitation(node.members.sync, links, request)


def _trouble(chain: ChainWatch | None, channels: MemberWatch) -> dict[str, object]:
    """Return the `chain_trouble` status field if the chain backend is failing."""
    trouble = "" if chain is None else chain.trouble or channels.trouble
    return {"chain_trouble": trouble} if trouble else {}


def anchor_of(party: Party, keys: Keys) -> Anchor | None:
    """Open the rollback-detection (anchor) file, if configured. Raise ConfigError if the file is something else."""
    if not party.config.anchor:
        return None
    anchor = Anchor(Path(party.config.anchor), keys.anchor_key())
    anchor.check_file()
    return anchor


def node_of(
    party: Party,
    keys: Keys,
    judge: Judge,
    rescuers: Iterable[bytes],
    anchor: Anchor | None,
    archive: Archive,
    vault: Vault | None = None,
) -> Node:
    """Create the node's state machine and replay its stored records."""
    from cluster.node.node import Node
    from cluster.node.vault import Vault

    with checked_replay(party):
        return Node(
            roster=party.need_roster(),
            roster_digest=party.roster_digest,
            identity=keys.identity(),
            boot_id=os.urandom(16),
            vault=vault or Vault(keys.secrets, keys.sealing_key()),
            judge=judge,
            records=archive,
            rescuers=rescuers,
            anchored=Anchored() if anchor is None else anchor.read(),
        )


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


def _evidence_of_node(party: Party, node: Node) -> EvidenceHandler:
    """Return the handler that exports proof of a peer's misbehaviour from the node's records."""
    from cluster.admin.evidence import EvidenceHandler, WalletWithBackup

    def held(wallet_id: bytes) -> WalletWithBackup | None:
        wallets = node.keygen.wallets
        for plan in node.keygen.plans.values():
            if wallet_id in {NO_ID, plan.charter.wallet_id} and plan.acks:
                wallet = wallets[plan.charter.wallet_id]
                backup = backup_of(party.roster_exact, wallet, plan.exact, plan.acks, wallets.values())
                return WalletWithBackup(wallet, backup)
        return None

    return EvidenceHandler(lambda: party.records, party.need_roster(), held)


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
    from cluster.process.oracle_node import NodeOracle

    return NodeOracle(party, keys, node, chain, stack, report).status


def _watch(party: Party, node: Node, stack: ExitStack) -> ChainWatch | None:
    """Start a thread that follows the blockchain, or return None if config.yaml names no chain backend."""
    if not party.config.chain:
        return None
    from cluster.process.chain_watch import start_chain_watch

    return start_chain_watch(party, node, stack)
