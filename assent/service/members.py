"""Keeps the service level with changes of members."""

from __future__ import annotations

import time
from contextlib import suppress
from threading import Thread

from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import catch_up, known_members, node_beside, store_members_file
from assent._client.retrying import ServiceTrouble
from assent._client.session import ClientSession
from assent.events import Progress
from assent.node import Node
from cluster.admin.control.member_replies import MembersShown
from cluster.errors import AuthenticationError, PeerError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys

__all__ = ["MemberFollower", "start_following"]

_ASK_NODE_EVERY_S = 2.0

_ASK_COORDINATOR_EVERY_S = 600.0
"""How often a client without a running node asks for new links. Any other connection brings them too."""


def start_following(progress: Progress, datadir: DataDir, keys: Keys) -> None:
    """Start the thread that stores new links in the client's records. The rest of the service finds them there."""

    def follow() -> None:
        follower = MemberFollower(progress, datadir, keys)
        while True:
            try:
                follower.step()
            except Exception as error:
                progress(ServiceTrouble.of("members", error))
            time.sleep(_ASK_NODE_EVERY_S)

    Thread(target=follow, name="members", daemon=True).start()


class MemberFollower:
    """Takes links from the node on this device, or else from a coordinator. Call `step` again and again."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: Keys) -> None:
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._stored: object = None
        self._ask_coordinator_at = time.monotonic() + _ASK_COORDINATOR_EVERY_S

    def step(self) -> None:
        """Store the links that are new."""
        node = node_beside(self._datadir)
        if node is not None and process_at(node.control_socket):
            self._copy_links(Node(node), known_members(node))
        elif time.monotonic() >= self._ask_coordinator_at:
            self._ask_coordinator_at = time.monotonic() + _ASK_COORDINATOR_EVERY_S
            with suppress(PeerError, AuthenticationError), opened(self._datadir, "client") as party:
                catch_up(ClientSession(self._progress, party, self._keys, wallets_of_client(party)))

    def _copy_links(self, node: Node, shown: MembersShown) -> None:
        state = (shown.epoch_id, shown.members, shown.former, shown.unacknowledged, _share_states(shown))
        if shown.epoch > 1 and state != self._stored:
            store_members_file(self._datadir, node.export_members().file)
            self._stored = state


def _share_states(shown: MembersShown) -> tuple[object, ...]:
    return tuple((r.changes, r.share_epoch, r.stage, r.unacknowledged) for r in shown.resharings)
