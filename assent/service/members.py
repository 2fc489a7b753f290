"""Keeps the wallet service level with changes of members, and tells people of those that are open."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing, suppress
from datetime import UTC, datetime
from threading import Thread
from typing import NamedTuple

from msgspec import json

from assent._client.boards import catch_up, members_at_node, node_beside, store_members_file
from assent._client.records import wallets_of_client
from assent._client.service_config import NotifyConfig, ServiceConfig
from assent._client.session import ClientSession
from assent.events import Progress
from assent.node import Node
from assent.service.delivery.channels import publish, run_command
from assent.service.delivery.posting import NotDelivered, Poster
from assent.service.events import ServiceTrouble
from assent.service.retrying import Retry
from cluster.admin.member_replies import MemberChange, MembersShown
from cluster.errors import AuthenticationError, PeerError
from cluster.keys.seed import Keys
from cluster.process.control_socket import process_at
from cluster.process.party import opened
from cluster.storage.datadir import DataDir

__all__ = ["MemberFollower", "start_following"]

_ASK_NODE_EVERY_S = 2.0

_ASK_COORDINATOR_EVERY_S = 600.0
"""How often a client without a running node asks for new links. Any other connection brings them too."""

_LONGEST_RETRY_S = 600.0


def start_following(progress: Progress, datadir: DataDir, keys: Keys, settings: ServiceConfig) -> None:
    """Start the thread that stores new links in the client's records. The rest of the service finds them there."""
    Thread(target=MemberFollower(progress, datadir, keys, settings).run, name="members", daemon=True).start()


class _MemberNotice(NamedTuple):
    change: MemberChange
    text: str
    needs_reply: bool

    def body(self) -> bytes:
        facts = {"type": "member-change", "timestamp": datetime.now(UTC), "data": self.change}
        return json.encode({**facts, "text": self.text})


class MemberFollower:
    """Takes links from the node on this device, or else from a coordinator. Call `step` again and again."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: Keys, settings: ServiceConfig) -> None:
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._channels = [(entry, Retry(_LONGEST_RETRY_S)) for entry in settings.notify]
        self._stored: object = None
        self._told: set[tuple[int, str, tuple[str, ...]]] = set()
        self._ask_coordinator_at = time.monotonic() + _ASK_COORDINATOR_EVERY_S

    def run(self) -> None:
        """Follow until the process exits."""
        while True:
            try:
                self.step()
            except Exception as error:
                self._progress(ServiceTrouble.of("members", error))
            time.sleep(_ASK_NODE_EVERY_S)

    def step(self) -> None:
        """Store the links that are new, and send the notifications that are due."""
        node = node_beside(self._datadir)
        if node is not None and process_at(node.control_socket):
            if (shown := members_at_node(node)) is not None:
                self._copy_links(Node(node), shown)
                self._notify(shown)
        elif time.monotonic() >= self._ask_coordinator_at:
            self._ask_coordinator_at = time.monotonic() + _ASK_COORDINATOR_EVERY_S
            with suppress(PeerError, AuthenticationError), opened(self._datadir, "client") as party:
                catch_up(ClientSession(self._progress, party, self._keys, wallets_of_client(party)))

    def _copy_links(self, node: Node, shown: MembersShown) -> None:
        state = (shown.epoch_id, shown.members, shown.former, shown.unacknowledged)
        if shown.epoch > 1 and state != self._stored:
            store_members_file(self._datadir, node.export_members().file)
            self._stored = state

    def _notify(self, shown: MembersShown) -> None:
        """Tell each channel of every open change once, and again when the list of those who refuse it changes."""
        for number, (entry, retry) in enumerate(self._channels, 1):
            for notice in _notices(shown):
                news = (number, notice.change.id, notice.change.refused)
                if news not in self._told and retry.is_due:
                    try:
                        self._send(entry, notice)
                        self._told.add(news)
                    except NotDelivered as error:
                        retry.postpone()
                        self._progress(ServiceTrouble(f"notify {number}", error.code, str(error)))

    def _send(self, entry: NotifyConfig, notice: _MemberNotice) -> None:
        if entry.ntfy is None:
            run_command(entry.command, notice)
            return
        with closing(Poster(self._datadir, entry.ntfy)) as poster:
            publish(poster, entry.token, notice)


def _notices(shown: MembersShown) -> Iterator[_MemberNotice]:
    for change in shown.changes:
        refused = f", and refused by {', '.join(change.refused)}" if change.refused else ""
        text = f"A change of members was proposed by {change.proposer}{refused}. To review it, run: assent member list"
        if not change.in_force:
            yield _MemberNotice(change, text, needs_reply=True)
