"""One interface for proposing and answering changes of members, on a node and on an approver's device."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Protocol

from assent._client.approver.approver import LOOK_S, approver_connection
from assent._device.directory.locating import RETIRED
from assent._device.renewal.renewal import retirement
from assent.events import Progress
from assent.node import Node, Signer
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_checks import check_proposal
from cluster.admin.members.member_files import origins_in, roster_store_of
from cluster.admin.members.member_views import members_shown
from cluster.admin.members.node_changes import check_acknowledged
from cluster.errors import AuthenticationError, ClusterError, ConfigError, PeerError, StateError, Waiting
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import PersonConnection, now
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, NodeEdits
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.origin import Origin, origin_of

__all__ = ["ApproverVoter", "NodeVoter", "Voter", "check_changeable", "open_voter", "signer_of"]

DELIVERY_S = 10.0
"""Seconds to wait until a coordinator has stored a proposal or vote."""

_POLL_S = 0.1
_PROMPT_S = 2.0


class Voter(Protocol):
    """A device that may propose changes of members and vote on them. A call that raises UsageError stored nothing."""

    accepts_unreviewed: bool
    """Whether the owner has acknowledged that the protocol for changing nodes is unreviewed, as mainnet demands."""

    def origins(self) -> tuple[Origin, ...]:
        """Return this device's finished wallets whose keys can be dealt again, for `node_edits`."""

    def shown(self) -> MembersShown:
        """Return the members and the open changes."""

    def roster_store(self) -> RosterStore:
        """Return the links, proposals and votes, for reading."""

    def check(self, edits: Edits) -> None:
        """Raise the error that `propose` would raise for these edits, without needing the passphrase."""

    def propose(self, edits: Edits, *, wait: bool = True) -> bytes:
        """Propose and approve a change, `wait` for a coordinator to store it, and return its id."""

    def answer(self, proposal_id: bytes, *, yes: bool) -> None:
        """Approve or refuse a change, or withdraw this device's own, and wait for a coordinator to store that."""

    def wait(self, until: Callable[[MembersShown], bool], timeout_s: float) -> MembersShown:
        """Return the members once `until` holds for them, or at the timeout."""


@contextmanager
def open_voter(
    datadir: DataDir, unlock: Callable[[DataDir], Seed], progress: Progress, *, needs_coordinator: bool = True
) -> Iterator[Voter]:
    """Yield the voter of a running node or an approver's device. A node calls `unlock` only to propose or approve.

    Without `needs_coordinator`, an approver goes on with what it knows if no coordinator answers.
    """
    role = read_config(datadir).role
    if role == "node":
        is_renewing = exists(datadir.beside(RETIRED).seed_file)
        yield RenewedVoter(datadir, unlock) if is_renewing else NodeVoter.at(datadir, unlock)
    elif role == "person":
        with approver_connection(datadir, unlock, progress) as connection:
            is_served = needs_coordinator and not exists(datadir.carrier_file)
            voter = ApproverVoter(connection) if is_served else UnservedVoter(connection)
            voter.catch_up()
            yield voter
    else:
        raise ConfigError(
            f"{datadir.path}: a {role} has no say in changes of members; run this on a node or an approver's device",
            code="wrong-role",
        )


def check_changeable(shown: MembersShown) -> None:
    """Raise an error if this device has been removed, or no coordinator can pass a change on."""
    if shown.removed:
        raise AuthenticationError(
            f"{shown.me} has been removed from the cluster, and has no say", code="device-removed"
        )
    if not shown.can_change:
        raise PeerError(
            f"members cannot be changed: {'; '.join(shown.other_releases)}",
            code="coordinator-too-old",
        )


class NodeVoter:
    """Votes through a running node. If no coordinator is reachable, the node delivers the vote later."""

    def __init__(self, node: Node, get_signer: Callable[[], Signer]) -> None:
        self.node = node
        self.accepts_unreviewed = False
        self._get_signer = get_signer

    @staticmethod
    def at(datadir: DataDir, unlock: Callable[[DataDir], Seed]) -> NodeVoter:
        """Return the voter of the node in a data directory."""
        return NodeVoter(Node(datadir), lambda: signer_of(unlock(datadir), datadir))

    def origins(self) -> tuple[Origin, ...]:
        """Return the node's finished wallets whose keys can be dealt again."""
        return origins_in(self.node.export_members())

    def shown(self) -> MembersShown:
        """Return the members and the open changes, with this node's suspensions and delays."""
        return self.node.members()

    def roster_store(self) -> RosterStore:
        """Return a copy of the node's roster store."""
        return roster_store_of(self.node.export_members())

    def check(self, edits: Edits) -> None:
        """Raise the error that `propose` would raise for these edits."""
        shown, roster_store = self.shown(), self.roster_store()
        check_changeable(shown)
        listed = {change.id for change in shown.changes}
        check_proposal(
            roster_store,
            edits,
            (change for change in roster_store.open.values() if change.id.hex() in listed),
        )

    def propose(self, edits: Edits, *, wait: bool = True) -> bytes:
        """Propose and approve a change, and return its id."""
        self.check(edits)
        proposal = self.node.propose_members(
            edits, self._get_signer(), accept_unreviewed=self.accepts_unreviewed
        )
        self.wait(lambda shown: shown.delivered, DELIVERY_S if wait else 0)
        return bytes.fromhex(proposal.id)

    def answer(self, proposal_id: bytes, *, yes: bool) -> None:
        """Approve or refuse a change. Only approving needs the passphrase."""
        if yes:
            self.node.approve_members(
                proposal_id.hex(), self._get_signer(), accept_unreviewed=self.accepts_unreviewed
            )
        else:
            self.node.refuse_members(proposal_id.hex())
        self.wait(lambda shown: shown.delivered, DELIVERY_S)

    def wait(self, until: Callable[[MembersShown], bool], timeout_s: float) -> MembersShown:
        """Return the members once `until` holds for them, or at the timeout."""
        deadline = time.monotonic() + timeout_s
        while not until(shown := self.shown()) and time.monotonic() < deadline:
            time.sleep(_POLL_S)
        return shown


class RenewedVoter(NodeVoter):
    """Votes on a device with a new seed phrase. Its old node deals only for changes that were approved there too."""

    def __init__(self, datadir: DataDir, unlock: Callable[[DataDir], Seed]) -> None:
        super().__init__(Node(datadir), lambda: signer_of(unlock(datadir), datadir))
        self._old = NodeVoter.at(datadir.beside(RETIRED), unlock)

    def propose(self, edits: Edits, *, wait: bool = True) -> bytes:
        """Propose a change, approve it at both nodes, and return its id."""
        proposal_id = super().propose(edits, wait=wait)
        self._approve_at_old_node(proposal_id)
        return proposal_id

    def answer(self, proposal_id: bytes, *, yes: bool) -> None:
        """Approve or refuse a change at both nodes."""
        super().answer(proposal_id, yes=yes)
        if yes:
            self._approve_at_old_node(proposal_id)
        else:
            with suppress(ClusterError):  # it may have stopped, or not know the change
                self._old.node.refuse_members(proposal_id.hex())

    def _approve_at_old_node(self, proposal_id: bytes) -> None:
        change, state = self.roster_store().open.get(proposal_id), retirement(self.node.datadir)
        if change is None or not isinstance(change.body.edits, NodeEdits) or not (state and state.unfinished):
            return
        self._old.accepts_unreviewed = self.accepts_unreviewed
        try:
            self._old.node.import_members(self.node.export_members().file)
            self._old.answer(proposal_id, yes=True)
        except ClusterError as error:
            raise StateError(
                f"the change is approved, but not yet at the old seed phrase's node, which must deal ({error}); "
                f"keep `assent run` running, and run `assent member approve {proposal_id.hex()[:16]}`",
                code="command-not-applicable",
            ) from None


class ApproverVoter:
    """Votes on an approver's device, which is connected only while a command runs."""

    def __init__(self, connection: PersonConnection) -> None:
        self.connection = connection
        self._person = connection.person
        self.accepts_unreviewed = False

    def origins(self) -> tuple[Origin, ...]:
        """Return the wallets that this device has verified, and whose keys can be dealt again."""
        # Only a member of a channel wallet knows whether its log can be handed over.
        wallets = (
            wallet for wallet in self._person.wallets.values() if not is_channel_wallet(wallet.charter)
        )
        return tuple(filter(None, map(origin_of, wallets)))

    def catch_up(self) -> None:
        """Exchange changes and votes with every coordinator. Raise PeerError if none replies."""
        connection, person = self.connection, self._person

        def is_refused() -> bool:
            return person.coordinator in person.members.gate.refused

        for _ in connection.rounds():
            # A coordinator lists its changes right after its greeting, or not at all if it has none. So the list is
            # known once it has answered a later question.
            connection.wait(lambda: is_refused() or person.members.has_greeted(person.coordinator), LOOK_S)
            connection.send(person.look(set(), now(), os.urandom(32)))
            connection.wait(
                lambda: (
                    person.is_loaded
                    and (is_refused() or person.members.is_level(person.coordinator, with_countdowns=True))
                ),
                LOOK_S,
            )
        if not person.has_listed:
            raise PeerError(connection.silence, code="coordinator-unreachable")

    def shown(self) -> MembersShown:
        """Return the members and the open changes."""
        return members_shown(self._person.roster_store, self._person.members, wall_ms=now().wall_ms)

    def roster_store(self) -> RosterStore:
        """Return this device's roster store."""
        return self._person.roster_store

    def check(self, edits: Edits) -> None:
        """Raise the error that `propose` would raise for these edits."""
        roster_store = self.roster_store()
        check_changeable(self.shown())
        check_proposal(
            roster_store, edits, (c for c in roster_store.open.values() if not c.body.edits.resumed)
        )

    def propose(self, edits: Edits, *, wait: bool = True) -> bytes:
        """Propose and approve a change, and return its id. Raise Waiting if no coordinator stores it."""
        self.check(edits)
        check_acknowledged(self.roster_store(), edits, is_accepted=self.accepts_unreviewed)
        self._send(lambda at, entropy: self._person.propose_members(edits, at, entropy), wait=wait)
        return self.roster_store().proposals[self.roster_store().me].id

    def answer(self, proposal_id: bytes, *, yes: bool) -> None:
        """Approve or refuse a change. Raise Waiting if no coordinator stores the vote."""
        if yes and (change := self.roster_store().open.get(proposal_id)):
            check_acknowledged(self.roster_store(), change.body.edits, is_accepted=self.accepts_unreviewed)
        self._send(lambda at, entropy: self._person.answer_members(proposal_id, yes, at, entropy))

    def wait(self, until: Callable[[MembersShown], bool], timeout_s: float) -> MembersShown:
        """Return the members once `until` holds for them, or at the timeout."""
        self.connection.wait(lambda: until(self.shown()), timeout_s)
        return self.shown()

    def _send(self, act: Callable[[Now, bytes], Step], *, wait: bool = True) -> None:
        try:
            step = act(now(), os.urandom(32))
        except ValueError as error:
            raise StateError(str(error), code="command-not-applicable") from None
        self.connection.send(step)
        if wait and not self.wait(lambda shown: shown.delivered, DELIVERY_S).delivered:
            raise Waiting(
                "your answer is stored on this device, but no coordinator has confirmed it; "
                "`assent member list` sends it again",
                code="reply-undelivered",
            )


class UnservedVoter(ApproverVoter):
    """Votes on an approver's device whose coordinators may all be lost, through the new one that its owner named."""

    def catch_up(self) -> None:
        """Exchange changes and votes with the roster's coordinators, if the first answers promptly."""
        with suppress(PeerError):
            if self.connection.wait(
                lambda: self._person.members.has_greeted(self._person.coordinator), _PROMPT_S
            ):
                super().catch_up()

    def wait(self, until: Callable[[MembersShown], bool], timeout_s: float) -> MembersShown:
        """Return the members once `until` holds for them, or at the timeout."""
        deadline = time.monotonic() + timeout_s
        while True:
            self.connection.carry()
            self.connection.poll()
            if until(shown := self.shown()) or time.monotonic() >= deadline:
                return shown
            time.sleep(_POLL_S)


def signer_of(seed: Seed, datadir: DataDir) -> Signer:
    """Return the function that signs as a node's owner, and wipe the seed."""
    identity = seed.keys(datadir.network).identity()
    seed.wipe()
    return identity.sign
