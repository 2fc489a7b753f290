"""Talk to the coordinators on behalf of an air-gapped signer, from an online node or client.

The online device fetches bundles (files of messages for the signer) and submits the signer's answers.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from assent._client.datadir.wallets import shown_wallet
from assent._client.members.roster_stores import catch_up
from assent._client.session import ClientSession
from assent.node import Node
from cluster.admin.control.pending import ChangeShown
from cluster.admin.members.member_files import roster_store_copy, roster_store_of
from cluster.errors import PeerError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.spending.offline import BundleAsk, BundleReply
from cluster.protocol.messages.states import Stage
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Relay"]

_TIMEOUT_S = 30.0
_POLL_S = 0.05


@dataclass(frozen=True, slots=True)
class Relay:
    """An online node's or client's link to the coordinators, used on behalf of an air-gapped signer.

    Attributes:
        ask: requests a bundle (file of messages for the signer), or submits the signer's answer. It
            returns the most useful reply of any coordinator, and raises PeerError if none replies.
        roster_store: a copy of the online device's roster changes.
        wallets: returns the fully created wallets on the online device.
        changes: returns the policy change with an id, if its node knows it. A client knows none.
    """

    datadir: DataDir
    roster_store: RosterStore
    ask: Callable[[BundleAsk], BundleReply]
    wallets: Callable[[], list[Wallet]]
    changes: Callable[[str], list[ChangeShown]] | None = None

    @property
    def roster(self) -> Roster:
        """The roster in force."""
        return self.roster_store.roster

    @classmethod
    def through_node(cls, datadir: DataDir) -> Relay:
        """Return a relay that reaches the coordinators through the node running in `datadir`. No passphrase is
        needed.
        """
        node = Node(datadir)
        return cls(
            datadir,
            roster_store_of(node.export_members()),
            partial(_ask_through_node, node),
            partial(_wallets_of_node, node),
            lambda change_id: [matter for matter in node.find(change_id) if isinstance(matter, ChangeShown)],
        )

    @classmethod
    def through_client(cls, client: ClientSession) -> Relay:
        """Return a relay that opens its own connection to the coordinators, using the keys of `client`."""
        party = client.party
        catch_up(client)  # a signer may have joined, or its name may have passed to a successor
        party.load_roster()
        return cls(
            party.datadir,
            roster_store_of(roster_store_copy(party.need_roster_store())),
            partial(_ask_as_client, client),
            lambda: list(client.book.by_id.values()),
        )


def _ask_through_node(node: Node, request: BundleAsk) -> BundleReply:
    job, deadline = node.start_bundle_job(request), time.monotonic() + _TIMEOUT_S
    while not job.is_done and time.monotonic() < deadline:
        time.sleep(_POLL_S)
        job = node.bundle_job(job)
    if not job.told:
        raise _no_reply()
    return decode(bytes.fromhex(job.told), BundleReply)


def _ask_as_client(client: ClientSession, request: BundleAsk) -> BundleReply:
    with client.line() as connection:
        courier = connection.client.courier
        connection.send(connection.client.carry(request, now(), os.urandom(32)))
        connection.wait(lambda: courier.is_done, _TIMEOUT_S)
    if courier.told is None:
        raise _no_reply()
    return courier.told


def _wallets_of_node(node: Node) -> list[Wallet]:
    names = [summary.name for summary in node.wallets() if summary.stage == Stage.COMPLETE]
    return [shown_wallet(node.datadir, name)[0] for name in names]


def _no_reply() -> PeerError:
    return PeerError(
        "no coordinator replied; check that one is running (`assent run`)",
        code="coordinator-unreachable",
    )
