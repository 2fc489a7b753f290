"""Puts a running node together from its data directory, and runs it: its composition root."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.admin.evidence import EvidenceHandler, Held
from cluster.keys.seed import Keys
from cluster.machine.step import Notice, Now, Question, Step
from cluster.messages.kinds import NO_ID
from cluster.process.committing import Committing, anchoring
from cluster.process.control_socket import ControlServer
from cluster.process.driver import Driver
from cluster.process.idle import put_away, verify_rest
from cluster.process.machine_copies import CopyWatch
from cluster.process.party import Party, policies_in_force
from cluster.process.serving import (
    Ready,
    Serving,
    answers,
    first_of,
    looking_ahead,
    run_until_stopped,
    sensible_records,
    set_quota,
    transcript_at,
)
from cluster.process.state_mirror import begin_mirror
from cluster.records.log import Anchored
from cluster.roster.roster import Roster
from cluster.settings.files import profile_of_texts
from cluster.storage.anchor import Anchor
from cluster.storage.archive import Archive
from cluster.transport import (
    NodeEndpoint,
    NodeLinks,
)
from cluster.wallets.backup import backup_of
from curve import blind

if TYPE_CHECKING:  # no process loads the machine of another role, or what it may do without
    from cluster.judge.judgement import Judge
    from cluster.judge.policy_judge import PolicyJudge
    from cluster.node.node import Node
    from cluster.node.vault import Vault
    from cluster.process.chain_watch import ChainWatch
    from cluster.records.past import RecordLog

    JudgeOf = Callable[[Roster, bytes, RecordLog], Judge]

__all__ = ["anchor_of", "node_of", "policy_judge", "serve_node"]

NOBODY: Mapping[bytes, str] = {}
"""No member of the roster gathers a rescue."""


def policy_judge(roster: Roster, me: bytes, chain: RecordLog) -> PolicyJudge:
    """The judge of a real node: by the profile on record."""
    from cluster.judge.policy_judge import PolicyJudge

    return PolicyJudge(roster, me, profile_of_texts, chain)


def serve_node(
    party: Party,
    keys: Keys,
    ready: Serving,
    *,
    judge_of: JudgeOf = policy_judge,
    rescuers: Mapping[bytes, str] = NOBODY,
    on_question: Callable[[Question], None] = lambda question: None,
    on_notice: Callable[[Notice], None] = lambda notice: None,
    on_record: Callable[[Sequence[str]], None] = lambda kinds: None,
    on_store: Callable[[str], None] = lambda text: None,
    transcript: Path | None = None,
) -> int:
    """Run a node until it is told to stop; the number of the signal that did, or 0.

    With a `transcript` every letter it hears and says is appended to that file.
    `rescuers` are members of the roster (identity keys) who gather a rescue, and where each listens.
    `judge_of` makes the judge of the node with this identity key; a test may give another.
    """
    from cluster.admin.node_handler import NodeHandler
    from cluster.process.lending import lending, terminals

    blind(os.urandom(32))
    roster = party.need_roster()
    anchor = anchor_of(party, keys)
    with ExitStack() as stack:
        archive = stack.enter_context(closing(Archive(party.store)))
        judge = judge_of(roster, party.part.identity, archive)
        node = node_of(party, keys, judge, rescuers, anchor, archive)
        set_quota(node.signing.tickets, party)
        sessions = terminals(party, keys)
        the_handler = NodeHandler(node, party.roster_exact, judge, lambda: party.records, sessions)
        endpoints = _connected(party, rescuers, keys, stack)
        links = NodeLinks(endpoints)
        mirror = begin_mirror(party, keys, stack, on_store)
        memory = Committing(party.store, on_record, mirror, anchoring(anchor, node))
        idle = first_of(
            lambda: mirror.fill(party.store),
            looking_ahead(node.keygen.wallets),
            lambda: put_away(archive, node, driver),
            lambda: verify_rest(party.store, lambda what: driver.do(partial(node.damaged, what))),
        )
        watch = CopyWatch()
        stack.callback(watch.close)

        chain = _watch(party, node, stack)

        def do(act: Callable[[Now, bytes], Step]) -> None:
            driver.do(act)

        driver = Driver(
            node,
            memory,
            links,
            on_turn=_looking_around(watch, chain, node, do),
            on_question=on_question,
            on_notice=on_notice,
            on_carried=memory.tell,
            idle=idle,
            transcript=transcript_at(transcript, node.me, stack),
        )

        def connections() -> dict[str, object]:
            states = {roster.name_of(identity): end.state.value for identity, end in endpoints.items()}
            store = {"state_store": mirror.facts(party.store.height)}
            return {"links": states, **store, "machine_copies_heard": watch.listens, **_trouble(chain)}

        others = {"evidence": _evidence_of_node(party, node).handle, **lending(sessions)}
        handler = answers(driver, the_handler, connections, others)
        where = (*(entry.endpoint for entry in party.coordinators), *rescuers.values())
        up = Ready("node", party.config.name, roster.network, where, bool(policies_in_force(party)))
        return run_until_stopped(
            driver, ControlServer(party.datadir.control_socket, handler), lambda: ready(up)
        )


def _looking_around(
    watch: CopyWatch,
    chain: ChainWatch | None,
    node: Node,
    do: Callable[[Callable[[Now, bytes], Step]], object],
) -> Callable[[], None]:
    """At each turn: was this machine copied, and is there anything new on the chain?"""

    def look() -> None:
        if watch.copied():
            do(node.copied)
        news = None if chain is None else chain.news()
        if news is not None:
            do(partial(node.receive_chain, news))

    return look


def _trouble(chain: ChainWatch | None) -> dict[str, object]:
    """Why the source of the chain cannot be asked, where it cannot."""
    return {"chain_trouble": chain.trouble} if chain is not None and chain.trouble else {}


def anchor_of(party: Party, keys: Keys) -> Anchor | None:
    """The node's anchor, if its owner named a file for one; ConfigError where that is another file."""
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
    """The machine of a node, over its records."""
    from cluster.node.node import Node
    from cluster.node.vault import Vault

    with sensible_records(party):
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
    """A line to each coordinator of the roster and to each rescuer, by its identity key; the stack hangs up on all."""
    secret = keys.transport().secret
    transports = {one.identity: one.transport for one in party.need_roster().reachable}
    places = {entry.identity: entry.endpoint for entry in party.coordinators} | dict(rescuers)
    endpoints = {}
    for identity, endpoint in places.items():
        endpoints[identity] = NodeEndpoint(endpoint, transports[identity], secret, socks=party.config.socks)
        stack.callback(endpoints[identity].close)
    return endpoints


def _evidence_of_node(party: Party, node: Node) -> EvidenceHandler:
    """What a node can prove, with the wallets that it has."""

    def held(wallet_id: bytes) -> Held | None:
        wallets = node.keygen.wallets
        for plan in node.keygen.plans.values():
            if wallet_id in {NO_ID, plan.charter.wallet_id} and plan.acks:
                wallet = wallets[plan.charter.wallet_id]
                backup = backup_of(party.roster_exact, wallet, plan.exact, plan.acks, wallets.values())
                return Held(wallet, backup)
        return None

    return EvidenceHandler(lambda: party.records, party.need_roster(), held)


def _watch(party: Party, node: Node, stack: ExitStack) -> ChainWatch | None:
    """The node's own look at the chain, if its owner named a source: nobody else loads what reads it."""
    if not party.config.chain:
        return None
    from cluster.process.chain_watch import begin_watch

    return begin_watch(party, node, stack)
