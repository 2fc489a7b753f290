"""Run a member or a host like `crash_launcher.py`, with a crash point at each commit and message about channels.

    python channel_crash_launcher.py PLAN TRACE ARGUMENT...

The events are `record` (a commit, by its first record), `letter` (a message to a party, by its order or reply), `send`
(a message to a Lightning peer) and `receive` (one from it). Several processes may share a plan: the first one dies.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec
from e2e.crash_launcher import LEAVE_S, Crasher

from assent.cli.commands import run
from cluster.features.channels.host.peers import Peers
from cluster.features.channels.host.ports import Received, Send
from cluster.features.channels.process.peer_links import PeerLinks
from cluster.features.channels.protocol.members.orders import Orders
from cluster.features.channels.protocol.reports import Replies
from cluster.io.storage.store import Store
from cluster.io.transport import CoordinatorLinks, NodeLinks
from cluster.protocol.messages.kinds import Kind
from lightning.values import decode

_PERIODIC = ("HELLO", "HEARTBEAT", "BEATS", "HEAD_", "CLOCK_", "Report")
"""Messages that timers and restarts cause, so that their count names no step of a channel."""


def _name_of(message: bytes) -> str:
    header, body = msgspec.msgpack.decode(message)
    kind = Kind(header[1])
    if kind is Kind.CHANNEL_ORDERS:
        return type(decode(body[0], Orders).orders[0]).__name__
    if kind is Kind.CHANNEL_REPLIES:
        replies = decode(body[0], Replies).replies
        return type(replies[0]).__name__ if replies else "Report"
    return kind.name


class ChannelCrasher(Crasher):
    """Wraps everything through which a member or a host stores, sends, or hears from a peer."""

    @contextmanager
    def event(self, what: str, kind: str) -> Iterator[None]:
        """Count and trace the event in this block, and die before or after it if that is planned."""
        due = self.due(what, [kind])
        if due == "before":
            self.end()
        yield
        self.note(what=what, kind=kind)
        if due:
            time.sleep(LEAVE_S if what == "letter" else 0)
            self.end()

    def install(self) -> None:
        """Install the wrappers."""
        append, carry_out, handle = Store.append, PeerLinks.carry_out, Peers.handle

        def appending(store, records):
            with self.event("record", records[0].kind if records else "none"):
                return append(store, records)

        def carrying_out(links, actions):
            for action in actions:
                with self.event(
                    "send", type(action.message if isinstance(action, Send) else action).__name__
                ):
                    carry_out(links, [action])

        def handling(peers, event, now_ms):
            # Nothing leaves the process until its next commit or message, so one point covers the arrival.
            if isinstance(event, Received):
                with self.event("receive", type(event.message).__name__):
                    pass
            handle(peers, event, now_ms)

        Store.append, PeerLinks.carry_out, Peers.handle = appending, carrying_out, handling
        NodeLinks.send, CoordinatorLinks.send = map(self.sending, (NodeLinks.send, CoordinatorLinks.send))

    def sending(self, send):
        """Wrap a `send` method."""

        def sent(links, addressee, message, signature):
            if (name := _name_of(message)).startswith(_PERIODIC):
                return send(links, addressee, message, signature)
            with self.event("letter", name):
                return send(links, addressee, message, signature)

        return sent


if __name__ == "__main__":
    plan, trace, *arguments = sys.argv[1:]
    ChannelCrasher(Path(plan), Path(trace)).install()
    sys.exit(run(arguments))
