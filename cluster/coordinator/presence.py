"""Who was heard lately, started when, and speaks which versions: what the coordinator knows of the nodes."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.machine.turn import MESSAGE_LIFE_MS
from cluster.messages.codec import Message
from cluster.messages.hello import RESTART_EVERY_MS
from cluster.messages.kinds import PROTOCOL_VERSION, Heartbeat, Hello, SignedMessage
from cluster.roster.roster import Roster

SILENT_AFTER_MS = 15_000
"""Somebody not heard for this long counts as unreachable."""

MAX_WRONG_CLOCKS = 16
"""Of so many nodes clients are told that their clocks are wrong: each adds a letter to what they are told."""


@dataclass(slots=True)
class _Seen:
    heard_at_ms: int
    started_at_ms: int
    boot_id: bytes
    hello: Hello | None
    mismatch: str


class Presence:
    """Kept in memory only; times are on the monotonic clock."""

    def __init__(self, schemes: tuple[str, ...]) -> None:
        self._schemes = schemes
        self._seen: dict[bytes, _Seen] = {}
        self._wrong_clocks: dict[bytes, SignedMessage] = {}

    def receive_clock(self, message: Message, wall_ms: int) -> None:
        """Keep a node's heartbeat while it proves that its clock, or this one, is too wrong for letters to count."""
        if isinstance(message.body, Heartbeat):
            self._wrong_clocks.pop(message.header.sender, None)
            is_wrong = abs(message.body.clock_ms - wall_ms) > MESSAGE_LIFE_MS
            if is_wrong and len(self._wrong_clocks) < MAX_WRONG_CLOCKS:
                self._wrong_clocks[message.header.sender] = message.signed

    def wrong_clock(self, who: bytes) -> SignedMessage | None:
        """The heartbeat that proves it, for clients."""
        return self._wrong_clocks.get(who)

    def heard(self, who: bytes, boot_id: bytes, now_ms: int) -> bool:
        """Note that somebody spoke; True when it is a start that was not known (a new boot id)."""
        seen = self._seen.get(who)
        if seen is not None and now_ms - seen.started_at_ms < RESTART_EVERY_MS:
            seen.heard_at_ms = now_ms
            return False
        if seen is None or seen.boot_id != boot_id:
            self._seen[who] = _Seen(now_ms, now_ms, boot_id, None, "")
            return True
        seen.heard_at_ms = now_ms
        return False

    def greeted(self, who: bytes, hello: Hello) -> str:
        """Take a Hello into account; returns what does not fit our versions, both named, or an empty string."""
        seen = self._seen[who]
        seen.hello = hello
        seen.mismatch = ""
        if hello.protocol != PROTOCOL_VERSION:
            seen.mismatch = f"protocol {hello.protocol}, and this coordinator speaks {PROTOCOL_VERSION}"
        elif hello.schemes != self._schemes:
            seen.mismatch = f"schemes {', '.join(hello.schemes)}, and ours are {', '.join(self._schemes)}"
        return seen.mismatch

    def hello(self, who: bytes) -> Hello | None:
        """The newest Hello of this start, if there was one."""
        seen = self._seen.get(who)
        return seen.hello if seen is not None else None

    def may_bring(self, wallet_id: bytes, roster: Roster) -> bool:
        """Whether a wallet that is not here may still come: a node names it, or has not said what it has."""
        hellos = [self.hello(node.identity) for node in roster.nodes]
        return any(
            hello is None or any(state.wallet_id == wallet_id for state in hello.wallets) for hello in hellos
        )

    def mismatched(self, who: bytes) -> bool:
        """Whether it speaks versions that must not share a session with ours."""
        seen = self._seen.get(who)
        return seen is not None and bool(seen.mismatch)

    def serves(self, who: bytes, now_ms: int) -> bool:
        """Whether it is there, and may share a session with others."""
        return self.online(who, now_ms) and not self.mismatched(who)

    def online(self, who: bytes, now_ms: int) -> bool:
        """Whether it was heard lately."""
        seen = self._seen.get(who)
        return seen is not None and now_ms - seen.heard_at_ms <= SILENT_AFTER_MS
