"""Run a host that traces its messages to and from Lightning peers, and loses the connection at a planned one.

    python channel_cut_launcher.py PLAN TRACE ARGUMENT...

PLAN names a `Moment` of `send` or `receive`, whose message is lost with the connection. Its last word is `once`, and
the plan is then deleted; or `lasting`, and every connection is lost until the test deletes the plan.
"""

from __future__ import annotations

import socket
import sys
from contextlib import suppress
from pathlib import Path

from e2e.crash_launcher import Crasher

from assent.cli.commands import run
from cluster.features.channels.host.ports import Received, Send
from cluster.features.channels.process.peer_links import PeerLinks


class Cutter(Crasher):
    """Shuts sockets down beneath the host, which finds that out as it would on a real network."""

    def install(self) -> None:
        """Install the wrappers."""
        carry_out, events = PeerLinks.carry_out, PeerLinks.events
        self._lost, self._is_down = set(), False

        def carrying_out(links, actions):
            for action in actions:
                if not isinstance(action, Send) or self._passes(links, "send", action):
                    carry_out(links, [action])

        def reading(links):
            self._is_down = self._is_down and self._plan.exists()
            found = events(links)
            if self._is_down:
                self._cut(links)
            return [e for e in found if not isinstance(e, Received) or self._passes(links, "receive", e)]

        PeerLinks.carry_out, PeerLinks.events = carrying_out, reading

    def _passes(self, links: PeerLinks, what: str, carried: Send | Received) -> bool:
        if carried.connection in self._lost:
            return False
        kind = type(carried.message).__name__
        due = self.due(what, [kind])
        if due:
            self._cut(links)
            self._is_down = due == "lasting"
            if due == "once":
                self._plan.unlink()
        self.note(what="cut" if due else what, kind=kind)
        return not due

    def _cut(self, links: PeerLinks) -> None:
        for number, link in links._open.items():
            self._lost.add(number)
            with suppress(OSError):
                link.socket.shutdown(socket.SHUT_RDWR)


if __name__ == "__main__":
    plan, trace, *arguments = sys.argv[1:]
    Cutter(Path(plan), Path(trace)).install()
    sys.exit(run(arguments))
