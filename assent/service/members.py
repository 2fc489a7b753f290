"""Keeps the service level with changes of members, and tells people of the node's news and alarms."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from threading import Thread
from typing import NamedTuple

from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import catch_up, known_members, node_beside, store_members_file
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import NotifyConfig, ServiceConfig
from assent._client.status.node_alarms import alarm_text, is_often_brief, worth_telling
from assent._device.channels.checks import only_from_host
from assent._device.monitoring.missing_nodes import missing_nodes
from assent.events import Progress
from assent.node import Node
from assent.service.delivery.announcer import Announcement, Announcer, Outlook
from assent.service.delivery.backlog import now_ms
from assent.service.delivery.channels import Notice, publish, run_command
from assent.service.delivery.posting import NotDelivered, Poster
from cluster.admin.channel_replies import ChannelHealth
from cluster.admin.member_replies import MembersShown
from cluster.admin.news_requests import GetNews, News
from cluster.admin.resharing_replies import ResharingShown
from cluster.admin.status_replies import Alarm, NodeStatus
from cluster.errors import AuthenticationError, PeerError, StateError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call, process_at
from cluster.process.party import opened
from cluster.protocol.keys.seed import Keys

__all__ = ["MemberFollower", "start_following"]

_ASK_NODE_EVERY_S = 2.0

_ASK_COORDINATOR_EVERY_S = 600.0
"""How often a client without a running node asks for new links. Any other connection brings them too."""

_ASK_ALARMS_EVERY_S = 30.0

_NEWS_S = 30.0

_LONGEST_RETRY_S = 600.0

_RESHARING_TEXTS = {
    "stuck": "A change of nodes is stuck, and the old shares stay in use.",
    "counts": "New shares count, but not every node has acknowledged them. Destroy no old seed phrase yet.",
    "done": "A change of nodes is done. Copy the new backup before you destroy any old seed phrase.",
}


OwnChannels = Callable[[], Sequence[ChannelHealth]]
"""Returns what the service itself knows of the channel wallets."""


def start_following(
    progress: Progress, datadir: DataDir, keys: Keys, settings: Callable[[], ServiceConfig], own: OwnChannels
) -> None:
    """Start the thread that stores new links in the client's records. The rest of the service finds them there."""

    def follow() -> None:
        while True:
            in_force = settings()
            follower = MemberFollower(progress, datadir, keys, in_force, own)
            while settings() == in_force:
                try:
                    follower.step()
                except Exception as error:
                    progress(ServiceTrouble.of("members", error))
                time.sleep(_ASK_NODE_EVERY_S)

    Thread(target=follow, name="members", daemon=True).start()


class _MemberNotice(NamedTuple):
    """A notification about a resharing or an alarm. It is sent once for each `key`."""

    key: tuple[object, ...]
    about: ResharingShown | Alarm
    text: str
    needs_reply: bool

    def body(self) -> bytes:
        kind = "alarm" if isinstance(self.about, Alarm) else "resharing"
        return Announcement(kind, self.about, self.text).body()


class MemberFollower:
    """Takes links from the node on this device, or else from a coordinator. Call `step` again and again."""

    def __init__(
        self,
        progress: Progress,
        datadir: DataDir,
        keys: Keys,
        settings: ServiceConfig,
        own: OwnChannels = tuple,
    ) -> None:
        self._progress, self._datadir, self._keys, self._own = progress, datadir, keys, own
        self._found_before: set[tuple[object, ...]] = set()
        self._channels = [(entry, Retry(_LONGEST_RETRY_S)) for entry in settings.notify]
        self._announcer: Announcer | None = None
        self._status: NodeStatus | None = None
        self._stored: object = None
        self._told: set[tuple[object, ...]] = set()
        self._ask_alarms_at = 0.0
        self._done_before: set[tuple[str, int]] | None = None
        self._ask_coordinator_at = time.monotonic() + _ASK_COORDINATOR_EVERY_S

    def step(self) -> None:
        """Store the links that are new, and send the notifications that are due."""
        node = node_beside(self._datadir)
        if node is not None and process_at(node.control_socket):
            self._notify_alarms(Node(node))  # first, since the rest raises if the node hangs
            shown = known_members(node)
            self._copy_links(Node(node), shown)
            self._notify(shown)
            self._announce(node, shown)
            return
        self._notify_alarms(None)
        if time.monotonic() >= self._ask_coordinator_at:
            self._ask_coordinator_at = time.monotonic() + _ASK_COORDINATOR_EVERY_S
            with suppress(PeerError, AuthenticationError), opened(self._datadir, "client") as party:
                catch_up(ClientSession(self._progress, party, self._keys, wallets_of_client(party)))

    def _copy_links(self, node: Node, shown: MembersShown) -> None:
        state = (shown.epoch_id, shown.members, shown.former, shown.unacknowledged, _share_states(shown))
        if shown.epoch > 1 and state != self._stored:
            store_members_file(self._datadir, node.export_members().file)
            self._stored = state

    def _announce(self, node: DataDir, shown: MembersShown) -> None:
        if not self._channels:
            return
        if self._announcer is None:
            entries = [entry for entry, _ in self._channels]
            self._announcer = Announcer(self._progress, self._datadir.path, entries, self._send, now_ms())
        status, self._status = self._status, None
        missing = [] if status is None else missing_nodes(node, status)
        peers = () if status is None else status.heads.peers
        heard = [peer.name for peer in peers if peer.heard_s is not None and not peer.hidden]
        self._announcer.step(Outlook(partial(_news, node), shown, missing, heard, now_ms()))

    def _notify(self, shown: MembersShown) -> None:
        """Report a resharing when it is stuck, counts or is done, unless it was done when the service started."""
        if self._done_before is None:
            self._done_before = {_sharing(r) for r in shown.resharings if r.stage == "done"}
        self._tell(tuple(_resharing_notices(shown, self._done_before)))

    def _notify_alarms(self, node: Node | None) -> None:
        """Send every alarm and every finding about channels once, and again if it returns after it has ended."""
        if not self._channels or time.monotonic() < self._ask_alarms_at:
            return
        self._ask_alarms_at = time.monotonic() + _ASK_ALARMS_EVERY_S
        status = None
        with suppress(
            PeerError, StateError
        ):  # it has just stopped or hangs, and the service's findings remain
            status = None if node is None else node.status()
        self._status = status
        at_once = (alarm for alarm in (status.heads.alarms if status else ()) if not is_often_brief(alarm))
        notices = (*_alarm_notices(at_once), *self._lasting_findings(status))
        if node is None or status is not None:
            raised = {notice.key for notice in notices}
            self._told = {news for news in self._told if news[1] != "alarm" or news[1:] in raised}
        self._tell(notices)

    def _lasting_findings(self, status: NodeStatus | None) -> list[_MemberNotice]:
        """Return the alarms and findings that the last look had too, among those that every restart causes briefly."""
        known = {health.wallet: ("The wallet service", health) for health in self._own()}
        found = list(_alarm_notices(filter(is_often_brief, status.heads.alarms if status else ())))
        for member in (status.channels or ()) if status else ():
            # A member that has left the wallet or lost its records may know of no channel.
            if status and member.health and member.health.channels:
                if member.wallet in known:
                    who, own = known[member.wallet]
                    found += _finding_notices(who, only_from_host(own))
                known[member.wallet] = f"Node {status.name}", member.health
            elif status and member.health:
                found += _finding_notices(f"Node {status.name}", member.health)
        found += (notice for who, health in known.values() for notice in _finding_notices(who, health))
        before, self._found_before = self._found_before, {notice.key for notice in found}
        return [notice for notice in found if notice.key in before]

    def _tell(self, notices: Sequence[_MemberNotice]) -> None:
        for number, (entry, retry) in enumerate(self._channels, 1):
            for notice in notices:
                news = (number, *notice.key)
                if news not in self._told and retry.is_due:
                    try:
                        self._send(entry, notice)
                        self._told.add(news)
                    except NotDelivered as error:
                        retry.postpone()
                        self._progress(ServiceTrouble(f"notify {number}", error.code, str(error)))

    def _send(self, entry: NotifyConfig, notice: Notice) -> None:
        if entry.ntfy is None:
            run_command(entry.command, notice)
            return
        with closing(Poster(self._datadir, entry.ntfy)) as poster:
            publish(poster, entry.token, notice)


def _news(node: DataDir, first: int, mark: str) -> News:
    request = GetNews(first, mark)
    return request.parse_reply(control_call(node.control_socket, request.to_json(), _NEWS_S))


def _resharing_notices(shown: MembersShown, skipped: set[tuple[str, int]]) -> Iterator[_MemberNotice]:
    for resharing in shown.resharings:
        is_stuck = bool(resharing.failed or resharing.declined)
        state = "stuck" if is_stuck else resharing.stage
        if state in _RESHARING_TEXTS and _sharing(resharing) not in skipped:
            text = f"{_RESHARING_TEXTS[state]} For details, run: assent member list"
            key = (*_sharing(resharing), resharing.changes, state)
            yield _MemberNotice(key, resharing, text, needs_reply=is_stuck)


def _alarm_notices(alarms: Iterable[Alarm]) -> Iterator[_MemberNotice]:
    for alarm in worth_telling(alarms):
        yield _MemberNotice(("alarm", alarm.code, alarm.about), alarm, alarm_text(alarm), needs_reply=False)


def _finding_notices(who: str, health: ChannelHealth) -> Iterator[_MemberNotice]:
    """Yield a notice without amounts or ids for each finding that needs a person."""
    from_host = only_from_host(health).findings if health.abilities else ()
    for finding in (finding for finding in health.findings if finding.severity != "info"):
        state = "are at risk" if finding.severity == "critical" else "need attention"
        text = f"{who} finds that the channels of wallet {health.wallet} {state} ({finding.code})."
        key = "alarm", finding.code, health.wallet, finding.severity
        # A host's advice is unverified, and may name amounts and ids.
        alarm = Alarm(
            finding.code, health.wallet, "run `assent doctor`" if finding in from_host else finding.do
        )
        yield _MemberNotice(
            key, alarm, one_line(f"{text} For details, run there: assent doctor"), needs_reply=False
        )


def _sharing(resharing: ResharingShown) -> tuple[str, int]:
    return resharing.holders.wallet, resharing.share_epoch


def _share_states(shown: MembersShown) -> tuple[object, ...]:
    return tuple((r.changes, r.share_epoch, r.stage, r.unacknowledged) for r in shown.resharings)
