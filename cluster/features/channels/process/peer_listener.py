"""Keeps the host's listener for Lightning peers at the wanted address, and says why that fails."""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Callable

from cluster.features.channels.host.ports import PeerSide
from cluster.features.channels.process.peer_links import PeerLinks
from cluster.protocol.machine.step import Notice
from cluster.protocol.messages.kinds import NO_ID

RETRY_S = 2.0
"""A port may become free, and after a boot the machine may not have its address yet."""

_COMMAND = "assent channel accept HOST:PORT"
_ADVICE = {
    errno.EADDRINUSE: f"choose another port with `{_COMMAND}`",
    errno.EACCES: f"choose a port above 1023 with `{_COMMAND}`",
    errno.EPERM: "a system service may use only port 9735, and if that fails, run `assent service install` again",
}
_OTHER_ADVICE = f"behind a router, run `{_COMMAND} --bind 0.0.0.0`"
_LOOPBACK = ("127.", "[::1]:")


class PeerListener:
    """`fixed` is the address in config.yaml, or "". No client can replace it. A failure stops nothing else."""

    def __init__(self, links: PeerLinks, fixed: str, on_notice: Callable[[Notice], None]) -> None:
        self._links, self._fixed, self._on_notice = links, fixed, on_notice
        self._tried = self._failure = ""
        self._retry_s = 0.0

    def follow(self, host: PeerSide) -> None:
        """Listen where the host wants, and tell it the outcome. Call this at every turn."""
        address, now_s = self._fixed or host.listen_at(), time.monotonic()
        if address == self._tried and (not self._failure or now_s < self._retry_s):
            return
        failure = self._listen(address)
        if failure and failure != self._failure:
            self._on_notice(Notice(NO_ID, "", failure, "cannot-listen"))
        self._tried, self._failure, self._retry_s = address, failure, now_s + RETRY_S
        host.note_listening("" if failure else address, failure)

    def _listen(self, address: str) -> str:
        if address and self._links.has_proxy and not self._fixed and not address.startswith(_LOOPBACK):
            self._links.listen("")
            return (
                f"the host uses `socks`, and listening at {address} could show peers its IP address; give `assent "
                "channel accept` an onion service or --call, or set `lightning_listen` in the host's config.yaml"
            )
        try:
            self._links.listen(address)
        except OSError as error:
            number = error.errno or errno.EINVAL
            advice = _ADVICE.get(number, _OTHER_ADVICE)
            if self._fixed:
                advice = "correct `lightning_listen` in config.yaml, and restart"
            return f"cannot listen for Lightning peers at {address} ({os.strerror(number).lower()}); {advice}"
        return ""
