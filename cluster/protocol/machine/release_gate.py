"""Refuses the messages of every peer that has not greeted with this program's release.

Only the signed header decides, so another release may change every body and add kinds. A hostile peer can claim any
release, so a refusal grants nothing: the peer just counts as switched off. Only freezes pass.

After a restart, messages can come before their sender's greeting. They wait for it, as they would for a connection.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container

from msgspec.structs import replace

from cluster.protocol.machine.held import Held
from cluster.protocol.machine.step import Notice, Now, Outgoing, Step, joined
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import (
    BadMessage,
    check_signature,
    header_of,
    verify_signature,
)
from cluster.protocol.messages.hello import release_in
from cluster.protocol.messages.kinds import Header, Kind
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, mismatch_text
from curve import tagged_hash

FREEZE_KINDS = frozenset({Kind.FREEZE, Kind.FREEZE_RELAY, Kind.FREEZE_RECEIPT, Kind.RUNNING_FREEZES})
"""The kinds that every release reads alike, so that a theft can be stopped in the middle of an upgrade."""

_SENT_TO_ANY_RELEASE = FREEZE_KINDS | {Kind.HELLO, Kind.CHANNEL_FELLOW}

Receive = Callable[[bytes, bytes, bytes, Now, bytes], Step]
"""Handles one message, given as sender, message, signature, time and entropy."""


class NotAdmitted(BadMessage):
    """A peer runs another release, or has not greeted. `is_greeting` is True if the message was its `Hello`."""

    def __init__(self, text: str, *, is_greeting: bool) -> None:
        super().__init__("peer-release", text)
        self.is_greeting = is_greeting


class ReleaseGate:
    """The release of each peer's latest `Hello`, in memory only.

    It is kept by key and not by boot id, because a stored request or approval is resent as an earlier run signed it.
    """

    def __init__(self, roster_store: RosterStore) -> None:
        self._roster_store = roster_store
        self.admitted: set[bytes] = set()
        self.refused: dict[bytes, int] = {}
        """The peers that run another release, each with that release."""
        self._notified: set[bytes] = set()
        self._received = defaultdict[bytes, Held](Held)

    def deliver(
        self, receive: Receive, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes
    ) -> Step:
        """Pass a message to `receive`, which calls `check`. Before a greeting, pass the messages that waited for it."""
        if sender not in self._received or not self._admits(sender, message, signature):
            return receive(sender, message, signature, now, entropy)
        self.admitted.add(sender)
        # Each step needs entropy of its own, or two would draw the same nonce.
        steps = [
            receive(
                sender,
                held.letter,
                held.signature,
                now,
                tagged_hash("assent/turn/held", entropy, bytes([at])),
            )
            for at, held in enumerate(self._received.pop(sender).unexpired(now.monotonic_ms))
        ]
        return joined([*steps, receive(sender, message, signature, now, entropy)])

    def check(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        """Raise NotAdmitted unless a peer's latest `Hello`, which may be this message, states this release."""
        hello = self._hello_in(sender, message)
        if hello is not None or sender not in self.admitted:
            check_signature(sender, message, signature)
        if hello is not None:
            self._note(sender, release_in(hello.session_id), turn)
        if sender not in self.admitted:
            if sender not in self.refused:
                self._received[sender].add(
                    Outgoing(self._roster_store.me, message, signature), turn.now.monotonic_ms
                )
            raise NotAdmitted(self.text(sender), is_greeting=hello is not None)

    def is_freeze_only(self, sender: bytes, message: bytes) -> bool:
        """Return True for a message about a freeze from a peer that is not admitted. The caller must verify it.

        It bypasses `check`, and must reach the handlers of freezes without counting as a sign of life.
        """
        try:
            return sender not in self.admitted and header_of(message).kind in FREEZE_KINDS
        except BadMessage:
            return False

    def withhold(self, step: Step, until_greeted: Container[Kind] = ()) -> Step:
        """Drop a step's messages to refused peers, and those of the kinds `until_greeted` to any that is not admitted.

        A 0.15 machine refuses no later release, so it would act on them.
        """
        if all(outgoing.addressee in self.admitted for outgoing in step.send):
            return step
        return replace(step, send=tuple(out for out in step.send if self.may_send(out, until_greeted)))

    def may_send(self, outgoing: Outgoing, until_greeted: Container[Kind]) -> bool:
        """Return False for a message that `withhold` drops."""
        if outgoing.addressee in self.admitted:
            return True
        is_node = self._roster_store.roster.node(outgoing.addressee) is not None
        if is_node and self.refused.get(outgoing.addressee, RELEASE) < UNNUMBERED:  # 0.15 greets with 10
            return False  # it would count itself connected, and end a cooldown without the vetoes
        kind = header_of(outgoing.letter).kind
        return kind in _SENT_TO_ANY_RELEASE or not (
            outgoing.addressee in self.refused or kind in until_greeted
        )

    def text(self, peer: bytes) -> str:
        """Say why a peer is not admitted."""
        name_of = self._roster_store.roster.name_of
        if peer not in self.refused:
            return f"{name_of(peer)} has not stated its release yet"
        return mismatch_text(name_of(peer), self.refused[peer], name_of(self._roster_store.me))

    def _admits(self, sender: bytes, message: bytes, signature: bytes) -> bool:
        hello = self._hello_in(sender, message)
        is_ours = hello is not None and release_in(hello.session_id) == RELEASE
        return is_ours and verify_signature(sender, message, signature)

    def _hello_in(self, sender: bytes, message: bytes) -> Header | None:
        """Return the header of a `Hello` to this machine. An expired one counts, since a clock may be wrong."""
        try:
            header = header_of(message)
        except BadMessage:
            return None
        expected = (Kind.HELLO, self._roster_store.roster.cluster_id, sender, self._roster_store.me)
        return (
            header if (header.kind, header.cluster_id, header.sender, header.addressee) == expected else None
        )

    def _note(self, peer: bytes, release: int, turn: Turn) -> None:
        if release == RELEASE:
            self.admitted.add(peer)
            self.refused.pop(peer, None)
            return
        self.admitted.discard(peer)
        self.refused[peer] = release
        self._received.pop(peer, None)
        if peer not in self._notified:
            self._notified.add(peer)
            turn.notify(Notice(peer, "", self.text(peer), "version-mismatch"))
