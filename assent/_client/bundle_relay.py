"""Exchange an air-gapped signer's bundles and answers with the coordinators, via a running node or a client."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from assent._client.session import ClientSession
from assent._client.wallets import shown_wallet
from assent.node import Node
from cluster.errors import PeerError
from cluster.messages.codec import decode
from cluster.messages.offline import BundleAsk, BundleReply
from cluster.messages.states import Stage
from cluster.process.device_connection import now
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir
from cluster.wallets.wallet import Wallet

__all__ = ["Relay"]

_TIMEOUT_S = 30.0
_POLL_S = 0.05


@dataclass(frozen=True, slots=True)
class Relay:
    """An online device's means of exchanging an air-gapped signer's bundles and answers with the coordinators.

    `ask` sends a request and returns the most useful of the coordinators' replies, or raises PeerError if none
    replies. `wallets` returns this device's finished wallets.
    """

    datadir: DataDir
    roster: Roster
    ask: Callable[[BundleAsk], BundleReply]
    wallets: Callable[[], list[Wallet]]

    @classmethod
    def through_node(cls, datadir: DataDir) -> Relay:
        """Return a relay that uses the running node's connections, and so needs no passphrase."""
        node = Node(datadir)
        return cls(datadir, node.roster(), partial(_ask_through_node, node), partial(_wallets_of_node, node))

    @classmethod
    def through_client(cls, client: ClientSession) -> Relay:
        """Return a relay that connects to the coordinators as this client."""
        party = client.party
        return cls(
            party.datadir,
            party.need_roster(),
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
        "no coordinator replied; check that one is running (`assent run`) "
        "and that its release supports air-gapped signers",
        code="coordinator-unreachable",
    )
