"""Runs a new coordinator until its link counts. It passes on changes of the roster, and nothing else.

It stores nothing until then: after a restart the nodes send their proposals and votes again.
"""

from __future__ import annotations

import os
import time
from collections.abc import Mapping
from contextlib import ExitStack, closing

from msgspec import to_builtins

from cluster.admin.control.member_requests import ExportMembers, ImportMembers
from cluster.admin.members.member_files import read_members_file, roster_store_copy
from cluster.admin.members.member_views import members_shown
from cluster.features.pairing.process.pending import enter_roster, load_pending, still_pending
from cluster.features.pairing.protocol.admission.plan import Pending
from cluster.io.transport import CoordinatorEndpoint, CoordinatorLinks, listening_at
from cluster.process.control_socket import ControlServer, Reply
from cluster.process.driver import Driver, system_clock
from cluster.process.party import Party
from cluster.process.serving import LAST_MESSAGES_S, Ready, Serving
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.carrying import members_for
from cluster.protocol.members.exchange import Offer, accept, assembled
from cluster.protocol.messages.changes.members import Members
from cluster.protocol.messages.codec import BadMessage, MessageSigner, encode, open_message
from cluster.protocol.messages.hello import RELEASE_ID, Hello
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Kind
from cluster.protocol.messages.unsigned import UNSIGNED, Carried, read_unsigned
from cluster.protocol.records.log import Head
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.scheme_table import SCHEMES

__all__ = ["carry_until_admitted"]

PAUSE_MS = 200
"""The least time between two answers to one peer."""


class _PendingCoordinator:
    """A state machine that exchanges links and statements, and completes links from the nodes' votes."""

    def __init__(self, pending: Pending, keys: Keys, links: CoordinatorLinks) -> None:
        self.roster_store = pending.plan.roster_store(keys.identity().public)
        self._links = links
        self._signer = MessageSigner(keys.identity(), self.roster_store.roster.cluster_id, os.urandom(16))
        self._answered_at_ms: dict[bytes, int] = {}
        self.take(Offer((), () if pending.proposal is None else (pending.proposal,)), system_clock())

    @property
    def is_admitted(self) -> bool:
        return self.roster_store.me in self.roster_store.history.current.members

    def take(self, offer: Offer, now: Now) -> None:
        accept(self.roster_store, offer, now.wall_ms, self.roster_store.apply)
        for link in assembled(self.roster_store, tuple):
            self.roster_store.apply(LinkRecord(now.wall_ms, link))

    def start(self, now: Now, entropy: bytes) -> Step:
        return self.tick(now, entropy)

    def tick(self, now: Now, entropy: bytes) -> Step:
        return self._turn(now, entropy).step(None)

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        turn, request = self._turn(now, entropy), read_unsigned(message, signature)
        # A device that already has the link sends signed messages, as to any coordinator.
        heard = request.members if isinstance(request, Carried) else _members_in(message, signature, sender)
        is_due = now.monotonic_ms >= self._answered_at_ms.get(sender, -PAUSE_MS) + PAUSE_MS
        if heard is not None and (is_due or heard.links):
            self.take(Offer(heard.links, heard.statements), now)
        if is_due and self.roster_store.roster.standing(sender).may_act:
            self._answered_at_ms[sender] = now.monotonic_ms
            theirs = None if heard is None else heard.inventory
            reply = members_for(self.roster_store, theirs, with_statements=self.roster_store.may_vote(sender))
            if request is None:
                self._greet(sender, turn)  # a node reads nothing before that
                turn.send(Kind.MEMBERS, sender, reply)
            else:
                self._links.send(sender, encode(Carried(reply)), UNSIGNED)
        return turn.step(None)

    def _greet(self, peer: bytes, turn: Turn) -> None:
        hello = Hello(
            PROTOCOL_VERSION,
            SCHEMES,
            digest(encode(self.roster_store.roster.first)),
            0,
            NO_ID,
            turn.now.wall_ms,
            (),
        )
        turn.send(Kind.HELLO, peer, hello, session_id=RELEASE_ID)

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        return Turn(now, entropy, Head(), self._signer, apply=lambda entry, wallet_id: None)


def _members_in(message: bytes, signature: bytes, sender: bytes) -> Members | None:
    try:
        body = open_message(message, signature, sender).body
    except BadMessage:
        return None
    return body if isinstance(body, Members) else None


def carry_until_admitted(party: Party, keys: Keys, on_ready: Serving) -> int:
    """Listen until this coordinator's link counts, store the roster and return 0. If stopped, return the signal."""
    pending = load_pending(party.datadir)
    if pending is None:
        raise still_pending(party.datadir)
    roster = pending.plan.roster_store(party.part.identity).roster
    peers = (*roster.nodes, *roster.people)
    with ExitStack() as stack:
        bind = party.config.bind or listening_at(party.part.endpoint)
        allowed = {peer.transport: peer.name for peer in peers}
        endpoint = CoordinatorEndpoint(bind, keys.transport().secret, allowed, endpoint=party.part.endpoint)
        links = stack.enter_context(
            closing(CoordinatorLinks(endpoint, {p.identity: p.transport for p in peers}))
        )
        machine = _PendingCoordinator(pending, keys, links)

        def handle(request: Mapping[str, object]) -> Reply:
            if request.get("do") == ExportMembers.verb():
                return dict(to_builtins(roster_store_copy(machine.roster_store)))
            if request.get("do") == ImportMembers.verb():
                machine.take(
                    read_members_file(ImportMembers.from_json(request).file, machine.roster_store),
                    system_clock(),
                )
                return dict(to_builtins(members_shown(machine.roster_store, None)))
            raise still_pending(party.datadir)

        control = stack.enter_context(closing(ControlServer(party.datadir.control_socket, handle)))
        on_ready(Ready("coordinator", party.config.name, roster.network, (endpoint.address,)))
        if number := Driver(machine, party.store, links).run(control, lambda: machine.is_admitted):
            return number
        if not enter_roster(party, pending, machine.roster_store):
            raise still_pending(party.datadir)
        time.sleep(LAST_MESSAGES_S)
    return 0
