"""Tracks each peer's last message, last start and protocol versions."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.hello import RESTART_EVERY_MS
from cluster.protocol.messages.kinds import PROTOCOL_VERSION, Heartbeat, Hello, SignedMessage
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.roster.roster import Roster

SILENT_AFTER_MS = 15_000
"""A peer that has sent nothing for this long counts as unreachable."""

MAX_WRONG_CLOCKS = 16
"""The maximum number of nodes reported to clients for a wrong clock. Each adds a signed heartbeat to the status."""


@dataclass(slots=True)
class _Seen:
    heard_at_ms: int
    started_at_ms: int
    boot_id: bytes
    hello: Hello | None
    mismatch: str


class Presence:
    """The liveness and versions of the coordinator's peers, in memory only. Times are monotonic."""

    def __init__(self, schemes: tuple[str, ...], roster: Roster, members: MemberSync) -> None:
        self._schemes = schemes
        self._roster = roster
        self._members = members
        self._seen: dict[bytes, _Seen] = {}
        self._wrong_clocks: dict[bytes, SignedMessage] = {}
        self.air_gapped: set[bytes] = set()

    def receive_clock(self, message: Message, wall_ms: int) -> None:
        """Check the time in a node's heartbeat. If it is off by over MESSAGE_LIFE_MS, keep the heartbeat as proof."""
        if isinstance(message.body, Heartbeat):
            self._wrong_clocks.pop(message.header.sender, None)
            is_wrong = abs(message.body.clock_ms - wall_ms) > MESSAGE_LIFE_MS
            if is_wrong and len(self._wrong_clocks) < MAX_WRONG_CLOCKS:
                self._wrong_clocks[message.header.sender] = message.signed

    def reach(self, node: bytes, now_ms: int) -> str:
        """Return a node's status: `online`, `unreachable` or `version-mismatch`."""
        if self.mismatched(node):
            return "version-mismatch"
        return "online" if self.online(node, now_ms) else "unreachable"

    def wrong_clock(self, who: bytes) -> SignedMessage | None:
        """Return the signed heartbeat that shows a node's wrong clock, or None."""
        return self._wrong_clocks.get(who)

    def heard(self, who: bytes, boot_id: bytes, now_ms: int) -> bool:
        """Note that a peer sent a message. Return True if the peer is new or its boot id shows that it restarted."""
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
        """Store a peer's `Hello`. Return a description of any version mismatch, naming both versions, or ""."""
        seen = self._seen[who]
        seen.hello = hello
        seen.mismatch = ""
        if hello.protocol != PROTOCOL_VERSION:
            seen.mismatch = (
                f"the peer uses protocol {hello.protocol}; this coordinator uses {PROTOCOL_VERSION}"
            )
        elif hello.schemes != self._schemes:
            seen.mismatch = (
                f"the peer uses schemes {', '.join(hello.schemes)}; "
                f"this coordinator uses {', '.join(self._schemes)}"
            )
        return seen.mismatch

    def has_greeted(self, who: bytes) -> bool:
        """Return True if the peer has sent a `Hello` since this coordinator started, with this release."""
        return who in self._members.gate.admitted

    def is_connected(self, who: bytes) -> bool:
        """Return True if the peer has greeted since it started. An air-gapped signer never does."""
        return self.hello(who) is not None and self.has_greeted(who)

    def boot_id(self, who: bytes) -> bytes:
        """Return the id of the present run of a peer that has been heard."""
        return self._seen[who].boot_id

    def hello(self, who: bytes) -> Hello | None:
        """Return the peer's latest `Hello` since it started, or None."""
        seen = self._seen.get(who)
        return seen.hello if seen is not None else None

    def may_restore(self, wallet_id: bytes, roster: Roster) -> bool:
        """Return True if some node may have a copy of a wallet that this coordinator lost. That is any node
        whose `Hello` lists the wallet, or that has not sent a `Hello` yet.
        """
        hellos = [self.hello(node.identity) for node in roster.nodes]
        return any(
            hello is None or any(state.wallet_id == wallet_id for state in hello.wallets) for hello in hellos
        )

    def is_behind(self, node: bytes, wallet_id: bytes) -> bool:
        """Return True unless a node is known to have the wallet's share epoch.

        A node without it would take a valid order for a false one.
        """
        epochs = (holders.id for holders in self._roster.shares if holders.wallet_id == wallet_id)
        return not all(self._members.has_link(node, epoch) for epoch in epochs)

    def mismatched(self, who: bytes) -> bool:
        """Return True if the peer's release, protocol or scheme versions differ from ours."""
        seen = self._seen.get(who)
        return who in self._members.gate.refused or (seen is not None and bool(seen.mismatch))

    def serves(self, who: bytes, now_ms: int) -> bool:
        """Return True if the peer is online and its versions match ours."""
        return self.online(who, now_ms) and not self.mismatched(who)

    def silent_ms(self, who: bytes, now_ms: int) -> int:
        """Return the time since the peer's last message, or 0 if it has sent none."""
        seen = self._seen.get(who)
        return 0 if seen is None else now_ms - seen.heard_at_ms

    def online(self, who: bytes, now_ms: int) -> bool:
        """Return True if the peer sent a message within SILENT_AFTER_MS."""
        seen = self._seen.get(who)
        return seen is not None and now_ms - seen.heard_at_ms <= SILENT_AFTER_MS
